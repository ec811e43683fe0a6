/**
 * Reads the header `x-opt-delivery-time` in the raw bytes of a message. Hot path: only a text is decoded.
 *
 * Source: quorum queues of RabbitMQ 4.4. A number is in Unix milliseconds, and a timestamp of AMQP 0-9-1 in seconds.
 * Floats and texts count too, because Python computes the former, and STOMP and MQTT have only the latter.
 */
import { findHeader } from '../../../../proto/amqp091/header-walk.ts';
import { PropertyPlace } from '../../../../proto/amqp091/property-layout.ts';
import { WALL_MS_MAX } from '../../../../proto/base/time/clock.ts';
import { DELIVERY_TIME_HEADER, type Message } from '../../../../proto/entry/message.ts';
import { numberAt, offsetOf } from '../groups/group-key.ts';

const HEADER = Buffer.from(DELIVERY_TIME_HEADER);
/** A longer text is no time, and is not decoded. */
const TEXT_BYTES_MAX = 40;

export const INVALID_TIME_TEXT = `${DELIVERY_TIME_HEADER} is no time: expected Unix milliseconds, as a number or in digits`;

/** Returns Unix milliseconds, or 0 if the message names no time. */
export function deliveryTimeOf(message: Message): number {
  return Math.min(Math.max(0, Math.ceil(headerTimeOf(message) || 0)), WALL_MS_MAX);
}

/** Returns true if the header has a value that is no time. Such a job would run at once, so its client is refused. */
export function hasInvalidTime(message: Message): boolean {
  return Number.isNaN(headerTimeOf(message));
}

/** Returns NaN unless the text is a decimal number. */
export function timeOfText(text: string): number {
  return /^-?\d+(\.\d+)?(e\+?\d+)?$/i.test(text) ? Number(text) : Number.NaN;
}

function headerTimeOf(message: Message): number {
  const { bytes } = message;
  const tableAt = offsetOf(message, PropertyPlace.headers);
  const tagAt = tableAt < 0 ? -1 : findHeader(bytes, tableAt, HEADER);
  if (tagAt < 0) return 0;
  switch (String.fromCharCode(bytes[tagAt]!)) {
    case 'V':
      return 0;
    case 't':
      return Number.NaN;
    case 'T':
      return 1000 * Number(numberAt(bytes, tagAt));
    case 'S':
    case 'x': {
      const [start, textBytes] = [tagAt + 5, bytes.readUInt32BE(tagAt + 1)];
      return textBytes > TEXT_BYTES_MAX ? Number.NaN : timeOfText(bytes.toString('latin1', start, start + textBytes));
    }
    default:
      return Number(numberAt(bytes, tagAt) ?? Number.NaN);
  }
}
