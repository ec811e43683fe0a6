/**
 * A simulated disk for tests and the simulator. It implements KeyValueDatabase with an ordered map in memory.
 * A crash may lose batches that were not synced, and tests can make operations fail.
 *
 * Answers arrive in the order of the calls, through `schedule` (of the event loop or of the simulator).
 */

import { countBefore } from '../../../proto/base/collections/binary-search.ts';
import {
  DamageError,
  type KeyRange,
  type KeyValue,
  type KeyValueDatabase,
  type MeasureDone,
  type ReadDone,
  type WriteBatch,
  type WriteDone,
} from '../../../storage/database/key-value.ts';

interface Pair {
  readonly key: Buffer;
  readonly value: Buffer | null;
}

const NO_VALUE = Buffer.alloc(0);

export class SimDatabase implements KeyValueDatabase {
  /** The size of all keys and values that were written and not deleted. */
  bytes: number;
  private readonly schedule: (run: () => void) => void;
  private pairs: KeyValue[];
  /** Batches that a crash may lose, oldest first. */
  private unsynced: Pair[][] = [];
  private durable: KeyValue[];
  private batches = 0;
  private writeError: Error | null = null;
  private readErrorNext: Error | null = null;
  private reopenErrorNext: Error | null = null;
  private isOpen = true;

  constructor(schedule: (run: () => void) => void, pairs: readonly KeyValue[] = []) {
    this.schedule = schedule;
    this.pairs = [...pairs];
    this.durable = [...pairs];
    this.bytes = pairs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  }

  get size(): number {
    return this.pairs.length;
  }

  /**
   * Returns the database after a power failure. It contains all synced batches and the first `unsyncedKept` unsynced
   * ones. This object does not answer any more.
   */
  crash(unsyncedKept = 0): SimDatabase {
    this.isOpen = false;
    return this.survivor(unsyncedKept);
  }

  /** The same, but this object goes on. */
  survivor(unsyncedKept = 0): SimDatabase {
    const pairs = [...this.durable];
    for (const batch of this.unsynced.slice(0, unsyncedKept)) applyBatch(pairs, batch);
    return new SimDatabase(this.schedule, pairs);
  }

  /** Makes every write fail with `error` and leave the data unchanged. Null makes writes succeed again. */
  failWrites(error: Error | null): void {
    this.writeError = error;
  }

  /** Makes the next reopening fail. Reads then fail until the database is open again. */
  failNextReopen(error: Error): void {
    this.reopenErrorNext = error;
  }

  failNextRead(error: Error): void {
    this.readErrorNext = error;
  }

  /** Flips a bit in one stored value. */
  flip(index: number, offset: number): void {
    const pair = this.pairs[index]!;
    const value = Buffer.from(pair.value);
    value[offset % value.length]! ^= 0x10;
    this.pairs[index] = { key: pair.key, value };
    this.durable = [...this.pairs];
  }

  /** Removes a pair, as if the disk had lost it. */
  lose(index: number): void {
    this.pairs.splice(index, 1);
    this.durable = [...this.pairs];
  }

  /** Returns the size of all values whose key begins with this byte. */
  bytesOf(prefix: number): number {
    return this.pairs.reduce((sum, pair) => sum + (pair.key[0] === prefix ? pair.value.length : 0), 0);
  }

  keyAt(index: number): Buffer {
    return this.pairs[index]!.key;
  }

  valueAt(index: number): Buffer {
    return this.pairs[index]!.value;
  }

  pairsIn({ from, until, isReverse }: Pick<KeyRange, 'from' | 'until' | 'isReverse'>): KeyValue[] {
    const pairs = this.pairs.slice(lowerBound(this.pairs, from), lowerBound(this.pairs, until));
    return isReverse ? pairs.reverse() : pairs;
  }

  write(batch: WriteBatch, isSync: boolean, done: WriteDone): void {
    const error = this.writeError;
    const written = error === null ? this.apply(batch) : 0;
    this.answer(() => {
      if (isSync) this.makeDurable(written); // a crash before the answer may lose it
      done(error);
    });
  }

  /** @returns the number of the batch */
  private apply(batch: WriteBatch): number {
    const copy: Pair[] = [];
    for (let i = 0; i < batch.length; i++) {
      const value = batch.values[i]!;
      copy.push({ key: Buffer.from(batch.keys[i]!), value: value === null ? null : Buffer.from(value) });
    }
    this.bytes += applyBatch(this.pairs, copy);
    this.unsynced.push(copy);
    return ++this.batches;
  }

  /** Makes all batches up to this one survive a crash. */
  private makeDurable(batch: number): void {
    const kept = this.batches - batch;
    while (this.unsynced.length > kept) applyBatch(this.durable, this.unsynced.shift()!);
  }

  read(range: KeyRange, done: ReadDone): void {
    const error = this.readErrorNext;
    this.readErrorNext = null;
    if (error !== null) {
      this.answer(() => done(error, [], false));
      return;
    }
    const first = lowerBound(this.pairs, range.from);
    const last = lowerBound(this.pairs, range.until);
    const found: KeyValue[] = [];
    let bytes = 0;
    const count = Math.max(0, last - first);
    for (let i = 0; i < count && found.length < range.countMax && bytes <= range.bytesMax; i++) {
      const pair = this.pairs[range.isReverse ? last - 1 - i : first + i]!;
      const value = range.isKeysOnly ? NO_VALUE : Buffer.from(pair.value);
      found.push({ key: Buffer.from(pair.key), value });
      bytes += pair.key.length + value.length;
    }
    this.answer(() => done(null, found, found.length === count));
  }

  /** Deleted values use no space here. */
  measure(first: Buffer, last: Buffer, done: MeasureDone): void {
    let bytes = 0;
    for (let i = lowerBound(this.pairs, first); i < lowerBound(this.pairs, last); i++) {
      bytes += this.pairs[i]!.key.length + this.pairs[i]!.value.length;
    }
    this.answer(() => done(null, bytes));
  }

  compact(_first: Buffer, _last: Buffer, done: WriteDone): void {
    this.answer(() => done(null));
  }

  reopen(done: WriteDone): void {
    const error = this.reopenErrorNext;
    this.reopenErrorNext = null;
    this.readErrorNext = error;
    this.answer(() => done(error));
  }

  close(done: WriteDone): void {
    this.answer(() => done(null));
  }

  private answer(run: () => void): void {
    this.schedule(() => {
      if (this.isOpen) run();
    });
  }
}

/** Returns LevelDB's error for a full disk. */
export function noSpaceError(): Error {
  return new Error('IO error: messages/000005.log: No space left on device');
}

export function damageError(): Error {
  return new DamageError('a block can not be decoded');
}

/** Returns by how many bytes the pairs have grown. */
function applyBatch(pairs: KeyValue[], batch: readonly Pair[]): number {
  let bytes = 0;
  for (const { key, value } of batch) {
    const index = lowerBound(pairs, key);
    const isThere = index < pairs.length && pairs[index]!.key.equals(key);
    if (isThere) bytes -= key.length + pairs[index]!.value.length;
    if (value !== null) bytes += key.length + value.length;
    if (value === null) {
      if (isThere) pairs.splice(index, 1);
    } else if (isThere) pairs[index] = { key, value };
    else pairs.splice(index, 0, { key, value });
  }
  return bytes;
}

const isKeyBefore = (pair: KeyValue, key: Buffer): boolean => pair.key.compare(key) < 0;

function lowerBound(pairs: readonly KeyValue[], key: Buffer): number {
  return countBefore(pairs, key, isKeyBefore);
}
