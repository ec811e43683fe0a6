/**
 * A LevelDB with a journal in front of it, so that a message that is settled soon is written only once. LevelDB alone
 * would write it to its log and to a table, and read it again in a compaction.
 *
 *   write -> journal, while it has room
 *         -> otherwise a checkpoint: one synced batch of LevelDB with the latest change of each key in the journal,
 *            the new batch, and the stamp of the journal's next generation
 *   read  -> LevelDB, merged with the journal
 *
 * While most records outlive the journal, as in a growing backlog, batches go to LevelDB directly, unless its compactions
 * lag. The backlog waits then (`BacklogBrake`), and the other queues need not wait for LevelDB.
 *
 * Source: docs/internals/storage.md.
 */
import { join } from 'node:path';
import { invariant } from '../../proto/base/invariant.ts';
import { isSealed, VALUE_HEADER_BYTES, VALUE_VERSION } from './checksum.ts';
import { COMMIT_PREFIX } from './commit-record.ts';
import { type DamagePolicy, reportDamage } from './damage.ts';
import { type Change, firstStamp, frameBytes, generationOf, Journal, stampAfter } from './journal.ts';
import {
  type KeyRange,
  type KeyValue,
  type KeyValueDatabase,
  type MeasureDone,
  type ReadDone,
  WriteBatch,
  type WriteDone,
} from './key-value.ts';
import type { LevelDatabase } from './level-database.ts';
import { Prefix } from './message-keys.ts';
import { firstKey, keyAfter, readAll, type Slice } from './read-all.ts';
import { called, Steps } from './steps.ts';
import { readOrNull, writeFileSynced } from './synced-file.ts';

const STAMP_KEY = Buffer.from([Prefix.info, 3]);
/** Up to format 19, a frame could name a key that went to LevelDB at the same time. The frame counts only with that key. */
const BESIDE_KEY = Buffer.from([Prefix.info, 4]);
const NO_VALUE = Buffer.alloc(0);
/** Maximum number of keys in the journal. Each read compares all of them, and a checkpoint writes them in one turn. */
const KEYS_MAX = 8192;
/**
 * A journal saves no work if more than this share is live at its checkpoint, because LevelDB writes each byte three times
 * or more. LevelDB then directly gets the size of one journal, and four times more with each repetition, up to a maximum.
 */
const LIVE_SHARE_MAX = 0.7;
const BYPASS_FACTOR_MAX = 64;
/**
 * A full journal grows to at most this many times its size while its checkpoint is not cheap. Otherwise, the large bodies
 * that are on their way to a consumer would be a considerable part of each checkpoint.
 */
const GROWTH_FACTOR_MAX = 4;
/** A checkpoint is cheap if it has at most this share of the journal's size. */
const CHEAP_SHARE = 1 / 16;
/** Room for a key in a read of LevelDB. */
const KEY_BYTES_MAX = 32;

export class JournaledDatabase<Level extends KeyValueDatabase = KeyValueDatabase> implements KeyValueDatabase {
  readonly level: Level;
  /** Set it to true on a system where a write of the journal reaches the disk for certain. */
  isEnabled = false;
  isLastWriteJournaled = false;
  /** Called when a write begins. */
  onWrite = (_bytes: number): void => {};
  private readonly path: string;
  private readonly bytesMax: number;
  private readonly journal: Journal;
  private readonly checkpoint = new WriteBatch();
  /** The current generation. Null until the journal is first used. */
  private stamp: Buffer | null = null;
  /** True after the start and after a fault: the file may have frames with the current stamp that are not in memory. */
  private needsCheckpoint = true;
  /** False after an unsynced write of LevelDB, which a sync of the journal would not cover. */
  private isLevelSynced = false;
  private bypassBytes = 0;
  private bypassFactor = 1;
  /** The size of the values in body files that this generation refers to. It is limited, because a lost journal can cost them too. */
  private besideBytes = 0;
  /** A fault that the next write must report, because LevelDB has to be reopened. */
  private fault: unknown = null;
  private runningReads = 0;
  private readonly steps = new Steps();

  private constructor(level: Level, path: string, bytesMax: number) {
    this.level = level;
    this.path = path;
    this.bytesMax = bytesMax;
    this.journal = new Journal(path);
  }

  /** Reads the journal in the folder of `level`. It writes nothing unless damage is accepted. @throws DamageError */
  static async open<Level extends KeyValueDatabase>(
    level: Level,
    folder: string,
    bytesMax: number,
    policy: DamagePolicy,
  ): Promise<JournaledDatabase<Level>> {
    const database = new JournaledDatabase(level, join(folder, 'journal'), bytesMax);
    await database.recover(policy);
    return database;
  }

  private async recover(policy: DamagePolicy): Promise<void> {
    const [pair] = await readAll(this.level, STAMP_KEY, keyAfter(STAMP_KEY));
    if (pair !== undefined && isSealed(pair.key, pair.value)) this.stamp = pair.value.subarray(VALUE_HEADER_BYTES);
    const file = await readOrNull(this.path);
    if (file === null) {
      if (this.stamp !== null) reportDamage(policy, `${this.path} is missing: confirmed messages may be lost`);
      this.stamp = null;
      if (pair !== undefined) await writeFileSynced(this.path, '');
      return;
    }
    const newest = firstStamp(file);
    const [found, expected] = [generationOf(newest), generationOf(this.stamp)];
    if (found > expected) {
      reportDamage(
        policy,
        `${this.path} is newer than its database (generation ${found}, expected at most ${expected}): confirmed messages may be lost`,
      );
      this.stamp = newest;
    }
    if (this.stamp !== null) this.journal.recover(file, this.stamp);
    const beside = this.journal.find(BESIDE_KEY, 'last-frame')?.value?.subarray(VALUE_HEADER_BYTES);
    if (beside && (await firstKey(this.level, beside, keyAfter(beside))) === null) this.journal.dropLast(this.stamp!);
    if (found <= expected || this.journal.keyCount === 0) return;
    // The lost checkpoint may have ended this generation. Its changes must not replace those of later commits.
    const later = await firstKey(this.level, keyAfter(this.journal.lastTrace.key), Buffer.of(COMMIT_PREFIX + 1));
    if (later !== null) this.journal.clear(true);
  }

  get isCongested(): boolean {
    return this.level.isCongested === true;
  }

  get isStopping(): boolean {
    return this.level.isStopping === true;
  }

  write(batch: WriteBatch, isSync: boolean, done: WriteDone): void {
    invariant(batch.length > 0, 'a batch has a change');
    this.onWrite(batch.totalBytes);
    this.steps.add(done, (end) => this.startWrite(batch, isSync, end));
  }

  /**
   * Returns the share of the journal's size that would be live after a commit of this size. It is 1 during a bypass, and
   * when values in body files will soon cause a checkpoint, which would write new values to LevelDB.
   */
  liveShareWith(bytes: number): number {
    const isEnding = this.bypassBytes > 0 || this.besideBytes > this.bytesMax;
    return isEnding ? 1 : (this.journal.liveBytes + bytes) / this.bytesMax;
  }

  /** True in the last quarter of a journal that has grown. Its checkpoint would find a new value alive. */
  get isNearlyFull(): boolean {
    return this.journal.bytes > (GROWTH_FACTOR_MAX - 1) * this.bytesMax;
  }

  private get isUsable(): boolean {
    return this.isEnabled && !this.needsCheckpoint && this.isLevelSynced && this.fault === null;
  }

  private startWrite(batch: WriteBatch, isSync: boolean, end: WriteDone): Promise<void> | void {
    if (batch.besideBytes > LIVE_SHARE_MAX * batch.totalBytes) this.bypassBytes = 0;
    this.besideBytes += batch.besideBytes;
    this.isLastWriteJournaled = this.takes(batch, isSync);
    if (!this.isLastWriteJournaled) return this.writeThrough(batch, isSync);
    this.journal.append(this.stamp!, batch, isSync, (error) => {
      if (error === null) this.journal.accept();
      else this.needsCheckpoint = true;
      end(error);
    });
  }

  private takes(batch: WriteBatch, isSync: boolean): boolean {
    const { journal, bytesMax } = this;
    if (!this.isUsable) return false;
    if (this.bypassBytes > 0 && !this.isStopping) return false;
    if (batch.skipsJournal || (!isSync && journal.bytes === 0)) return false;
    if (batch.bytes > bytesMax / 2 || journal.keyCount + batch.length > KEYS_MAX) return false;
    if (journal.bytes > 0 && this.besideBytes > GROWTH_FACTOR_MAX * bytesMax) return false;
    const mayGrow = journal.liveBytes > CHEAP_SHARE * bytesMax && journal.liveBytes + batch.bytes <= bytesMax;
    return journal.bytes + frameBytes(batch) <= (mayGrow ? GROWTH_FACTOR_MAX * bytesMax : bytesMax);
  }

  private async writeThrough(batch: WriteBatch, isSync: boolean): Promise<void> {
    if (this.fault !== null) throw this.fault;
    this.bypassBytes -= batch.bytes;
    batch.fill();
    if (this.journal.bytes > 0 || (this.isEnabled && this.needsCheckpoint)) return this.writeCheckpoint(batch);
    await called((done) => this.level.write(batch, isSync, done));
    this.isLevelSynced = isSync;
  }

  private async writeCheckpoint(batch: WriteBatch | null): Promise<void> {
    const { checkpoint, journal } = this;
    this.needsCheckpoint = true;
    if (this.stamp === null) await writeFileSynced(this.path, '');
    await journal.open();
    const stamp = stampAfter(this.stamp);
    checkpoint.clear();
    // lost-commits.ts expects the trace of the newest commit at the beginning of LevelDB's batch.
    const trace = batch === null ? journal.lastTrace : { key: batch.keys[0]!, value: batch.values[0]! };
    checkpoint.add(trace.key, trace.value);
    journal.addChanges(checkpoint, batch?.keys ?? []);
    this.planBypass(checkpoint.bytes);
    for (let i = 1; batch !== null && i < batch.length; i++) checkpoint.add(batch.keys[i]!, batch.values[i]!);
    checkpoint.put(STAMP_KEY, withHeader(stamp));
    await called((done) => this.level.write(checkpoint, true, done));
    checkpoint.clear();
    journal.clear(this.runningReads > 0 || this.bypassBytes > 0);
    this.stamp = stamp;
    this.besideBytes = 0;
    this.needsCheckpoint = false;
    this.isLevelSynced = true;
  }

  private planBypass(liveBytes: number): void {
    const { bytes } = this.journal;
    if (bytes < this.bytesMax / 2) return; // a journal that ended early had no time for deletions
    if (liveBytes > LIVE_SHARE_MAX * bytes) {
      this.bypassBytes = this.bypassFactor * this.bytesMax;
      this.bypassFactor = Math.min(4 * this.bypassFactor, BYPASS_FACTOR_MAX);
    } else this.bypassFactor = 1;
  }

  /** @param isRepeated true after a read of LevelDB has found only keys that the journal has deleted */
  read(range: KeyRange, done: ReadDone, isRepeated = false): void {
    const changes = this.journal.keyCount === 0 ? [] : this.journal.changesIn(range);
    if (changes.length === 0) {
      this.level.read(range, done);
      return;
    }
    this.runningReads++;
    // A search for one key mostly finds a live one, and LevelDB would read the value of each further key.
    const spare = range.countMax === 1 && !isRepeated ? 0 : changes.length;
    const [countMax, bytesMax] = [range.countMax + spare, range.bytesMax + spare * KEY_BYTES_MAX];
    this.level.read({ ...range, countMax, bytesMax }, (error, stored, isEnd) => {
      this.runningReads--;
      if (error !== null) return done(error, [], false);
      const result = merge(range, stored, isEnd, range.isReverse ? changes.reverse() : changes);
      if (result.pairs.length > 0 || result.isEnd) return done(null, result.pairs, result.isEnd);
      // The journal has deleted everything that was read.
      const { key } = stored.at(-1)!;
      this.read(range.isReverse ? { ...range, until: key } : { ...range, from: keyAfter(key) }, done, true);
    });
  }

  /** As in `LevelDatabase`. */
  async get(this: JournaledDatabase<LevelDatabase>, keys: readonly Buffer[]): Promise<(Buffer | null)[]> {
    const changes = keys.map((key) => this.journal.find(key));
    const own = changes.map((change) => (change?.value ? Buffer.from(change.value) : null));
    const stored = await this.level.get(keys.filter((_, i) => changes[i] === null));
    let next = 0;
    return own.map((value, i) => (changes[i] === null ? stored[next++]! : value));
  }

  measure(first: Buffer, last: Buffer, done: MeasureDone): void {
    this.level.measure(first, last, done);
  }

  /** Empties the journal first, because LevelDB must know the deletions. */
  compact(first: Buffer, last: Buffer, done: WriteDone): void {
    this.steps.add(
      () => this.level.compact(first, last, done),
      () => this.empty(),
    );
  }

  private async empty(): Promise<void> {
    try {
      if (this.fault !== null || this.stamp === null) return;
      if (this.journal.keyCount > 0) await this.writeCheckpoint(null);
      await this.journal.shrink();
    } catch (error) {
      this.fault = error; // a fault of the disk. The journal still has everything
    }
  }

  reopen(done: WriteDone): void {
    this.steps.add(done, async () => {
      await called((reopened) => this.level.reopen(reopened));
      this.fault = null;
    });
  }

  /** Leaves the journal as it is. In a checkpoint, one damaged byte would cost all its commits. */
  close(done: WriteDone): void {
    this.steps.add(done, async () => {
      await this.journal.close();
      await called((closed) => this.level.close(closed));
    });
  }
}

function withHeader(bytes: Buffer): Buffer {
  return Buffer.concat([Buffer.alloc(VALUE_HEADER_BYTES, VALUE_VERSION), bytes]);
}

/** Applies the changes to a result of LevelDB. Both lists are in the order of the range. */
function merge(range: KeyRange, stored: readonly KeyValue[], isStoredEnd: boolean, changes: readonly Change[]): Slice {
  const pairs: KeyValue[] = [];
  const sign = range.isReverse ? -1 : 1;
  let bytes = 0;
  for (let s = 0, c = 0; s < stored.length || (isStoredEnd && c < changes.length);) {
    if (pairs.length >= range.countMax || bytes > range.bytesMax) return { pairs, isEnd: false };
    const [old, change] = [stored[s], changes[c]];
    const order = old === undefined ? 1 : change === undefined ? -1 : sign * old.key.compare(change.key);
    if (order <= 0) s++;
    if (order >= 0) c++;
    const pair = order < 0 ? old! : copyOf(change!, range.isKeysOnly);
    if (pair === null) continue;
    pairs.push(pair);
    bytes += pair.key.length + pair.value.length;
  }
  return { pairs, isEnd: isStoredEnd };
}

function copyOf({ key, value }: Change, isKeysOnly: boolean): KeyValue | null {
  return value === null ? null : { key: Buffer.from(key), value: isKeysOnly ? NO_VALUE : Buffer.from(value) };
}
