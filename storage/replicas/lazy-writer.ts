/**
 * Decides when the watermarks of replicas are written, with the settles that they have applied. No client
 * waits for them, but an idle queue would not free its disk space without them.
 *
 *   watermark -> the next commit of their own log
 *             -> if a check finds that the log had no commit: the next commit of any queue
 *             -> if there is none within `DUE_MS`: a commit of their own
 */

/** Time between two checks. Watermarks are therefore written within twice this time and `DUE_MS`. */
const CHECK_MS = 100;
const DUE_MS = 20;

/** Calls `run` once, after the delay. */
export type AfterDelay = (delayMs: number, run: () => void) => void;

export interface LazyLog {
  /** Returns whether the log has an unwritten watermark, and had no commit since `add`. It may add itself again. */
  checkWatermarks(): boolean;
  /** Adds the log to the next commit, if it still has an unwritten watermark. */
  writeWatermarks(): void;
}

export class LazyWriter {
  private readonly later: AfterDelay;
  private added: LazyLog[] = [];
  private readonly due: LazyLog[] = [];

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
    for (const log of logs) if (log.checkWatermarks()) this.due.push(log);
    if (this.due.length > 0) this.later(DUE_MS, () => this.writeDue());
  }

  /** Call it when a commit starts. */
  writeDue(): void {
    while (this.due.length > 0) this.due.pop()!.writeWatermarks();
  }
}
