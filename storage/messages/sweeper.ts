/**
 * The store's background work: deletes whole ranges of keys (purged messages, removed queues, remains of
 * earlier starts) and rewrites old records in which few messages are live. It does one task at a time, and
 * one slice per commit.
 */
import type { CommitSource, Database } from '../database/database.ts';
import type { WriteBatch } from '../database/key-value.ts';
import type { KeySpace } from '../database/message-keys.ts';
import { KeySweep } from '../database/sweep.ts';
import type { PositionRange } from './queue-record.ts';

export interface SweepTask {
  /** The key ranges to delete. */
  readonly ranges: readonly (readonly [from: Buffer, until: Buffer])[];
  /**
   * If set, the deletion of each range is synced before the next begins. Otherwise, a power failure could undo only the
   * earlier deletion, and leave a queue's messages without its record.
   */
  readonly isOrdered?: true;
  /** Called when the commit with the last slice begins, to add to it. May be null. */
  readonly onLast: ((batch: WriteBatch) => void) | null;
}

export interface RewriteTask {
  /** Reads the required data and passes it to the next commit. */
  run(done: (error: Error | null) => void): void;
}

export class Sweeper implements CommitSource {
  isCommitDirty = false;
  private readonly db: Database;
  private readonly onFault: (error: Error) => void;
  private readonly tasks: (SweepTask | RewriteTask)[] = [];
  private task: SweepTask | null = null;
  private isBusy = false;
  private rangeIndex = 0;
  private sweep: KeySweep | null = null;
  private keys: Buffer[] = [];
  private isLast = false;
  /** True if an ordered task has deleted keys that may not be synced yet. */
  private isUnsynced = false;
  /** True if the next commit deletes nothing, and only syncs the earlier deletions. */
  private isBarrier = false;
  private isClosed = false;

  constructor(db: Database, onFault: (error: Error) => void) {
    this.db = db;
    this.onFault = onFault;
  }

  get isIdle(): boolean {
    return !this.isBusy && this.tasks.length === 0;
  }

  add(task: SweepTask | RewriteTask): void {
    if (this.isClosed) return;
    this.tasks.push(task);
    if (!this.isBusy) this.start();
  }

  /** Deletes the records of a settled range and the parts of their bodies. @param onLast see SweepTask */
  addSettled(records: KeySpace, parts: KeySpace, { first, last }: PositionRange, onLast: SweepTask['onLast']): void {
    this.add({
      ranges: [
        [records.key(first), records.key(last + 1)],
        [parts.partKey(first, 0), parts.partKey(last + 1, 0)],
      ],
      onLast,
    });
  }

  /** Stops the work. The next start finds and finishes the remaining work. */
  close(): void {
    this.isClosed = true;
    this.tasks.length = 0;
  }

  private start(): void {
    const task = this.tasks.shift();
    this.isBusy = task !== undefined && !this.isClosed;
    if (task === undefined || this.isClosed) return;
    if ('run' in task) {
      task.run((error) => {
        if (error !== null) this.onFault(error);
        else this.start();
      });
      return;
    }
    this.task = task;
    this.rangeIndex = 0;
    this.sweep = null;
    this.nextSlice();
  }

  private nextSlice(): void {
    const task = this.task;
    if (task === null || this.isClosed) return;
    const range = task.ranges[this.rangeIndex];
    if (range === undefined) {
      this.endTask();
      return;
    }
    if (this.sweep === null && this.isUnsynced) {
      this.isBarrier = true;
      this.db.markDirty(this);
      return;
    }
    this.sweep ??= new KeySweep(range[0], range[1]);
    this.sweep.next(this.db, (error, keys, isEnd) => {
      if (error !== null) return this.onFault(error);
      this.keys = keys;
      if (isEnd) {
        this.rangeIndex++;
        this.sweep = null;
      }
      if (keys.length === 0) this.nextSlice();
      else this.db.markDirty(this);
    });
  }

  private endTask(): void {
    this.isLast = true;
    this.db.markDirty(this);
  }

  writeInto(batch: WriteBatch): void {
    if (this.isBarrier) {
      batch.isSync = true;
      return;
    }
    if (this.keys.length > 0 && this.task?.isOrdered === true) this.isUnsynced = true;
    for (const key of this.keys) batch.delete(key);
    this.keys = [];
    if (this.isLast) this.task?.onLast?.(batch);
  }

  onCommitted(): void {
    if (this.isBarrier) this.isBarrier = this.isUnsynced = false;
    if (!this.isLast) {
      this.nextSlice();
      return;
    }
    this.isLast = false;
    this.isUnsynced = false;
    this.task = null;
    this.start();
  }
}
