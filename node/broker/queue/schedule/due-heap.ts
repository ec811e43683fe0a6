/** A binary heap of positions, ordered by due time and then by position. An entry takes 16 bytes and no object. */

const CAPACITY_MIN = 4;

export class DueHeap {
  length = 0;
  /** A due time and a position for each entry. */
  private pairs = new Float64Array(2 * CAPACITY_MIN);

  /** The first due time, or Infinity. */
  get dueMs(): number {
    return this.length === 0 ? Number.POSITIVE_INFINITY : this.pairs[0]!;
  }

  get position(): number {
    return this.pairs[1]!;
  }

  /** Returns whether the first entry of this heap comes before that of another one. */
  precedes(other: DueHeap): boolean {
    return this.length > 0 && (other.length === 0 || this.isBefore(0, other.dueMs, other.position));
  }

  push(dueMs: number, position: number): void {
    if (2 * this.length === this.pairs.length) this.resize(2 * this.length);
    let index = this.length++;
    while (index > 0 && !this.isBefore((index - 1) >> 1, dueMs, position)) index = this.fill(index, (index - 1) >> 1);
    this.put(index, dueMs, position);
  }

  shift(): void {
    const { pairs } = this;
    const length = --this.length;
    const dueMs = pairs[2 * length]!;
    const position = pairs[2 * length + 1]!;
    let index = 0;
    for (let child = 1; child < length; child = 2 * index + 1) {
      if (child + 1 < length && this.isBefore(child + 1, pairs[2 * child]!, pairs[2 * child + 1]!)) child++;
      if (!this.isBefore(child, dueMs, position)) break;
      index = this.fill(index, child);
    }
    this.put(index, dueMs, position);
    if (length >= CAPACITY_MIN && 8 * length <= pairs.length) this.resize(2 * length);
  }

  clear(): void {
    this.length = 0;
    if (this.pairs.length > 2 * CAPACITY_MIN) this.resize(CAPACITY_MIN);
  }

  private isBefore(index: number, dueMs: number, position: number): boolean {
    return (this.pairs[2 * index]! - dueMs || this.pairs[2 * index + 1]! - position) < 0;
  }

  /** Moves an entry into the free place at `index`, and returns the place that it has left. */
  private fill(index: number, from: number): number {
    this.put(index, this.pairs[2 * from]!, this.pairs[2 * from + 1]!);
    return from;
  }

  private put(index: number, dueMs: number, position: number): void {
    this.pairs[2 * index] = dueMs;
    this.pairs[2 * index + 1] = position;
  }

  private resize(capacity: number): void {
    const pairs = new Float64Array(2 * capacity);
    pairs.set(this.pairs.subarray(0, 2 * this.length));
    this.pairs = pairs;
  }
}
