/**
 * Packs the calls of `queue-frames` into frames, for the writers of requests and of answers. It manages the buffers,
 * ends a frame when it is large enough, and sends large bodies in parts.
 */
import { ByteWriter } from '../base/bytes/byte-writer.ts';
import { entryBytes, hasParts, RECORD_HEADER_BYTES, writeEntry } from '../entry/entry-codec.ts';
import type { Message } from '../entry/message.ts';
import { PartEntries } from '../entry/part-entry.ts';
import type { QueuedMessage } from '../entry/queued-message.ts';
import { type BodyFrames, type FrameSink, QUEUE_FRAME_VERSION } from './queue-frames.ts';
import { SplitFrame } from './split-frame.ts';

/** A frame is passed on when it has at least this size. */
const FRAME_BYTES_AIM = 64 * 1024;
/** Frames are written one after the other into buffers of this size and never copied out of them. */
const SLAB_BYTES = 272 * 1024;
/** The next frame begins a new buffer unless this much is left, plus the size of the previous frame. */
const SLAB_REST_BYTES = 4 * 1024;

class BodyParts implements BodyFrames {
  readonly bytes: number;
  private readonly kind: number;
  private readonly type: number;
  private readonly parts: PartEntries;

  constructor(kind: number, type: number, message: Message) {
    this.kind = kind;
    this.type = type;
    this.bytes = message.bodyBytes;
    this.parts = new PartEntries(message);
  }

  /** Returns the next frame, or null after the last one. */
  next(): SplitFrame | null {
    const part = this.parts.nextBytes();
    if (part === null) return null;
    const head = Buffer.allocUnsafe(7);
    head[0] = this.kind;
    head[1] = QUEUE_FRAME_VERSION;
    head[2] = this.type;
    head.writeUInt32BE(part.length, 3);
    return new SplitFrame(head, part, part.length);
  }
}

/**
 * The common part of both writers: the current frame, and the call with entries at its end.
 *
 *   out.bytes  [finished frame][finished frame][current frame      ...]
 *                                              ^ start       ^ out.at
 */
export class QueueFramePacker {
  /** Allocates no memory before the first call. */
  protected readonly out = new ByteWriter(0);
  protected start = 0;
  private readonly kind: number;
  private readonly partType: number;
  private readonly sink: FrameSink;
  /** Offset of the call with entries that is being written, or -1. */
  private blockAt = -1;
  private blockCount = 0;

  constructor(kind: number, partType: number, sink: FrameSink) {
    this.kind = kind;
    this.partType = partType;
    this.sink = sink;
  }

  /** Number of bytes in the current frame. */
  get pendingBytes(): number {
    return this.out.at - this.start;
  }

  /** Passes on the current frame. */
  flush(): void {
    this.endBlock();
    const { out } = this;
    if (out.at === this.start) return;
    const frame = out.bytes.subarray(this.start, out.at);
    this.start = out.at;
    if (out.bytes.length - out.at < SLAB_REST_BYTES + frame.length) this.moveToSlab(SLAB_BYTES);
    this.sink.onFrame(frame);
  }

  /** Moves the current frame to a new buffer. Finished frames keep the old one. */
  private moveToSlab(bytes: number): void {
    const { out, start } = this;
    const slab = Buffer.allocUnsafeSlow(bytes);
    out.bytes.copy(slab, 0, start, out.at);
    out.bytes = slab;
    out.at -= start;
    if (this.blockAt >= 0) this.blockAt -= start;
    this.start = 0;
  }

  /** Begins a call without entries. */
  protected call(type: number): ByteWriter {
    this.endBlock();
    if (this.pendingBytes >= FRAME_BYTES_AIM) this.flush();
    this.begin();
    this.out.u8(type);
    return this.out;
  }

  private begin(): void {
    if (this.out.at > this.start) return;
    if (this.out.bytes.length === 0) this.moveToSlab(SLAB_BYTES);
    this.out.u8(this.kind);
    this.out.u8(QUEUE_FRAME_VERSION);
  }

  protected get isBlockOpen(): boolean {
    return this.blockAt >= 0;
  }

  /** Begins the entries of a call, after its other fields were written. */
  protected beginBlock(): void {
    this.out.u32(0);
    this.blockAt = this.out.reserve(RECORD_HEADER_BYTES);
    this.blockCount = 0;
  }

  /**
   * Writes one entry.
   * @param isKept true if the caller keeps the message. The message then points into this frame. If its body is not in
   * one piece inside the frame, the message gets its own memory instead.
   */
  protected entry(item: QueuedMessage, message: Message, isKept: boolean): void {
    const { out } = this;
    const bytes = entryBytes(item, message);
    if (out.at + bytes > out.bytes.length) this.moveToSlab(Math.max(SLAB_BYTES, this.pendingBytes + bytes));
    const at = out.reserve(bytes);
    const end = writeEntry(out.bytes, at, item, message, 0);
    this.blockCount++;
    const isInside = !hasParts(message.bodyBytes);
    if (isKept) keep(message, out.bytes, end, isInside);
    if (!isInside) {
      this.flush();
      this.sink.onBody(new BodyParts(this.kind, this.partType, message));
    } else if (this.pendingBytes >= FRAME_BYTES_AIM) this.flush();
  }

  private endBlock(): void {
    if (this.blockAt < 0) return;
    const { out, blockAt } = this;
    writeHeader(out.bytes, blockAt, this.blockCount);
    out.bytes.writeUInt32BE(out.at - blockAt, blockAt - 4);
    this.blockAt = -1;
  }
}

function keep(message: Message, bytes: Buffer, end: number, isInside: boolean): void {
  if (!isInside || message.bodyTail.length > 0) {
    message.own();
    return;
  }
  message.pointTo(bytes, end - message.bodyBytes);
}

function writeHeader(bytes: Buffer, at: number, count: number): void {
  bytes[at] = 1;
  bytes.writeUInt32LE(0, at + 1);
  bytes.writeUInt32LE(count, at + 5);
}
