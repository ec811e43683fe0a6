/**
 * Decides whether the next commit is delayed so that more writes can join it. A commit costs the same for one
 * message as for ten. So writes that no client is waiting for are delayed by up to a millisecond. A client
 * that can't continue without its answer ends the delay by `hurry` (decision 0024).
 *
 *   begin -> true: delay -> onEnd, after the pause or at the first `hurry`
 *         -> false: commit at once, because a client is waiting or has waited recently
 */

/** Measures time. Tests control it. */
export interface Patience {
  /** Calls `run` once, after `PAUSE_MS`. */
  pause(run: () => void): void;
  /** Returns the monotonic time, with fractions of a millisecond. */
  nowMs(): number;
}

/** Length of a delay. This is the shortest time that a timer supports. */
export const PAUSE_MS = 1;

/** If `hurry` follows a commit within this time, the client is assumed to wait for each commit before it continues. */
const ANSWERED_WITHIN_MS = 0.15;
/** Number of commits that start without a delay after such a client was detected. Delays would slow it down. */
const EAGER_COMMITS = 8;

export class CommitGathering {
  /** True between `begin` and `onEnd`. */
  isOn = false;
  private readonly patience: Patience | null;
  private readonly onEnd: () => void;
  private isAwaited = false;
  private isPauseRunning = false;
  private eagerCommits = 0;
  private commitEndedAtMs = 0;

  /** @param patience null: commits are never delayed */
  constructor(patience: Patience | null, onEnd: () => void) {
    this.patience = patience;
    this.onEnd = onEnd;
  }

  /** Ends the delay. Call it when a client may need the next commit before it can continue. */
  hurry(): void {
    if (!this.isAwaited) {
      this.isAwaited = true;
      this.noteWaiting();
    }
    if (!this.isOn) return;
    this.isOn = false;
    this.onEnd();
  }

  private noteWaiting(): void {
    if (this.patience === null) return;
    const sinceMs = this.patience.nowMs() - this.commitEndedAtMs;
    if (sinceMs < ANSWERED_WITHIN_MS) this.eagerCommits = EAGER_COMMITS;
  }

  /**
   * Starts a delay if one is useful, and returns whether the commit is delayed. Call it when there is something to
   * write.
   */
  begin(): boolean {
    if (this.patience === null || this.isAwaited || this.eagerCommits > 0) return false;
    this.isOn = true;
    // The timer of an earlier delay is still running. It is reused, so this delay is shorter.
    if (this.isPauseRunning) return true;
    this.isPauseRunning = true;
    this.patience.pause(this.onPauseOver);
    return true;
  }

  private readonly onPauseOver = (): void => {
    this.isPauseRunning = false;
    if (this.isOn) this.hurry();
  };

  onCommitStarts(): void {
    this.isAwaited = false;
    if (this.eagerCommits > 0) this.eagerCommits--;
  }

  onCommitEnded(): void {
    if (this.patience !== null) this.commitEndedAtMs = this.patience.nowMs();
  }
}
