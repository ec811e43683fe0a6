/** Writes a delivered message as the JSON of RabbitMQ's route `get`. A large body is written in pieces. */
import { isUtf8 } from 'node:buffer';
import type { PlainValue } from '../../../proto/amqp091/plain-table.ts';
import { decodeProperties } from '../../../proto/amqp091/properties.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { Slices } from '../../base/slices.ts';
import { bodyRange, type PayloadEncoding, propertiesJson } from './content.ts';
import type { TakenMessage } from './message-operations.ts';

/** Size of one piece. It is a multiple of 3, so that the pieces of base64 can be joined. */
export const PIECE_BYTES = 96 * 1024;

export type MessageFields = Readonly<Record<string, PlainValue>>;

export interface PayloadFormat {
  readonly encoding: PayloadEncoding;
  readonly bodyBytesMax: number;
}

/** Returns all fields except the payload. */
export function deliveryFields({
  message,
  isRedelivered,
  deliveryCount,
  failedCount,
  behaviour,
}: Pick<TakenMessage, 'message' | 'isRedelivered' | 'deliveryCount' | 'failedCount' | 'behaviour'>): MessageFields & {
  readonly properties: MessageFields;
} {
  const own = decodeProperties(message.bytes, message.propertiesStart, message.propertiesEnd);
  const header = (name: string, v: number) => (v === 0 ? [] : [[name, { t: 'l', v }] as const]);
  const counts = behaviour.countsOnlyFailures
    ? [...header('x-acquired-count', deliveryCount), ...header('x-delivery-count', failedCount)]
    : header('x-delivery-count', deliveryCount);
  return {
    payload_bytes: message.bodyBytes,
    redelivered: isRedelivered,
    exchange: message.address.exchange,
    routing_key: message.address.routingKey,
    properties: propertiesJson(deliveryCount === 0 ? own : { ...own, headers: [...(own.headers ?? []), ...counts] }),
  };
}

/** Returns an object with `fields` and the payload. For bodies of up to `PIECE_BYTES`. */
export function messageJson(fields: MessageFields, message: Message, encoding: PayloadEncoding): string {
  const body = bodyRange(message, 0, message.bodyBytes);
  const isText = encoding === 'auto' && isUtf8(body);
  const payload = body.toString(isText ? 'utf8' : 'base64');
  return JSON.stringify({ ...fields, payload_encoding: isText ? 'string' : 'base64', payload });
}

/** Like `messageJson`, for a body of any size. */
export async function* messageJsonPieces(
  fields: MessageFields,
  message: Message,
  format: PayloadFormat,
  turn: Slices,
): AsyncGenerator<string> {
  const bytes = Math.min(message.bodyBytes, format.bodyBytesMax);
  const isText = format.encoding === 'auto' && (await hasText(message, bytes, turn));
  yield `${JSON.stringify({ ...fields, payload_encoding: isText ? 'string' : 'base64' }).slice(0, -1)},"payload":"`;
  for (const piece of payloadPieces(message, bytes, isText)) {
    yield isText ? JSON.stringify(piece).slice(1, -1) : piece;
    await turn.pause();
  }
  yield '"}';
}

/**
 * Returns the first `bytes` of the body as text or base64, in at least one piece.
 * @throws TypeError if it is not text
 */
function* payloadPieces(message: Message, bytes: number, isText: boolean): Generator<string> {
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
  for (let start = 0; start === 0 || start < bytes; start += PIECE_BYTES) {
    const end = Math.min(bytes, start + PIECE_BYTES);
    const piece = bodyRange(message, start, end);
    yield isText ? decoder.decode(piece, { stream: end < bytes }) : piece.toString('base64');
  }
}

async function hasText(message: Message, bytes: number, turn: Slices): Promise<boolean> {
  try {
    for (const _piece of payloadPieces(message, bytes, true)) await turn.pause();
    return true;
  } catch (error) {
    if (error instanceof TypeError) return false;
    throw error;
  }
}
