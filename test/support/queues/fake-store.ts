/**
 * A MessageStore for tests of queues. The test decides when a commit begins and ends. Reads are answered at
 * the end of a commit, with the messages that were live when the read was requested. The store checks that a
 * queue keeps the rules of its log.
 */
import assert from 'node:assert/strict';
import { QueuedMessage, StoreState } from '../../../proto/entry/queued-message.ts';
import type { ReturnPages, ReturnRow } from '../../../proto/entry/return-row.ts';
import type {
  LogBarrier,
  MessageStore,
  QueueLog,
  QueueLogListener,
  RecoveredLane,
  RecoveredQueue,
} from '../../../storage/messages/message-store.ts';
import { ReturnTable } from '../../../storage/messages/return-table.ts';

interface Read {
  readonly lane: number;
  readonly items: QueuedMessage[];
  readonly isEnd: boolean;
}

/** The data on disk. It survives the queue object and, if persistent, a restart. */
class Disk {
  readonly records = new Map<number, QueuedMessage>();
  readonly rests = new ReturnTable();
  nextPosition = 1;
  /** For each lane, the position below which messages were delivered. It is stored at a normal stop. */
  readonly handedOut = new Map<number, number>();
}

export class FakeLog implements QueueLog {
  readonly recovered: RecoveredQueue;
  readonly disk: Disk;
  isRemoved = false;
  readCount = 0;
  private readonly listener: QueueLogListener;
  private pending: QueuedMessage[] = [];
  private writing: QueuedMessage[] = [];
  private reads: Read[] = [];
  private readonly readingLanes = new Set<number>();
  private barriers: { readonly done: LogBarrier; readonly token: number }[] = [];
  private lastPosition = 0;
  private storedPosition = 0;

  constructor(disk: Disk, listener: QueueLogListener) {
    this.disk = disk;
    this.listener = listener;
    const lanes = new Map<number, RecoveredLane>();
    const dueSoon = [...disk.records.values()]
      .filter((item) => item.dueAtMs > 0 && item.deliveryCount === 0)
      .map((item) => item.position);
    for (const { lane, bodyBytes, position, isWithheld } of disk.records.values()) {
      const handedOutBelow = disk.handedOut.get(lane) ?? disk.nextPosition;
      const sum = lanes.get(lane) ?? { count: 0, bodyBytes: 0, delayedBelow: 0 };
      const delayedBelow = Math.max(sum.delayedBelow ?? 0, isWithheld ? position + 1 : 0);
      lanes.set(lane, {
        lane,
        count: sum.count + 1,
        bodyBytes: sum.bodyBytes + bodyBytes,
        handedOutBelow,
        delayedBelow,
        dueSoon,
      });
    }
    this.recovered = { nextPosition: disk.nextPosition, lastEpoch: 0, lanes: [...lanes.values()] };
  }

  get unwrittenBytes(): number {
    let bytes = 0;
    for (const item of [...this.pending, ...this.writing]) bytes += item.bodyBytes;
    return bytes;
  }

  get isIdle(): boolean {
    const waiting = this.pending.length + this.writing.length + this.reads.length + this.barriers.length;
    return this.isRemoved || waiting === 0;
  }

  append(item: QueuedMessage): void {
    assert.ok(item.isPersistent && item.position > this.lastPosition, 'append: persistent, positions rise');
    this.lastPosition = item.position;
    this.take(item);
  }

  page(item: QueuedMessage): void {
    assert.ok(!item.isPersistent, 'page: what need not survive');
    this.take(item);
  }

  private take(item: QueuedMessage): void {
    assert.equal(item.storeState, StoreState.none);
    assert.ok(!this.isRemoved && item.message !== null);
    item.storeState = StoreState.pending;
    this.pending.push(item);
    this.disk.nextPosition = Math.max(this.disk.nextPosition, item.position + 1);
  }

  settle(item: QueuedMessage): void {
    assert.ok(item.storeState !== StoreState.none && item.storeState !== StoreState.settled, 'settled once, if known');
    if (item.storeState === StoreState.pending) this.pending.splice(this.pending.indexOf(item), 1);
    if (item.storeState === StoreState.stored) assert.ok(this.disk.records.delete(item.position));
    item.storeState = StoreState.settled;
  }

  requeue(item: QueuedMessage): void {
    assert.notEqual(item.storeState, StoreState.settled, 'requeue: a live message');
    const stored = this.disk.records.get(item.position);
    if (stored === undefined) return;
    stored.deliveryCount = item.deliveryCount;
    stored.failedCount = item.failedCount;
    stored.dueAtMs = item.dueAtMs;
    stored.death = item.death;
  }

  rest(row: ReturnRow): void {
    this.disk.rests.put(row);
  }

  rests(): ReturnPages {
    return this.disk.rests.upTo(Infinity);
  }

  settleRange(lane: number, first: number, last: number, count: number, bodyBytes: number): void {
    let found = 0;
    let foundBytes = 0;
    for (const [position, item] of this.disk.records) {
      if (item.lane !== lane || position < first || position > last) continue;
      this.disk.records.delete(position);
      found++;
      foundBytes += item.bodyBytes;
    }
    assert.deepEqual(
      { found, foundBytes },
      { found: count, foundBytes: bodyBytes },
      'the queue counts its disk exactly',
    );
  }

  read(lane: number, from: number, until: number, maxCount: number, maxBytes: number): void {
    assert.ok(!this.readingLanes.has(lane), 'one read at a time per lane');
    this.readingLanes.add(lane);
    this.readCount++;
    const live = [...this.disk.records.values()]
      .filter((item) => item.lane === lane && item.position >= from && item.position < until)
      .sort((a, b) => a.position - b.position);
    const items: QueuedMessage[] = [];
    let bytes = 0;
    for (const item of live) {
      if (items.length === maxCount || (items.length > 0 && bytes + item.bodyBytes > maxBytes)) break;
      items.push(copyOf(item));
      bytes += item.bodyBytes;
    }
    this.reads.push({ lane, items, isEnd: items.length === live.length });
  }

  barrier(done: LogBarrier, token: number): void {
    this.barriers.push({ done, token });
  }

  leaveHandedOut(): void {
    for (const { lane } of this.disk.records.values()) {
      this.disk.handedOut.set(lane, this.listener.handedOutBelow(lane));
    }
  }

  remove(): void {
    this.isRemoved = true;
    this.disk.records.clear();
  }

  /** Starts a commit with all pending messages. The commit writes them even if they are settled before it ends. */
  begin(): void {
    if (this.writing.length > 0) return;
    this.writing = this.pending;
    this.pending = [];
    for (const item of this.writing) item.storeState = StoreState.writing;
  }

  /** Ends the commit: its messages are on disk. Then answers reads and barriers. */
  end(): void {
    const written = this.writing;
    this.writing = [];
    const paged: QueuedMessage[] = [];
    let position = this.storedPosition;
    for (const item of written) {
      if (item.isPersistent) position = Math.max(position, item.position);
      if (item.storeState === StoreState.settled) continue;
      item.storeState = StoreState.stored;
      this.disk.records.set(item.position, copyOf(item));
      if (!item.isPersistent) paged.push(item);
    }
    const isFurther = position > this.storedPosition;
    this.storedPosition = position;
    if (isFurther && !this.isRemoved) this.listener.onStored(position);
    if (paged.length > 0 && !this.isRemoved) this.listener.onPaged(paged);
    this.answerReads();
    if (this.pending.length === 0) this.answerBarriers();
  }

  private answerReads(): void {
    const reads = this.reads;
    this.reads = [];
    this.readingLanes.clear();
    for (const { lane, items, isEnd } of reads) if (!this.isRemoved) this.listener.onRead(lane, items, isEnd);
  }

  private answerBarriers(): void {
    const barriers = this.barriers;
    this.barriers = [];
    for (const { done, token } of barriers) if (!this.isRemoved) done.onBarrier(token);
  }
}

export class FakeStore implements MessageStore {
  readonly logs = new Map<number, FakeLog>();
  private readonly disks = new Map<number, Disk>();

  open(queueId: number, _epoch: number, listener: QueueLogListener): FakeLog {
    const disk = this.disks.getOrInsertComputed(queueId, () => new Disk());
    const log = new FakeLog(disk, listener);
    this.logs.set(queueId, log);
    return log;
  }

  removeUnknown(known: ReadonlySet<number>): void {
    for (const id of this.disks.keys()) if (!known.has(id)) this.disks.delete(id);
  }

  /** Does nothing, because the test starts the commits. */
  hurry(): void {}

  get unwrittenBytes(): number {
    let bytes = 0;
    for (const log of this.logs.values()) bytes += log.unwrittenBytes;
    return bytes;
  }

  get isIdle(): boolean {
    return [...this.logs.values()].every((log) => log.isIdle);
  }

  begin(): void {
    for (const log of this.logs.values()) log.begin();
  }

  end(): void {
    for (const log of this.logs.values()) log.end();
  }

  /** A normal stop: everything is on disk, including the positions of delivered messages. */
  stop(): void {
    for (const log of this.logs.values()) {
      log.begin();
      log.end();
    }
    const logs = [...this.logs.values()];
    this.crash();
    for (const log of logs) log.leaveHandedOut();
  }

  /** A power failure: transient messages and those of unfinished commits are lost. */
  crash(): void {
    this.logs.clear();
    for (const { records, handedOut } of this.disks.values()) {
      handedOut.clear();
      for (const [position, item] of records) if (!item.isPersistent) records.delete(position);
    }
  }

  async close(): Promise<void> {}
}

/** Returns the message as it is read from disk: a new object with the stored flags. */
function copyOf(item: QueuedMessage): QueuedMessage {
  const { epoch, position, message, lane, isPersistent, bodyBytes, arrivedAtMs, expiresAtMs } = item;
  const copy = new QueuedMessage(epoch, position, message, lane, isPersistent, bodyBytes, arrivedAtMs, expiresAtMs);
  copy.deliveryCount = item.deliveryCount;
  copy.failedCount = item.failedCount;
  copy.dueAtMs = item.dueAtMs;
  copy.death = item.death;
  copy.storeState = StoreState.stored;
  return copy;
}
