/**
 * Counts durations in fixed memory, following Gil Tene's HDR histogram: 128 exact buckets, then 128 buckets
 * for each power of two. So a percentile differs from the exact value by at most 1/128.
 *
 * In: whole nanoseconds, 0 to 2^53 - 1. Out: percentiles, maximum and mean in nanoseconds. Pure.
 *
 *   value      0 .. 127 | 128 .. 255 | 256 .. 511 | ... | 2^52 .. 2^53 - 1
 *   width             1 |          1 |          2 | ... | 2^45
 */
const SUB_BITS = 7;
const SUB_BUCKETS = 1 << SUB_BITS;
const VALUE_BITS_MAX = 53;
const BUCKETS = (VALUE_BITS_MAX - SUB_BITS + 1) * SUB_BUCKETS;
const TWO_TO_22 = 4_194_304;
const TWO_TO_31 = 2_147_483_648;

export class Histogram {
  private readonly counts = new Float64Array(BUCKETS);
  private total = 0;
  private sum = 0;
  private largest = 0;

  get count(): number {
    return this.total;
  }

  get max(): number {
    return this.largest;
  }

  get mean(): number {
    return this.total === 0 ? 0 : this.sum / this.total;
  }

  /** Adds a duration. A negative value, which slightly different clocks can produce, counts as 0. */
  add(value: number): void {
    const whole = value > 0 ? Math.floor(value) : 0;
    this.counts[bucketOf(whole)]! += 1;
    this.total += 1;
    this.sum += whole;
    if (whole > this.largest) this.largest = whole;
  }

  addAll(other: Histogram): void {
    for (let bucket = 0; bucket < BUCKETS; bucket++) this.counts[bucket]! += other.counts[bucket]!;
    this.total += other.total;
    this.sum += other.sum;
    if (other.largest > this.largest) this.largest = other.largest;
  }

  clear(): void {
    this.counts.fill(0);
    this.total = 0;
    this.sum = 0;
    this.largest = 0;
  }

  /**
   * Returns the percentile by the nearest-rank method: the smallest value such that the fraction `share` of all values
   * is at or below it. The result is rounded to the middle of its bucket. Returns 0 if there are no values.
   *
   * @param share 0.99 for the 99th percentile.
   */
  percentile(share: number): number {
    const rank = Math.min(this.total, Math.max(1, Math.ceil(share * this.total)));
    let seen = 0;
    for (let bucket = 0; bucket < BUCKETS && this.total > 0; bucket++) {
      seen += this.counts[bucket]!;
      if (seen >= rank) return Math.min(middleOf(bucket), this.largest);
    }
    return this.largest;
  }
}

function bucketOf(value: number): number {
  if (value < SUB_BUCKETS) return value;
  if (value < TWO_TO_31) return bucketOfBits(value, 0);
  // the result is at least 2^9, so it keeps all significant bits
  return bucketOfBits(Math.floor(value / TWO_TO_22), 22);
}

/** @param bits the value shifted right by `shift`: 2^7 to 2^31 - 1. */
function bucketOfBits(bits: number, shift: number): number {
  const exponent = 31 - Math.clz32(bits);
  const sub = (bits >>> (exponent - SUB_BITS)) & (SUB_BUCKETS - 1);
  return (exponent + shift - SUB_BITS + 1) * SUB_BUCKETS + sub;
}

function middleOf(bucket: number): number {
  if (bucket < SUB_BUCKETS) return bucket;
  const width = 2 ** (Math.floor(bucket / SUB_BUCKETS) - 1);
  const lowest = (SUB_BUCKETS + (bucket % SUB_BUCKETS)) * width;
  return lowest + Math.floor(width / 2);
}
