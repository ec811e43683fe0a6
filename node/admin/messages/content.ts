/** Reads the content of messages for operators: ranges of a body, and properties and payloads in RabbitMQ's JSON. */
import { isUtf8 } from 'node:buffer';
import { type PlainValue, plainTable } from '../../../proto/amqp091/plain-table.ts';
import { decodeProperties, type Properties } from '../../../proto/amqp091/properties.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { PeekedMessage } from './message-operations.ts';

/** `auto` is text if the payload is valid UTF-8, and base64 otherwise. */
export type PayloadEncoding = 'auto' | 'base64';

/** Returns a range of the body. It is a copy only if the range spans several parts. */
export function bodyRange(message: Message, start: number, end: number): Buffer {
  const pieces: Buffer[] = [];
  let at = 0;
  for (const part of [message.bytes.subarray(message.bodyStart, message.bodyEnd), ...message.bodyTail]) {
    if (at >= end) break;
    if (at + part.length > start) pieces.push(part.subarray(Math.max(0, start - at), end - at));
    at += part.length;
  }
  return pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces);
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

export function peekedJson(message: PeekedMessage, encoding: PayloadEncoding): Readonly<Record<string, PlainValue>> {
  const body = Buffer.from(message.bodyBase64, 'base64');
  const isTruncated = body.length < message.bodyBytes;
  const text = encoding === 'auto' ? textOf(body, isTruncated) : null;
  return {
    id: message.id,
    exchange: message.exchange,
    routing_key: message.routingKey,
    redelivered: message.isRedelivered,
    delivery_count: message.deliveryCount,
    arrived_at: Math.floor(message.arrivedAtMs),
    properties: propertiesJson(propertiesOf(message)),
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
function textOf(body: Buffer, isTruncated: boolean): string | null {
  if (isUtf8(body)) return body.toString();
  const lastStart = body.findLastIndex((byte) => (byte & 0xc0) !== 0x80);
  if (!isTruncated || lastStart < Math.max(1, body.length - 3) || body[lastStart]! < 0xc2) return null;
  return textOf(body.subarray(0, lastStart), false);
}
