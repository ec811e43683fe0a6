/**
 * Writes AMQP 0-9-1 frames. Methods of the control plane become buffers of their own. Content and
 * acknowledgements (data plane) are written into the connection's output buffer.
 *
 * The `write...` functions take an offset and return the offset after the written bytes. The caller must have reserved
 * as many bytes as the matching `...Bytes` constant or function says.
 *
 * Source: AMQP 0-9-1 spec §4.2.3 to §4.2.7; behaviours 35, 36.
 */
import { ByteWriter } from '../base/bytes/byte-writer.ts';
import { copyBytes, ownBytes } from '../base/bytes/copy-bytes.ts';
import { TWO_TO_32, writeU32BE } from '../base/bytes/integers.ts';
import type { Message } from '../entry/message.ts';
import { FRAME_END_OCTET, FRAME_HEADER_BYTES, FRAME_OVERHEAD_BYTES, FrameType } from './frame-parser.ts';
import { type Method, writeMethod } from './methods.generated.ts';

/** Class, weight and body size, which precede the properties in a header payload. */
const CONTENT_HEADER_BYTES = 12;

export const HEARTBEAT_FRAME_BYTES = 8;
/** Size of a basic.ack, basic.nack or basic.reject frame: frame overhead, ids, delivery tag, bits. */
export const ACK_FRAME_BYTES = 21;

/**
 * Returns a method as a complete frame.
 * @throws RangeError if a value does not fit its field, so check the length of texts first.
 */
export function methodFrame(channel: number, method: Method): Buffer {
  const writer = new ByteWriter();
  writer.reserve(FRAME_HEADER_BYTES);
  writeMethod(writer, method);
  writer.u8(FRAME_END_OCTET);
  const frame = writer.finish();
  writeFrameHeader(frame, 0, FrameType.method, channel, frame.length - FRAME_OVERHEAD_BYTES);
  return frame;
}

function writeFrameHeader(into: Buffer, at: number, type: number, channel: number, payloadBytes: number): number {
  into[at] = type;
  into[at + 1] = channel >>> 8;
  into[at + 2] = channel;
  return writeU32BE(into, at + 3, payloadBytes);
}

/** @param value up to 2^53 - 1. */
function writeU64(into: Buffer, at: number, value: number): number {
  writeU32BE(into, at, value < TWO_TO_32 ? 0 : Math.floor(value / TWO_TO_32));
  return writeU32BE(into, at + 4, value);
}

export function writeHeartbeatFrame(into: Buffer, at: number): number {
  const payloadAt = writeFrameHeader(into, at, FrameType.heartbeat, 0, 0);
  into[payloadAt] = FRAME_END_OCTET;
  return payloadAt + 1;
}

/** Writes basic.ack: one confirm, or several with `isMultiple`. */
export function writeAckFrame(
  into: Buffer,
  at: number,
  channel: number,
  deliveryTag: number,
  isMultiple: boolean,
): number {
  return writeTagFrame(into, at, channel, 80, deliveryTag, isMultiple ? 1 : 0);
}

/** Writes basic.nack without requeue: a negative confirm. */
export function writeNackFrame(
  into: Buffer,
  at: number,
  channel: number,
  deliveryTag: number,
  isMultiple: boolean,
): number {
  return writeTagFrame(into, at, channel, 120, deliveryTag, isMultiple ? 1 : 0);
}

function writeTagFrame(
  into: Buffer,
  at: number,
  channel: number,
  methodId: number,
  deliveryTag: number,
  bits: number,
): number {
  const payloadAt = writeFrameHeader(into, at, FrameType.method, channel, ACK_FRAME_BYTES - FRAME_OVERHEAD_BYTES);
  writeU32BE(into, payloadAt, 60 * 65536 + methodId);
  writeU64(into, payloadAt + 4, deliveryTag);
  into[payloadAt + 12] = bits;
  into[payloadAt + 13] = FRAME_END_OCTET;
  return at + ACK_FRAME_BYTES;
}

const TAG_AND_FLAG_BYTES = 9;

/**
 * A prepared basic.deliver frame for one consumer and one address. A delivery copies it and sets delivery tag
 * and redelivered flag. The consumer keeps one per Address.
 */
export class DeliverTemplate {
  readonly bytes: Buffer;
  /** Length of the frame within `bytes`. */
  length = 0;
  /** Offset of the delivery tag, which is followed by the redelivered flag. */
  readonly tagAt: number;
  private readonly channel: number;

  /** @param addressBytesMax room for the addresses that `readdress` will write */
  constructor(channel: number, consumerTag: string, addressBytesMax: number) {
    this.channel = channel;
    const tagBytes = Buffer.byteLength(consumerTag);
    const writer = new ByteWriter(FRAME_OVERHEAD_BYTES + 14 + tagBytes + addressBytesMax);
    writer.reserve(FRAME_HEADER_BYTES);
    writer.u32(60 * 65536 + 60);
    writer.shortString(consumerTag);
    this.tagAt = writer.at;
    writer.u64(0);
    writer.u8(0);
    writer.reserve(addressBytesMax + 1);
    this.bytes = ownBytes(writer.finish());
  }

  /** Changes the address. @param addressBytes exchange and routing key as two short strings: `Address.bytes`. */
  readdress(addressBytes: Buffer): void {
    const end = copyBytes(this.bytes, this.tagAt + TAG_AND_FLAG_BYTES, addressBytes, 0, addressBytes.length);
    this.bytes[end] = FRAME_END_OCTET;
    this.length = end + 1;
    writeFrameHeader(this.bytes, 0, FrameType.method, this.channel, this.length - FRAME_OVERHEAD_BYTES);
  }
}

/** Writes `template.length` bytes. */
export function writeDeliverFrame(
  into: Buffer,
  at: number,
  template: DeliverTemplate,
  deliveryTag: number,
  isRedelivered: boolean,
): number {
  const end = copyBytes(into, at, template.bytes, 0, template.length);
  const tagAt = at + template.tagAt;
  writeU64(into, tagAt, deliveryTag);
  into[tagAt + 8] = isRedelivered ? 1 : 0;
  return end;
}

/** Returns the size of the header frame of `message`. */
export function headerFrameBytes(message: Message): number {
  return FRAME_OVERHEAD_BYTES + CONTENT_HEADER_BYTES + message.propertiesEnd - message.propertiesStart;
}

/** Returns the size of the header frame and all body frames of `message` for a peer with this frameMax. */
export function contentFramesBytes(message: Message, frameMax: number): number {
  const bodyBytes = message.bodyBytes;
  const frames = bodyBytes === 0 ? 0 : Math.ceil(bodyBytes / (frameMax - FRAME_OVERHEAD_BYTES));
  return headerFrameBytes(message) + bodyBytes + frames * FRAME_OVERHEAD_BYTES;
}

export function writeHeaderFrame(
  into: Buffer,
  at: number,
  channel: number,
  bodyBytes: number,
  properties: Buffer,
  propertiesStart: number,
  propertiesEnd: number,
): number {
  const payloadBytes = CONTENT_HEADER_BYTES + propertiesEnd - propertiesStart;
  const payloadAt = writeFrameHeader(into, at, FrameType.header, channel, payloadBytes);
  writeU32BE(into, payloadAt, 60 * 65536); // class 60, weight 0
  writeU64(into, payloadAt + 4, bodyBytes);
  const end = copyBytes(into, payloadAt + 12, properties, propertiesStart, propertiesEnd);
  into[end] = FRAME_END_OCTET;
  return end + 1;
}

/** Writes one body frame with `bytes[start, end)`, at most frameMax - 8 bytes. */
export function writeBodyFrame(
  into: Buffer,
  at: number,
  channel: number,
  bytes: Buffer,
  start: number,
  end: number,
): number {
  const payloadAt = writeFrameHeader(into, at, FrameType.body, channel, end - start);
  const endAt = copyBytes(into, payloadAt, bytes, start, end);
  into[endAt] = FRAME_END_OCTET;
  return endAt + 1;
}

/**
 * Writes the header and body frames of `message`: `contentFramesBytes` bytes. If the message arrived in
 * frames that fit the peer, they are copied, and only the channel is changed.
 */
export function writeContent(into: Buffer, at: number, channel: number, message: Message, frameMax: number): number {
  if (message.isFramed && message.bodyBytes <= frameMax - FRAME_OVERHEAD_BYTES) {
    return writeFramedContent(into, at, channel, message);
  }
  const { bodyBytes, bytes, propertiesStart, propertiesEnd } = message;
  const bodyAt = writeHeaderFrame(into, at, channel, bodyBytes, bytes, propertiesStart, propertiesEnd);
  return writeBodyFrames(into, bodyAt, channel, message, frameMax - FRAME_OVERHEAD_BYTES);
}

function writeFramedContent(into: Buffer, at: number, channel: number, message: Message): number {
  const start = message.framesStart;
  const end = copyBytes(into, at, message.bytes, start, message.framesEnd);
  into[at + 1] = channel >>> 8;
  into[at + 2] = channel;
  if (message.bodyBytes > 0) {
    const bodyFrameAt = at + message.propertiesEnd + 1 - start;
    into[bodyFrameAt + 1] = channel >>> 8;
    into[bodyFrameAt + 2] = channel;
  }
  return end;
}

/** Cuts the body into frames. A frame may contain several parts of the message. */
function writeBodyFrames(into: Buffer, at: number, channel: number, message: Message, payloadBytesMax: number): number {
  let { bytes: part, bodyStart: partAt, bodyEnd: partEnd } = message;
  let tailIndex = 0;
  for (let left = message.bodyBytes; left > 0; left -= payloadBytesMax) {
    const payloadBytes = Math.min(left, payloadBytesMax);
    at = writeFrameHeader(into, at, FrameType.body, channel, payloadBytes);
    for (const end = at + payloadBytes; at < end;) {
      if (partAt === partEnd) {
        part = message.bodyTail[tailIndex++]!;
        partAt = 0;
        partEnd = part.length;
      }
      const pieceEnd = Math.min(partAt + end - at, partEnd);
      at = copyBytes(into, at, part, partAt, pieceEnd);
      partAt = pieceEnd;
    }
    into[at++] = FRAME_END_OCTET;
  }
  return at;
}
