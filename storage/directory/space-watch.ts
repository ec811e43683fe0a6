/**
 * Tells one database when it can be reopened after a write has found the disk full. The space comes from the reserve,
 * from other programs, or from the database itself: reopening deletes what an interrupted compaction or write has left.
 */
import type { SpaceWatch } from '../database/database.ts';
import { type OpeningSpace, openingSpace } from '../level-files/orphans.ts';
import { LOOK_EVERY_MS, RESERVE_BYTES, type Reserve } from './reserve.ts';

/** Free space that must remain after reopening. Later writes are mostly deletions, until a compaction makes space. */
const REOPEN_BYTES_MIN = 256 * 1024;
/** Unfinished files of this size on a full disk show that the database needs more than the first half of the reserve. */
const OWN_NEED_BYTES = RESERVE_BYTES / 4;

export class DiskSpaceWatch implements SpaceWatch {
  private readonly reserve: Reserve;
  private readonly readOpeningSpace: () => Promise<OpeningSpace>;
  private onWritable: (() => void) | null = null;
  /** Keeps the process running, because a stop may be waiting for its last write. */
  private timer: NodeJS.Timeout | null = null;
  private isStopped = false;

  /** @param database path of the watched database */
  constructor(reserve: Reserve, database: string, readOpeningSpace = () => openingSpace(database)) {
    this.reserve = reserve;
    this.readOpeningSpace = readOpeningSpace;
  }

  whenWritable(back: () => void): void {
    if (this.isStopped) return;
    void this.reserve.release();
    this.onWritable = back;
    this.timer ??= setInterval(() => void this.look(), LOOK_EVERY_MS);
  }

  whenSpaceBack(back: () => void): void {
    if (!this.isStopped) this.reserve.whenRestored(back);
  }

  /** Calls the waiting callback if there is enough space. Called by a timer, and when space has become free. */
  async look(): Promise<void> {
    if (this.onWritable === null) return;
    const { freedBytes, neededBytes } = await this.readOpeningSpace();
    await this.reserve.release(); // waits for the release that the failed write has begun
    const readFreeBytes = (): Promise<number> => this.reserve.freeBytes().catch(() => 0); // fault: read again later
    if (freedBytes >= OWN_NEED_BYTES && (await readFreeBytes()) < OWN_NEED_BYTES)
      await this.reserve.releaseSecondHalf();
    if ((await readFreeBytes()) + freedBytes >= neededBytes + REOPEN_BYTES_MIN) this.endWaiting()?.();
  }

  everySecond(run: () => void): () => void {
    const timer = setInterval(run, LOOK_EVERY_MS).unref();
    return () => clearInterval(timer);
  }

  stop(): void {
    this.isStopped = true;
    this.endWaiting();
  }

  private endWaiting(): (() => void) | null {
    const { onWritable } = this;
    if (this.timer !== null) clearInterval(this.timer);
    this.timer = null;
    this.onWritable = null;
    return onWritable;
  }
}
