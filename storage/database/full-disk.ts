/**
 * Brings a database through a full disk. The batch that could not be written is kept, and written again after the
 * database has been reopened. Further messages then wait for space, so that the reserve remains for removals.
 *
 *   open -> full -> reopening -> full -> open, and low on space until the reserve is complete again
 */
import { isNoSpace, type KeyValueDatabase, type WriteDone } from './key-value.ts';
import type { Tie } from './tie.ts';

export interface DatabaseEvents {
  onFatal(error: Error): void;
  onNoSpace(error: Error): void;
  onSpaceBack(): void;
}

/** Watches a full disk. Implemented by the owner of the data directory, and by tests. */
export interface SpaceWatch {
  /**
   * Releases reserved space. Calls `back` once, when there is space to reopen the database and finish the current work.
   * `back` is never called inside this call.
   */
  whenWritable(back: () => void): void;
  /** Calls `back` once, when there is space for all work and the reserve is complete again. */
  whenSpaceBack(back: () => void): void;
  /** As in `Reserve`. */
  admits(bytes: number): boolean;
  /** Calls `run` every second until the returned function is called. Does not keep the process running. */
  everySecond(run: () => void): () => void;
  /** Stops watching. */
  stop(): void;
}

/** Calls `run` once, within a second. */
export function later(space: SpaceWatch, run: () => void): void {
  const stop = space.everySecond(() => {
    stop();
    run();
  });
}

interface Commits {
  /** Must continue the reads that have waited, and write the failed batch again. */
  onReopened(done: WriteDone): void;
  onRewritten(): void;
  probe(): void;
}

export class FullDisk {
  state: 'open' | 'full' | 'reopening' | 'failed' | 'closed' = 'open';
  /** True after `onNoSpace` was called, until `onSpaceBack` is called. */
  isLow = false;
  reopens = 0;
  private readonly kv: KeyValueDatabase;
  private readonly space: SpaceWatch;
  private readonly events: DatabaseEvents;
  private readonly commits: Commits;
  private stopProbing: (() => void) | null = null;
  /** Calls of `measure` and `compact` without an answer. */
  private readonly upkeep = new Set<WriteDone>();

  constructor(kv: KeyValueDatabase, space: SpaceWatch, events: DatabaseEvents, commits: Commits) {
    this.kv = kv;
    this.space = space;
    this.events = events;
    this.commits = commits;
  }

  get isFull(): boolean {
    return this.state === 'full' || this.state === 'reopening';
  }

  onWriteFailed(error: Error): void {
    if (isNoSpace(error)) {
      this.state = 'full';
      if (!this.isLow) this.events.onNoSpace(error);
      this.isLow = true;
    }
    this.retryOrFail(error);
  }

  private retryOrFail(error: Error): void {
    if (isNoSpace(error)) this.space.whenWritable(() => this.reopen());
    else {
      this.state = 'failed';
      this.events.onFatal(error);
    }
  }

  /** Reads keep working until this call, because LevelDB refuses only writes on a full disk. */
  private reopen(): void {
    if (!this.isFull) return; // closed meanwhile
    this.state = 'reopening';
    const ended = [...this.upkeep];
    this.upkeep.clear();
    for (const done of ended) done(new Error('the database is being reopened'));
    this.kv.reopen((error) => {
      if (this.state !== 'reopening') return; // closed meanwhile
      if (error !== null) return this.retryOrFail(error);
      this.state = 'full'; // until the failed batch is written
      this.commits.onReopened((error) => (error === null ? this.onRewritten() : this.onWriteFailed(error)));
    });
  }

  /** Current work continues, which frees space. New work waits for more space. */
  private onRewritten(): void {
    this.state = 'open';
    this.reopens++;
    this.space.whenSpaceBack(() => this.onSpaceBack());
    this.stopProbing ??= this.space.everySecond(() => this.commits.probe());
    this.commits.onRewritten();
  }

  private onSpaceBack(): void {
    if (!this.isLow || this.state !== 'open') return; // the disk is full again
    this.isLow = false;
    this.stopProbing?.();
    this.stopProbing = null;
    this.events.onSpaceBack();
  }

  /** Wraps `done` so that it is called even if the database is reopened meanwhile. LevelDB never answers in that case. */
  untilReopened<Result>(done: (error: Error | null, result?: Result) => void): typeof done {
    const ended: WriteDone = (error) => done(error);
    this.upkeep.add(ended);
    return (error, result) => {
      if (this.upkeep.delete(ended)) done(error, result);
    };
  }

  close(): void {
    this.stopProbing?.();
    this.space.stop();
    this.state = 'closed';
  }
}

interface Appender {
  readonly tie?: Tie | null;
  readonly appendBytes?: number;
}

/** The sources whose messages wait for space. Those of a tie wait together. */
export class RefusedAppends<Source extends Appender> {
  private readonly waiting = new Map<Source | Tie, readonly Source[]>();
  private readonly space: SpaceWatch;
  private readonly onRetry: (source: Source) => void;

  constructor(space: SpaceWatch, onRetry: (source: Source) => void) {
    this.space = space;
    this.onRetry = onRetry;
  }

  get isEmpty(): boolean {
    return this.waiting.size === 0;
  }

  has(key: Source | Tie): boolean {
    return !this.isEmpty && this.waiting.has(key);
  }

  /** Refuses the sources whose messages do not fit, for at most a second. */
  judge(sources: readonly Source[]): void {
    if (this.space.admits(Number.POSITIVE_INFINITY)) return;
    for (const [key, tied] of Map.groupBy(sources, (source) => source.tie ?? source)) {
      if (this.space.admits(tied.reduce((sum, { appendBytes = 0 }) => sum + appendBytes, 0))) continue;
      if (this.isEmpty) later(this.space, () => this.retry());
      this.waiting.set(key, tied);
    }
  }

  retry(): void {
    if (this.isEmpty) return;
    for (const source of [...this.waiting.values()].flat()) this.onRetry(source);
    this.waiting.clear();
  }
}
