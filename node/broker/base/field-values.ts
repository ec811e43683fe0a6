/**
 * Comparing and printing single field values, as RabbitMQ's checks and texts do.
 */
import { bytesOfField, formatField } from '../../../proto/amqp091/erlang-field.ts';
import type { FieldTable, FieldValue } from '../../../proto/amqp091/field-table.ts';

/**
 * Compares as RabbitMQ's headers exchange does (behaviour 95). Numbers of all types are compared by value, and strings
 * and byte arrays by their bytes; 1 differs from "1". Inside arrays and tables, the types must be the same.
 */
export function isEqualValue(a: FieldValue, b: FieldValue): boolean {
  if (NUMBER_TAGS.includes(a.t)) return NUMBER_TAGS.includes(b.t) && isSameNumber(a, b);
  if (a.t === 'S' || a.t === 'x') return (b.t === 'S' || b.t === 'x') && isSameBytes(a, b);
  return isSameValue(a, b);
}

const NUMBER_TAGS = 'bBsuIildfT';

/** Compares two numbers. A 64-bit integer that does not fit into a double is a string of digits. */
function isSameNumber(a: FieldValue, b: FieldValue): boolean {
  if (!('v' in a && 'v' in b)) return false;
  if (a.v === b.v) return true;
  if (typeof a.v !== 'string' && typeof b.v !== 'string') return false;
  const [one, other] = [exactNumber(a.v), exactNumber(b.v)];
  return one <= other && one >= other; // compares a bigint with a number by value
}

function exactNumber(value: unknown): number | bigint {
  return typeof value === 'string' ? BigInt(value) : Number(value);
}

type Bytes = Extract<FieldValue, { readonly t: 'S' | 'x' }>;

function isSameBytes(a: Bytes, b: Bytes): boolean {
  if (a.t === b.t) return a.v === b.v;
  return bytesOfField(a).equals(bytesOfField(b));
}

/** Returns whether two values have the same type and value, including nested values. */
function isSameValue(a: FieldValue, b: FieldValue): boolean {
  switch (a.t) {
    case 'V':
      return b.t === 'V';
    case 'A':
      return b.t === 'A' && a.v.length === b.v.length && a.v.every((value, i) => isSameValue(value, b.v[i]!));
    case 'F':
      return b.t === 'F' && isSameTable(a.v, b.v);
    case 'D':
      return b.t === 'D' && a.v === b.v && a.scale === b.scale;
    default:
      return b.t === a.t && b.v === a.v;
  }
}

function isSameTable(a: FieldTable, b: FieldTable): boolean {
  return a.length === b.length && a.every(([name, value], i) => b[i]![0] === name && isSameValue(value, b[i]![1]));
}

/** Formats a value as RabbitMQ does in its texts: a string as it is, anything else as an Erlang term. */
export function valueText(value: FieldValue): string {
  if (value.t === 'S') return value.v;
  return value.t === 'x' ? bytesOfField(value).toString() : formatField(value);
}

/**
 * Compares arguments of a repeated declaration. Both must be integers (or timestamps), floats, strings, or of one type.
 */
export function isEquivalent(a: FieldValue, b: FieldValue): boolean {
  return classOf(a) === classOf(b) && isEqualValue(a, b);
}

/** Describes a differing argument of a repeated declaration: `received '6' but current is '5'`. */
export function differenceText(received: FieldValue, current: FieldValue): string {
  return `received ${quoted(received)} but current is ${quoted(current)}`;
}

function quoted(value: FieldValue): string {
  return value.t === 'V' ? 'none' : `'${valueText(value)}'`;
}

function classOf(value: FieldValue): string {
  if ('bBsuIilT'.includes(value.t)) return 'integer';
  if (value.t === 'd' || value.t === 'f') return 'float';
  return value.t === 'x' ? 'S' : value.t;
}
