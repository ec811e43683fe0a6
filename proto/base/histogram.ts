/**
 * Counts values in buckets with fixed upper bounds. `observe` allocates nothing and takes constant time while
 * consecutive values are similar, so it can be called for every message.
 */
export class Histogram {
  /** Inclusive upper bounds, ascending. */
  readonly bounds: readonly number[];
  /** One count per bound, and a last one for larger values. Not cumulative. */
  readonly counts: Float64Array;
  sum = 0;
  /** The bucket of the previous value, where the next search begins. */
  private lastIndex = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = new Float64Array(bounds.length + 1);
  }

  get count(): number {
    return this.counts.reduce((total, count) => total + count, 0);
  }

  observe(value: number): void {
    const { bounds } = this;
    let index = this.lastIndex;
    while (index > 0 && value <= bounds[index - 1]!) index--;
    while (index < bounds.length && value > bounds[index]!) index++;
    this.lastIndex = index;
    this.counts[index]!++;
    this.sum += value;
  }
}
