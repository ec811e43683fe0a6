/**
 * Detects a disk that completes no writes while some are waiting: the device hangs, or the database must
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
}

/** Longest time that counts between two checks, which normally run every 50 ms. */
const STEP_MS_MAX = 100;

interface Watched {
  readonly database: CommitProgress;
  commits: number;
  waitedMs: number;
}

export class StallWatch {
  private readonly watched: readonly Watched[];
  private lookedAtMs = Number.POSITIVE_INFINITY;

  constructor(databases: readonly CommitProgress[]) {
    this.watched = databases.map((database) => ({ database, commits: -1, waitedMs: 0 }));
  }

  /** Returns how long the slowest running commit has taken. Call it regularly. */
  look(nowMs: number): number {
    const step = Math.max(0, Math.min(nowMs - this.lookedAtMs, STEP_MS_MAX));
    this.lookedAtMs = nowMs;
    let longest = 0;
    for (const one of this.watched) {
      const { commits, isWriting } = one.database;
      one.waitedMs = isWriting && commits === one.commits ? one.waitedMs + step : 0;
      one.commits = commits;
      longest = Math.max(longest, one.waitedMs);
    }
    return longest;
  }
}
