/** Reads the content of messages for operators: ranges of a body, and properties and payloads in RabbitMQ's JSON. */

import { isUtf8 } from 'node:buffer';
import type { FieldValue } from '../../../proto/amqp091/field-table.ts';
import { type PlainValue, plainTable, plainValue } from '../../../proto/amqp091/plain-table.ts';
import { decodeProperties, type Properties } from '../../../proto/amqp091/properties.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { PeekedMessage } from './message-operations.ts';

/** `auto` is text if the payload is valid UTF-8, and base64 otherwise. */
export type PayloadEncoding = 'auto' | 'base64';

/** Returns a range of the body. It is a copy only if the range spans several parts. */
export function bodyRange(message: Message, start: number, end: number): Buffer {
  const pieces: Buffer[] = [];
  let at = 0;
  for (const part of message.bodyParts()) {
    if (at >= end) break;
    if (at + part.length > start) pieces.push(part.subarray(Math.max(0, start - at), end - at));
    at += part.length;
  }
  return pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces);
}

/** Returns the fields of a `PeekedMessage` that do not depend on its queue. */
export function peekedContent(message: Message, bodyBytesMax: number) {
  return {
    exchange: message.address.exchange,
    routingKey: message.address.routingKey,
    ...(message.extraRoutingKeys.length > 0 && { extraRoutingKeys: message.extraRoutingKeys }),
    propertiesBase64: message.properties().toString('base64'),
    ...(message.sectionsBytes > 0 && { sectionsBase64: message.sections().toString('base64') }),
    bodyBytes: message.bodyBytes,
    bodyBase64: bodyRange(message, 0, bodyBytesMax).toString('base64'),
  };
}

/** Returns the name of a property in JSON, for example `content_type`. */
export function jsonName(property: string): string {
  return property.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

export function propertiesOf({ propertiesBase64 }: PeekedMessage): Properties {
  const bytes = Buffer.from(propertiesBase64, 'base64');
  return decodeProperties(bytes, 0, bytes.length);
}

export function propertiesJson({ headers, ...others }: Properties): Readonly<Record<string, PlainValue>> {
  const all = Object.entries({ ...others, headers: headers === null ? null : plainTable(headers) });
  return Object.fromEntries(all.filter(([, value]) => value !== null).map(([name, value]) => [jsonName(name), value]));
}

/**
 * Describes the headers that JSON would show as text, if there are any. `binary_headers` has those with bytes, in hex.
 * `integer_headers` names the integers beyond 2^53. `json_headers` has the arrays and tables with such integers as JSON text.
 */
export function headerTypesJson({ headers }: Properties): Readonly<Record<string, PlainValue>> {
  const binary = (headers ?? []).filter(([, value]) => hasBytes(value));
  const large = (headers ?? []).filter(([, value]) => hasLargeInteger(value));
  const integers = large.filter(([, value]) => value.t === 'l');
  const nested = large.filter(([, value]) => value.t !== 'l').map(([name, value]) => [name, exactJson(inHex(value))]);
  return {
    ...(binary.length > 0 && { binary_headers: plainTable(binary.map(([name, value]) => [name, inHex(value)])) }),
    ...(integers.length > 0 && { integer_headers: integers.map(([name]) => name) }),
    ...(nested.length > 0 && { json_headers: Object.fromEntries(nested) }),
  };
}

function hasLargeInteger(value: FieldValue): boolean {
  if (value.t === 'A') return value.v.some(hasLargeInteger);
  if (value.t === 'F') return value.v.some(([, member]) => hasLargeInteger(member));
  return value.t === 'l' && typeof value.v === 'string';
}

/** Returns a value as JSON in which an integer beyond 2^53 is a number with all its digits. */
export function exactJson(value: FieldValue): string {
  if (value.t === 'A') return `[${value.v.map(exactJson).join()}]`;
  if (value.t === 'F')
    return `{${value.v.map(([name, member]) => `${JSON.stringify(name)}:${exactJson(member)}`).join()}}`;
  return value.t === 'l' ? String(value.v) : JSON.stringify(plainValue(value));
}

/** Text with control characters other than white space counts as bytes. */
function hasBytes(value: FieldValue): boolean {
  if (value.t === 'A') return value.v.some(hasBytes);
  if (value.t === 'F') return value.v.some(([, member]) => hasBytes(member));
  return value.t === 'x' || (value.t === 'S' && (value.isBinary === true || /[^\P{Cc}\t\n\r]/u.test(value.v)));
}

export function inHex(value: FieldValue): FieldValue {
  if (value.t === 'A') return { t: 'A', v: value.v.map(inHex) };
  if (value.t === 'F') return { t: 'F', v: value.v.map(([name, member]) => [name, inHex(member)]) };
  if ((value.t !== 'x' && value.t !== 'S') || !hasBytes(value)) return value;
  const bytes = Buffer.from(value.v, value.t === 'x' || value.isBinary ? 'latin1' : 'utf8');
  return { t: 'S', v: `0x${bytes.toString('hex')}` };
}

export function peekedJson(message: PeekedMessage, encoding: PayloadEncoding): Readonly<Record<string, PlainValue>> {
  const body = Buffer.from(message.bodyBase64, 'base64');
  const properties = propertiesOf(message);
  const isTruncated = body.length < message.bodyBytes;
  const text = encoding === 'auto' ? decodeUtf8(body, isTruncated) : null;
  return {
    id: message.id,
    ...(message.offset !== undefined && { offset: message.offset }),
    exchange: message.exchange,
    routing_key: message.routingKey,
    redelivered: message.isRedelivered,
    delivery_count: message.deliveryCount,
    ...(message.dueAtMs !== undefined && { due_at: message.dueAtMs && Math.ceil(message.dueAtMs) }),
    ...(message.isScheduled && { scheduled: true }),
    ...(message.isBlocked !== undefined && { blocked: message.isBlocked }),
    ...(message.holder && { unacknowledged: message.holder }),
    arrived_at: Math.floor(message.arrivedAtMs),
    properties: propertiesJson(properties),
    ...headerTypesJson(properties),
    payload_bytes: message.bodyBytes,
    payload: text ?? message.bodyBase64,
    payload_encoding: text === null ? 'base64' : 'string',
    truncated: isTruncated,
  };
}

/**
 * Returns the body as text, or null if the bytes are not UTF-8. The last character of a truncated body may be
 * incomplete.
 */
function decodeUtf8(body: Buffer, isTruncated: boolean): string | null {
  if (isUtf8(body)) return body.toString();
  const lastStart = body.findLastIndex((byte) => (byte & 0xc0) !== 0x80);
  if (!isTruncated || lastStart < Math.max(1, body.length - 3) || body[lastStart]! < 0xc2) return null;
  return decodeUtf8(body.subarray(0, lastStart), false);
}
