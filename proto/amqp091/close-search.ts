/**
 * Searches the unparsed input of a paused connection for connection.close. The input arrives in chunks and starts after
 * the last parsed frame.
 */
import { FRAME_OVERHEAD_BYTES, FrameType } from './frame-parser.ts';

/** Frame header, and ids of class and method. */
const HEAD_BYTES = 11;
/** The class id (10) and method id (50) of connection.close. */
const CONNECTION_CLOSE = (10 << 16) | 50;

export class CloseSearch {
  isFound = false;
  /** The number of bytes searched so far. */
  bytes = 0;
  private readonly head = Buffer.alloc(HEAD_BYTES);
  private headBytes = 0;
  /** The remaining bytes of the current frame after its head. */
  private leftBytes = 0;

  push(chunk: Buffer): void {
    this.bytes += chunk.length;
    for (let at = 0; at < chunk.length && !this.isFound; ) {
      if (this.leftBytes > 0) {
        const skipped = Math.min(this.leftBytes, chunk.length - at);
        this.leftBytes -= skipped;
        at += skipped;
        continue;
      }
      this.head[this.headBytes++] = chunk[at++]!;
      if (this.headBytes === HEAD_BYTES || this.headBytes === this.frameBytes) this.endHead();
    }
  }

  /** The total size of the current frame. For a heartbeat, it is less than HEAD_BYTES. */
  private get frameBytes(): number {
    return this.headBytes < 7 ? Number.POSITIVE_INFINITY : this.head.readUInt32BE(3) + FRAME_OVERHEAD_BYTES;
  }

  private endHead(): void {
    const { head } = this;
    const isOfConnection = head[0] === FrameType.method && head.readUInt16BE(1) === 0;
    this.isFound = isOfConnection && this.headBytes === HEAD_BYTES && head.readUInt32BE(7) === CONNECTION_CLOSE;
    this.leftBytes = this.frameBytes - this.headBytes;
    this.headBytes = 0;
  }
}
