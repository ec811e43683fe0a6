/**
 * The file `reserve`, whose space lets a node start, change its metadata and delete messages on a full disk. All stores
 * share it. It is released in steps, because another program may take whatever becomes free:
 *
 *   64 -> 32 MiB   when a write fails
 *   32 ->  1 MiB   for a start, or if the database's own unfinished files have used the first half
 *    1 ->  0 MiB   in halves, for further starts. The lock of the directory needs a few pages
 *
 * A file that is too short shows the next start that the disk was full. The simulator has a smaller reserve, and replaces
 * the file and the timer.
 */
import { randomFill } from 'node:crypto';
import { constants, open, rm, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { isNoSpace } from '../database/key-value.ts';
import { freeSpace } from './free-space.ts';

const MIB = 1024 * 1024;
export const RESERVE_BYTES = 64 * MIB;
const LAST_BYTES = MIB;
const PAGE_BYTES = 4096;
/** Free space that must remain beside a complete reserve, for normal work, as a fraction of it. */
const WORK_SHARE = 3 / 4;
/** Free space for a start: LevelDB copies its write-ahead logs and the journal to new files. */
const START_BYTES = 24 * MIB;
/**
 * The fraction of the reserve that messages may use all the same. In a stream or a replicated log, a removal cannot be
 * written before the messages that precede it.
 */
const LENT_SHARE = 1 / 8;
/** The reserve is written and synced in pieces of this size, so that it delays other syncs only briefly. */
const PIECE_BYTES = 2 * MIB;
export const LOOK_EVERY_MS = 1000;

export class Reserve {
  readonly freeBytes: () => Promise<number>;
  /** The size of the complete file. */
  readonly bytes: number;
  private readonly file: string;
  /** Counts the releases. A release ends the writing of the file. */
  private releases = 0;
  private isReleased = false;
  private lentBytes = 0;
  /** The free space beyond the released part, at the last look, without the messages that were admitted since. */
  private spareBytes = 0;
  private waiting: (() => void)[] = [];
  private stopTimer: (() => void) | null = null;
  /** File operations run one after the other. */
  private work: Promise<unknown> = Promise.resolve();

  constructor(dataDir: string, freeBytes = () => freeSpace(dataDir), bytes = RESERVE_BYTES) {
    this.bytes = bytes;
    this.file = join(dataDir, 'reserve');
    this.freeBytes = freeBytes;
  }

  /** Releases the first half, unless that is released already. */
  release(): Promise<boolean> {
    return this.shrink(() => this.bytes / 2);
  }

  releaseSecondHalf(): Promise<boolean> {
    return this.shrink(() => LAST_BYTES);
  }

  /** Runs a step of the start. While the step finds the disk full, it is repeated with more of the reserve. */
  async lendTo<T>(step: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await step();
      } catch (error) {
        // A fault of the disk, or a refusal.
        if (!(error instanceof Error && isNoSpace(error) && (await this.shrink((size) => this.nextStep(size)))))
          throw error;
      }
    }
  }

  /**
   * Frees the space for a start. Call it only with the lock of the directory.
   * @returns whether the disk is full: the reserve is released, and there is no space to restore it
   */
  async prepareStart(): Promise<boolean> {
    if ((await this.freeBytes()) < START_BYTES) await this.shrink((size) => Math.max(this.nextStep(size), LAST_BYTES));
    const size = await this.size();
    this.isReleased = size !== null && size < this.bytes && !(await this.hasSpaceFrom(size));
    return this.isReleased;
  }

  /** Removes a file of zeros, as up to format 21, if there is space to write a new one. Call it before `prepareStart`. */
  async removeZeros(): Promise<void> {
    const handle = await open(this.file).catch(() => null); // expected: it does not exist
    const head = await handle?.read({ buffer: Buffer.alloc(PAGE_BYTES, 1) }).finally(() => handle.close());
    if (head?.buffer.every((byte) => byte === 0) && (await this.hasSpaceFrom(0))) await rm(this.file);
  }

  /** Returns whether messages may be written, and counts them. They must leave the space of a released reserve free. */
  admits(bytes: number): boolean {
    if (!this.isReleased) return true;
    if (this.waiting.length === 0) this.whenRestored(() => {});
    if (bytes <= this.spareBytes) this.spareBytes -= bytes;
    else if (this.lentBytes + bytes <= LENT_SHARE * this.bytes) this.lentBytes += bytes;
    else return false;
    return true;
  }

  /** Calls `done` once, when the file is complete. It is written as soon as enough space would remain beside it. */
  whenRestored(done: () => void): void {
    this.waiting.push(done);
    this.stopTimer ??= this.everySecond(() => void this.look());
  }

  /** Calls `run` until the returned function is called. @param isReferenced whether that keeps the process running */
  everySecond(run: () => void, isReferenced = false): () => void {
    const timer = setInterval(run, LOOK_EVERY_MS);
    if (!isReferenced) timer.unref();
    return () => clearInterval(timer);
  }

  /** Restores the file if that is wanted and possible. Called by a timer, and by tests. */
  look(): Promise<void> {
    const { releases } = this;
    return this.run(undefined, async () => {
      if (this.waiting.length === 0) return;
      const found = await this.size();
      const size = found ?? 0;
      this.spareBytes = Math.max(0, (await this.freeBytes()) - (this.bytes - (found ?? this.bytes)));
      if (size < this.bytes && (await this.hasSpaceFrom(size))) await this.grow(size, this.bytes, releases);
      if (releases !== this.releases || ((await this.size()) ?? 0) < this.bytes) return;
      this.isReleased = false;
      this.lentBytes = 0;
      for (const done of this.endWaiting()) queueMicrotask(done);
    });
  }

  /** Takes back as much of the second half as is free, for the next start. Call it after the last write. */
  close(): Promise<void> {
    const releases = ++this.releases;
    this.endWaiting();
    return this.run(undefined, async () => {
      const size = await this.size();
      if (size === null || !this.isReleased) return;
      await this.grow(size, Math.min(this.bytes / 2, size + (await this.freeBytes()) - LAST_BYTES), releases);
    });
  }

  private endWaiting(): (() => void)[] {
    this.stopTimer?.();
    this.stopTimer = null;
    return this.waiting.splice(0);
  }

  /** Returns whether the file has become smaller. */
  private shrink(targetOf: (size: number) => number): Promise<boolean> {
    this.releases++;
    this.isReleased = true;
    this.spareBytes = 0;
    return this.run(false, async () => {
      const size = (await this.size()) ?? 0;
      if (targetOf(size) >= size) return false;
      await this.truncate(targetOf(size));
      return true;
    });
  }

  protected truncate(bytes: number): Promise<void> {
    // A fault: a truncation needs a file descriptor, and on some file systems free space.
    return truncate(this.file, bytes).catch(() => rm(this.file));
  }

  /** Appends random bytes. A sparse file would reserve nothing, and neither would one that the file system can compress. */
  protected async grow(from: number, to: number, releases: number): Promise<void> {
    // Windows cannot truncate a file that is open for appending.
    const handle = await open(this.file, constants.O_WRONLY | constants.O_CREAT, 0o600);
    try {
      // A buffer for each piece would leave the node with about 20 MB more of resident memory.
      const piece = Buffer.allocUnsafeSlow(PIECE_BYTES);
      for (let size = from; size < to && releases === this.releases;) {
        await promisify(randomFill)(piece);
        size += (await handle.write(piece, 0, Math.min(PIECE_BYTES, to - size), size)).bytesWritten;
        await handle.datasync();
      }
    } catch {
      await handle.truncate(from); // a fault: another writer has taken the space
    } finally {
      await handle.close();
    }
  }

  private async hasSpaceFrom(size: number): Promise<boolean> {
    return (await this.freeBytes()) >= this.bytes - size + WORK_SHARE * this.bytes;
  }

  /** Returns null if the disk has never had space for a reserve. */
  protected async size(): Promise<number | null> {
    return (await stat(this.file).catch(() => null))?.size ?? null; // expected: it does not exist
  }

  /** @param afterFault the result if the disk fails. The stores report such a disk */
  private run<T>(afterFault: T, step: () => Promise<T>): Promise<T> {
    const result = this.work.then(step).catch(() => afterFault);
    this.work = result;
    return result;
  }

  private nextStep(size: number): number {
    if (size > LAST_BYTES) return size > this.bytes / 2 ? this.bytes / 2 : LAST_BYTES;
    return size > PAGE_BYTES ? Math.floor(size / 2) : 0;
  }
}
