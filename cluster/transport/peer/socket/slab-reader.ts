/**
 * Provides the memory for the reads of a link's socket, and finds the messages in it.
 *
 *   on the socket   [length u32][message]  or  [CREDIT u32]
 *   in a slab       [ passed on ... | incomplete | free ]
 *                                 start         end
 *
 * Successive reads fill one slab, because each allocation is expensive. No byte of a slab is written twice, so the
 * receiver may keep its views. Only the beginning of a message that does not fit is copied, to the next slab.
 */
import { bulkBuffer } from '../../../../proto/base/bytes/bulk-buffer.ts';
import { FRAME_HEADER_BYTES } from '../../../../proto/peer/frame-kinds.ts';
import { LINK_MESSAGE_BYTES_MAX } from '../link-codec.ts';
import { STREAM_MESSAGE_BYTES_MAX } from '../outbox.ts';

export const PREFIX_BYTES = 4;
/** A prefix without a message, for flow control. */
export const CREDIT = 0x2000_0000;
/** A slab has room for this much, rounded down to whole messages of the current size, but at least one. */
const SLAB_BYTES = 272 * 1024;
/** Additional room in a slab, for small messages between large ones. */
const SPARE_BYTES = 4096;

export interface SlabSink {
  /** @param message a view whose bytes never change */
  onMessage(message: Buffer): void;
  onCredit(): void;
  /** Called for an invalid prefix. The connection must end. */
  onMalformed(text: string): void;
}

export class SlabReader {
  /** While this is false, messages and slabs have only the size that a handshake needs, and credit is invalid. */
  isAdmitted = false;
  private readonly sink: SlabSink;
  private slab = Buffer.allocUnsafeSlow(SPARE_BYTES);
  private start = 0;
  private end = 0;

  constructor(sink: SlabSink) {
    this.sink = sink;
  }

  /** Whether the bytes that were read end inside a message. */
  get isInMessage(): boolean {
    return this.end > this.start;
  }

  /** Returns the memory for the next read. */
  nextBuffer(): Buffer {
    return this.slab.subarray(this.end);
  }

  /** Handles `bytes` that were read into the result of `nextBuffer`. */
  onRead(bytes: number): void {
    this.end += bytes;
    while (this.end - this.start >= PREFIX_BYTES) {
      const prefix = this.slab.readUInt32BE(this.start);
      const from = this.start + PREFIX_BYTES;
      const bytesMax = this.isAdmitted ? STREAM_MESSAGE_BYTES_MAX : LINK_MESSAGE_BYTES_MAX;
      if (prefix === CREDIT && this.isAdmitted) {
        this.start = from;
        this.sink.onCredit();
      } else if (prefix < FRAME_HEADER_BYTES || prefix > bytesMax) {
        this.sink.onMalformed(`a message of ${prefix} bytes, expected ${FRAME_HEADER_BYTES} to ${bytesMax}`);
        this.end = this.start; // TLS needs a buffer for the rest of its record, even after the socket is destroyed
        return;
      } else if (from + prefix > this.end) {
        this.makeRoom(PREFIX_BYTES + prefix);
        return;
      } else {
        this.start = from + prefix;
        this.sink.onMessage(this.slab.subarray(from, this.start));
      }
    }
    this.makeRoom(PREFIX_BYTES);
  }

  /** Begins a new slab unless `bytes` fit behind `start`. */
  private makeRoom(bytes: number): void {
    if (this.start + bytes <= this.slab.length) return;
    const count = this.isAdmitted ? Math.max(1, Math.floor(SLAB_BYTES / bytes)) : 1;
    const slab = bulkBuffer(count * bytes + SPARE_BYTES);
    this.end = this.slab.copy(slab, 0, this.start, this.end);
    this.start = 0;
    this.slab = slab;
  }
}
