/**
 * Translates the filters of a source into the terms of a stream's consumer. An unknown or invalid filter refuses the
 * link, so the broker's `attach` can repeat all of them.
 *
 * Source: AMQP 1.0, 3.5.8; RabbitMQ 4.2 for the names.
 */
import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import { headerValueOf } from '../../../../proto/amqp10/header-values.ts';
import { type Pair, stringOrSymbol, type Value } from '../../../../proto/amqp10/values.ts';
import type { FieldTable } from '../../../../proto/amqp091/field-table.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import type { StreamConsuming } from '../../../broker/queue/stream-types.ts';
import { streamConsumingOf } from '../../../broker/stream/consuming.ts';
import { both, compilePropertyFilter } from './property-filter.ts';
import { compileSql } from './sql.ts';
import { type Condition, StoredFields } from './stored-fields.ts';

const OFFSET_NAME = 'warren:stream-offset-name';
/** The filters that stand for consumer arguments of AMQP 0-9-1. */
const ARGUMENTS = new Map([
  ['rabbitmq:stream-offset-spec', 'x-stream-offset'],
  ['rabbitmq:stream-filter', 'x-stream-filter'],
  ['rabbitmq:stream-match-unfiltered', 'x-stream-match-unfiltered'],
]);
const NAMES_BY_CODE = new Map([
  [0x120n, 'amqp:sql-filter'],
  [0x173n, 'amqp:properties-filter'],
  [0x174n, 'amqp:application-properties-filter'],
]);

/** @throws Amqp10Error */
export function consumingOf(queue: QueueDefinition, filters: readonly Pair[], wallMs: () => number): StreamConsuming {
  const table: FieldTable[number][] = [];
  const conditions: Condition[] = [];
  let offsetName = '';
  for (const [name, value] of byName(filters)) {
    const argument = ARGUMENTS.get(name);
    try {
      if (argument !== undefined) table.push([argument, headerValueOf(value) ?? { t: 'V' }]);
      else if (name === OFFSET_NAME) {
        offsetName = textIn(value);
        table.push(['x-stream-automatic-offset-tracking', { t: 't', v: true }]);
      } else conditions.push(conditionOf(name, value, wallMs));
      // Checked after each filter, so that the error names it.
      streamConsumingOf(queue, table, offsetName);
    } catch (error) {
      if (!(error instanceof Refusal || error instanceof Amqp10Error)) throw error;
      const condition = error instanceof Refusal ? 'invalid-field' : error.condition;
      throw new Amqp10Error(condition, `filter '${name.slice(0, 100)}': ${error.message}`);
    }
  }
  const consuming = streamConsumingOf(queue, table, offsetName);
  if (conditions.length === 0) return consuming;
  const [fields, condition] = [new StoredFields(), conditions.reduce(both)];
  return { ...consuming, matches: (bytes, start, end) => fields.matches(condition, bytes, start, end) };
}

/** The descriptor names a filter. Some clients send none, and use the name as the key. */
function byName(filters: readonly Pair[]): Map<string, Value> {
  const values = new Map<string, Value>();
  for (const [key, filter] of filters) {
    if (filter === null) continue;
    const [descriptor, value] = filter.type === 'described' ? filter.value : [key, filter];
    const name =
      (descriptor?.type === 'ulong' && NAMES_BY_CODE.get(descriptor.value)) ||
      stringOrSymbol(descriptor) ||
      stringOrSymbol(key) ||
      '';
    if (values.has(name)) {
      throw new Amqp10Error('invalid-field', `filter '${name.slice(0, 100)}' is repeated, expected it at most once`);
    }
    values.set(name, value);
  }
  return values;
}

function conditionOf(name: string, value: Value, wallMs: () => number): Condition {
  if (name === 'amqp:sql-filter') return compileSql(textIn(value), wallMs);
  if (name === 'amqp:properties-filter') return compilePropertyFilter('properties', value);
  if (name === 'amqp:application-properties-filter') return compilePropertyFilter('application-properties', value);
  const known = [...ARGUMENTS.keys(), ...NAMES_BY_CODE.values(), OFFSET_NAME];
  throw new Amqp10Error('not-implemented', `not supported, expected one of ${known.join(', ')}`);
}

function textIn(value: Value): string {
  const text = stringOrSymbol(value);
  if (text) return text;
  throw new Amqp10Error('invalid-field', 'expected a string that is not empty');
}
