/**
 * Decides whether this node is behind with the metadata, and delays the answers to its clients while it is.
 *
 * In: the times up to which this node has applied every committed change, which `Liveness` derives from heartbeats.
 */

/**
 * A node considers itself behind if it has not caught up for this long. This is less than the half second
 * after which other nodes stop waiting for it (`AppliedWatch`).
 */
const CAUGHT_UP_MS = 300;
/**
 * A node that has caught up still considers itself behind for this long, because the other nodes may not have resumed
 * waiting for it. An answer then waits only for the next heartbeat.
 */
const CAUGHT_UP_STEADY_MS = 1000;
/**
 * Longest delay of an answer while this node is behind. Afterwards, the node is probably cut off, and answers
 * from its own copy.
 */
const CATCH_UP_MS_MAX = 2000;

interface Behind {
  readonly resolve: () => void;
  readonly sinceMs: number;
}

export class CatchUp {
  private caughtUpAtMs = Number.NEGATIVE_INFINITY;
  /** When this node last caught up after having been behind. */
  private steadySinceMs = Number.NEGATIVE_INFINITY;
  private behind: Behind[] = [];

  isCaughtUp(nowMs: number): boolean {
    return nowMs - this.caughtUpAtMs < CAUGHT_UP_MS && nowMs - this.steadySinceMs >= CAUGHT_UP_STEADY_MS;
  }

  /** Records that every change committed before `untilMs` is applied. Returns whether this node was behind. */
  note(untilMs: number, nowMs: number): boolean {
    if (untilMs <= this.caughtUpAtMs) return false;
    const wasBehind = nowMs - this.caughtUpAtMs >= CAUGHT_UP_MS && this.caughtUpAtMs > Number.NEGATIVE_INFINITY;
    if (wasBehind) this.steadySinceMs = nowMs;
    this.caughtUpAtMs = untilMs;
    return wasBehind;
  }

  /** Resolves when `release` finds that every change before this call is applied, or that the longest delay is over. */
  wait(nowMs: number): Promise<void> {
    return new Promise((resolve) => this.behind.push({ resolve, sinceMs: nowMs }));
  }

  release(isCaughtUp: boolean, nowMs: number): void {
    if (this.behind.length === 0) return;
    const isOver = ({ sinceMs }: Behind): boolean =>
      isCaughtUp || sinceMs <= this.caughtUpAtMs || nowMs - sinceMs >= CATCH_UP_MS_MAX;
    for (const { resolve } of this.behind.filter(isOver)) resolve();
    this.behind = this.behind.filter((waiting) => !isOver(waiting));
  }
}
