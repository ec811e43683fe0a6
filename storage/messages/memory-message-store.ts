/**
 * The message store of nodes without a disk. It answers like the store on disk, in the same stages of a turn, but keeps
 * everything in memory.
 *
 * It also keeps the content of messages that a queue releases after `onPaged` or `onStored`, and returns it
 * by `read`. The memory alarm limits its size.
 */
import { countBefore } from '../../proto/base/collections/binary-search.ts';
import { invariant } from '../../proto/base/invariant.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../proto/base/time/turn-queue.ts';
import { MESSAGE_OVERHEAD_BYTES, type Message } from '../../proto/entry/message.ts';
import { type QueuedMessage, StoreState } from '../../proto/entry/queued-message.ts';
import { applyReturnRow, type ReturnPages, type ReturnRow, returnRowOf } from '../../proto/entry/return-row.ts';
import type { LogBarrier, MessageStore, QueueLog, QueueLogListener, RecoveredQueue } from './message-store.ts';
import { ReturnTable } from './return-table.ts';

const NOBODY: QueueLogListener = { onStored() {}, onRead() {}, handedOutBelow: () => 0, onPaged() {} };
const NEW_QUEUE: RecoveredQueue = { nextPosition: 0, lastEpoch: 0, lanes: [] };
/** The list of a lane is compacted when more than this many messages, and more than half, are settled. */
const GAPS_MAX = 256;

/** The messages of a log that has ended. */
export interface LeftMessages {
  readonly epoch: number;
  /** Position of the last persistent message in the log, -1 for none. */
  readonly last: number;
  /** The live persistent messages, in order of position. */
  readonly items: readonly QueuedMessage[];
  readonly rests: ReturnTable | null;
}

export class MemoryMessageStore implements MessageStore, Flushable {
  readonly turnStage = TurnStage.stores;
  readonly isInMemory = true;
  isDirty = false;
  unwrittenBytes = 0;
  private readonly turn: TurnQueue;
  private dirty: MemoryQueueLog[] = [];
  private readonly logs = new Map<number, MemoryQueueLog>();

  constructor(turn: TurnQueue) {
    this.turn = turn;
  }

  open(queueId: number, epoch: number, listener: QueueLogListener): QueueLog {
    const log = new MemoryQueueLog(this, queueId, epoch, listener);
    this.logs.set(queueId, log);
    return log;
  }

  forgetLog(queueId: number): void {
    this.logs.delete(queueId);
  }

  /** Ends the queue's log. @param done receives its messages, or null if there is no log */
  endLog(queueId: number, done: (left: LeftMessages | null) => void): void {
    const log = this.logs.get(queueId) ?? null;
    const onBarrier = (): void => {
      this.logs.delete(queueId);
      done(log === null ? null : log.left);
    };
    (log ?? new MemoryQueueLog(this, queueId, 0, NOBODY)).barrier({ onBarrier }, 0);
  }

  removeUnknown(_known: ReadonlySet<number>): void {}

  /** Does nothing: everything is stored at the end of the turn anyway. */
  hurry(): void {}

  close(): Promise<void> {
    return Promise.resolve();
  }

  changed(log: MemoryQueueLog): void {
    if (log.isStoreDirty) return;
    log.isStoreDirty = true;
    this.dirty.push(log);
    this.turn.markDirty(this);
  }

  flush(): void {
    const logs = this.dirty;
    this.dirty = [];
    for (const log of logs) {
      log.isStoreDirty = false;
      log.commit();
    }
  }
}

interface Kept {
  item: QueuedMessage;
  readonly message: Message;
  isLive: boolean;
}

/** The stored messages of one lane, by position. */
class MemoryLane {
  private kept: Kept[] = [];
  private gaps = 0;

  add(item: QueuedMessage, message: Message): void {
    message.own();
    const index = this.indexOf(item.position);
    const kept = { item, message, isLive: true };
    if (index === this.kept.length) this.kept.push(kept);
    else this.kept.splice(index, 0, kept);
  }

  settle(position: number): void {
    const kept = this.kept[this.indexOf(position)];
    if (kept === undefined || kept.item.position !== position || !kept.isLive) return;
    kept.isLive = false;
    this.gaps++;
    if (this.gaps > GAPS_MAX && this.gaps * 2 > this.kept.length) this.pack();
  }

  /** Takes only the row. `item` may be a copy from a read, or have nothing but that row. */
  requeue(item: QueuedMessage): void {
    const kept = this.kept[this.indexOf(item.position)];
    if (kept?.item.position !== item.position || kept.item === item) return;
    kept.item = copyOf(kept);
    applyReturnRow(kept.item, returnRowOf(item));
  }

  private pack(): void {
    this.kept = this.kept.filter((kept) => kept.isLive);
    this.gaps = 0;
  }

  settleRange(first: number, last: number): void {
    for (let i = this.indexOf(first); i < this.kept.length && this.kept[i]!.item.position <= last; i++) {
      if (this.kept[i]!.isLive) this.gaps++;
      this.kept[i]!.isLive = false;
    }
    this.pack();
  }

  /** Reads live messages. Returns true if no further live message follows below `until`. */
  read(from: number, until: number, maxCount: number, maxBytes: number, items: QueuedMessage[]): boolean {
    let bytes = 0;
    for (let i = this.indexOf(from); i < this.kept.length; i++) {
      const kept = this.kept[i]!;
      if (kept.item.position >= until) return true;
      if (!kept.isLive) continue;
      if (items.length > 0 && (items.length >= maxCount || bytes >= maxBytes)) return false;
      items.push(copyOf(kept));
      bytes += kept.item.bodyBytes;
    }
    return true;
  }

  private indexOf(position: number): number {
    return countBefore(this.kept, position, isKeptBefore);
  }
}

const isKeptBefore = ({ item }: Kept, position: number): boolean => item.position < position;

function copyOf({ item, message }: Kept): QueuedMessage {
  const copy = item.copy(message);
  copy.storeState = StoreState.stored;
  return copy;
}

interface LaneReadRequest {
  readonly lane: number;
  readonly from: number;
  readonly until: number;
  readonly maxCount: number;
  readonly maxBytes: number;
}

class MemoryQueueLog implements QueueLog {
  readonly recovered = NEW_QUEUE;
  isStoreDirty = false;
  private readonly store: MemoryMessageStore;
  private readonly queueId: number;
  private readonly epoch: number;
  private readonly listener: QueueLogListener;
  private readonly lanes = new Map<number, MemoryLane>();
  private table: ReturnTable | null = null;
  private pending: QueuedMessage[] = [];
  private reads: LaneReadRequest[] = [];
  private barriers: { readonly barrier: LogBarrier; readonly token: number }[] = [];
  private appended = -1;
  private isConcerned = false;
  private isRemoved = false;

  constructor(store: MemoryMessageStore, queueId: number, epoch: number, listener: QueueLogListener) {
    this.store = store;
    this.queueId = queueId;
    this.epoch = epoch;
    this.listener = listener;
  }

  append(item: QueuedMessage): void {
    invariant(
      item.isPersistent && item.position > this.appended,
      'appended messages are persistent, their positions rise',
    );
    this.appended = item.position;
    this.isConcerned = true;
    this.add(item);
  }

  page(item: QueuedMessage): void {
    invariant(!item.isPersistent, 'only transient messages are paged');
    this.add(item);
  }

  private add(item: QueuedMessage): void {
    item.storeState = StoreState.pending;
    this.pending.push(item);
    this.store.unwrittenBytes += MESSAGE_OVERHEAD_BYTES + item.bodyBytes;
    this.store.changed(this);
  }

  settle(item: QueuedMessage): void {
    const state = item.storeState;
    if (state === StoreState.settled) return;
    item.storeState = StoreState.settled;
    if (state === StoreState.pending) this.store.unwrittenBytes -= MESSAGE_OVERHEAD_BYTES + item.bodyBytes;
    if (state !== StoreState.stored) return;
    this.laneOf(item.lane).settle(item.position);
    if (item.isPersistent) this.isConcerned = true;
    this.store.changed(this);
  }

  requeue(item: QueuedMessage): void {
    if (item.storeState === StoreState.stored) this.laneOf(item.lane).requeue(item);
  }

  rest(row: ReturnRow): void {
    this.table ??= new ReturnTable();
    this.table.put(row);
    this.appended = Math.max(this.appended, 0); // the first follower of an empty log would get no sync, and so no rests
  }

  rests(): ReturnPages {
    return this.table?.upTo(Infinity) ?? [];
  }

  settleRange(lane: number, first: number, last: number, _count: number, _bodyBytes: number): void {
    this.laneOf(lane).settleRange(first, last);
    this.isConcerned = true;
    this.store.changed(this);
  }

  read(lane: number, from: number, until: number, maxCount: number, maxBytes: number): void {
    invariant(!this.reads.some((request) => request.lane === lane), 'one read at a time per lane');
    this.reads.push({ lane, from, until, maxCount, maxBytes });
    this.store.changed(this);
  }

  barrier(barrier: LogBarrier, token: number): void {
    this.barriers.push({ barrier, token });
    this.store.changed(this);
  }

  remove(): void {
    this.isRemoved = true;
    for (const item of this.pending) this.settle(item);
    this.lanes.clear();
    this.store.forgetLog(this.queueId);
    this.store.changed(this);
  }

  /** The messages of the log. Only valid when nothing is pending. */
  get left(): LeftMessages {
    const items: QueuedMessage[] = [];
    for (const lane of this.lanes.values()) lane.read(0, Infinity, Infinity, Infinity, items);
    const persistent = items.filter((item) => item.isPersistent).sort((a, b) => a.position - b.position);
    return { epoch: this.epoch, last: this.appended, items: persistent, rests: this.table };
  }

  private laneOf(number: number): MemoryLane {
    let lane = this.lanes.get(number);
    if (lane === undefined) this.lanes.set(number, (lane = new MemoryLane()));
    return lane;
  }

  commit(): void {
    const paged = this.keepPending();
    const barriers = this.barriers;
    this.barriers = [];
    const isConcerned = this.isConcerned;
    this.isConcerned = false;
    const reads = this.reads;
    this.reads = [];
    if (!this.isRemoved) {
      if (isConcerned) this.listener.onStored(this.appended);
      if (paged.length > 0) this.listener.onPaged(paged);
      for (const request of reads) this.answer(request);
    }
    for (const { barrier, token } of barriers) barrier.onBarrier(token);
  }

  private keepPending(): QueuedMessage[] {
    const paged: QueuedMessage[] = [];
    for (const item of this.pending) {
      if (item.storeState !== StoreState.pending) continue;
      const message = item.message;
      invariant(message !== null, 'a message keeps its content until it is stored');
      item.storeState = StoreState.stored;
      this.store.unwrittenBytes -= MESSAGE_OVERHEAD_BYTES + item.bodyBytes;
      this.laneOf(item.lane).add(item, message);
      if (!item.isPersistent) paged.push(item);
    }
    this.pending.length = 0;
    return paged;
  }

  private answer({ lane, from, until, maxCount, maxBytes }: LaneReadRequest): void {
    const items: QueuedMessage[] = [];
    const isEnd = this.laneOf(lane).read(from, until, maxCount, maxBytes, items);
    this.listener.onRead(lane, items, isEnd);
  }
}
