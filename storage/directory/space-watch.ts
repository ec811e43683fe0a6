/**
 * Tells one database when it can be reopened after a write has found the disk full. The space comes from the reserve,
 * from other programs, or from the database itself: reopening deletes what an interrupted compaction or write has left.
 */
import type { SpaceWatch } from '../database/full-disk.ts';
import { type OpeningSpace, openingSpace } from '../level-files/orphans.ts';
import type { Reserve } from './reserve.ts';

/** Free space that must remain after reopening. Later writes are mostly deletions, until a compaction makes space. */
const REOPEN_BYTES_MIN = 256 * 1024;
/** On a full disk, unfinished files of this fraction of the reserve show that the database needs more than its first half. */
const OWN_NEED_SHARE = 1 / 4;

export class DiskSpaceWatch implements SpaceWatch {
  private readonly reserve: Reserve;
  private readonly readOpeningSpace: () => Promise<OpeningSpace>;
  private onWritable: (() => void) | null = null;
  /** Keeps the process running, because a stop may be waiting for its last write. */
  private stopTimer: (() => void) | null = null;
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
    this.stopTimer ??= this.reserve.everySecond(() => void this.look(), true);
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
    const ownNeedBytes = OWN_NEED_SHARE * this.reserve.bytes;
    if (freedBytes >= ownNeedBytes && (await readFreeBytes()) < ownNeedBytes) await this.reserve.releaseSecondHalf();
    if ((await readFreeBytes()) + freedBytes >= neededBytes + REOPEN_BYTES_MIN) this.endWaiting()?.();
  }

  admits(bytes: number): boolean {
    return this.reserve.admits(bytes);
  }

  everySecond(run: () => void): () => void {
    return this.reserve.everySecond(run);
  }

  stop(): void {
    this.isStopped = true;
    this.endWaiting();
  }

  private endWaiting(): (() => void) | null {
    const { onWritable } = this;
    this.stopTimer?.();
    this.stopTimer = null;
    this.onWritable = null;
    return onWritable;
  }
}
