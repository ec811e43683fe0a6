/**
 * A node's copy of a queue's log, independent of its role: its contents, how far it is committed and stored,
 * and what it lacks. LeaderLog and FollowerLog work on it in turn, and it outlives both.
 *
 *   ... applied ... | watermark ... uncommitted ... | last
 *
 * Settles, purges and requeues take effect only when the watermark passes them (rule committed-removal). Pure: the
 * store is an interface.
 *
 * Missing messages:
 *
 *   holes    transient messages that this node lost in a restart, or never got because its leader had lost them
 *            (rules transient-holes, leader-holes), and messages of damaged records (rule damage-repair)
 *   wanted   messages that a diff sync has not fetched yet (rule sync-batch)
 */

import { PositionSet } from '../../proto/base/collections/position-set.ts';
import { RingQueue } from '../../proto/base/collections/ring-queue.ts';
import { invariant, isChecking } from '../../proto/base/invariant.ts';
import {
  type EpochStart,
  type Operation,
  OperationKind,
  operationBytes,
  type PublisherRow,
} from '../../proto/entry/operation.ts';
import { REST_POSITION_MIN, RETURN_ROW_LENGTH, returnRowAt } from '../../proto/entry/return-row.ts';
import {
  type DropRequest,
  NOTHING_RECOVERED,
  type ReplicaEntry,
  type ReplicaLog,
  type ReplicaLogListener,
  type ReplicaStore,
  type StoredEntry,
} from '../../storage/replicas/replica-store.ts';
import { EpochHistory } from './epoch-history.ts';
import { LiveDiff } from './live-diff.ts';
import { PublisherTable } from './publisher-table.ts';
import { Tail, TailBatch } from './tail.ts';

/** The value of `stored` until the store has reported it. It differs from -1, which means a stored, empty log. */
export const UNKNOWN = -2;
/** When the history has this many epochs, those before the oldest live message are removed. */
const EPOCHS_BEFORE_TRIM = 32;
/**
 * Maximum number of committed epochs in the history, even if older messages are live. Every database commit writes it.
 * A replica that has missed all these epochs fetches every message again (rule epoch-history).
 */
export const COMMITTED_EPOCHS_MAX = 256;

const isRemoval = (kind: OperationKind): boolean => kind === OperationKind.settle || kind === OperationKind.purge;

/** The current role of the replica, which receives the results of the store. */
export interface ReplicaOwner {
  /** True if this node leads and there is no other replica, so that everything on its disk is committed. */
  readonly isSole: boolean;
  /** False if the queue has no other replica at present, even if it is not `isSole`. */
  readonly isShared: boolean;
  onStored(position: number): void;
  onRead(first: number, last: number, entries: readonly StoredEntry[]): void;
  onReadFailed(): void;
}

/** A leader's answer to a join that starts a diff sync (rule sync-point). */
export interface SyncAnswer {
  readonly cut: number;
  /** The sync point: the position in the leader's log that this answer describes (P in docs/internals/replication.md). */
  readonly position: number;
  readonly history: readonly EpochStart[];
  readonly live: PositionSet;
  /** The comparison of `live` with this replica, if it has begun. */
  readonly diff?: LiveDiff;
  readonly publishers: readonly PublisherRow[];
  readonly counts: readonly number[];
}

export class Replica implements ReplicaLogListener {
  readonly queueId: number;
  readonly log: ReplicaLog;
  readonly history: EpochHistory;
  readonly publishers = new PublisherTable();
  readonly tail: Tail;
  readonly holes: PositionSet;
  /** Null if no diff sync is open. */
  wanted: PositionSet | null;
  last: number;
  watermark: number;
  /**
   * Position up to which operations have taken effect and cannot be undone. It equals the watermark, except that it can
   * be higher if there is no other replica.
   */
  applied: number;
  /** Position up to which every persistent operation is synced here (rule stored-position). */
  stored = UNKNOWN;
  owner: ReplicaOwner | null = null;
  repairer: Pick<ReplicaLogListener, 'onDamaged'> | null = null;
  /** How often damaged records were deleted. */
  repairCount = 0;
  /** True while the store reads, possibly for a former role. */
  isReading = false;
  /** Settles, purges, requeues and rests that have not taken effect. */
  private readonly pending = new RingQueue<Operation>();
  /** The last position that was skipped. */
  private skipped = -1;
  /** Maximum size of committed operations in memory. */
  tailBytesMax: number;
  /** True if every replica is in sync, and so has stored all committed operations. */
  areAllInSync = false;

  constructor(queueId: number, store: Pick<ReplicaStore, 'open'>, tailBytesMax: number) {
    this.queueId = queueId;
    this.tailBytesMax = tailBytesMax;
    this.log = store.open(queueId, this);
    const { last, watermark, history, publishers, operations, holes, sync } = this.log.recovered;
    this.last = last;
    this.watermark = watermark;
    this.applied = watermark;
    this.history = new EpochHistory(history);
    this.publishers.replace(publishers);
    this.holes = holes.copy();
    this.wanted = sync === null ? null : sync.wanted.copy();
    this.tail = new Tail(watermark + 1);
    for (const operation of operations) this.recover(operation);
    invariant(this.tail.at(last + 1) === null && watermark + operations.length === last, 'a log has no gap');
    this.log.recovered = NOTHING_RECOVERED;
  }

  private recover(operation: Operation): void {
    this.publishers.append(operation);
    this.keepPending(operation);
    this.tail.add(new TailBatch(operation.epoch, operation.position, 1, operationBytes(operation)));
  }

  private keepPending(operation: Operation): void {
    const { kind } = operation;
    if (isRemoval(kind) || kind === OperationKind.requeue || kind === OperationKind.rest) this.pending.push(operation);
  }

  /** Begins a repair and returns true, if that is possible. */
  onDamaged(text: string): boolean {
    return this.repairer?.onDamaged(text) ?? false;
  }

  get isSyncOpen(): boolean {
    return this.wanted !== null;
  }

  /** Returns true if the message at this position is missing here. */
  lacks(position: number): boolean {
    return this.holes.has(position) || (this.wanted !== null && this.wanted.has(position));
  }

  /**
   * Appends the next operation to the log. The caller adds it to the tail later, with its batch (`addToTail`).
   * @param isAwaited if false, the write may be delayed until `log.write`
   */
  append(operation: Operation, isAwaited = true): void {
    this.last = operation.position;
    if (operation.epoch !== this.history.lastEpoch) this.trimHistory();
    this.history.append(operation.epoch, operation.position);
    this.publishers.append(operation);
    this.keepPending(operation);
    if (operation.kind === OperationKind.absent) this.holes.add(operation.position, operation.position);
    this.log.append(operation, isAwaited);
  }

  /**
   * Extends the log by positions without operations. Only for a leader without followers, whose disk never has
   * operations above the watermark (`onWriting`).
   * @returns false if the store cannot do that
   */
  skip(count: number): boolean {
    if (this.log.skip === undefined) return false;
    this.log.skip(count);
    this.last += count;
    if (count > 0) this.skipped = this.last;
    this.tail.reset(this.last + 1);
    return true;
  }

  /** Call it before the leader ends or gets followers, so that no gap stays above the watermark on disk. */
  applySkipped(): void {
    this.applyUpTo(this.skipped);
    this.skipped = -1;
  }

  /**
   * Adds the most recently appended operations to the tail, encoded as they are sent.
   * @param bytes must not change afterwards
   */
  addToTail(epoch: number, first: number, count: number, bytes: Buffer): void {
    this.tail.add(new TailBatch(epoch, first, count, bytes));
  }

  /**
   * Removes the oldest committed operations from the tail if it is too large. Call it when the watermark has advanced,
   * and after sending a batch whose operations are already committed.
   */
  evict(): void {
    this.tail.evict(this.watermark, this.areAllInSync ? 0 : this.tailBytesMax);
  }

  private trimHistory(): void {
    if (this.history.all.length < EPOCHS_BEFORE_TRIM) return;
    const live = this.log.live(this.last);
    const needed = Math.min(this.watermark + 1, live.isEmpty ? this.last : live.first(0));
    const first = Math.max(needed, this.history.upTo(this.watermark).at(1 - COMMITTED_EPOCHS_MAX)?.first ?? 0);
    this.history.trim(first);
    this.log.trimHistory(first);
  }

  /**
   * Applies all operations up to the watermark (rule committed-removal). @param watermark at most the end of the log
   */
  commit(watermark: number): void {
    if (watermark <= this.watermark) return;
    invariant(watermark <= this.last, 'the watermark is inside the log');
    this.watermark = watermark;
    this.applyUpTo(watermark);
    this.evict();
    if (isChecking) this.checkPositions();
  }

  get isShared(): boolean {
    return this.owner?.isShared !== false;
  }

  /**
   * Called when the store begins to write a batch. Without other replicas, that write alone commits the operations, so
   * they are applied now. Messages that are already settled are then never written, and neither are their settles.
   */
  onWriting(): void {
    if (this.owner?.isSole === true) this.applyUpTo(this.last);
  }

  private applyUpTo(position: number): void {
    if (position <= this.applied) return;
    this.applied = position;
    for (let next = this.pending.peek(); next !== null && next.position <= position; next = this.pending.peek()) {
      this.pending.shift();
      this.apply(next);
    }
    this.log.commit(position, this.publishers.commit(position));
  }

  private apply({ kind, numbers, position }: Operation): void {
    const isCommitted = position <= this.watermark || this.owner?.isSole === true;
    invariant(isCommitted, 'only a committed operation changes stored messages (rule committed-removal)');
    if (!isRemoval(kind)) {
      const base = kind === OperationKind.rest ? REST_POSITION_MIN : 0;
      for (let i = 0; i < numbers.length; i += RETURN_ROW_LENGTH) this.log.requeue(returnRowAt(numbers, i, base));
    } else for (let i = 0; i < numbers.length; i += 2) this.settle(numbers[i]!, numbers[i + 1]!);
  }

  private settle(first: number, last: number): void {
    this.log.settle(first, last);
    if (!this.holes.isEmpty) this.holes.remove(first, last);
    if (this.wanted === null || this.wanted.isEmpty) return;
    this.wanted.remove(first, last);
    this.log.dropWanted(first, last);
  }

  /** Returns the position of an uncommitted settle or purge of this message, or -1. Slow, for rare cases. */
  pendingSettleOf(position: number): number {
    for (let i = 0; i < this.pending.length; i++) {
      const { kind, numbers, position: at } = this.pending.at(i);
      if (!isRemoval(kind)) continue;
      for (let j = 0; j < numbers.length; j += 2) {
        if (position >= numbers[j]! && position <= numbers[j + 1]!) return at;
      }
    }
    return -1;
  }

  /** Truncates the log after `last`, which must not be below the watermark (rule join-truncation). */
  cut(last: number): void {
    if (last >= this.last) return;
    invariant(last >= this.watermark, 'nothing below the watermark is cut');
    this.truncate(last);
    if (isChecking) this.checkPositions();
  }

  private truncate(last: number): void {
    this.last = last;
    this.applied = Math.min(this.applied, last);
    this.stored = Math.min(this.stored, last);
    this.history.truncate(last);
    this.publishers.truncate(last);
    this.tail.truncate(last);
    this.holes.remove(last + 1, Number.MAX_SAFE_INTEGER);
    for (let op = this.pending.peekLast(); op !== null && op.position > last; op = this.pending.peekLast()) {
      this.pending.pop();
    }
    this.log.truncate(last);
    if (!isChecking) return;
    const isUndone = last < this.watermark || this.publishers.all(Infinity).every((row) => row.position <= last);
    invariant(isUndone, 'the table of publishers is truncated with the log (rule last-sequence)');
  }

  /**
   * Starts a diff sync: truncates the log, then writes the whole answer in one batch. Live messages that are already
   * here are kept (rule sync-batch).
   *
   * From here on, the log ends at the sync point or later, although it lacks the wanted messages. The mark of the open
   * sync must therefore reach the disk together with the new end. After a crash between two batches, the replica would
   * look complete, and could be elected without confirmed messages. For the same reason, it reports no stored position
   * until `endSync` (rule no-early-report).
   */
  startSync(answer: SyncAnswer): void {
    const { cut, position: until, live, diff = new LiveDiff() } = answer;
    if (cut < this.last) this.truncate(cut);
    diff.advance(this, live, until, this.last);
    const { wanted, plan } = diff;
    if (isChecking) {
      const again = PositionSet.intersection(this.present(this.last).cursor(), wanted);
      invariant(again.isEmpty, 'a sync fetches no message that the replica has (rule resumed-sync)');
    }
    this.adoptHistory(answer.history, until);
    this.publishers.replace(answer.publishers);
    for (const operation of this.tail.operationsAbove(until)) this.publishers.append(operation);
    for (let op = this.pending.peek(); op !== null && op.position <= until; op = this.pending.peek()) {
      this.pending.shift();
    }
    this.holes.removeAll(PositionSet.of([0, until]));
    if (this.last <= until) this.tail.reset(until + 1);
    this.last = Math.max(this.last, until);
    this.watermark = until;
    this.applied = until;
    this.wanted = wanted;
    this.stored = UNKNOWN;
    const { publishers, counts } = answer;
    this.log.startSync({ position: until, history: this.history.all, publishers, live, wanted, plan, counts });
    if (isChecking) this.checkPositions();
  }

  private checkPositions(): void {
    const { watermark, applied, stored, last, pending, history } = this;
    invariant(
      watermark <= applied && applied <= last,
      'what is committed is applied, and is in the log (rule committed-removal)',
    );
    invariant(stored <= last, 'the stored position is inside the log (rule stored-position)');
    invariant(this.wanted === null || stored === UNKNOWN, 'an open sync has no stored position (rule no-early-report)');
    invariant(
      (history.all.at(-1)?.first ?? -1) <= last,
      'an epoch of the history has an operation (rule epoch-history)',
    );
    const isAbove = (pending.peek()?.position ?? Infinity) > applied && (pending.peekLast()?.position ?? -1) <= last;
    invariant(isAbove, 'the operations that have not taken effect are above the watermark (rule committed-removal)');
  }

  /** Returns the live messages up to `until` that this replica has. */
  present(until: number): PositionSet {
    const present = this.log.live(until);
    present.removeAll(this.holes);
    if (this.wanted !== null) present.removeAll(this.wanted);
    return present;
  }

  private adoptHistory(starts: readonly EpochStart[], until: number): void {
    const above = this.history.all.filter((start) => start.first > until);
    const epochAbove = this.last > until ? this.history.epochAt(until + 1) : 0;
    this.history.replace(starts);
    if (epochAbove > 0) this.history.append(epochAbove, until + 1);
    for (const { epoch, first } of above) this.history.append(epoch, first);
  }

  /**
   * Stores a missing message.
   * @returns false if it is no longer missing, because it was settled meanwhile (rule still-wanted)
   */
  insert(entry: ReplicaEntry): boolean {
    const { position } = entry;
    if (!this.lacks(position)) return false;
    this.log.insert(entry);
    if (!entry.isPersistent) this.publishers.restore(position, entry.entry);
    this.holes.remove(position, position);
    this.wanted?.remove(position, position);
    return true;
  }

  /**
   * Records that the leader has already settled these wanted messages (rule still-wanted). They count as holes until
   * the settle is committed here. If the leader fails before that, the settle may be lost, and the messages are needed
   * again.
   */
  gone(first: number, last: number): void {
    if (first > last || this.wanted === null || this.wanted.isEmpty) return;
    const still = this.wanted.within(first, last);
    for (let i = 0; i < still.rangeCount; i++) this.holes.add(still.first(i), still.last(i));
    this.wanted.remove(first, last);
    this.log.dropWanted(first, last);
  }

  /** Ends the diff sync. The store reports stored positions again once the end of the sync is on disk. */
  endSync(): void {
    invariant(this.wanted !== null, 'a sync is open');
    this.wanted = null;
    this.stored = UNKNOWN;
    this.log.endSync(this.holes);
  }

  onStored(position: number): void {
    if (this.wanted !== null) return;
    this.stored = Math.min(position, this.last);
    this.owner?.onStored(this.stored);
  }

  /** Reads messages, one read at a time. The result goes to the owner's `onRead`. @param lane null for all lanes */
  read(first: number, last: number, bytesMax: number, lane: number | null): void {
    this.isReading = true;
    this.log.read(first, last, bytesMax, lane);
  }

  onRead(first: number, last: number, entries: readonly StoredEntry[]): void {
    this.isReading = false;
    this.owner?.onRead(first, last, entries);
  }

  onReadFailed(): void {
    this.isReading = false;
    this.owner?.onReadFailed();
  }

  /**
   * Deletes the damaged records. Their messages become holes. The open sync shows in joins and reports that this
   * replica is incomplete (rule damage-repair).
   */
  dropDamaged(request: DropRequest): void {
    this.log.dropDamaged?.({
      isWanted: () => request.isWanted(),
      onDropped: (lost) => {
        this.repairCount++;
        for (let i = 0; i < lost.rangeCount; i++) this.holes.add(lost.first(i), lost.last(i));
        if (!lost.isEmpty) {
          this.wanted ??= new PositionSet();
          this.stored = UNKNOWN;
        }
        request.onDropped(lost);
      },
    });
  }
}
