/**
 * Decides when new operations of a leader are sent to its disk and its followers. Every batch costs each
 * replica a sync and a few turns, whether it has one operation or hundreds. Operations that no client is waiting for are
 * therefore delayed briefly, and sent together with the operations that arrive meanwhile (decision 0025).
 *
 *   delays -> true: delayed -> onDelayEnded after GATHERING_MS; `hurry` ends the delay
 *          -> false: sent now -> onSent, or tried again when the followers have answered
 */

const GATHERING_MS = 2;
/** This many operations are sent without delay. A usual window of unconfirmed messages fits, and needs one commit. */
export const DELAYED_MAX = 256;

export class Gathering {
  /**
   * True if new operations must be sent without delay. Initially true, because clients are waiting for the new leader.
   */
  private isAwaited = true;
  private isDelayRunning = false;
  /** Position up to which everything was sent. */
  sent = -1;
  private readonly startDelay: () => void;

  /** @param startDelay arranges a call of `onDelayEnded` */
  constructor(startDelay: () => void) {
    this.startDelay = startDelay;
  }

  /** Ends the delay, because a client may be waiting until the operations are committed. */
  hurry(): void {
    this.isAwaited = true;
  }

  /** Returns true if no client waits for the new operations, and they are few. */
  isPatient(last: number): boolean {
    return !this.isAwaited && last - this.sent < DELAYED_MAX;
  }

  /**
   * Returns true if new operations are delayed.
   * @param last the end of the log
   * @param awaited the last position that consumers wait for
   */
  delays(last: number, awaited = -1): boolean {
    if (awaited > this.sent) return false;
    if (last <= this.sent || !this.isPatient(last)) return false;
    if (!this.isDelayRunning) {
      this.isDelayRunning = true;
      this.startDelay();
    }
    return true;
  }

  /** Ends the delay. @returns true if there are operations to send */
  onDelayEnded(last: number): boolean {
    this.isDelayRunning = false;
    if (last > this.sent) this.isAwaited = true;
    return this.isAwaited;
  }

  onSent(last: number): void {
    this.isAwaited = false;
    this.sent = last;
  }
}

/**
 * Ends the delays of all queues on a node with one timer. A queue that is added later is delayed for a
 * shorter time.
 */
export class DelayTimer {
  private delayed: { onDelayEnded(): void }[] = [];
  private readonly after: (ms: number, run: () => void) => void;

  constructor(after: (ms: number, run: () => void) => void) {
    this.after = after;
  }

  add(copy: { onDelayEnded(): void }): void {
    if (this.delayed.push(copy) === 1) this.after(GATHERING_MS, () => this.endAll());
  }

  private endAll(): void {
    const { delayed } = this;
    this.delayed = [];
    for (const copy of delayed) copy.onDelayEnded();
  }
}
