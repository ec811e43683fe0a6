/**
 * The log of one replica in the message database. It passes messages to one chain for each lane and kind (persistent or
 * transient), and also writes the replica's other durable data (see replica-rows).
 *
 * A commit contains either all pending changes of this log or none. It contains none while the log is still reading
 * records that it has to change, or waits for a tie or for space. After a crash, the disk therefore reflects a prefix of
 * the calls.
 *
 * Commits with only transient messages are not synced, and a later sync may not cover them (see CommitHistory). The
 * next synced commit therefore writes their changed rows again.
 */

import { PositionSet } from '../../proto/base/collections/position-set.ts';
import { shortList } from '../../proto/base/collections/short-lists.ts';
import { invariant } from '../../proto/base/invariant.ts';
import {
  type EpochStart,
  isBoundId,
  type Operation,
  OperationKind,
  type PublisherRow,
} from '../../proto/entry/operation.ts';
import { REST_POSITION_MIN, type ReturnPages, type ReturnRow } from '../../proto/entry/return-row.ts';
import type { CommitSource } from '../database/database.ts';
import type { WriteBatch } from '../database/key-value.ts';
import { POSITION_MAX, Prefix, persistentHead, queueKey } from '../database/message-keys.ts';
import type { Tie, TiedSource } from '../database/tie.ts';
import { type ChainEntry, chainEntry } from '../messages/chain-entry.ts';
import type { LogStore } from '../messages/log-store.ts';
import type { Surplus } from '../messages/message-store.ts';
import type { RangePages } from '../messages/range-pages.ts';
import { LaneSums, laneOf } from './lane-sums.ts';
import type { LazyLog, LazyWriter } from './lazy-writer.ts';
import { LevelSyncPlan } from './level-sync-plan.ts';
import { newChain, type ReplicaChain } from './replica-chain.ts';
import { ReplicaReadQueue } from './replica-read-queue.ts';
import { versionOf } from './replica-reads.ts';
import { putHead, putRemoved } from './replica-rows.ts';
import type { ReplicaStart } from './replica-start.ts';
import { writeState } from './replica-state.ts';
import type {
  DropRequest,
  RecoveredReplica,
  ReplicaEntry,
  ReplicaLane,
  ReplicaLog,
  ReplicaLogListener,
  SyncStart,
} from './replica-store.ts';
import { ReplicaTables } from './replica-tables.ts';
import { ReplicaUpkeep } from './replica-upkeep.ts';

/** The number of watermarks and settles that may wait for the next commit. Exceeding it starts a commit. */
const UNWRITTEN_WATERMARKS_MAX = 1024;
/** A log whose live messages on disk are larger than this has a backlog. */
const BACKLOG_BYTES_MIN = 1024 * 1024;

/** What the next commit must do beside writing the changes. A higher value includes the lower ones. */
const Due = { write: 0, sync: 1, syncAndState: 2 } as const;
type Due = (typeof Due)[keyof typeof Due];

/**
 * The part of this log in the running commit.
 *
 *   blocked     none, because the log waits for a tie, space or the deletion of keys that it needs, or is removed
 *   beginning   `onWriting` is running. Changes made meanwhile are part of the commit
 *   silent      the commit reports no stored position
 *   answering   it reports `runningStored`
 */
type CommitState = 'idle' | 'blocked' | 'beginning' | 'silent' | 'answering';

export class LevelReplicaLog implements ReplicaLog, CommitSource, LazyLog, TiedSource {
  readonly queueId: number;
  recovered: RecoveredReplica;
  isCommitDirty = false;
  tie: Tie | null = null;
  private readonly store: LogStore;
  private readonly listener: ReplicaLogListener;
  readonly chains = shortList<ReplicaChain>();
  private last: number;
  private watermark: number;
  private history: EpochStart[];
  /** The point of the open diff sync, or null if there is none. */
  private syncPosition: number | null;
  private readonly lossy: RangePages;
  private readonly wanted: RangePages;
  private readonly tables: ReplicaTables;
  private readonly upkeep: ReplicaUpkeep;
  /** Null until the first read. */
  private reads: ReplicaReadQueue | null = null;
  private due: Due = Due.write;
  /** Number of changes that wait for the next commit without causing one. */
  private unwrittenWatermarks = 0;
  hasUnwrittenConfirm = false;
  /** No message follows this position. */
  private lastPublish: number;
  /** The value of `runningChanges` when the log was added to `lazy`. -1: it is not there. */
  private addedAt = -1;
  private readonly lazy: LazyWriter;
  /** `erasing` lasts for the first commit after `remove`. */
  private life: 'open' | 'removed' | 'erasing' | 'gone' = 'open';
  /** True if a commit has ever written this log. */
  private isOnDisk: boolean;
  /**
   * Number of changes so far. The next two fields count the changes up to the running commit, and the changes on disk.
   */
  private changes = 0;
  private runningChanges = 0;
  private writtenChanges = 0;
  private readonly awaited: { readonly change: number; readonly done: () => void }[] = [];
  private running: CommitState = 'idle';
  private runningStored = -1;
  /** Bytes of messages that are in no commit yet, and of those in the running commit. */
  private pendingBytes = 0;
  private runningBytes = 0;

  constructor(store: LogStore, queueId: number, listener: ReplicaLogListener, start: ReplicaStart, lazy: LazyWriter) {
    this.lazy = lazy;
    const { recovered } = start;
    this.store = store;
    this.queueId = queueId;
    this.listener = listener;
    this.recovered = recovered;
    this.chains.push(...start.chains);
    this.last = this.lastPublish = recovered.last;
    this.watermark = recovered.watermark;
    this.history = [...recovered.history];
    this.syncPosition = recovered.sync?.position ?? null;
    this.lossy = start.lossy;
    this.wanted = start.wanted;
    this.tables = new ReplicaTables(store, queueId, start);
    this.isOnDisk = start.isOnDisk;
    this.upkeep = new ReplicaUpkeep(store, queueId, this.chains, this, listener);
    const hadStaleRows = this.tables.returns?.drop(0, POSITION_MAX, (position) => this.isLive(position)) === true;
    if (hadStaleRows) this.need(Due.sync);
    this.changed(start.isAdopted ? Due.syncAndState : Due.write); // causes the first call of `onStored`
  }

  get hasOwnParts(): boolean {
    for (const chain of this.chains) if (chain.hasOwnParts) return true;
    return false;
  }

  /** False while the survey of an adopted log is running, if that log has several chains or an inexact count. */
  get hasKnownLanes(): boolean {
    const { chains } = this;
    return chains.every((chain) => !chain.isCountRough && (chain.isSurveyed || chains.length === 1));
  }

  get isIndependent(): boolean {
    return this.listener.isShared === true && !this.isRemoved;
  }

  get isGrowing(): boolean {
    if (this.pendingBytes === 0 || this.isRemoved || this.tie !== null) return false;
    let bytes = 0;
    for (const chain of this.chains) bytes += chain.bodyBytes;
    return bytes - this.pendingBytes > BACKLOG_BYTES_MIN;
  }

  private get isRemoved(): boolean {
    return this.life !== 'open';
  }

  onUpkeep(isSyncDue: boolean): void {
    this.changed(isSyncDue ? Due.sync : Due.write);
  }

  private need(due: Due): void {
    if (due > this.due) this.due = due;
  }

  private changed(due: Due = Due.write): void {
    this.changes++;
    this.need(due);
    if (this.running !== 'beginning') this.store.database.markDirty(this);
  }

  /**
   * Records a change that results from a new watermark, without starting a commit. This saves one sync per batch of
   * messages. The change is written with the next commit. If a crash loses it, it is derived from the log again.
   */
  private changedByWatermark(isSyncDue: boolean): void {
    if (isSyncDue) this.need(Due.sync);
    if (++this.unwrittenWatermarks >= UNWRITTEN_WATERMARKS_MAX) this.changed();
    this.writeLater();
  }

  private writeLater(): void {
    if (this.addedAt >= 0) return;
    this.addedAt = this.runningChanges;
    this.lazy.add(this);
  }

  checkWatermarks(): boolean {
    const isIdle = this.addedAt === this.runningChanges;
    this.addedAt = -1;
    if (this.isRemoved) return false;
    if (this.unwrittenWatermarks > 0 && !isIdle) this.writeLater();
    this.tellWritten();
    return this.unwrittenWatermarks > 0 && isIdle;
  }

  writeWatermarks(): void {
    if (this.unwrittenWatermarks > 0 && !this.isRemoved) this.changed();
  }

  private chainOf(lane: number, isPersistent: boolean): ReplicaChain {
    for (let i = 0; i < this.chains.length; i++) {
      const known = this.chains[i]!;
      if (known.lane === lane && known.isPersistent === isPersistent) return known;
    }
    const chain = newChain(this.store, this.queueId, lane, isPersistent);
    this.chains.push(chain);
    return chain;
  }

  append(operation: Operation, isAwaited = true): void {
    const { kind, epoch, position, isPersistent } = operation;
    invariant(position === this.last + 1, 'operations are appended in order');
    this.last = position;
    const before = this.history[this.history.length - 1];
    if (before === undefined || before.epoch !== epoch) this.history = this.history.concat({ epoch, first: position });
    if (kind === OperationKind.publish) {
      this.lastPublish = position;
      this.chainOf(laneOf(operation.entry), isPersistent).add(this.taken(position, epoch, operation.entry));
      if (!isPersistent) this.lossy.add(position, position);
    } else if (kind === OperationKind.absent) this.lossy.add(position, position);
    else {
      this.tables.addOperation(operation);
    }
    this.changes++;
    if (isPersistent) this.need(Due.sync);
    if (isAwaited) this.store.database.markDirty(this);
  }

  skip(count: number): void {
    this.last += count;
  }

  write(): void {
    if (this.changes > this.runningChanges) this.store.database.markDirty(this);
  }

  /** Stays true until the next commit, because only a follower has to read records before it writes. */
  get canTie(): boolean {
    return !this.store.isLeaving(this.queueId, this) && !this.upkeep.isBlocking && !this.chains.some(needsWindows);
  }

  tieTo(others: Tie | null): Tie {
    return this.store.database.tie(this, others);
  }

  private taken(position: number, epoch: number, entry: Buffer): ChainEntry {
    this.pendingBytes += entry.length;
    this.store.unwrittenBytes += entry.length;
    return chainEntry(position, epoch, entry);
  }

  commit(position: number, rows: readonly PublisherRow[]): void {
    if (this.watermark < this.lastPublish) this.hasUnwrittenConfirm = true;
    this.watermark = position;
    this.tables.dropOperations(0, position);
    for (let i = 0; i < rows.length; i++) this.tables.putRow(rows[i]!);
    // A crash may restore an older watermark, together with the operations above it. A bound must not be lost between them.
    this.changedByWatermark(rows.some(isBoundRow));
  }

  settle(first: number, last: number): void {
    let isSyncDue = false;
    for (let i = 0; i < this.chains.length; i++) {
      const chain = this.chains[i]!;
      if (chain.settle(first, last) && chain.isPersistent) isSyncDue = true;
    }
    this.lossy.remove(first, last);
    if (this.tables.returns?.drop(first, last) === true) isSyncDue = true;
    this.changedByWatermark(isSyncDue);
  }

  /** Whether everything is on disk, and no records are being read for another commit. */
  get isWritten(): boolean {
    const isWaiting = this.writtenChanges < this.changes || this.unwrittenWatermarks > 0;
    return !isWaiting && this.running === 'idle' && !this.upkeep.isReading;
  }

  requeue(row: ReturnRow): void {
    if (row[0] < REST_POSITION_MIN && !this.isLive(row[0])) return;
    this.tables.openReturns().put(row);
    this.changedByWatermark(true);
  }

  trimHistory(first: number): void {
    const { history } = this;
    let count = 0;
    while (count + 1 < history.length && history[count + 1]!.first <= first) count++;
    if (count === 0) return;
    history.splice(0, count);
    this.changed();
  }

  truncate(last: number): void {
    for (const chain of this.chains) chain.truncate(last);
    this.lossy.remove(last + 1, POSITION_MAX);
    this.tables.returns?.drop(last + 1, POSITION_MAX);
    this.tables.dropOperations(last + 1, POSITION_MAX);
    this.history = this.history.filter((start) => start.first <= last);
    this.last = Math.min(this.last, last);
    this.watermark = Math.min(this.watermark, last);
    this.runningStored = Math.min(this.runningStored, last);
    this.changed(Due.syncAndState);
  }

  /** Null during a survey, which changes the settled positions. */
  planSync(): LevelSyncPlan | null {
    return this.chains.every((chain) => chain.isSurveyed) ? new LevelSyncPlan(this.chains) : null;
  }

  startSync(sync: SyncStart): void {
    const { position: until, live, wanted, counts } = sync;
    const plan = sync.plan ?? new LevelSyncPlan(this.chains);
    plan.advance(live, wanted, until);
    plan.apply();
    const transient = this.chains.filter((chain) => !chain.isPersistent).map((chain) => chain.live(0, until));
    const lossy = PositionSet.union([...transient, this.lossy.cursor(until + 1)]);
    this.lossy.clear();
    this.lossy.takeAll(lossy);
    if (counts.length > 0) this.tables.openReturns();
    this.tables.returns?.replaceUpTo(until, counts);
    this.history = [...sync.history];
    for (const publisherId of [...this.tables.publisherIds])
      this.tables.putRow({ publisherId, sequence: -1, position: -1 });
    for (const row of sync.publishers) this.tables.putRow(row);
    this.tables.dropOperations(0, until);
    this.last = Math.max(this.last, until);
    this.watermark = until;
    this.syncPosition = until;
    this.wanted.clear();
    this.wanted.addAll(wanted);
    if (this.running === 'answering') this.running = 'silent'; // it began before the sync
    this.changed(Due.syncAndState);
  }

  insert({ position, isPersistent, entry }: ReplicaEntry): void {
    const epoch = entry.readUInt32LE(7);
    this.chainOf(laneOf(entry), isPersistent).insert(this.taken(position, epoch, entry));
    if (isPersistent) this.lossy.remove(position, position);
    else this.lossy.add(position, position);
    this.wanted.remove(position, position);
    this.changed(Due.sync);
  }

  whenWritten(done: () => void): void {
    this.awaited.push({ change: this.changes, done });
    this.tellWritten();
  }

  private tellWritten(): void {
    const { awaited } = this;
    if (awaited.length > 0 && this.store.database.isCongested) this.writeLater();
    else while (awaited.length > 0 && awaited[0]!.change <= this.writtenChanges) awaited.shift()!.done();
  }

  dropWanted(first: number, last: number): void {
    this.wanted.remove(first, last);
    this.changed(Due.sync);
  }

  endSync(holes: PositionSet): void {
    this.lossy.addAll(holes);
    this.wanted.clear();
    this.syncPosition = null;
    if (this.running === 'answering') this.running = 'silent';
    this.changed(Due.sync);
  }

  dropDamaged(request: DropRequest): void {
    this.upkeep.dropDamaged({
      isWanted: () => request.isWanted(),
      onDropped: (lost) => {
        if (!lost.isEmpty) {
          this.lossy.addAll(lost);
          this.syncPosition = Math.max(this.syncPosition ?? 0, this.watermark, 0);
        }
        this.changed(Due.sync);
        request.onDropped(lost);
      },
    });
  }

  isLive(position: number): boolean {
    for (const chain of this.chains) if (chain.isLive(position)) return true;
    return this.lossy.has(position) || this.wanted.has(position);
  }

  live(until: number, lane: number | null = null, from = 0): PositionSet {
    const cursors = lane === null ? [this.lossy.cursor(from, until), this.wanted.cursor(from, until)] : [];
    for (const chain of this.chains) if (lane === null || chain.lane === lane) cursors.push(chain.live(from, until));
    return PositionSet.union(cursors);
  }

  sliceEnd(from: number, rangeCount: number): number {
    const share = Math.ceil(rangeCount / this.chains.length);
    let end = Infinity;
    for (const { settled } of this.chains) {
      const index = settled.indexOf(from) + share;
      if (index < settled.rangeCount) end = Math.min(end, settled.last(index));
    }
    return end;
  }

  lanes(): readonly ReplicaLane[] {
    const sums = new LaneSums();
    for (const { lane, isPersistent, count, bodyBytes } of this.chains) sums.add(lane, isPersistent, count, bodyBytes);
    return sums.lanes;
  }

  watchSurplus(): boolean {
    for (const chain of this.chains) chain.watchSurplus();
    return !this.chains.every((chain) => chain.isCounted);
  }

  whenCounted(done: (surplus: readonly Surplus[]) => void): void {
    this.upkeep.whenCounted(() => done(this.chains));
  }

  counts(until: number, from = 0): ReturnPages {
    return this.tables.returns?.upTo(until, from) ?? [];
  }

  /** Unlike `pendingBytes`, it leaves out the messages that were settled meanwhile. */
  get appendBytes(): number {
    return this.isRemoved ? 0 : this.chains.reduce((sum, chain) => sum + chain.unwrittenBytes, 0);
  }

  writeInto(batch: WriteBatch, isRefused: boolean): void {
    this.running = 'blocked';
    this.runningChanges = this.changes;
    if (this.isRemoved) {
      this.takeBytes();
      if (this.life === 'removed') this.erase(batch);
      return;
    }
    if (this.tie !== null) this.store.database.markDirty(this);
    if (isRefused || this.tie !== null || this.store.isLeaving(this.queueId, this) || this.upkeep.isSweptOver) {
      this.runningChanges = this.writtenChanges;
      return;
    }
    if (this.upkeep.isBlocking || !this.chains.every(isReady)) {
      this.running = 'silent';
      this.runningChanges = this.writtenChanges; // nothing of this log is in the commit
      this.upkeep.next();
      return;
    }
    this.running = 'beginning';
    this.listener.onWriting();
    this.running = this.syncPosition === null ? 'answering' : 'silent';
    this.runningChanges = this.changes;
    this.takeBytes();
    this.unwrittenWatermarks = 0;
    this.hasUnwrittenConfirm = false;
    const { due } = this;
    this.due = Due.write;
    const isSync = due >= Due.sync || this.chains.some(isCollectedOnDisk);
    if (isSync) batch.isSync = true;
    this.runningStored = this.last;
    this.isOnDisk = true;
    this.upkeep.damagedKeys?.writeInto(batch);
    this.writeChains(batch, due);
    this.tables.writeRows(batch, isSync);
    const { last, watermark, history } = this;
    const adoptedLast = this.chains.reduce(higherAdopted, -1);
    const syncPosition = this.syncPosition ?? -1;
    const key = persistentHead(Prefix.replica, this.queueId);
    putHead(batch, key, { last, watermark, syncPosition, adoptedLast, history, rows: this.tables.headRows });
  }

  /** Marks the log as removed. This is synced, because a start must not mistake the remaining rows for a log. */
  private erase(batch: WriteBatch): void {
    this.life = 'erasing';
    if (!this.isOnDisk) return;
    putRemoved(batch, this.queueId);
    batch.isSync = true;
  }

  private takeBytes(): void {
    this.runningBytes = this.pendingBytes;
    this.pendingBytes = 0;
  }

  private writeChains(batch: WriteBatch, due: Due): void {
    let isStateDue = due === Due.syncAndState;
    for (let i = 0; i < this.chains.length; i++) {
      const chain = this.chains[i]!;
      batch.noteBacklog(this.queueId, chain.bodyBytes);
      chain.writeInto(batch);
      if (chain.dead.isThere) this.store.reclaimer.addSpan(chain.dead);
      if (chain.isPersistent && chain.isChanged) isStateDue = true;
      chain.isChanged = false;
    }
    if (isStateDue) writeState(batch, queueKey(this.queueId), this.last, this.history, this.chains);
  }

  onCommitted(): void {
    const ended = this.running;
    this.running = 'idle';
    this.store.unwrittenBytes -= this.runningBytes;
    this.runningBytes = 0;
    if (this.life === 'erasing') {
      this.life = 'gone';
      this.store.removeQueue(this.queueId, this.isOnDisk, this.storedBytes());
    }
    if (this.isRemoved || ended === 'blocked') return;
    const isWritten = this.runningChanges > this.writtenChanges;
    this.writtenChanges = this.runningChanges;
    if (isWritten && ended === 'answering') this.listener.onStored(this.runningStored);
    this.tellWritten();
    this.upkeep.damagedKeys?.compact();
    this.reads?.resume(this.writtenChanges);
    this.upkeep.next();
  }

  private storedBytes(): number {
    let bytes = 0;
    for (const chain of this.chains) bytes += chain.bodyBytes + chain.dead.bytes + chain.dead.unsweptBytes;
    return bytes;
  }

  read(first: number, last: number, bytesMax: number, lane: number | null): void {
    if (this.isRemoved) return;
    const version = versionOf(this.chains);
    this.reads ??= new ReplicaReadQueue(this.store, this.queueId, this.chains, this.tables, this.listener);
    this.reads.add({ first, last, bytesMax, lane, logLast: this.last, version, change: this.changes });
    if (this.changes > this.writtenChanges) this.store.database.markDirty(this);
    else this.store.defer({ step: () => this.reads?.resume(this.writtenChanges) });
  }

  remove(): void {
    if (this.isRemoved) return;
    this.life = 'removed';
    this.upkeep.stop();
    this.reads?.stop();
    for (const chain of this.chains) {
      chain.forgetAll();
      chain.dead.isEnded = true;
    }
    this.store.forgetLog(this.queueId);
    this.store.database.markDirty(this);
  }
}

// These functions are not written where they are used, because every commit would allocate them.

function isReady(chain: ReplicaChain): boolean {
  return chain.isReady;
}

function needsWindows(chain: ReplicaChain): boolean {
  return chain.needsWindows;
}

function isCollectedOnDisk(chain: ReplicaChain): boolean {
  return chain.isPersistent && chain.collecting !== null;
}

function higherAdopted(last: number, chain: ReplicaChain): number {
  return Math.max(last, chain.adoptedLast);
}

function isBoundRow({ publisherId }: PublisherRow): boolean {
  return isBoundId(publisherId);
}
