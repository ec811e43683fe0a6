/**
 * Memory for samples: equal blocks in a few large arrays.
 *
 * Thousands of objects have a ring of samples each. If each ring had an array of its own, the garbage collector would
 * have to look at all of them. A store holds the blocks of all rings with the same shape, and reuses released blocks.
 */

const CHUNK_BYTES = 256 * 1024;

export class SampleStore {
  /** Numbers in one row: the time of the sample, then its columns. */
  readonly rowLength: number;
  readonly rows: number;
  private readonly blocksPerChunk: number;
  private readonly chunks: Float64Array[] = [];
  private free: number[] = [];
  private taken = 0;

  /** @param width columns of a sample; @param rows samples in one block */
  constructor(width: number, rows: number) {
    this.rowLength = width + 1;
    this.rows = rows;
    this.blocksPerChunk = Math.max(1, Math.floor(CHUNK_BYTES / (this.rowLength * rows * 8)));
  }

  get bytes(): number {
    return this.chunks.length * this.blocksPerChunk * this.blockLength * 8;
  }

  /** Blocks in use. */
  get count(): number {
    return this.taken - this.free.length;
  }

  private get blockLength(): number {
    return this.rowLength * this.rows;
  }

  take(): number {
    const block = this.free.pop() ?? this.taken++;
    if (block >= this.chunks.length * this.blocksPerChunk) {
      this.chunks.push(new Float64Array(this.blocksPerChunk * this.blockLength));
    }
    return block;
  }

  giveBack(block: number): void {
    this.free.push(block);
    if (this.free.length < this.taken) return;
    this.free = [];
    this.taken = 0;
    this.chunks.length = 0;
  }

  /** Returns the array that contains the block. The block begins at `startOf`. */
  arrayOf(block: number): Float64Array {
    return this.chunks[Math.floor(block / this.blocksPerChunk)]!;
  }

  startOf(block: number): number {
    return (block % this.blocksPerChunk) * this.blockLength;
  }
}
