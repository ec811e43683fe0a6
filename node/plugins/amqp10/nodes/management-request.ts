/** The input and the result of the management node's operations, and the validation of request bodies. */

import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import { headerValueOf } from '../../../../proto/amqp10/header-values.ts';
import { lookUp, type Pair, pairsOf, stringOrSymbol, typed, type Value } from '../../../../proto/amqp10/values.ts';
import type { FieldTable } from '../../../../proto/amqp091/field-table.ts';
import type { NodeParts } from '../../../admin/node-parts.ts';
import type { Session } from '../../../broker/front-end/session.ts';
import type { FrontEndContext } from '../../../network/front-end-context.ts';
import { invalid, shortName } from './addresses.ts';

export interface ManagementClient {
  readonly session: Session;
  readonly node: NodeParts;
  readonly context: FrontEndContext;
  renewToken(token: Buffer): Promise<void>;
}

export interface Response {
  /** An HTTP status code. */
  readonly status: number;
  readonly body: Value;
}

export const NO_CONTENT: Response = { status: 204, body: null };

/** A body that is a map with known keys. A null value counts as absent. All methods throw Amqp10Error. */
export class RequestBody<Key extends string> {
  private readonly pairs: readonly Pair[];

  constructor(body: Value, keys: readonly Key[]) {
    this.pairs = entriesOf('the body', body);
    for (const [key] of this.pairs) {
      const name = nameOf('a key of the body', key);
      if (!keys.some((known) => known === name)) throw invalid('field', name, `one of ${keys.join(', ')}`);
    }
  }

  has(key: Key): boolean {
    return lookUp(this.pairs, key) !== null;
  }

  flag(key: Key, fallback: boolean): boolean {
    const item = lookUp(this.pairs, key) ?? typed('boolean', fallback);
    if (item.type !== 'boolean') throw wrongType(key, item, 'boolean');
    return item.value;
  }

  /** Without a fallback, the field is mandatory. */
  name(key: Key, fallback: string | null = null): string {
    return fallback === null || this.has(key) ? nameOf(key, lookUp(this.pairs, key)) : fallback;
  }

  table(key: Key): FieldTable {
    return entriesOf(key, lookUp(this.pairs, key)).map(([entry, item]) => {
      const name = nameOf(`a key of ${key}`, entry);
      const value = headerValueOf(item);
      if (value === null) throw wrongType(name, item, 'a value that AMQP 0-9-1 can represent');
      return [name, value];
    });
  }
}

export function mapOf(entries: Readonly<Record<string, Value>>): Value {
  return typed('map', pairsOf('string', entries));
}

export function wrongType(what: string, item: Value, expected: string): Amqp10Error {
  return new Amqp10Error('invalid-field', `${what} has the type ${item?.type ?? 'null'}, expected ${expected}`);
}

function entriesOf(what: string, item: Value): readonly Pair[] {
  if (item !== null && item.type !== 'map') throw wrongType(what, item, 'map');
  return item?.value ?? [];
}

function nameOf(what: string, item: Value): string {
  const text = stringOrSymbol(item);
  if (text === null) throw wrongType(what, item, 'string');
  return shortName(text);
}
