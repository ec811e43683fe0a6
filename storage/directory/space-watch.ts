/**
 * Handles a full disk. It releases a reserve file, and checks the free space every second until writes can
 * continue. When there is enough space, it writes the reserve again.
 *
 * Space can also come from a compaction that the full disk has interrupted: reopening the database deletes
 * its incomplete files.
 */
import { open, rm, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import type { SpaceWatch } from '../database/database.ts';
import { bytesFreedByOpening } from '../level-files/orphans.ts';

export const RESERVE_BYTES = 64 * 1024 * 1024;
const RESERVE_NAME = 'reserve';
const LOOK_EVERY_MS = 1000;
/** The reserve is written and synced in pieces of this size, so that it delays other syncs only briefly. */
const ZEROS = Buffer.alloc(2 * 1024 * 1024);

/**
 * Free space that is required to retry the failed batch, in addition to the released files. Later writes are mostly
 * deletes, until a compaction makes space.
 */
const REOPEN_BYTES_MIN = 2 * 1024 * 1024;

interface SpaceRequest {
  readonly freeBytesMin: number;
  /**
   * A lower limit for the free space, which applies if an interrupted compaction has left files. The size of these
   * files then counts as free space.
   */
  readonly withOrphansMin: number;
  readonly back: () => void;
}

export class DiskSpaceWatch implements SpaceWatch {
  private readonly path: string;
  private readonly freeBytesMin: number;
  private readonly readFreeBytes: () => Promise<number>;
  private readonly readOrphanBytes: () => Promise<number>;
  private waiting: SpaceRequest[] = [];
  private timer: NodeJS.Timeout | null = null;
  private isStopped = false;
  /** False while the disk is full. A reserve that is being written is then abandoned. */
  private isReserveWanted = true;
  /** File operations run one after the other. */
  private work: Promise<void> = Promise.resolve();

  /**
   * @param path path of the data directory
   * @param database path of the watched database, in that directory
   * @param freeBytesMin free space that is enough for the reserve and for normal work
   */
  constructor(
    path: string,
    database: string,
    freeBytesMin: number,
    readFreeBytes = () => freeBytesOf(path),
    readOrphanBytes = () => bytesFreedByOpening(database),
  ) {
    this.path = path;
    this.freeBytesMin = freeBytesMin;
    this.readFreeBytes = readFreeBytes;
    this.readOrphanBytes = readOrphanBytes;
  }

  /** Free space that is needed in addition to the reserve. */
  private get workBytesMin(): number {
    return this.freeBytesMin - RESERVE_BYTES;
  }

  release(): void {
    this.isReserveWanted = false;
    this.work = this.work.then(() => rm(join(this.path, RESERVE_NAME), { force: true }));
  }

  reserve(done: () => void = () => {}): void {
    this.isReserveWanted = true;
    this.work = this.work.then(() => this.makeReserve(done));
  }

  /** Writes the reserve file at the start. If the node stops meanwhile, the next start continues the file. */
  async prepare(): Promise<void> {
    this.reserve();
    await this.work;
  }

  /** Resolves when no file is being written or deleted. */
  whenIdle(): Promise<void> {
    return this.work;
  }

  whenWritable(back: () => void): void {
    this.wait({ freeBytesMin: this.workBytesMin, withOrphansMin: REOPEN_BYTES_MIN, back });
  }

  whenSpaceBack(back: () => void): void {
    this.wait({ freeBytesMin: this.freeBytesMin, withOrphansMin: Infinity, back });
  }

  private wait(one: SpaceRequest): void {
    if (this.isStopped) return;
    this.waiting.push(one);
    this.timer ??= setInterval(() => void this.look(), LOOK_EVERY_MS);
    this.timer.unref();
  }

  /** Checks the free space, and calls each callback for which there is enough. Called by a timer, and by tests. */
  async look(): Promise<void> {
    const freeBytes = await this.readFreeBytes().catch(() => 0); // fault: checked again in a second
    const orphans = this.waiting.some((one) => isForOrphans(one, freeBytes)) ? await this.readOrphanBytes() : 0;
    if (this.isStopped) return;
    const isTold = (one: SpaceRequest): boolean =>
      one.freeBytesMin <= freeBytes || (orphans > 0 && one.withOrphansMin <= freeBytes + orphans);
    const told = this.waiting.filter(isTold);
    this.waiting = this.waiting.filter((one) => !isTold(one));
    if (this.waiting.length === 0) this.endTimer();
    for (const { back } of told) back();
  }

  everySecond(run: () => void): () => void {
    const timer = setInterval(run, LOOK_EVERY_MS);
    timer.unref();
    return () => clearInterval(timer);
  }

  stop(): void {
    this.isStopped = true;
    this.waiting = [];
    this.endTimer();
  }

  private endTimer(): void {
    if (this.timer !== null) clearInterval(this.timer);
    this.timer = null;
  }

  /** Writes the reserve if there is enough space for it and for normal work. Otherwise, it waits for the space. */
  private async makeReserve(done: () => void): Promise<void> {
    if (!this.isReserveWanted || this.isStopped) return;
    const file = join(this.path, RESERVE_NAME);
    try {
      const missing = RESERVE_BYTES - (await bytesOf(file));
      if (missing <= 0) {
        done();
        return;
      }
      if ((await this.readFreeBytes()) < missing + this.workBytesMin) {
        this.reserveLater(done);
        return;
      }
      await this.writeReserve(file);
      if (this.isReserveWanted && !this.isStopped) done();
    } catch {
      await rm(file, { force: true }); // fault: the disk is too full for a reserve
      this.reserveLater(done);
    }
  }

  private reserveLater(done: () => void): void {
    this.whenSpaceBack(() => this.isReserveWanted && this.reserve(done));
  }

  /** Fills the reserve file with zeros, because a sparse file would reserve nothing. */
  private async writeReserve(file: string): Promise<void> {
    const handle = await open(file, 'a', 0o600);
    try {
      let { size } = await handle.stat();
      while (size < RESERVE_BYTES && this.isReserveWanted && !this.isStopped) {
        size += (await handle.write(ZEROS, 0, Math.min(ZEROS.length, RESERVE_BYTES - size))).bytesWritten;
        await handle.datasync();
      }
    } finally {
      await handle.close();
    }
  }
}

function isForOrphans(one: SpaceRequest, freeBytes: number): boolean {
  return one.withOrphansMin < Infinity && one.freeBytesMin > freeBytes;
}

async function freeBytesOf(path: string): Promise<number> {
  const { bavail, bsize } = await statfs(path);
  return bavail * bsize;
}

async function bytesOf(file: string): Promise<number> {
  return (await stat(file).catch(() => null))?.size ?? 0; // expected: it does not exist
}
