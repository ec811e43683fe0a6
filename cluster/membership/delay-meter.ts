/**
 * Measures how long one source (disk, process or network) persistently makes work wait: the delay that it has reached
 * or exceeded during a third of the last six seconds. A single hiccup therefore does not count, however long it is.
 *
 * Pure: the caller passes the samples and the time that each one covers.
 */

/** Time that one slot of the window covers. */
const SLOT_MS = 50;
const SLOTS = 6000 / SLOT_MS;
const RANK = SLOTS / 3;

export class DelayMeter {
  private readonly slots = new Float64Array(SLOTS);
  private readonly sorted = new Float64Array(SLOTS);
  private next = 0;
  /** The last sample. */
  currentMs = 0;
  persistentMs = 0;

  /** @param coveredMs the time since the last sample */
  add(delayMs: number, coveredMs: number): void {
    const { slots } = this;
    for (let left = Math.min(SLOTS, Math.max(1, Math.round(coveredMs / SLOT_MS))); left > 0; left--) {
      slots[this.next] = delayMs;
      this.next = (this.next + 1) % SLOTS;
    }
    this.currentMs = delayMs;
    if (delayMs !== 0 || this.persistentMs !== 0) this.rank();
  }

  /** Records that the delay has been at least `delayMs` during the last `lastedMs`. */
  raise(delayMs: number, lastedMs: number): void {
    if (lastedMs === 0) return;
    const { slots } = this;
    for (let back = Math.min(SLOTS, Math.round(lastedMs / SLOT_MS)); back > 0; back--) {
      const index = (this.next - back + SLOTS) % SLOTS;
      slots[index] = Math.max(slots[index]!, delayMs);
    }
    this.currentMs = Math.max(this.currentMs, delayMs);
    this.rank();
  }

  private rank(): void {
    this.sorted.set(this.slots);
    this.persistentMs = this.sorted.sort()[SLOTS - RANK]!;
  }
}
