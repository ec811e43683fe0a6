/**
 * Measures how long writes wait for the disk, because the device is slow or hangs. A full disk fails writes instead of
 * delaying them, so it is not detected here.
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
  /** Total since the start. */
  readonly bytesWritten?: number;
  readonly syncedCommits?: number;
  /** The time that the last synced commit took. Absent or null if it is not measured. */
  readonly syncMs?: number | null;
}

/** The state of the disk at one `look`. */
export interface DiskReading {
  /** How long the slowest running commit has waited, at least. */
  readonly waitingMs: number;
  /** Whether a commit is running, and none has ended since the previous `look`. */
  readonly isWaiting: boolean;
  /** The time that the last two syncs took: the shorter one. Null before the first sync, and after it if it was slow. */
  readonly syncMs: number | null;
  /**
   * The time from the start of the first of these syncs to the end of the second, if that has just ended. Otherwise 0:
   * only the next sync can show whether an idle disk is still slow.
   */
  readonly syncsLastedMs: number;
  readonly bytesWritten: number;
}

/** Longest time that counts between two checks, which normally run every 50 ms. */
const STEP_MS_MAX = 100;
/** Two syncs that are further apart say nothing about the time between them. */
const SYNC_DISTANCE_MS_MAX = 5000;

interface Watched {
  readonly database: CommitProgress;
  commits: number;
  syncedCommits: number;
  waitedMs: number;
}

export class StallWatch implements DiskReading {
  waitingMs = 0;
  isWaiting = false;
  syncMs: number | null = null;
  syncsLastedMs = 0;
  bytesWritten = 0;
  private readonly watched: readonly Watched[];
  private lookedAtMs = Number.POSITIVE_INFINITY;
  private lastSyncMs = Number.POSITIVE_INFINITY;
  private syncedAtMs = Number.NEGATIVE_INFINITY;

  /** @param databases they share one disk */
  constructor(databases: readonly CommitProgress[]) {
    this.watched = databases.map((database) => ({ database, commits: -1, syncedCommits: 0, waitedMs: 0 }));
  }

  /** Returns how long the slowest running commit has taken. Call it regularly. */
  look(nowMs: number): number {
    const step = Math.max(0, Math.min(nowMs - this.lookedAtMs, STEP_MS_MAX));
    this.lookedAtMs = nowMs;
    let longest = 0;
    this.bytesWritten = this.syncsLastedMs = 0;
    for (const one of this.watched) {
      const { commits, isWriting, bytesWritten = 0, syncedCommits = 0, syncMs = null } = one.database;
      one.waitedMs = isWriting && commits === one.commits ? one.waitedMs + step : 0;
      longest = Math.max(longest, one.waitedMs);
      this.bytesWritten += bytesWritten;
      if (syncMs !== null && syncedCommits !== one.syncedCommits) this.onSynced(syncMs, nowMs);
      one.commits = commits;
      one.syncedCommits = syncedCommits;
    }
    // The commit may have begun at the end of the first step.
    this.waitingMs = Math.max(0, longest - step);
    this.isWaiting = longest > 0;
    return longest;
  }

  private onSynced(tookMs: number, nowMs: number): void {
    const distanceMs = nowMs - this.syncedAtMs;
    // A starting node is busy, and notices the end of its first sync late. If it stays idle, no second one corrects that.
    if (tookMs <= STEP_MS_MAX || Number.isFinite(this.lastSyncMs)) this.syncMs = Math.min(this.lastSyncMs, tookMs);
    this.syncsLastedMs = distanceMs - tookMs > SYNC_DISTANCE_MS_MAX ? 0 : this.lastSyncMs + distanceMs;
    this.lastSyncMs = tookMs;
    this.syncedAtMs = nowMs;
  }
}
