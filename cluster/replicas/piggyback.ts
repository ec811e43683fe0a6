/**
 * Holds the settles and watermarks of all leaders on a node until another write can carry them. No client waits for
 * them, and alone they would cost each replica a frame and a sync (decision 0025).
 *
 *   hold -> the queue's own next batch      the cheapest way: it shares the frame and the rows of the log
 *        -> `take`, after any queue's batch  shares the writes to the other nodes and the commits
 *        -> `take`, after HELD_MS_MAX
 */

/** Maximum time for which something is held. */
export const HELD_MS_MAX = 25;
/** Time for which a busy queue waits for its own next batch. */
const OWN_BATCH_MS = 20;
/** A queue is busy if its last two batches with messages were at most this far apart. */
const BUSY_MS = 40;

/** The state of one queue. */
export class Held {
  /** -1 while nothing is held. */
  sinceMs = -1;
  isListed = false;
  isBusy = false;
  private publishedAtMs = Number.NEGATIVE_INFINITY;

  /** Called for each batch of the queue, which includes everything that was held. */
  onSent(nowMs: number, hasMessages: boolean): void {
    this.sinceMs = -1;
    if (!hasMessages) return;
    this.isBusy = nowMs - this.publishedAtMs <= BUSY_MS;
    this.publishedAtMs = nowMs;
  }
}

export class Piggyback<Copy extends { readonly held: Held }> {
  private readonly copies: Copy[] = [];
  private readonly after: (ms: number, run: () => void) => void;
  private readonly onTimer: () => void;
  private isTimerRunning = false;
  private hasTimerEnded = false;

  /** @param onTimer requests a call of `take` */
  constructor(after: (ms: number, run: () => void) => void, onTimer: () => void) {
    this.after = after;
    this.onTimer = onTimer;
  }

  hold(copy: Copy, nowMs: number): void {
    const { held } = copy;
    if (held.sinceMs < 0) held.sinceMs = nowMs;
    if (!held.isListed) this.copies.push(copy);
    held.isListed = true;
    if (!this.hasTimerEnded) this.startTimer(HELD_MS_MAX); // otherwise `take` follows, and knows the oldest
  }

  /**
   * Adds the queues that must send now to `taken`. Call it at the end of a turn.
   * @param isWriting whether a queue has sent a batch in this turn
   */
  take(nowMs: number, isWriting: boolean, taken: Copy[]): void {
    if (!isWriting && !this.hasTimerEnded) return;
    this.hasTimerEnded = false;
    const { copies } = this;
    const isDue = isWriting || nowMs - this.oldestMs(nowMs) >= OWN_BATCH_MS;
    let count = 0;
    for (const copy of copies) {
      const { held } = copy;
      if (held.sinceMs >= 0 && isDue && (!held.isBusy || nowMs - held.sinceMs >= OWN_BATCH_MS)) {
        held.sinceMs = -1;
        taken.push(copy);
      }
      held.isListed = held.sinceMs >= 0;
      if (held.isListed) copies[count++] = copy;
    }
    copies.length = count;
    if (count > 0 && !this.isTimerRunning) this.startTimer(Math.floor(this.oldestMs(nowMs) + HELD_MS_MAX - nowMs));
  }

  private oldestMs(nowMs: number): number {
    let oldestMs = nowMs;
    for (const { held } of this.copies) if (held.sinceMs >= 0 && held.sinceMs < oldestMs) oldestMs = held.sinceMs;
    return oldestMs;
  }

  private startTimer(ms: number): void {
    if (this.isTimerRunning) return;
    this.isTimerRunning = true;
    this.after(ms, this.endTimer);
  }

  private readonly endTimer = (): void => {
    this.isTimerRunning = false;
    this.hasTimerEnded = true;
    this.onTimer();
  };
}
