/**
 * Parses `application/x-www-form-urlencoded` data, also that of a query string. `URLSearchParams` cannot be used,
 * because it replaces bytes that are not UTF-8, and a message body may be binary.
 *
 * Source: WHATWG URL standard, 5.1. A percent sign without two hexadecimal digits stands for itself.
 */
import { badRequest } from '../http-refusal.ts';

/** The fields of a request, by their names with underscores. If a name is repeated, its last value is used. */
export type Fields = Map<string, Buffer>;

export const FIELDS_MAX = 64;
/** Fields with longer names are ignored. No known field has such a name. */
const NAME_BYTES_MAX = 255;
const AMPERSAND = 0x26;
const EQUALS = 0x3d;
const PERCENT = 0x25;
const PLUS = 0x2b;
const SPACE = 0x20;

export function setField(fields: Fields, name: string, value: Buffer): void {
  fields.set(name.replaceAll('-', '_'), value);
}

/** Adds the fields of a form. Their values may refer to `bytes`. @throws HttpRefusal */
export function readForm(bytes: Buffer, fields: Fields): void {
  for (let start = 0, count = 1; start < bytes.length; count++) {
    if (count > FIELDS_MAX) throw badRequest(`too many fields, expected at most ${FIELDS_MAX}`);
    const ampersand = bytes.indexOf(AMPERSAND, start);
    const end = ampersand < 0 ? bytes.length : ampersand;
    let equals = start;
    while (equals < end && bytes[equals] !== EQUALS) equals++;
    if (equals > start && equals - start <= NAME_BYTES_MAX) {
      setField(fields, decoded(bytes, start, equals).toString(), decoded(bytes, Math.min(equals + 1, end), end));
    }
    start = end + 1;
  }
}

function decoded(bytes: Buffer, start: number, end: number): Buffer {
  let at = start;
  while (at < end && bytes[at] !== PERCENT && bytes[at] !== PLUS) at++;
  if (at === end) return bytes.subarray(start, end);
  const result = Buffer.allocUnsafe(end - start);
  let length = bytes.copy(result, 0, start, at);
  while (at < end) {
    const byte = bytes[at++]!;
    const escaped = byte === PERCENT && at + 1 < end ? (digitOf(bytes[at]!) << 4) | digitOf(bytes[at + 1]!) : -1;
    if (escaped >= 0) at += 2;
    result[length++] = escaped >= 0 ? escaped : byte === PLUS ? SPACE : byte;
  }
  return result.subarray(0, length);
}

/** Returns the value of a hexadecimal digit, or -1. */
function digitOf(byte: number): number {
  if (byte >= 0x30 && byte <= 0x39) return byte - 0x30;
  const lower = byte | 0x20;
  return lower >= 0x61 && lower <= 0x66 ? lower - 0x61 + 10 : -1;
}
