/**
 * An event of the event exchange: a routing key and headers, in the form in which RabbitMQ's plugin
 * rabbitmq_event_exchange sends them. Values without a matching AMQP type are sent as text in Erlang's notation.
 *
 * Source: events of RabbitMQ 3.13.7 with this plugin.
 */

import { formatField } from '../../../proto/amqp091/erlang-field.ts';
import { type FieldTable, type FieldValue, fieldTypeName } from '../../../proto/amqp091/field-table.ts';
import { fieldTable } from '../../../proto/amqp091/plain-table.ts';
import { encodeProperties } from '../../../proto/amqp091/properties.ts';
import { hiddenFields } from '../../admin/hidden-values.ts';
import { isReadable } from '../../broker/base/readable-properties.ts';

/** Maximum size of one header. It keeps an event within a usual frame, and below `TABLE_VALUES_MAX` values. */
const HEADER_BYTES_MAX = 16_000;

/** More arguments never fit into a header, because each takes at least 16 bytes. */
const ARGUMENTS_MAX = HEADER_BYTES_MAX / 16;
/** A value that `event` omits. */
const TOO_LARGE: FieldValue = { t: 'S', v: ' '.repeat(HEADER_BYTES_MAX + 1) };

export interface BrokerEvent {
  readonly key: string;
  readonly headers: FieldTable;
}

/** Null is sent as an empty text, which is how the plugin sends values that are not set. */
export type EventValue = string | number | boolean | null | FieldValue;

/** Creates an event. Values come from clients and operators, so those that don't fit into a header are omitted. */
export function event(key: string, values: Readonly<Record<string, EventValue>>): BrokerEvent {
  const headers = Object.entries(values).map(([name, value]) => [name, fieldOf(value)] as const);
  return { key, headers: headers.filter(([, value]) => fitsIntoHeader(value)) };
}

function fitsIntoHeader(value: FieldValue): boolean {
  if (value.t === 'S') return Buffer.byteLength(value.v) <= HEADER_BYTES_MAX;
  if (value.t !== 'A' && value.t !== 'F') return true;
  try {
    const encoded = encodeProperties({ headers: [['', value]] });
    return encoded.length <= HEADER_BYTES_MAX && isReadable(encoded);
  } catch (error) {
    if (error instanceof RangeError) return false; // expected: a name of more than 255 bytes
    throw error;
  }
}

function fieldOf(value: EventValue): FieldValue {
  if (typeof value === 'string') return { t: 'S', v: value };
  if (typeof value === 'number') return { t: 'l', v: value };
  if (typeof value === 'boolean') return { t: 't', v: value };
  return value ?? { t: 'S', v: '' };
}

export function texts(values: readonly string[]): FieldValue {
  return { t: 'A', v: values.map((value) => ({ t: 'S', v: value }) as const) };
}

/** Returns JSON as a field, for definitions of policies and values of parameters. */
export function plain(value: unknown): FieldValue {
  return fieldTable({ value })[0]![1];
}

/** Returns a list with one text per argument: `{<<"x-max-length">>,byte,5}`. */
export function argumentsOf(table: FieldTable): FieldValue {
  if (table.length > ARGUMENTS_MAX) return TOO_LARGE;
  return texts(
    hiddenFields(table).map(
      ([name, value]) => `{${formatField({ t: 'S', v: name })},${fieldTypeName(value)},${formatField(value)}}`,
    ),
  );
}

/** Returns an IPv4 address as `{127,0,0,1}`. Other addresses keep their usual notation. */
export function addressTerm(address: string): string {
  return /^\d+(\.\d+){3}$/.test(address) ? `{${address.replaceAll('.', ',')}}` : address;
}
