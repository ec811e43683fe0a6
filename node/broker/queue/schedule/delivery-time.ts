/**
 * Reads the header `x-opt-delivery-time` in the raw bytes of a message. Hot path: nothing is decoded.
 *
 * Source: quorum queues of RabbitMQ 4.4. An integer is in Unix milliseconds, and a timestamp of AMQP 0-9-1 in seconds.
 */
import { findHeader } from '../../../../proto/amqp091/header-walk.ts';
import { PropertyPlace } from '../../../../proto/amqp091/property-layout.ts';
import { DELIVERY_TIME_HEADER, type Message } from '../../../../proto/entry/message.ts';
import { numberAt, offsetOf } from '../groups/group-key.ts';

const HEADER = Buffer.from(DELIVERY_TIME_HEADER);

/** Returns Unix milliseconds, or 0 if the message names no time. Smaller integers cannot hold a future one. */
export function deliveryTimeOf(message: Message): number {
  const { bytes } = message;
  const tableAt = offsetOf(message, PropertyPlace.headers);
  const tagAt = tableAt < 0 ? -1 : findHeader(bytes, tableAt, HEADER);
  if (tagAt < 0) return 0;
  const tag = String.fromCharCode(bytes[tagAt]!);
  const unitMs = tag === 'T' ? 1000 : tag === 'l' || tag === 'L' ? 1 : 0;
  return unitMs && Math.min(Math.max(0, Number(numberAt(bytes, tagAt)) * unitMs), TIME_MS_MAX);
}

/** The end of the year 9999, which every date type can show. */
const TIME_MS_MAX = 253_402_300_799_000;
