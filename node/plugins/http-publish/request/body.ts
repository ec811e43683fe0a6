/**
 * Collects the body of one request. A body that arrives in one chunk is not copied. Otherwise, the chunks are copied
 * into a buffer that doubles, so that neither tiny chunks nor an announced length can take much memory.
 */
import type { UnfinishedShare } from '../../../network/input/unfinished-contents.ts';

const NO_BYTES = Buffer.alloc(0);

export class RequestBody {
  length = 0;
  private buffer: Buffer = NO_BYTES;
  private countedBytes = 0;
  private readonly bytesMax: number;
  private readonly share: UnfinishedShare;

  /** @param bytesMax the announced length, or the limit */
  constructor(bytesMax: number, share: UnfinishedShare) {
    this.bytesMax = bytesMax;
    this.share = share;
  }

  get bytes(): Buffer {
    return this.length === this.buffer.length ? this.buffer : this.buffer.subarray(0, this.length);
  }

  /** Returns false if the body is too large. */
  add(chunk: Buffer): boolean {
    const start = this.length;
    const end = start + chunk.length;
    if (end > this.bytesMax) return false;
    this.length = end;
    if (start === 0) {
      this.buffer = chunk;
      return true;
    }
    if (end > this.buffer.length) {
      const larger = Buffer.allocUnsafe(Math.min(2 * end, this.bytesMax));
      this.buffer.copy(larger, 0, 0, start);
      this.buffer = larger;
    }
    chunk.copy(this.buffer, start);
    const addedBytes = this.buffer.length - this.countedBytes;
    this.countedBytes = this.buffer.length;
    if (addedBytes > 0) this.share.add(addedBytes); // may refuse the request, so it comes last
    return true;
  }

  release(): void {
    this.share.remove(this.countedBytes);
    this.countedBytes = this.length = 0;
    this.buffer = NO_BYTES;
  }
}
