/**
 * Estimates the clock of another node from the readings that it sends. Each reading is too low by the transit time of
 * its frame, so the highest reading is the best. Readings expire after 5 to 10 seconds, because that clock may be set
 * back.
 */
const WINDOW_MS = 5000;

export class ClockReading {
  /** Number of readings. */
  count = 0;
  private sinceMs = Number.NEGATIVE_INFINITY;
  private latest = Number.NEGATIVE_INFINITY;
  private before = Number.NEGATIVE_INFINITY;

  /** The other clock minus the monotonic clock of this node. */
  get offsetMs(): number {
    return Math.max(this.latest, this.before);
  }

  /** True once the readings span 5 seconds. A short delay of the network or this process cannot affect all of them. */
  get isCertain(): boolean {
    return this.before > Number.NEGATIVE_INFINITY;
  }

  /**
   * Adds a reading.
   * @param atMonotonicMs when the reading `clockMs` arrived
   */
  add(clockMs: number, atMonotonicMs: number): void {
    this.count++;
    if (atMonotonicMs - this.sinceMs >= WINDOW_MS) {
      this.before = this.latest;
      this.latest = Number.NEGATIVE_INFINITY;
      this.sinceMs = atMonotonicMs;
    }
    this.latest = Math.max(this.latest, clockMs - atMonotonicMs);
  }
}
