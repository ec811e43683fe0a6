/**
 * Implements KeyValueDatabase with LevelDB. This is the only file that uses classic-level. It converts that library's
 * promises to callbacks.
 *
 * The native memory of classic-level is freed only when V8 collects its objects. That happens late, because V8 does not
 * know the size of this memory. Therefore, batches are reused, and iterators are emptied.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClassicLevel, IteratorOptions } from 'classic-level';
import { Level } from 'level';
import { asError } from '../../proto/base/text/error-text.ts';
import { removeOrphans } from '../level-files/orphans.ts';
import { CallOrder } from './call-order.ts';
import { syncFolder } from './file-names.ts';
import type { MeasureDone, ReadDone, WriteBatch, WriteDone } from './key-value.ts';
import { DamageError, isNoSpace, type KeyRange, type KeyValue, type KeyValueDatabase } from './key-value.ts';
import { NativeBatch } from './native-batch.ts';
import { unpackValue, ValuePacker } from './packed-values.ts';
import { Renewal } from './renewal.ts';
import { type LiveTable, TableSizes, tablesOf } from './table-sizes.ts';

export interface LevelDatabaseOptions {
  readonly writeBufferBytes: number;
  /**
   * True for a database with few tables. Such a database keeps only a few files open, so that other databases can open
   * more.
   */
  readonly isSmall?: boolean;
  /** False for a database that must exist. Otherwise, LevelDB would create an empty one if it is lost. */
  readonly createIfMissing: boolean;
}

/** Outside of browsers, `level` exports this class, but declares only some of its functions. */
const NodeLevel = Level as unknown as typeof ClassicLevel;

type Bytes = ClassicLevel<Buffer, Buffer>;
type Steps = Pick<ReturnType<Bytes['iterator']>, 'seek' | 'nextv' | 'close'>;

/**
 * LevelDB maps up to 1,000 tables of all databases of a process into memory, and closes their files. Each further table
 * needs a file descriptor, and LevelDB may use up to a fifth of all descriptors for them. These limits keep one large
 * database and two small ones below 1,000 tables in total.
 */
const OPEN_FILES_MAX = 850;
/** LevelDB's minimum. */
const OPEN_FILES_SMALL = 74;

/** LevelDB compacts level 0 from 4 tables on, slows down writes from 8, and stops them at 12. */
const CONGESTED_TABLES = 7;
const STOPPING_TABLES = 11;
/** Compactions count as advancing for this long after they have finished a table. */
const ADVANCING_MS = 2000;
/** The tables are counted this often per write buffer, and at this interval while there are too many. */
const COUNTS_PER_BUFFER = 4;
const COUNT_EVERY_MS = 10;

const NO_VALUE = Buffer.alloc(0);
const ANY_KEY = Buffer.alloc(1);
/** Bytes that a closed iterator may keep until it is collected. */
const KEPT_BYTES_MAX = 16 * 1024;

export class LevelDatabase implements KeyValueDatabase {
  readonly path: string;
  /** Runs when `reopen` has freed the space of unfinished files, before a compaction can take it again. */
  beforeReopening = async (): Promise<void> => {};
  /** Resolves when the latest `reopen` has ended. */
  reopening = Promise.resolve();
  private readonly options: LevelDatabaseOptions;
  private level: Bytes;
  /** A batch that can be reused. Null while a write is running. */
  private spare: NativeBatch | null = null;
  private packer: ValuePacker | null = null;
  /** The tables of level 0 at the last count, and the bytes that were written since. */
  private youngTables = 0;
  private uncountedBytes = 0;
  private isAdvancing = false;
  private readonly sizes = new TableSizes(() => this.tables());
  private calls = new CallOrder();
  private readonly renewal: Renewal;
  /** Why a renewal has left the database closed. Every call reports it, until `reopen` succeeds. */
  private renewalFault: unknown = null;

  private constructor(path: string, options: LevelDatabaseOptions, level: Bytes) {
    this.path = path;
    this.options = options;
    this.level = level;
    this.renewal = new Renewal(path, () => this.compactRange(ANY_KEY, ANY_KEY));
  }

  /**
   * Opens the database at `path`.
   * @throws DatabaseLocked, DamageError, or the error of LevelDB
   */
  static async open(path: string, options: LevelDatabaseOptions): Promise<LevelDatabase> {
    const database = new LevelDatabase(path, options, await openLevel(path, options));
    await database.renewal.onOpened();
    return database;
  }

  /** Compresses the messages that are written from now on. */
  enableCompression(): void {
    this.packer ??= new ValuePacker();
  }

  /** Returns the bytes that would be stored under this key. */
  pack(key: Buffer, value: Buffer): Buffer {
    const packed = this.packer?.pack(key, value) ?? value;
    return packed === value ? value : Buffer.from(packed);
  }

  /** Returns the table files that are in use now. Empty while the database is closed. */
  tables(): LiveTable[] {
    return this.level.status === 'open' ? tablesOf(this.path, this.level.getProperty('leveldb.sstables')) : [];
  }

  get isCongested(): boolean {
    return this.youngTables >= CONGESTED_TABLES;
  }

  get isStopping(): boolean {
    return this.youngTables >= STOPPING_TABLES && this.isAdvancing;
  }

  /**
   * Counts the tables repeatedly while the database is congested. Counting needs LevelDB's lock, and would block the
   * event loop while LevelDB deletes files. So each count follows a call that has waited for the lock in another thread.
   */
  private async watchCongestion(): Promise<void> {
    const { level } = this;
    this.uncountedBytes = 0;
    for (let logBytes = 0, advancedAtMs = 0; ;) {
      this.youngTables = level.status === 'open' ? Number(level.getProperty('leveldb.num-files-at-level0')) : 0;
      if (!this.isCongested) return;
      // LevelDB adds a line to this file for each table that it has synced.
      const { size } = await stat(join(this.path, 'LOG')).catch(() => ({ size: logBytes }));
      if (size !== logBytes) [logBytes, advancedAtMs] = [size, performance.now()];
      this.isAdvancing = performance.now() - advancedAtMs < ADVANCING_MS;
      await sleep(COUNT_EVERY_MS);
      await level.approximateSize(ANY_KEY, ANY_KEY).catch(() => {}); // expected: it was closed meanwhile
    }
  }

  /** Returns the database for a call that reads tables, or may start a compaction. @throws DamageError */
  private checked(isWrite = false): Bytes {
    if (this.renewalFault !== null) throw this.renewalFault;
    this.sizes.check(performance.now(), isWrite);
    return this.level;
  }

  write(batch: WriteBatch, isSync: boolean, done: WriteDone): void {
    const renew = this.renewal.isDue && this.calls.mayRenew ? () => this.renew() : null;
    this.calls
      .write(() => this.writeNative(batch, isSync), renew)
      .then(
        () => done(null),
        (error: unknown) => done(asError(error)),
      );
  }

  private async writeNative(batch: WriteBatch, isSync: boolean): Promise<void> {
    const level = this.checked(true);
    if (level.status !== 'open') throw new Error(`${this.path} is ${level.status}, nothing can be written`);
    const native = this.spare ?? NativeBatch.of(level.batch());
    this.spare = null;
    const { bytes } = batch;
    await native.write(batch, isSync, this.packer);
    if (native.end(bytes)) this.spare = native;
    // LevelDB's sync leaves the data in the cache of the disk on macOS. Node.js uses F_FULLFSYNC, which flushes the device.
    if (isSync && process.platform === 'darwin') await syncFolder(this.path);
    this.uncountedBytes += bytes;
    const isCountDue = this.uncountedBytes * COUNTS_PER_BUFFER >= this.options.writeBufferBytes;
    if (!isCountDue || this.isCongested) return;
    void this.watchCongestion();
    void this.renewal.look();
  }

  private async renew(): Promise<void> {
    if (this.level.status !== 'open') return; // the write reports it
    this.spare = null;
    try {
      await this.level.close();
      await this.openClosed();
    } catch (error) {
      this.renewalFault = error; // a fault of the disk
    }
  }

  read(range: KeyRange, done: ReadDone): void {
    this.calls
      .run('scan', () => this.readPairs(range))
      .then(
        (pairs) => done(null, pairs, isEnd(range, pairs)),
        (error: unknown) => done(asReadError(this.path, error), [], false),
      );
  }

  private async readPairs(range: KeyRange): Promise<KeyValue[]> {
    const options = {
      gte: range.from,
      lt: range.until,
      reverse: range.isReverse,
      values: !range.isKeysOnly,
      fillCache: false,
      highWaterMarkBytes: range.bytesMax,
    };
    const iterator = iteratorOf(this.checked(), options);
    let found: [Buffer, Buffer][];
    try {
      found = await iterator.nextv(range.countMax);
    } catch (error) {
      await iterator.close();
      throw error; // a fault of the disk
    }
    const isLarge = !range.isKeysOnly && bytesOf(found) > KEPT_BYTES_MAX;
    try {
      await retire(iterator, isLarge ? range.until : null);
    } catch (error) {
      // LevelDB skips a table that it can't open, and reports this at the end of the range. Only a lack of space or
      // descriptors is thrown here, because the next read finds damage anyway.
      if (isNoSpace(asError(error))) throw error;
    }
    return range.isKeysOnly ? found.map(([key]) => ({ key, value: NO_VALUE })) : unpackPairs(found, range.bytesMax);
  }

  /** Returns the stored bytes of each key, or null. @throws DamageError, or the error of LevelDB */
  async get(keys: Buffer[]): Promise<(Buffer | null)[]> {
    if (keys.length === 0) return [];
    try {
      const values = await this.calls.run('lookup', async () => this.checked().getMany(keys, { fillCache: false }));
      return values.map((value) => value ?? null);
    } catch (error) {
      throw asReadError(this.path, error); // a fault of the disk
    }
  }

  measure(first: Buffer, last: Buffer, done: MeasureDone): void {
    const measure = async (): Promise<number> => this.checked().approximateSize(first, last);
    this.calls.run('measure', measure).then(
      (bytes) => done(null, bytes),
      (error: unknown) => done(asError(error), 0),
    );
  }

  /**
   * Compacts a range, which occupies one thread of the pool until it has finished. A disk error is reported to the next
   * write.
   */
  compact(first: Buffer, last: Buffer, done: WriteDone): void {
    this.compactRange(first, last).then(
      () => done(null),
      (error: unknown) => done(asError(error)),
    );
  }

  private async compactRange(first: Buffer, last: Buffer): Promise<void> {
    await this.calls.run('compaction', async () => this.checked().compactRange(first, last));
    void this.renewal.look();
  }

  reopen(done: WriteDone): void {
    this.reopening = this.openAgain().then(
      () => done(null),
      (error: unknown) => done(asError(error)),
    );
  }

  private async openAgain(): Promise<void> {
    this.spare = null;
    await this.level.close();
    this.calls = new CallOrder(); // a call that was never answered must not hold up the next renewal
    await removeOrphans(this.path);
    await this.beforeReopening();
    await this.openClosed();
  }

  private async openClosed(): Promise<void> {
    this.level = await openLevel(this.path, { ...this.options, createIfMissing: false });
    this.renewalFault = null;
    await this.renewal.onOpened();
  }

  close(done: WriteDone): void {
    this.spare = null;
    const closing = this.reopening.then(() => this.level.close());
    closing.then(
      () => done(null),
      (error: unknown) => done(asError(error)),
    );
  }

  /** Removes what LevelDB can't read. Call it only if the operator has accepted the loss. */
  static repair(path: string): Promise<void> {
    return NodeLevel.repair(path);
  }
}

/** Ends with the pair that exceeds `bytesMax`, because LevelDB has counted the compressed sizes. */
function unpackPairs(found: readonly (readonly [Buffer, Buffer])[], bytesMax: number): KeyValue[] {
  const pairs: KeyValue[] = [];
  let bytes = 0;
  for (const [key, stored] of found) {
    const value = unpackValue(key, stored);
    pairs.push({ key, value });
    bytes += key.length + value.length;
    if (bytes > bytesMax) break;
  }
  return pairs;
}

function bytesOf(pairs: readonly (readonly [Buffer, Buffer])[]): number {
  let bytes = 0;
  for (const [key, value] of pairs) bytes += key.length + value.length;
  return bytes;
}

/**
 * Returns an iterator without an open snapshot, see `CallOrder`. LevelDB needs one only to create the iterator, which then
 * keeps its own view of the tables. The public `close` of a snapshot would make classic-level refuse the iterator.
 */
function iteratorOf(level: Bytes, options: IteratorOptions<Buffer, Buffer>) {
  const snapshot = level.snapshot() as ReturnType<Bytes['snapshot']> & { _close(): Promise<void> };
  try {
    return level.iterator({ ...options, snapshot });
  } finally {
    void snapshot._close();
    level.detachResource(snapshot);
  }
}

/**
 * Closes an iterator and frees its memory. classic-level keeps a copy of the last result until V8 collects
 * the iterator. For a large backlog, these copies add up to as much memory as was read. A step beyond the end of the
 * range replaces the copy.
 *
 * @param beyond null if there is little to free
 */
async function retire(iterator: Steps, beyond: Buffer | null): Promise<void> {
  try {
    if (beyond === null) return;
    iterator.seek(beyond);
    await iterator.nextv(1);
  } finally {
    await iterator.close();
  }
}

/** Thrown if the database is open already, in this process or another one. */
export class DatabaseLocked extends Error {
  constructor(path: string, cause: Error) {
    super(`${path} is in use by another node: two nodes can not share a data directory`, { cause });
    this.name = 'DatabaseLocked';
  }
}

async function openLevel(path: string, options: LevelDatabaseOptions): Promise<Bytes> {
  const level = new NodeLevel<Buffer, Buffer>(path, {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
    compression: false, // one flipped bit could make a block unreadable; see packed-values.ts
    createIfMissing: options.createIfMissing,
    writeBufferSize: options.writeBufferBytes,
    maxOpenFiles: options.isSmall === true ? OPEN_FILES_SMALL : OPEN_FILES_MAX,
    cacheSize: 8 * 1024 * 1024,
  });
  try {
    await level.open();
    return level;
  } catch (error) {
    throw openError(path, asError(error)); // fault: disk, lock or damage
  }
}

function openError(path: string, error: Error): Error {
  const cause = error.cause instanceof Error ? error.cause : error;
  if ('code' in cause && cause.code === 'LEVEL_LOCKED') return new DatabaseLocked(path, cause);
  if (/Corruption|CURRENT file|does not exist|No such file|cannot find the file/.test(cause.message)) {
    return new DamageError(`${path} can not be opened: ${cause.message}`, { cause });
  }
  return new Error(`${path} can not be opened: ${cause.message}`, { cause });
}

function asReadError(path: string, error: unknown): Error {
  const fault = asError(error);
  const isDamage =
    ('code' in fault && fault.code === 'LEVEL_CORRUPTION') || /Corruption|sstable|bad /.test(fault.message);
  return isDamage ? new DamageError(`${path} can not be read: ${fault.message}`, { cause: fault }) : fault;
}

function isEnd(range: KeyRange, pairs: readonly KeyValue[]): boolean {
  if (pairs.length === 0) return true;
  if (pairs.length >= range.countMax) return false;
  let bytes = 0;
  for (const pair of pairs) bytes += pair.key.length + pair.value.length;
  return bytes <= range.bytesMax / 2; // far below the limit, so the read has reached the end of the range
}
