/**
 * Decides when the marks of replicas are written: their watermarks, and the settles that these have applied. No client
 * waits for marks, but an idle queue would not free its disk space without them.
 *
 *   marks -> the next commit of their own log
 *         -> if a check finds that the log had no commit: the next commit of any queue
 *         -> if there is none within `DUE_MS`: a commit of their own
 */

/** Time between two checks. Marks are therefore written within twice this time and `DUE_MS`. */
const CHECK_MS = 100;
const DUE_MS = 20;

/** Calls `run` once, after the delay. */
export type AfterDelay = (delayMs: number, run: () => void) => void;

export interface MarkedLog {
  /** Returns whether the log has marks, and had no commit since `MarkWriter.add`. It may add itself again. */
  checkMarks(): boolean;
  /** Adds the log to the next commit, if it still has marks. */
  writeMarks(): void;
}

export class MarkWriter {
  private readonly later: AfterDelay;
  private added: MarkedLog[] = [];
  private readonly due: MarkedLog[] = [];

  constructor(later: AfterDelay) {
    this.later = later;
  }

  /** Includes the log in the next check. */
  add(log: MarkedLog): void {
    if (this.added.push(log) === 1) this.later(CHECK_MS, () => this.check());
  }

  private check(): void {
    const logs = this.added;
    this.added = [];
    for (const log of logs) if (log.checkMarks()) this.due.push(log);
    if (this.due.length > 0) this.later(DUE_MS, () => this.writeDue());
  }

  /** Call it when a commit starts. */
  writeDue(): void {
    while (this.due.length > 0) this.due.pop()!.writeMarks();
  }
}
