/**
 * The persistent or transient messages of one lane of a replica's log. The records have the same format as
 * those of `Chain`, but they contain entries as they were received, and messages are settled by position.
 *
 * Every position up to `last` without a live message counts as settled, including positions of other
 * operations. So the settled positions are known without reading, and the `previousGap` of each entry is 1.
 * Records of an adopted log of an ordinary queue differ until they were read once: see replica-survey.
 *
 * Three kinds of change must first read records from disk: a truncation, the insertion of a message below the end, and
 * the collection of settled messages. The records that were read are kept in `windows`, and the next `writeInto`
 * applies all these changes in one step.
 *
 *   window   [key, until)   one record, and messages that are inserted before the next one
 */

import { indexOfPosition } from '../../proto/base/collections/binary-search.ts';
import { PositionSet } from '../../proto/base/collections/position-set.ts';
import type { RangeCursor } from '../../proto/base/collections/range-passes.ts';
import { NO_ITEMS, pushed } from '../../proto/base/collections/short-lists.ts';
import { invariant } from '../../proto/base/invariant.ts';
import { RecordReader } from '../../proto/entry/entry-codec.ts';
import type { KeyValue, WriteBatch } from '../database/key-value.ts';
import { KeySpace, POSITION_MAX, Prefix } from '../database/message-keys.ts';
import { deleteParts } from '../messages/body-parts.ts';
import { isHalfDead } from '../messages/chain.ts';
import { type ChainEntry, entryOf, putInOrder } from '../messages/chain-entry.ts';
import type { LogStore } from '../messages/log-store.ts';
import type { PositionRange } from '../messages/queue-record.ts';
import { RangePages } from '../messages/range-pages.ts';
import { bodyBytesAt, type RecentBudget, type RecentRecord, RecentRecords } from '../messages/recent-records.ts';
import { DeadSpan, ENTRY_BYTES } from '../reclaim/dead-span.ts';
import { lastOf, putRecords } from './replica-records.ts';

/** A settle of this many positions is applied in one pass, instead of range by range. */
const WIDE_POSITIONS_MIN = 16_384;

export type ChainStore = Pick<LogStore, 'generation' | 'recent'>;

export interface RecordWindow {
  /** -1: the range before the first record. */
  readonly key: number;
  readonly record: Buffer | null;
  /** Exclusive. */
  readonly until: number;
}

export class ReplicaChain {
  readonly lane: number;
  readonly isPersistent: boolean;
  readonly records: KeySpace;
  readonly parts: KeySpace;
  readonly dead: DeadSpan;
  readonly settled = new RangePages();
  /** Settled messages that are still part of `bodyBytes`, because their records were not read. */
  readonly uncollected = new RangePages();
  last = -1;
  /** No live record has a key below this. */
  head = 0;
  count = 0;
  bodyBytes = 0;
  /** Whether the settled ranges are stored in pages. */
  isPaged = false;
  /** Whether the queue's own record must be written again. */
  isChanged = false;
  /** Highest position that the records on disk may contain. */
  writtenLast = -1;
  /** The latest records. Their settled messages are not in `uncollected`. */
  private readonly recent: RecentRecords;
  /** Records without live messages. The next commit deletes them. */
  private deadRecords: readonly number[] = NO_ITEMS;
  /** The approximate number of settled messages that were not collected yet. */
  uncollectedCount = 0;
  /** The positions that were settled but still counted at the last `watchSurplus`. Null before its first call. */
  private surplus: PositionSet | null = null;
  /** The bytes of `surplus` that have been collected since then. */
  surplusBytes = 0;
  /** Increased by every truncation and insertion. A read that finds another version starts again. */
  version = 0;
  /** The records on disk must be truncated after this position. Infinity: no truncation. */
  cutAt = Infinity;
  /**
   * Positions above the truncation whose messages were already settled and collected. Their sizes must not be
   * subtracted again. Null without a truncation.
   */
  private gone: PositionSet | null = null;
  private pending: ChainEntry[] = [];
  private inserts: ChainEntry[] = [];
  private insertedLast = -1;
  windows: RecordWindow[] = [];
  /**
   * The range between the last inserted message and the next record. More messages can be inserted there
   * without reading.
   */
  private gap: RecordWindow | null = null;
  /** The value of `cutAt` for which the windows were read. */
  windowsCutAt = Infinity;
  /** Settled positions that the next commit collects. Null if the windows were read for a truncation or insertion. */
  collecting: PositionSet | null = null;

  /** Ranges that the store's sweeper deletes as a whole. */
  readonly sweeps: PositionRange[] = [];
  /** Last position that was adopted from an ordinary log. -1 if no adopted message needs special handling. */
  adoptedLast = -1;
  isSurveyed = true;
  /** Messages that were inserted since the survey began, at positions where the ordinary log may have had nothing. */
  readonly insertedSince = new PositionSet();
  /** Known messages up to `adoptedLast` with separate body parts. */
  readonly ownParts = new PositionSet();
  /** True if a range was settled before the end of the survey, so that the number of settled messages is unknown. */
  isCountRough = false;

  constructor(lane: number, isPersistent: boolean, records: KeySpace, parts: KeySpace, budget: RecentBudget) {
    this.recent = new RecentRecords(budget);
    this.lane = lane;
    this.isPersistent = isPersistent;
    this.records = records;
    this.parts = parts;
    this.dead = new DeadSpan(records, parts, this);
  }

  /** Whether `bodyBytes` contains no settled or truncated messages. Settles after `watchSurplus` are left out. */
  get isCounted(): boolean {
    const { uncollected, surplus } = this;
    const left = surplus === null ? uncollected : PositionSet.intersection(uncollected.cursor(), surplus);
    return left.isEmpty && this.cutAt === Infinity && !this.isCountRough;
  }

  /** Begins to measure by how much `bodyBytes` is too high at present. A chain without messages reports no size. */
  watchSurplus(): void {
    this.surplus = this.count === 0 ? new PositionSet() : this.uncollected.copy();
    this.surplusBytes = 0;
  }

  get unwrittenBytes(): number {
    return [...this.pending, ...this.inserts].reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  get hasOwnParts(): boolean {
    return !this.isSurveyed || !this.ownParts.isEmpty;
  }

  /** Whether there is certainly no live message. */
  get isDead(): boolean {
    return this.count === 0 && this.isSurveyed;
  }

  /**
   * Deletes all records without reading them. Call it only if `isDead` is true, and none of its records are being read
   * or written.
   */
  sweepAll(): void {
    this.sweeps.push({ first: this.head, last: this.writtenLast });
    this.dead.settledMany(this.uncollectedCount, this.bodyBytes);
    this.head = this.writtenLast + 1;
    this.bodyBytes = 0;
    this.uncollected.clear();
    this.uncollectedCount = 0;
    this.ownParts.clear();
    this.adoptedLast = -1;
    this.isChanged = true;
  }

  endSweep(range: PositionRange): void {
    this.sweeps.splice(this.sweeps.indexOf(range), 1);
    this.dead.swept(range.first, range.last, this.sweeps.length === 0);
    this.isChanged = true;
  }

  /**
   * Starts the survey of a log whose positions up to `last` come from an ordinary queue.
   * @param isCounted whether `count` is exact
   */
  startSurvey(last: number, isCounted: boolean): void {
    this.adoptedLast = last;
    this.isSurveyed = false;
    this.isCountRough = !isCounted;
  }

  /** Ends the survey: each position that is not settled has a message. */
  endSurvey(): void {
    this.insertedSince.clear();
    this.isSurveyed = true;
    this.isCountRough = false;
    this.count = 0;
    const live = this.settled.gaps(0, this.last);
    for (let i = 0; i < live.length; i += 2) this.count += live[i + 1]! - live[i]! + 1;
    if (this.ownParts.isEmpty) this.adoptedLast = -1;
    this.isChanged = true;
  }

  isLive(position: number): boolean {
    return position <= this.last && !this.settled.has(position);
  }

  /** Reads the positions of the live messages in [first, last]. */
  live(first: number, last: number): RangeCursor {
    return this.settled.gapCursor(first, Math.min(last, this.last));
  }

  /** Adds an entry above all earlier positions. */
  add(entry: ChainEntry): void {
    invariant(entry.position > this.last, 'positions of a chain rise');
    this.settled.add(this.last + 1, entry.position - 1);
    this.last = entry.position;
    this.pending = pushed(this.pending, entry);
    this.counted(entry);
  }

  private counted(entry: ChainEntry): void {
    if (!this.isSurveyed && entry.position <= this.adoptedLast) this.insertedSince.add(entry.position, entry.position);
    this.count++;
    this.bodyBytes += entry.bodyBytes;
    this.isChanged = true;
  }

  /** Adds an entry at any position without a live message. */
  insert(entry: ChainEntry): void {
    if (entry.position > this.last) {
      this.add(entry);
      return;
    }
    invariant(this.settled.has(entry.position), 'a message is inserted where none lives');
    if (entry.position >= this.recent.first) this.forgetAll(); // the entry may belong into one of the latest records
    this.settled.remove(entry.position, entry.position);
    this.head = Math.min(this.head, entry.position);
    this.version++;
    const first = this.pending[0];
    putInOrder(first !== undefined && first.position < entry.position ? this.pending : this.inserts, entry);
    this.counted(entry);
  }

  /** Settles a range. Returns whether it had a live message. */
  settle(first: number, last: number): boolean {
    last = Math.min(last, this.last);
    if (first === last && first >= this.recent.first && first <= this.writtenLast) return this.settleOne(first);
    if (last - first < WIDE_POSITIONS_MIN) return this.settleRange(first, last);
    const messages = PositionSet.union([this.live(first, last)]);
    if (messages.isEmpty) return false;
    this.release(messages);
    this.settled.add(first, last);
    return true;
  }

  settleAll(positions: PositionSet): void {
    for (let i = 0; i < positions.rangeCount; i++) this.settle(positions.first(i), positions.last(i));
  }

  /** Settles live messages, and empties both sets. @param settled all settled positions afterwards */
  settlePlanned(messages: PositionSet, settled: PositionSet): void {
    this.release(messages);
    this.settled.clear();
    this.settled.takeAll(settled);
  }

  /** Takes live messages out of the counts, and empties the set. The caller then adds them to `settled`. */
  private release(messages: PositionSet): void {
    // Messages from this position on may be in memory, where each one needs its own work.
    const unwritten = Math.min(this.inserts[0]?.position ?? Infinity, this.pending[0]?.position ?? Infinity);
    const inMemory = Math.min(this.writtenLast + 1, this.cutAt + 1, this.recent.first, unwritten);
    for (const rest = messages.cursor(inMemory); rest.hasRange; rest.next()) this.settleRange(rest.first, rest.last);
    messages.remove(inMemory, POSITION_MAX);
    const { size, rangeCount } = messages;
    this.uncollected.takeAll(messages);
    this.uncollectedCount += size;
    this.count -= size;
    if (!this.isSurveyed) this.roughen(size > rangeCount);
    this.isChanged = true;
  }

  private settleRange(first: number, last: number): boolean {
    const live = this.settled.gaps(first, last);
    if (live.length === 0) return false;
    const onDisk = Math.min(this.writtenLast, this.cutAt);
    for (let i = 0; i < live.length; i += 2) {
      const [from, until] = [live[i]!, live[i + 1]!];
      this.settled.add(from, until);
      this.count -= until - from + 1;
      if (!this.isSurveyed) this.roughen(until > from);
      this.settleStored(from, Math.min(until, onDisk));
    }
    this.drop(this.pending, first, last);
    this.drop(this.inserts, first, last);
    this.isChanged = true;
    return true;
  }

  /** Settles one message of the latest records, which is the most frequent case. */
  private settleOne(position: number): boolean {
    if (this.settled.has(position)) return false;
    this.settled.add(position, position);
    this.count--;
    this.settleRecent(position);
    this.isChanged = true;
    return true;
  }

  /** Settles messages that are in a record. */
  private settleStored(first: number, last: number): void {
    const known = Math.max(first, Math.min(last + 1, this.recent.first));
    if (first < known) {
      this.uncollected.add(first, known - 1);
      this.uncollectedCount += known - first;
    }
    for (let position = known; position <= last; position++) this.settleRecent(position);
  }

  private settleRecent(position: number): void {
    const record = this.recent.recordOf(position);
    const bodyBytes = bodyBytesAt(record, position);
    this.leaves(bodyBytes);
    record.deadBytes += ENTRY_BYTES + bodyBytes;
    this.recent.deadBytes += ENTRY_BYTES + bodyBytes;
    if (--record.live > 0) return;
    this.recent.drop(record);
    this.deadRecords = pushed(this.deadRecords, record.key);
  }

  /** Stops tracking a record in memory. */
  private forget({ messages, live }: RecentRecord): void {
    if (2 * live === messages.length) return;
    for (let i = 0; i < messages.length; i += 2) {
      const position = messages[i]!;
      if (!this.settled.has(position)) continue;
      this.uncollected.add(position, position);
      this.uncollectedCount++;
      this.bodyBytes += messages[i + 1]!; // the size counts again until the message is collected
    }
  }

  /** Stops tracking all records. Call it before records on disk change, and when the log is removed. */
  forgetAll(): void {
    for (let record = this.recent.shift(); record !== null; record = this.recent.shift()) this.forget(record);
  }

  /** Records that `count` is uncertain: until the end of the survey, a range may have fewer messages than positions. */
  private roughen(isRange: boolean): void {
    if (isRange) this.isCountRough = true;
    this.count = Math.max(0, this.count);
  }

  /** Drops entries that were not written yet. */
  private drop(entries: ChainEntry[], first: number, last: number): void {
    const from = indexOfPosition(entries, first);
    const until = indexOfPosition(entries, last + 1);
    for (let i = from; i < until; i++) this.bodyBytes -= entries[i]!.bodyBytes;
    if (from < until) entries.splice(from, until - from);
  }

  truncate(last: number): void {
    // Messages that are appended at the truncated positions later do not belong to the adopted log.
    if (!this.isSurveyed) this.adoptedLast = Math.min(this.adoptedLast, last);
    if (last >= this.last) return;
    this.forgetAll();
    const before = this.settled.within(last + 1, this.last);
    const live = this.settled.gaps(last + 1, this.last);
    for (let i = 0; i < live.length; i += 2) this.count -= live[i + 1]! - live[i]! + 1;
    const waiting = this.uncollected.within(last + 1, POSITION_MAX);
    for (let i = 0; i < waiting.rangeCount; i++) before.remove(waiting.first(i), waiting.last(i));
    const goneUntil = Math.min(this.cutAt, POSITION_MAX);
    this.gone ??= new PositionSet();
    for (let i = 0; i < before.rangeCount; i++) this.gone.add(before.first(i), Math.min(before.last(i), goneUntil));
    this.settled.remove(last + 1, POSITION_MAX);
    this.uncollected.remove(last + 1, POSITION_MAX);
    this.drop(this.pending, last + 1, POSITION_MAX);
    this.drop(this.inserts, last + 1, POSITION_MAX);
    this.last = last;
    if (last < this.writtenLast) this.cutAt = Math.min(this.cutAt, last);
    this.head = Math.min(this.head, last + 1);
    this.version++;
    this.isChanged = true;
  }

  /** Forgets the records that were read for the next commit. */
  dropWindows(): void {
    this.windows = [];
    this.collecting = null;
    this.windowsCutAt = Infinity;
  }

  /** Whether `bodyBytes` includes the entry that a record on disk has at this position. Needs `forgetAll` first. */
  countsStored(position: number): boolean {
    if (position > this.cutAt) return this.gone?.has(position) !== true;
    return this.uncollected.has(position) || (this.isLive(position) && !this.isUnwritten(position));
  }

  private isUnwritten(position: number): boolean {
    return [this.pending, this.inserts].some(
      (entries) => entries[indexOfPosition(entries, position)]?.position === position,
    );
  }

  /**
   * Removes the live messages that are neither in an intact record nor waiting to be written, and returns them.
   * @param storedBytes size of the bodies in intact records that `countsStored` accepts
   */
  dropMissing(found: PositionSet, storedBytes: number): PositionSet {
    const missing = PositionSet.difference(this.live(0, this.last), found);
    this.bodyBytes = storedBytes;
    for (const { position, bodyBytes } of [...this.pending, ...this.inserts]) {
      missing.remove(position, position);
      this.bodyBytes += bodyBytes;
    }
    this.settled.addAll(missing);
    this.count -= missing.size;
    this.dropWindows();
    this.version++;
    this.isChanged = true;
    return missing;
  }

  /** Whether records must be read before the next commit. */
  get needsWindows(): boolean {
    return this.cutAt < Infinity || this.inserts.length > 0;
  }

  /** Whether the next commit has all the windows that it needs. */
  get isReady(): boolean {
    if (!this.needsWindows) return true;
    return this.collecting === null && this.cutAt === this.windowsCutAt && this.firstUncovered < 0;
  }

  private windowOf(position: number): RecordWindow | null {
    for (const window of this.windows) if (window.key <= position && position < window.until) return window;
    return null;
  }

  /** Position of the first inserted message that no window covers. -1: none. */
  get firstUncovered(): number {
    for (const { position } of this.inserts) if (this.windowOf(position) === null) return position;
    return -1;
  }

  writeInto(batch: WriteBatch): void {
    const { deadRecords, pending } = this;
    for (let i = 0; i < deadRecords.length; i++) this.deleteRecord(batch, deadRecords[i]!);
    if (deadRecords.length > 0) this.deadRecords = NO_ITEMS;
    if (this.windows.length > 0) this.applyWindows(batch);
    invariant(this.inserts.length === 0, 'every message that is inserted has its place');
    if (this.collecting !== null) this.endCollecting(this.collecting);
    this.writtenLast = Math.max(Math.min(this.writtenLast, this.cutAt), this.insertedLast);
    this.insertedLast = -1;
    this.windowsCutAt = Infinity;
    this.cutAt = Infinity;
    this.gone = null;
    if (pending.length > 0) this.writePending(batch, pending);
    // The settled messages of a forgotten record are collected, which rewrites it.
    while (this.recent.isOverBudget || isHalfDead(this.recent.deadBytes, this)) this.forget(this.recent.shift()!);
  }

  private writePending(batch: WriteBatch, entries: readonly ChainEntry[]): void {
    this.pending = [];
    if (!this.uncollected.isEmpty) for (const { position } of entries) this.uncollected.remove(position, position);
    putRecords(batch, this.records, entries, this.recent);
    this.writtenLast = Math.max(this.writtenLast, entries[entries.length - 1]!.position);
  }

  private applyWindows(batch: WriteBatch): void {
    for (const window of this.windows.sort((a, b) => a.key - b.key)) this.applyWindow(batch, window);
    this.windows = this.gap === null ? [] : [this.gap];
    this.gap = null;
  }

  private endCollecting(collected: PositionSet): void {
    this.collecting = null;
    for (let i = 0; i < collected.rangeCount; i++) this.uncollected.remove(collected.first(i), collected.last(i));
    this.uncollectedCount = Math.max(0, this.uncollectedCount - collected.size);
    this.isChanged = true;
  }

  /** Applies all changes to one record. */
  private applyWindow(batch: WriteBatch, window: RecordWindow): void {
    const { key, until, record } = window;
    const isInside = ({ position }: ChainEntry): boolean => key <= position && position < until;
    const inserts = this.inserts.filter(isInside);
    if (inserts.length > 0) this.inserts = this.inserts.filter((entry) => !isInside(entry));
    const last = record === null ? -1 : lastOf(record);
    const kept = record === null ? [] : this.keptOf(batch, record, inserts);
    for (const { position } of inserts) this.uncollected.remove(position, position);
    this.insertedLast = Math.max(this.insertedLast, inserts.at(-1)?.position ?? -1);
    const freedBytes = kept.reduce((left, { bytes }) => left - bytes.length, record?.length ?? 0);
    const isWorthIt = record !== null && freedBytes >= record.length / 2;
    const isBehind = inserts.length > 0 && inserts[0]!.position > last && !isWorthIt && this.cutAt >= last;
    if (isBehind) putRecords(batch, this.records, inserts);
    else if (inserts.length > 0 || this.cutAt < last || isWorthIt) {
      const entries = [...kept, ...inserts].sort((a, b) => a.position - b.position);
      if (record !== null && entries[0]?.position !== key) this.deleteRecord(batch, key);
      if (isWorthIt && kept.length > 0) this.dead.rewritten(key, freedBytes);
      putRecords(batch, this.records, entries);
    }
    const end = Math.max(last, inserts.at(-1)?.position ?? -1) + 1;
    if (inserts.length > 0 && end < until && until < Infinity) this.gap = { key: end, record: null, until };
  }

  private deleteRecord(batch: WriteBatch, key: number): void {
    batch.delete(this.records.key(key));
    this.dead.deleted(key, key);
    const isBelowHead = !this.settled.isEmpty && this.settled.first(0) === 0 && this.settled.last(0) >= key;
    if (isBelowHead && this.head <= key) this.head = key + 1;
  }

  /** Returns the live entries of a record, and collects the others. */
  private keptOf(batch: WriteBatch, record: Buffer, inserts: readonly ChainEntry[]): ChainEntry[] {
    const kept: ChainEntry[] = [];
    const replaced = new Set(inserts.map(({ position }) => position));
    const reader = new RecordReader(record);
    let first = -1;
    while (reader.next()) {
      const { position, bodyBytes } = reader;
      if (first < 0) first = position;
      if (position > this.cutAt) {
        if (this.gone?.has(position) !== true) this.leaves(bodyBytes);
      } else if (this.settled.has(position) || replaced.has(position)) {
        if (!this.uncollected.has(position)) continue;
        this.leaves(bodyBytes);
        if (this.surplus?.has(position) === true) this.surplusBytes += bodyBytes;
        if (reader.isInParts && position <= this.adoptedLast) this.dropParts(batch, position, bodyBytes);
      } else kept.push({ position, epoch: reader.epoch, bodyBytes, bytes: entryOf(reader) });
    }
    if (first >= 0) this.uncollected.remove(first, Math.min(reader.position, this.cutAt));
    return kept;
  }

  /** Deletes the body parts of a message. This happens once, because the position is then collected. */
  private dropParts(batch: WriteBatch, position: number, bodyBytes: number): void {
    deleteParts(batch, this.parts, position, bodyBytes);
    this.dead.deletedParts(position, position);
    this.ownParts.remove(position, position);
    if (!this.hasOwnParts) this.adoptedLast = -1;
  }

  private leaves(bodyBytes: number): void {
    this.bodyBytes -= bodyBytes;
    this.dead.settled(bodyBytes);
    this.isChanged = true;
  }
}

/** Returns the window of a record in the database. */
export function windowOf(chain: ReplicaChain, pair: KeyValue, until: number): RecordWindow {
  return { key: chain.records.position(pair.key), record: pair.value, until };
}

export function newChain(store: ChainStore, queueId: number, lane: number, isPersistent: boolean): ReplicaChain {
  const space = (persistent: Prefix, transient: Prefix): KeySpace =>
    isPersistent
      ? KeySpace.persistent(persistent, queueId, lane)
      : KeySpace.transient(transient, store.generation, queueId, lane, 0);
  const records = space(Prefix.records, Prefix.transientRecords);
  return new ReplicaChain(lane, isPersistent, records, space(Prefix.parts, Prefix.transientParts), store.recent);
}
