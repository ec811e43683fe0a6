/**
 * Joins the frames of one publish (method, header, body frames) that did not arrive in one chunk.
 *
 *   method -- basic.publish --> header -- size 0 --> method
 *                                 \---- size > 0 --> body -- complete --> method
 *
 * A body above 64 KiB is copied once, into the parts in which logs and links pass it on (proto/entry/part-room.ts). A part
 * grows as bytes arrive, so an announced size costs no memory.
 *
 * A body above the size limit is counted but not kept (behaviour 105). If a body is longer than announced, the channel
 * keeps waiting for its end, as in RabbitMQ (behaviour 40).
 *
 * Source: AMQP 0-9-1 §4.2.6 (content framing), behaviours 36 to 40.
 */
import { AmqpError, ReplyCode } from '../../../proto/amqp091/errors.ts';
import { MethodId } from '../../../proto/amqp091/methods.generated.ts';
import { ownBytes } from '../../../proto/base/bytes/copy-bytes.ts';
import { hasParts } from '../../../proto/entry/entry-codec.ts';
import { PART_BODY_BYTES } from '../../../proto/entry/part-entry.ts';
import { newPart } from '../../../proto/entry/part-room.ts';
import { unexpectedFrame } from '../method-errors.ts';

const PART_BYTES_MIN = 4 * 1024;
/** A part has room for at most this many times the bytes of the content that have arrived. */
const GROWTH_FACTOR = 4;
/** Offset of the property flags, after class, weight and body size. */
const PROPERTIES_AT = 12;
const BASIC_CLASS = 60;
const TWO_TO_32 = 4_294_967_296;
const NO_BYTES = Buffer.alloc(0);

export interface Content {
  /** Properties, and the body unless it has parts; the property flags begin at 0. */
  readonly head: Buffer;
  readonly propertiesEnd: number;
  readonly tail: readonly Buffer[];
}

export class ContentAssembler {
  state: 'method' | 'header' | 'body' = 'method';
  /** A copy of the arguments of basic.publish. */
  args: Buffer = NO_BYTES;
  /** The whole body as announced. */
  bodyBytes = 0;
  /** The collected bytes, without those that `takeParts` has returned. */
  gatheredBytes = 0;
  private hasGivenParts = false;
  private givenProperties: Buffer | null = null;
  private readonly bodyBytesMax: number;
  private propertiesBytes = 0;
  private receivedBytes = 0;
  private parts: Buffer[] = [];
  private part: Buffer = NO_BYTES;
  private filledBytes = 0;
  /** How large `part` will be when it is full. */
  private partBytes = 0;

  constructor(bodyBytesMax: number) {
    this.bodyBytesMax = bodyBytesMax;
  }

  get isTooLarge(): boolean {
    return this.bodyBytes > this.bodyBytesMax;
  }

  /** Those of the unfinished message. Null if they are large, and `takeParts` has returned them. */
  get properties(): Buffer | null {
    return this.hasGivenParts ? this.givenProperties : (this.parts[0] ?? this.part).subarray(0, this.propertiesBytes);
  }

  /** True if the body is collected: it is neither above the limit nor longer than announced. */
  get isGathering(): boolean {
    return !this.isTooLarge && this.receivedBytes <= this.bodyBytes;
  }

  /** @throws AmqpError 505 if a content frame was expected. */
  expectMethod(): void {
    if (this.state !== 'method') throw this.notContent();
  }

  begin(args: Buffer): void {
    this.args = args;
    this.state = 'header';
  }

  /** @returns true when the content is complete. @throws AmqpError 505 */
  onHeader(bytes: Buffer, start: number, end: number): boolean {
    if (this.state === 'method') throw unexpectedFrame('method frame, got non method frame instead', 0);
    if (this.state === 'body') throw this.notContent();
    // The weight of a content header is always 0.
    if (bytes.readUInt16BE(start + 2) !== 0) throw this.notContent();
    const classId = bytes.readUInt16BE(start);
    if (classId !== BASIC_CLASS) {
      throw unexpectedFrame(`content header for class 60, got one for class ${classId} instead`, MethodId.basicPublish);
    }
    this.bodyBytes = bytes.readUInt32BE(start + 4) * TWO_TO_32 + bytes.readUInt32BE(start + 8);
    this.receivedBytes = 0;
    this.propertiesBytes = end - start - PROPERTIES_AT;
    this.gatheredBytes = this.propertiesBytes;
    this.hasGivenParts = false;
    this.parts = [];
    this.startPart(this.propertiesBytes + (this.isTooLarge || hasParts(this.bodyBytes) ? 0 : this.bodyBytes));
    this.fill(bytes, start + PROPERTIES_AT, end);
    this.state = this.bodyBytes === 0 ? 'method' : 'body';
    return this.bodyBytes === 0;
  }

  /** Keeps no reference to `bytes`. @returns true when the content is complete. @throws AmqpError 505 */
  onBody(bytes: Buffer, start: number, end: number): boolean {
    if (this.state === 'method') throw unexpectedFrame('method frame, got non method frame instead', 0);
    if (this.state === 'header') throw this.notContent();
    this.receivedBytes += end - start;
    if (this.receivedBytes > this.bodyBytes) {
      this.release();
      return false;
    }
    if (!this.isTooLarge) this.gather(bytes, start, end);
    if (this.receivedBytes < this.bodyBytes) return false;
    this.state = 'method';
    return true;
  }

  take(): Content {
    const { part, filledBytes } = this;
    if (filledBytes > 0) this.parts.push(filledBytes === part.length ? part : part.subarray(0, filledBytes));
    const [head = NO_BYTES, ...tail] = this.parts;
    this.release();
    return { head, propertiesEnd: this.propertiesBytes, tail };
  }

  /** Gives away the properties and the part of the body that have arrived since the last call. */
  takeParts(): Buffer[] {
    const { head, propertiesEnd, tail } = this.take();
    if (!this.hasGivenParts)
      this.givenProperties = propertiesEnd > PART_BYTES_MIN ? null : ownBytes(head, 0, propertiesEnd);
    this.hasGivenParts = true;
    return [head, ...tail];
  }

  /** @param whole all that `takeParts` has returned */
  restore(whole: Buffer): Content {
    const propertiesEnd = this.propertiesBytes;
    const headEnd = hasParts(this.bodyBytes) ? propertiesEnd : whole.length;
    const tail: Buffer[] = [];
    for (let at = headEnd; at < whole.length; at += PART_BODY_BYTES)
      tail.push(whole.subarray(at, at + PART_BODY_BYTES));
    return { head: whole.subarray(0, headEnd), propertiesEnd, tail };
  }

  /** Discards the collected parts. */
  release(): void {
    this.gatheredBytes = 0;
    this.parts = [];
    this.part = NO_BYTES;
    this.filledBytes = 0;
    this.partBytes = 0;
  }

  private gather(bytes: Buffer, start: number, end: number): void {
    this.gatheredBytes += end - start;
    let at = start;
    while (at < end) {
      if (this.filledBytes === this.partBytes) {
        if (this.filledBytes > 0) this.parts.push(this.part);
        this.startPart(Math.min(this.bodyBytes - (this.receivedBytes - (end - at)), PART_BODY_BYTES));
      }
      const pieceEnd = Math.min(end, at + this.partBytes - this.filledBytes);
      this.fill(bytes, at, pieceEnd);
      at = pieceEnd;
    }
  }

  private startPart(partBytes: number): void {
    this.part = NO_BYTES;
    this.filledBytes = 0;
    this.partBytes = partBytes;
  }

  /** Appends bytes to the current part. It grows in steps, so that memory is used only when bytes arrive. */
  private fill(bytes: Buffer, start: number, end: number): void {
    const needed = this.filledBytes + end - start;
    if (needed > this.part.length) {
      const size = Math.min(this.partBytes, Math.max(this.gatheredBytes * GROWTH_FACTOR, PART_BYTES_MIN));
      const larger = this.parts.length > 0 && size === this.partBytes ? newPart(size) : Buffer.allocUnsafeSlow(size);
      this.part.copy(larger, 0, 0, this.filledBytes);
      this.part = larger;
    }
    bytes.copy(this.part, this.filledBytes, start, end);
    this.filledBytes = needed;
  }

  private notContent(): AmqpError {
    if (this.state === 'body') {
      return unexpectedFrame('content body, got non content body frame instead', MethodId.basicPublish);
    }
    const text = 'expected content header for class 60, got non content header frame instead';
    return new AmqpError('connection', ReplyCode.unexpectedFrame, text, 60, 40);
  }
}
