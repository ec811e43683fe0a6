/**
 * The log of one queue on a key-value database. It passes messages and settles to the chains of the queue's
 * lanes. Every commit also writes the queue's other durable state: next position, exact counts, settled ranges,
 * returns.
 *
 * A commit with persistent changes is synced. The store's sweeper does the background work: deleting settled
 * ranges and rewriting old records.
 *
 * Two kinds of settles are held back, so that they are written together with an addition: those of a tied log, and that
 * of a message whose copy is pending. Until then, their messages count as live. All other settles pass the messages that wait
 * for space.
 */

import { LazyMap, LazySet } from '../../proto/base/collections/lazy-map.ts';
import { invariant } from '../../proto/base/invariant.ts';
import { MESSAGE_OVERHEAD_BYTES } from '../../proto/entry/message.ts';
import { type QueuedMessage, StoreState } from '../../proto/entry/queued-message.ts';
import {
  applyReturnRow,
  REST_POSITION_MIN,
  type ReturnPages,
  type ReturnRow,
  returnRowOf,
} from '../../proto/entry/return-row.ts';
import type { CommitSource } from '../database/database.ts';
import type { WriteBatch } from '../database/key-value.ts';
import { POSITION_MAX } from '../database/message-keys.ts';
import type { Tie, TiedSource } from '../database/tie.ts';
import { Chain } from './chain.ts';
import { LaneRead } from './lane-read.ts';
import type { LogStore } from './log-store.ts';
import type { LogBarrier, QueueLog, QueueLogListener, RecoveredQueue } from './message-store.ts';
import { QueueLane } from './queue-lane.ts';
import type { PositionRange, QueueState } from './queue-record.ts';
import { putQueueState } from './queue-state-writer.ts';
import { settleRange } from './range-settler.ts';
import { delayedPart } from './return-table.ts';
import type { StoredReturns } from './stored-returns.ts';
import { StoredSequences } from './stored-sequences.ts';

/**
 * Positions reserved on disk in advance. With this reserve, a message that is settled before it is written causes no
 * write at all.
 */
const POSITIONS_RESERVED = 4096;
/** A commit with more bytes than this is not delayed, because a larger batch would save little. */
const GATHERED_BYTES_MAX = 32 * 1024;

interface WaitingBarrier {
  readonly barrier: LogBarrier;
  readonly token: number;
  /** Position of the last message before the barrier, which must be stored first. */
  readonly appended: number;
}

export class LevelQueueLog implements QueueLog, CommitSource, TiedSource {
  readonly queueId: number;
  readonly recovered: RecoveredQueue;
  isCommitDirty = false;
  tie: Tie | null = null;
  /** The position of the last message that the tie includes. */
  private tiedLast = -1;
  /** The messages that were settled while the log is tied. */
  private readonly tiedSettles = new LazySet<QueuedMessage>();
  /** For each pending copy, the message that it replaces. */
  private readonly originals = new LazyMap<QueuedMessage, QueuedMessage>();
  private readonly store: LogStore;
  private readonly epoch: number;
  private readonly listener: QueueLogListener;
  /** By lane number; null if nothing was ever stored there. */
  private readonly lanes: (QueueLane | null)[] = [];
  private readonly sweeping = new LazySet<PositionRange>();
  /** Null if the queue has never had an idempotent publisher. */
  private sequences: StoredSequences | null;
  /** Null until a message is requeued. */
  private returns: StoredReturns | null;
  private dirtyChains: Chain[] = [];
  private runningChains: Chain[] = [];
  private barriers: WaitingBarrier[] = [];
  private runningBarriers: WaitingBarrier[] = [];
  private appended: number;
  private runningAppended: number;
  private nextPositionStored: number;
  private lastEpoch: number;
  private isRecordChanged = false;
  /** True if the next commit has persistent changes, so that `onStored` must follow it. */
  private isConcerned = false;
  private isRunningConcerned = false;
  private pendingBytes = 0;
  private runningBytes = 0;
  private rangesInWork = 0;
  /** True if the current commit lacks settles: those of ranges that are in work, or those that wait for a tie. */
  private lacksSettles = false;
  /** False while no key of this queue was ever written. Then there is nothing to delete with the queue. */
  private isOnDisk: boolean;
  private isRemoved = false;
  private isSkipped = false;
  private isEnded = false;

  /** @param handedOut by lane, what the previous run recorded; null if it did not stop normally */
  constructor(
    store: LogStore,
    queueId: number,
    epoch: number,
    listener: QueueLogListener,
    state: QueueState | null,
    handedOut: ReadonlyMap<number, number> | null,
    sequences: StoredSequences | null,
  ) {
    this.store = store;
    this.queueId = queueId;
    this.epoch = epoch;
    this.listener = listener;
    this.sequences = sequences;
    this.nextPositionStored = state === null ? 0 : state.nextPosition;
    this.appended = this.nextPositionStored - 1;
    this.runningAppended = this.appended;
    this.lastEpoch = state === null ? 0 : state.lastEpoch;
    this.returns = store.findReturns(queueId);
    this.isOnDisk = state !== null || this.returns !== null;
    for (const lane of state?.lanes ?? []) this.setLane(new QueueLane(queueId, store.generation, lane));
    this.dropReturns(0, POSITION_MAX);
    this.recovered = this.describe(handedOut);
    this.resumeSweeps();
  }

  private describe(handedOut: ReadonlyMap<number, number> | null): RecoveredQueue {
    const delayed = delayedPart(this.returns?.upTo(POSITION_MAX) ?? []);
    const lanes = this.lanes.flatMap((lane) => {
      if (lane === null || lane.persistent.count === 0) return [];
      const { count, bodyBytes } = lane.persistent;
      const handedOutBelow = handedOut?.get(lane.lane) ?? this.nextPositionStored;
      return [{ lane: lane.lane, count, bodyBytes, handedOutBelow, ...delayed }];
    });
    return { nextPosition: this.nextPositionStored, lastEpoch: this.lastEpoch, lanes };
  }

  /** Returns per lane the position below which messages may have been delivered. For the record of a normal stop. */
  handedOut(): Map<number, number> {
    const lanes = new Map<number, number>();
    for (const lane of this.lanes) {
      if (lane !== null && !lane.persistent.isIdle) lanes.set(lane.lane, this.listener.handedOutBelow(lane.lane));
    }
    return lanes;
  }

  private setLane(lane: QueueLane): void {
    while (this.lanes.length <= lane.lane) this.lanes.push(null);
    this.lanes[lane.lane] = lane;
    lane.persistent.markPagesStored();
  }

  private laneOf(lane: number): QueueLane {
    const known = lane < this.lanes.length ? this.lanes[lane] : null;
    if (known) return known;
    const made = new QueueLane(this.queueId, this.store.generation, Chain.emptyState(lane));
    this.setLane(made);
    return made;
  }

  append(item: QueuedMessage): void {
    invariant(
      item.isPersistent && item.position > this.appended,
      'appended messages are persistent, their positions rise',
    );
    this.appended = item.position;
    this.isConcerned = true;
    const chain = this.laneOf(item.lane).persistent;
    chain.add(item);
    this.account(item, chain);
    if (item.message!.isIdempotent) {
      this.sequences ??= new StoredSequences(this.queueId);
      this.sequences.add(item);
    }
  }

  hasPublish(publisherId: number, sequence: number): boolean {
    return this.sequences?.written.has(publisherId, sequence) ?? false;
  }

  page(item: QueuedMessage): void {
    invariant(!item.isPersistent, 'only transient messages are paged');
    const chain = this.laneOf(item.lane).page(item);
    if (chain === null) return;
    this.account(item, chain);
    if (item.isWithheld) this.requeue(item); // an entry has only the counts
  }

  get chains(): Chain[] {
    return this.lanes.flatMap((lane) => lane?.liveChains() ?? []);
  }

  hasPaged(lane: number): boolean {
    return this.lanes[lane]?.liveChains().some(({ isPersistent }) => !isPersistent) ?? false;
  }

  private account(item: QueuedMessage, chain: Chain): void {
    const bytes = MESSAGE_OVERHEAD_BYTES + item.bodyBytes;
    this.pendingBytes += bytes;
    this.store.unwrittenBytes += bytes;
    if (this.store.unwrittenBytes > GATHERED_BYTES_MAX) this.store.database.hurry();
    this.changed(chain);
  }

  private changed(chain: Chain): void {
    if (!chain.isDirty) {
      chain.isDirty = true;
      this.dirtyChains.push(chain);
    }
    this.store.database.gather(this);
  }

  settle(item: QueuedMessage, copy?: QueuedMessage): void {
    if (copy?.isPersistent === true) this.replace(item, copy);
    else if (this.tie !== null && item.isPersistent) this.tiedSettles.add(item);
    else this.settleNow(item);
  }

  /** Keeps one earlier form of a message until `copy` is written, unless a crash may lose the message in any case. */
  private replace(item: QueuedMessage, copy: QueuedMessage): void {
    const isPromised = item.storeState !== StoreState.pending || this.tie !== null;
    const original = this.originals.get(item) ?? (isPromised ? item : null);
    this.originals.delete(item);
    if (original !== null) this.originals.set(copy, original);
    if (original !== item) this.settleNow(item);
  }

  private settleOriginal(copy: QueuedMessage): void {
    const original = this.originals.get(copy);
    if (original === undefined) return;
    this.originals.delete(copy);
    this.settleNow(original);
  }

  private settleNow(item: QueuedMessage): void {
    const state = item.storeState;
    if (state === StoreState.settled) return;
    item.storeState = StoreState.settled;
    if (state === StoreState.none) return;
    if (this.returns?.drop(item.position, item.position) === true) this.store.database.gather(this);
    if (state === StoreState.pending) {
      const bytes = MESSAGE_OVERHEAD_BYTES + item.bodyBytes;
      this.pendingBytes -= bytes;
      this.store.unwrittenBytes -= bytes;
      this.settleOriginal(item);
      return;
    }
    const chain = this.laneOf(item.lane).chainOf(item);
    invariant(chain !== null, 'a stored message is on one of its lane’s chains');
    chain.settle(item);
    if (item.previousGap > 1) this.dropReturns(item.position - item.previousGap + 1, item.position);
    this.afterSettle(chain);
  }

  requeue(item: QueuedMessage): void {
    if (item.storeState === StoreState.none || item.storeState === StoreState.settled) return;
    this.returns ??= this.store.returnsOf(this.queueId);
    this.returns.put(returnRowOf(item));
    if (item.isPersistent) this.isRecordChanged = true; // so that the commit is synced
    this.store.database.gather(this);
  }

  rest(row: ReturnRow): void {
    this.returns ??= this.store.returnsOf(this.queueId);
    this.returns.put(row);
    this.isRecordChanged = true;
    this.nextPositionStored ||= 1; // the first follower of an empty log would get no sync, and so no rests
    this.store.database.gather(this);
  }

  rests(): ReturnPages {
    return this.returns?.upTo(Infinity, REST_POSITION_MIN) ?? [];
  }

  /**
   * Drops the rows of a range whose messages are gone. A row does not name its lane. It stays while any chain may have its
   * position, which is until the next message of that chain is settled (see settled-set).
   */
  private dropReturns(first: number, last: number): void {
    if (this.returns === null || this.returns.size === 0) return;
    this.returns.drop(first, last, (position) => this.lanes.some((lane) => lane?.mayHave(position) === true));
  }

  private afterSettle(chain: Chain): void {
    if (chain.isPersistent) {
      this.isRecordChanged = true;
      this.isConcerned = true;
    }
    this.changed(chain);
  }

  settleRange(lane: number, first: number, last: number, count: number, bodyBytes: number): void {
    if (count === 0) return;
    const chains = this.laneOf(lane).liveChains();
    invariant(chains.length > 0, 'a range that is settled holds stored messages');
    const only = chains[0]!;
    if (chains.length === 1 && only.count === count && only.durableLast === only.last) {
      only.count = 0;
      only.bodyBytes = 0;
      only.dead.settledMany(count, bodyBytes);
      only.settleAll();
      this.dropReturns(0, only.last);
      this.afterSettle(only);
      this.sweep(only);
    } else this.settleInside(chains, { first, last }, count, bodyBytes);
  }

  private settleInside(chains: readonly Chain[], range: PositionRange, count: number, bodyBytes: number): void {
    this.rangesInWork++;
    this.store.rangeStarts();
    settleRange(this.store.database, chains, range, count, bodyBytes).then(
      () => {
        this.rangesInWork--;
        this.store.rangeEnds();
        this.dropReturns(range.first, range.last);
        for (const chain of chains) {
          this.afterSettle(chain);
          this.sweep(chain);
        }
      },
      (error: unknown) => {
        this.store.rangeEnds();
        this.store.fault(this.queueId, error);
      },
    );
  }

  private resumeSweeps(): void {
    for (const lane of this.lanes) if (lane !== null) this.sweep(lane.persistent);
  }

  /** Deletes the records in the chain's settled ranges, in slices. */
  private sweep(chain: Chain): void {
    for (const range of chain.sweeps) {
      if (this.sweeping.has(range)) continue;
      this.sweeping.add(range);
      this.store.sweeper.addSettled(chain.records, chain.parts, range, () => this.endSweep(chain, range));
    }
  }

  private endSweep(chain: Chain, range: PositionRange): void {
    this.sweeping.delete(range);
    const index = chain.sweeps.indexOf(range);
    if (index < 0) return;
    chain.sweeps.splice(index, 1);
    chain.dead.swept(range.first, range.last, chain.sweeps.length === 0);
    this.store.reclaimer.addSpan(chain.dead);
    if (chain.isPersistent && !this.isRemoved) {
      this.isRecordChanged = true; // no commit is needed for this: after a crash, sweeping again does no harm
    }
  }

  private rewrite(chain: Chain, position: number): void {
    const from = chain.records.key(position);
    const until = chain.records.key(position + 1);
    this.store.sweeper.add({
      run: (done) => {
        if (this.isRemoved || this.isEnded) return done(null);
        const range = { from, until, isReverse: false, isKeysOnly: false, countMax: 1, bytesMax: 1 };
        this.store.database.read(range, (error, pairs) => {
          if (error !== null) return done(error);
          if (!this.isRemoved && !this.isEnded) {
            chain.startRewrite(pairs[0] ?? null);
            this.changed(chain);
          }
          done(null);
        });
      },
    });
  }

  read(lane: number, from: number, until: number, maxCount: number, maxBytes: number): void {
    const queueLane = this.laneOf(lane);
    invariant(!queueLane.isReading, 'one read at a time per lane');
    queueLane.isReading = true;
    const limits = { from, until, countMax: maxCount, bytesMax: maxBytes };
    const read = new LaneRead(
      this.store.database,
      queueLane.liveChains(),
      limits,
      this.store.addresses,
      (error, items, isEnd) => {
        queueLane.isReading = false;
        if (this.isRemoved || this.isEnded) return;
        if (this.returns !== null) for (const item of items) applyReturnRow(item, this.returns.get(item.position));
        if (error !== null) this.store.fault(this.queueId, error);
        else this.listener.onRead(lane, items, isEnd);
      },
    );
    this.store.defer(read);
  }

  barrier(barrier: LogBarrier, token: number): void {
    this.wait({ barrier, token, appended: this.appended });
  }

  /** 0, because `prepare` writes the bodies in advance. */
  get tiedBytes(): number {
    if (this.listener.hasWaitingPublishes === true) return Infinity;
    return 0;
  }

  tieTo(others: Tie | null): Tie {
    this.tiedLast = this.appended;
    return this.store.database.tie(this, others);
  }

  prepare(batch: WriteBatch): boolean {
    return this.dirtyChains.every((chain) => !chain.isPersistent || chain.writeBodies(batch, this.tiedLast));
  }

  onUntied(): void {
    if (!this.isRemoved) for (const item of this.tiedSettles.values()) this.settleNow(item);
    this.tiedSettles.clear();
  }

  /** Ends the log. `done` is called when everything is on disk; no other call may follow. */
  end(done: () => void): void {
    const onBarrier = (): void => {
      this.isEnded = true;
      for (const lane of this.lanes) lane?.end();
      done();
    };
    this.barrier({ onBarrier }, 0);
  }

  /** Key ranges of transient messages. */
  get pagedRanges(): (readonly [Buffer, Buffer])[] {
    return this.lanes.flatMap((lane) => (lane === null ? [] : lane.pagedRanges));
  }

  private wait(waiting: WaitingBarrier): void {
    this.barriers.push(waiting);
    if (this.rangesInWork === 0) this.store.database.markDirty(this); // otherwise, the end of the range does
  }

  get appendBytes(): number {
    return this.isRemoved ? 0 : this.pendingBytes;
  }

  writeInto(batch: WriteBatch, isRefused: boolean): void {
    const chains = this.dirtyChains;
    this.dirtyChains = this.runningChains;
    this.runningChains = chains;
    this.runningAppended = this.appended;
    this.lacksSettles = this.rangesInWork > 0 || this.tie !== null;
    this.isRunningConcerned = this.isConcerned;
    this.isConcerned = false;
    const barriers = this.barriers;
    this.barriers = this.runningBarriers;
    this.runningBarriers = barriers;
    this.runningBytes = 0;
    if (this.isRemoved) {
      this.runningBytes = this.pendingBytes;
      this.pendingBytes = 0;
      this.skipCommit(chains);
      return;
    }
    for (let i = 0; i < chains.length; i++) {
      const chain = chains[i]!;
      const before = chain.last;
      chain.isDirty = false;
      batch.noteBacklog(this.queueId, chain.bodyBytes);
      chain.writeRecords(batch, isRefused || (this.tie !== null && chain.isPersistent));
      if (this.originals.size > 0) this.settleReplaced();
      chain.writeRemovals(batch);
      this.runningBytes += chain.writingBytes;
      if (chain.dead.isThere) this.store.reclaimer.addSpan(chain.dead);
      if (chain.firstLeft !== Infinity) this.continueBody(chain);
      if (chain.last === before) continue;
      this.isOnDisk = true;
      if (chain.isPersistent) this.isRecordChanged = true;
    }
    this.pendingBytes -= this.runningBytes;
    this.returns?.writeInto(batch);
    if (this.sequences?.writeInto(batch) === true) this.isRecordChanged = true;
    if (this.isRecordChanged || this.appended >= this.nextPositionStored) this.writeState(batch);
    if (this.tie !== null) this.store.database.markDirty(this);
  }

  private settleReplaced(): void {
    for (const copy of this.originals.keys()) if (copy.storeState !== StoreState.pending) this.settleOriginal(copy);
  }

  /** Continues a large body in the next commit. Messages from there on are not stored yet. */
  private continueBody(chain: Chain): void {
    if (chain.hasUnfinished) this.isOnDisk = true;
    this.changed(chain);
    if (!chain.isPersistent) return;
    this.isConcerned = true;
    if (chain.firstLeft <= this.runningAppended) this.runningAppended = chain.firstLeft - 1;
  }

  private skipCommit(chains: Chain[]): void {
    this.isSkipped = true;
    for (const chain of chains) {
      chain.isDirty = false;
      chain.abandon();
    }
    chains.length = 0;
  }

  private writeState(batch: WriteBatch): void {
    this.isRecordChanged = false;
    this.isOnDisk = true;
    batch.isSync = true;
    if (this.appended >= this.nextPositionStored) this.nextPositionStored = this.appended + 1 + POSITIONS_RESERVED;
    this.lastEpoch = Math.max(this.lastEpoch, this.epoch);
    const lanes = this.lanes.map((lane) => (lane === null ? null : lane.persistent));
    putQueueState(batch, this.queueId, this.nextPositionStored, this.lastEpoch, lanes);
  }

  onCommitted(): void {
    this.store.unwrittenBytes -= this.runningBytes;
    this.runningBytes = 0;
    let paged: QueuedMessage[] | null = null;
    for (const chain of this.runningChains) {
      if (!chain.isPersistent) paged ??= [];
      chain.committed(chain.isPersistent ? null : paged);
      for (let old = chain.nextRewrite(); old >= 0; old = chain.nextRewrite()) this.rewrite(chain, old);
    }
    this.runningChains.length = 0;
    if (!this.isRemoved) {
      if (this.isRunningConcerned) this.listener.onStored(this.runningAppended);
      if (paged !== null && paged.length > 0) this.listener.onPaged(paged);
    }
    this.tellBarriers();
    if (this.isSkipped) this.store.removeQueue(this.queueId, this.isOnDisk, this.storedBytes());
  }

  /** Returns roughly how much disk space the queue's keys need, including deleted ones. */
  private storedBytes(): number {
    let bytes = 0;
    for (const lane of this.lanes) bytes += lane === null ? 0 : lane.storedBytes();
    return bytes;
  }

  private tellBarriers(): void {
    const told = this.runningBarriers;
    if (told.length === 0) return;
    this.runningBarriers = [];
    for (const waiting of told) {
      const isEarly = this.lacksSettles || waiting.appended > this.runningAppended;
      if (isEarly && !this.isRemoved) this.wait(waiting);
      else waiting.barrier.onBarrier(waiting.token);
    }
  }

  remove(): void {
    if (this.isRemoved) return;
    this.isRemoved = true;
    this.originals.clear();
    for (const lane of this.lanes) lane?.abandon();
    this.store.forgetLog(this.queueId);
    this.store.database.markDirty(this);
  }
}
