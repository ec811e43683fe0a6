/**
 * Headers exchange: compares the arguments of a binding with the headers of the message, by value (behaviours 95 and
 * 96). An argument with a void value only requires the header to be present. `x-match` selects whether all or any
 * arguments must match, and whether those that begin with `x-` count (all-with-x, any-with-x).
 *
 * The arguments are parsed when the binding is added. `Matches` parses the headers once per message.
 */
import { formatField } from '../../../proto/amqp091/erlang-field.ts';
import { type FieldTable, type FieldValue, fieldTypeName, findField } from '../../../proto/amqp091/field-table.ts';
import { isEqualValue } from '../base/field-values.ts';
import { Refusal } from '../base/refusal.ts';
import type { Binding } from './binding.ts';
import type { BindingTable, ExchangeType } from './exchange.ts';
import type { Matches } from './matches.ts';

const MODES: readonly string[] = ['all', 'any', 'all-with-x', 'any-with-x'];

export interface HeadersPattern {
  readonly isAll: boolean;
  readonly wanted: readonly (readonly [name: string, value: FieldValue])[];
}

export class HeadersTable implements BindingTable {
  private readonly patterns = new Map<Binding, HeadersPattern>();

  add(binding: Binding): void {
    this.patterns.set(binding, headersPattern(binding.definition.arguments));
  }

  remove(binding: Binding): void {
    this.patterns.delete(binding);
  }

  match(_routingKey: string, matches: Matches): void {
    const headers = matches.messageHeaders();
    for (const [binding, pattern] of this.patterns) {
      if (isMatch(pattern, headers)) matches.take(binding);
    }
  }
}

export const headersType: ExchangeType = {
  name: 'headers',
  createTable: () => new HeadersTable(),
  checkBinding: (binding) => checkHeadersBinding(binding.arguments),
};

export function headersPattern(bindingArguments: FieldTable): HeadersPattern {
  const match = findField(bindingArguments, 'x-match');
  const mode = match !== null && match.t === 'S' ? match.v : 'all';
  const isWithX = mode.endsWith('-with-x');
  // If a name occurs twice, the map keeps the last value.
  const wanted = new Map(
    bindingArguments.filter(([name]) => name !== 'x-match' && (isWithX || !name.startsWith('x-'))),
  );
  return { isAll: mode.startsWith('all'), wanted: [...wanted] };
}

export function isMatch(pattern: HeadersPattern, headers: ReadonlyMap<string, FieldValue>): boolean {
  for (const [name, value] of pattern.wanted) {
    const found = headers.get(name);
    const isHit = found !== undefined && (value.t === 'V' || isEqualValue(found, value));
    if (isHit !== pattern.isAll) return isHit;
  }
  return pattern.isAll;
}

export function checkHeadersBinding(bindingArguments: FieldTable): void {
  const match = findField(bindingArguments, 'x-match');
  if (match === null) return;
  if (match.t !== 'S') {
    const found = `Invalid x-match field type ${fieldTypeName(match)} (value ${formatField(match)}); expected longstr`;
    throw new Refusal('precondition-failed', found);
  }
  if (MODES.includes(match.v)) return;
  const found = `Invalid x-match field value ${formatField(match)}; expected all, any, all-with-x, or any-with-x`;
  throw new Refusal('precondition-failed', found);
}
