/**
 * Measures how long writes wait for the disk: because the device is slow or hangs, or the database must
 * compact first. A full disk fails writes instead of delaying them, so it is not detected here.
 *
 * The time between two checks counts only up to a limit, because a pause of this process says nothing about
 * the disk.
 */

/** The part of a database that is needed here. */
export interface CommitProgress {
  /** Number of completed commits. */
  readonly commits: number;
  /** Whether a commit is being written. */
  readonly isWriting: boolean;
  /** The time that the last two synced commits took: the shorter one. Absent if it is not measured. */
  readonly syncMs?: number;
}

/** Longest time that counts between two checks, which normally run every 50 ms. */
const STEP_MS_MAX = 100;
/** Time for which the last commits still describe an idle disk. */
const REMEMBERED_MS = 5000;

interface Watched {
  readonly database: CommitProgress;
  commits: number;
  waitedMs: number;
  endedAtMs: number;
}

export class StallWatch {
  private readonly watched: readonly Watched[];
  /** The time that a synced write takes, as of the last `look`. */
  delayMs = 0;
  private lookedAtMs = Number.POSITIVE_INFINITY;

  constructor(databases: readonly CommitProgress[]) {
    this.watched = databases.map((database) => ({ database, commits: -1, waitedMs: 0, endedAtMs: 0 }));
  }

  /** Returns how long the slowest running commit has taken. Call it regularly. */
  look(nowMs: number): number {
    const step = Math.max(0, Math.min(nowMs - this.lookedAtMs, STEP_MS_MAX));
    this.lookedAtMs = nowMs;
    let longest = 0;
    this.delayMs = 0;
    for (const one of this.watched) {
      const { commits, isWriting, syncMs = 0 } = one.database;
      if (commits !== one.commits) one.endedAtMs = nowMs;
      one.waitedMs = isWriting && commits === one.commits ? one.waitedMs + step : 0;
      one.commits = commits;
      longest = Math.max(longest, one.waitedMs);
      // The commit may have begun at the end of the first step.
      this.delayMs = Math.max(this.delayMs, one.waitedMs - step, nowMs - one.endedAtMs < REMEMBERED_MS ? syncMs : 0);
    }
    return longest;
  }
}
