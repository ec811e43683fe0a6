/**
 * Converts between the values of AMQP 1.0 and the header values of AMQP 0-9-1. The result is always valid in its
 * protocol. Any header may be the key of a message, so a value without an equivalent becomes a text that identifies it.
 *
 * Source: the conversion tables of RabbitMQ 4.2.
 */
import { isUtf8 } from 'node:buffer';
import type { FieldTable, FieldValue } from '../amqp091/field-table.ts';
import { numberOrDigits } from '../amqp091/field-table-codec.ts';
import { DELIVERY_TIME_HEADER } from '../entry/message.ts';
import { DEPTH_MAX, ValueReader } from './value-reader.ts';
import { encodeValues } from './value-writer.ts';
import { type Pair, stringOrSymbol, typed, type Value } from './values.ts';

export const SHORT_STRING_BYTES_MAX = 255;
/** The last second of the year 9999. The date types of several client libraries end there. */
export const SECONDS_MAX = 253_402_300_799;
export const KEY_HEADER = 'x-deduplication-header';
const TAGS = { byte: 'b', ubyte: 'B', short: 's', ushort: 'u', int: 'I', uint: 'i', float: 'f', double: 'd' } as const;
const TYPES = { b: 'byte', B: 'ubyte', s: 'short', u: 'ushort', I: 'int', i: 'uint', f: 'float', d: 'double' } as const;

/** Converts a value of a message. The key for deduplication also keeps what other headers lose, such as milliseconds. */
export function messageHeaderOf(item: Value, isKey: boolean): FieldValue {
  const value = isKey && !isExact(item) ? null : headerValueOf(item);
  return value ?? { t: 'S', v: `amqp:${encodeValues(item).toString('base64url')}` };
}

/** Returns whether `headerValueOf` keeps everything that distinguishes the value from others. */
function isExact(item: Value): boolean {
  if (item?.type === 'list' || item?.type === 'array') return item.value.every(isExact);
  if (item?.type === 'map') {
    return item.value.every(([key, value]) => fieldsOf(stringOrSymbol(key), { t: 'V' }).length > 0 && isExact(value));
  }
  return headerValueOf(item) !== null && (item?.type !== 'timestamp' || item.value % 1000n === 0n);
}

/** Returns null if the value has no equivalent. */
export function headerValueOf(item: Value): FieldValue | null {
  if (item === null) return { t: 'V' };
  const { type, value } = item;
  switch (type) {
    case 'boolean':
      return { t: 't', v: value };
    case 'string':
    case 'symbol':
      return { t: 'S', v: value };
    case 'binary':
      return isUtf8(value) ? { t: 'S', v: value.toString() } : { t: 'S', v: value.toString('latin1'), isBinary: true };
    case 'uuid':
      return { t: 'S', v: urnOf(value) };
    case 'long':
    case 'ulong':
      return value < 2n ** 63n ? { t: 'l', v: numberOrDigits(value) } : { t: 'S', v: String(value) };
    case 'timestamp':
      return value < 0n || value / 1000n > SECONDS_MAX ? null : { t: 'T', v: Number(value / 1000n) };
    case 'list':
    case 'array':
      return { t: 'A', v: value.map((element) => headerValueOf(element) ?? { t: 'V' }) };
    case 'map':
      return { t: 'F', v: value.flatMap(([key, element]) => fieldsOf(stringOrSymbol(key), headerValueOf(element))) };
    case 'char':
    case 'decimal32':
    case 'decimal64':
    case 'decimal128':
    case 'described':
      return null;
    default:
      return Number.isFinite(value) ? { t: TAGS[type], v: value } : null;
  }
}

/** Converts a delivery time. A timestamp becomes an integer, which keeps its milliseconds. */
export function deliveryTimeHeaderOf(item: Value): FieldValue {
  return messageHeaderOf(item?.type === 'timestamp' ? typed('long', item.value) : item, false);
}

export function headerValueOfEncoded(name: string, bytes: Buffer): FieldValue {
  const item = new ValueReader().reset(bytes).value();
  return name === DELIVERY_TIME_HEADER ? deliveryTimeHeaderOf(item) : messageHeaderOf(item, name === KEY_HEADER);
}

/** Returns a table with this field, or an empty one if AMQP 0-9-1 cannot express it. */
export function fieldsOf(name: string | null, value: FieldValue | null): FieldTable {
  return name === null || value === null || Buffer.byteLength(name) > SHORT_STRING_BYTES_MAX ? [] : [[name, value]];
}

export function valueOfHeader(field: FieldValue, depth = 2): Value {
  if (depth >= DEPTH_MAX) return null;
  switch (field.t) {
    case 'V':
      return null;
    case 't':
      return typed('boolean', field.v);
    case 'S':
      return field.isBinary === true ? typed('binary', Buffer.from(field.v, 'latin1')) : typed('string', field.v);
    case 'x':
      return typed('binary', Buffer.from(field.v, 'latin1'));
    case 'l':
      return typed('long', BigInt(field.v));
    case 'T':
      return timestampOf(field.v) ?? typed('ulong', BigInt(field.v)); // some clients send milliseconds
    case 'D':
      return typed('double', Number(`${field.v}e-${field.scale}`));
    case 'A':
      return typed(
        'list',
        field.v.map((element) => valueOfHeader(element, depth + 1)),
      );
    case 'F':
      return typed('map', pairsOfTable(field.v, depth + 1));
    default:
      return typed(TYPES[field.t], field.v);
  }
}

/** A map must not repeat a key, so the last field of a name counts. */
export function pairsOfTable(table: FieldTable, depth?: number): Pair[] {
  return [...new Map(table)].map(([name, field]) => [typed('string', name), valueOfHeader(field, depth)]);
}

export function timestampOf(seconds: number | string | null) {
  return typeof seconds === 'number' && seconds <= SECONDS_MAX ? typed('timestamp', BigInt(seconds * 1000)) : null;
}

export function urnOf(uuid: Buffer): string {
  const hex = uuid.toString('hex');
  return `urn:uuid:${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}`;
}
