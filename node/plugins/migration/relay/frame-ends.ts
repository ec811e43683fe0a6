/**
 * Finds the ends of the frames in a byte stream, without decoding, copying or checking them. Pure. Hot path.
 *
 * Source: AMQP 0-9-1 §4.2.3; MQTT 5.0 §2.1; STOMP 1.2, "Augmented BNF".
 */
import { FRAME_HEADER_BYTES } from '../../../../proto/amqp091/frame-parser.ts';

export abstract class FrameEnds {
  /** False while a frame has begun and not ended. */
  isBetweenFrames = true;

  /** Consumes `chunk` from `at`, which is within it, up to the end of a frame. Returns the offset after it, or -1. */
  next(chunk: Buffer, at: number): number {
    const end = this.findEnd(chunk, at);
    this.isBetweenFrames = end >= 0;
    return end;
  }

  /** Consumes a whole chunk. */
  skip(chunk: Buffer): void {
    for (let at = 0; at >= 0 && at < chunk.length;) at = this.next(chunk, at);
  }

  protected abstract findEnd(chunk: Buffer, at: number): number;
}

/** Frames whose header has the size of the rest. */
abstract class SizedFrameEnds extends FrameEnds {
  protected headerBytes = 0;
  protected restBytes = 0;
  private isHeaderRead = false;

  /** Adds the byte to `restBytes`. Returns true if it is the last of the header. */
  protected abstract readHeader(byte: number): boolean;

  protected findEnd(chunk: Buffer, start: number): number {
    let at = start;
    for (; !this.isHeaderRead; this.headerBytes++) {
      if (at === chunk.length) return -1;
      this.isHeaderRead = this.readHeader(chunk[at++]!);
    }
    const end = at + this.restBytes;
    this.restBytes = Math.max(0, end - chunk.length);
    if (this.restBytes > 0) return -1;
    this.headerBytes = 0;
    this.isHeaderRead = false;
    return end;
  }
}

/** The offset of the payload size in a frame. */
const SIZE_AT = 3;

export class AmqpFrameEnds extends SizedFrameEnds {
  protected readHeader(byte: number): boolean {
    if (this.headerBytes >= SIZE_AT) this.restBytes = this.restBytes * 256 + byte;
    if (this.headerBytes < FRAME_HEADER_BYTES - 1) return false;
    this.restBytes++; // the end octet
    return true;
  }
}

/** As in RabbitMQ, a length may have more than four bytes. Otherwise, such a length could hide a packet from the relay. */
export class MqttFrameEnds extends SizedFrameEnds {
  protected readHeader(byte: number): boolean {
    if (this.headerBytes === 0) return false;
    if ((byte & 0x7f) !== 0) this.restBytes += (byte & 0x7f) * 128 ** (this.headerBytes - 1); // 0 * Infinity is NaN
    return byte < 0x80;
  }
}

const LF = 0x0a;
const CR = 0x0d;
const ZERO = 0x30;
const CONTENT_LENGTH = Buffer.from('content-length:');

/** A line end between frames is a heart-beat, and counts as a frame. */
export class StompFrameEnds extends FrameEnds {
  private isInBody = false;
  /** The bytes of the current line, without CR. */
  private lineBytes = 0;
  private lineCount = 0;
  /** True while the current line can be the first `content-length`. */
  private isLengthLine = false;
  /** The bytes of the body that may be NUL and have not arrived. -1 before `content-length`. */
  private restBytes = -1;

  protected findEnd(chunk: Buffer, start: number): number {
    let at = start;
    while (!this.isInBody) {
      if (at === chunk.length) return -1;
      const byte = chunk[at++]!;
      if (byte !== LF) this.readLine(byte);
      else if (this.lineBytes > 0) this.beginLine();
      else if (this.lineCount > 0) this.isInBody = true;
      else return at;
    }
    at += Math.max(0, this.restBytes);
    this.restBytes = Math.max(0, at - chunk.length);
    const nul = chunk.indexOf(0, at);
    if (nul < 0) return -1;
    this.isInBody = false;
    this.lineCount = 0;
    this.isLengthLine = false;
    this.restBytes = -1;
    return nul + 1;
  }

  private beginLine(): void {
    this.lineCount++;
    this.lineBytes = 0;
    this.isLengthLine = this.restBytes < 0;
  }

  private readLine(byte: number): void {
    if (byte === CR) return;
    const index = this.lineBytes++;
    if (!this.isLengthLine) return;
    if (index < CONTENT_LENGTH.length) this.isLengthLine = byte === CONTENT_LENGTH[index];
    else if (byte >= ZERO && byte <= ZERO + 9) this.restBytes = Math.max(0, this.restBytes) * 10 + byte - ZERO;
  }
}
