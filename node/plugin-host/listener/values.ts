/** Checks and converts the values that a plugin passes to its channel. They may come from a client, unchecked. */
import { EMPTY_TABLE, type FieldTable } from '../../../proto/amqp091/field-table.ts';
import { fieldTable } from '../../../proto/amqp091/plain-table.ts';
import { decodeProperties, encodeProperties, NO_PROPERTIES } from '../../../proto/amqp091/properties.ts';
import { errorText } from '../../../proto/base/error-text.ts';
import { Refusal } from '../../broker/refusal.ts';
import type { Fields, OutgoingMessage } from '../../plugin-api/index.ts';

/** As in AMQP 0-9-1, whose clients must be able to read every name. */
const TEXT_BYTES_MAX = 255;
const PROPERTIES_BYTES_MAX = 64 * 1024;
const PROPERTY_NAMES = Object.keys(NO_PROPERTIES).filter((name) => name !== 'headers');

export function invalid(what: string, expected: string): Refusal {
  return new Refusal('command-invalid', `${what}: expected ${expected}`);
}

/** @throws Refusal */
export function objectOf<Value extends object>(what: string, value: Value): Value {
  if (typeof value === 'object' && value !== null) return value;
  throw invalid(what, 'an object');
}

/** @throws Refusal */
export function shortText(what: string, text: string): string {
  if (typeof text === 'string' && Buffer.byteLength(text) <= TEXT_BYTES_MAX) return Buffer.from(text).toString(); // replaces half of a surrogate pair
  throw invalid(what, `a string of at most ${TEXT_BYTES_MAX} bytes`);
}

/** @throws Refusal */
export function argumentsOf(fields: Fields = {}): FieldTable {
  const bytes = encoded('arguments', { headers: fields });
  return decodeProperties(bytes, 0, bytes.length).headers ?? EMPTY_TABLE;
}

/** Returns the properties with the headers. They are decoded once, so that every consumer can read them. @throws Refusal */
export function encoded(
  what: string,
  { properties, headers }: Pick<OutgoingMessage, 'properties' | 'headers'>,
): Buffer {
  // An ignored `persistent: true` would leave the message transient.
  for (const name in properties) {
    if (!PROPERTY_NAMES.includes(name)) throw invalid(`property '${name}'`, `one of ${PROPERTY_NAMES.join(', ')}`);
  }
  try {
    const bytes = encodeProperties({ ...properties, headers: headers === undefined ? null : fieldTable(headers) });
    if (bytes.length > PROPERTIES_BYTES_MAX) throw new RangeError(`more than ${PROPERTIES_BYTES_MAX} bytes`);
    decodeProperties(bytes, 0, bytes.length);
    return bytes;
  } catch (refusal) {
    throw invalid(what, `values that AMQP can carry (${errorText(refusal)})`);
  }
}
