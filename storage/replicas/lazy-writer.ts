/**
 * Decides when the watermarks of replicas are written, with the settles that they have applied. No client
 * waits for them, but an idle queue would not free its disk space without them.
 *
 *   watermark -> the next commit of their own log
 *             -> if a check finds that the log had no commit: the next commit of any queue
 *             -> if there is none within `DUE_MS` or `SETTLES_DUE_MS`: a commit of their own
 */

/** Time between two checks. A watermark becomes due within twice this time. */
const CHECK_MS = 100;
/** Delay of a watermark that has passed a message. After a crash, it shows what was confirmed (rule keep-confirmed). */
const DUE_MS = 20;
/** Delay of any other watermark. Its settles are already synced in the log, so its sync only frees disk space. */
const SETTLES_DUE_MS = 2000;

/** Calls `run` once, after the delay. */
export type AfterDelay = (delayMs: number, run: () => void) => void;

export interface LazyLog {
  /** True if the unwritten watermark may have passed a message. */
  readonly hasUnwrittenConfirm: boolean;
  /** Returns whether the log has an unwritten watermark, and had no commit since `add`. It may add itself again. */
  checkWatermarks(): boolean;
  /** Adds the log to the next commit, if it still has an unwritten watermark. */
  writeWatermarks(): void;
}

export class LazyWriter {
  private readonly later: AfterDelay;
  private added: LazyLog[] = [];
  private readonly due: LazyLog[] = [];
  /** Counts the calls of `writeDue`, so that a timer does nothing if a commit has come first. */
  private writes = 0;

  constructor(later: AfterDelay) {
    this.later = later;
  }

  /** Includes the log in the next check. */
  add(log: LazyLog): void {
    if (this.added.push(log) === 1) this.later(CHECK_MS, () => this.check());
  }

  private check(): void {
    const logs = this.added;
    this.added = [];
    const due = logs.filter((log) => log.checkWatermarks());
    if (due.length === 0) return;
    for (const log of due) this.due.push(log);
    const { writes } = this;
    const delayMs = due.some((log) => log.hasUnwrittenConfirm) ? DUE_MS : SETTLES_DUE_MS;
    this.later(delayMs, () => this.writes === writes && this.writeDue());
  }

  /** Call it when a commit starts. */
  writeDue(): void {
    this.writes++;
    while (this.due.length > 0) this.due.pop()!.writeWatermarks();
  }
}
