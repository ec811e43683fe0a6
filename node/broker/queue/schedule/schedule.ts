/**
 * The messages that wait for their `x-opt-delivery-time`. They have their own lane in the log, so no consumer has to
 * pass them, and a follower needs no memory for them. The leader keeps only their positions and due times:
 *
 *   later -> a return row is stored -> near -> content is fetched -> soon -> `Contents.onDue`
 *
 * A new leader reads the whole lane to fill these heaps. The rows name the messages that it must read first. A heap may
 * have a position twice, or one that has left. Times are Unix milliseconds.
 *
 * The time is stored only in the header. So it is as durable as the message, and follows it into dead letters and backups.
 *
 * Source: the delayed messages of RabbitMQ 4.4.
 */
import { MESSAGE_OVERHEAD_BYTES } from '../../../../proto/entry/message.ts';
import { QueuedMessage, StoreState } from '../../../../proto/entry/queued-message.ts';
import type { QueueLog, RecoveredLane } from '../../../../storage/messages/message-store.ts';
import { ENTRY_BYTES } from '../../base/limits.ts';
import type { ContentsOwner } from '../contents-owner.ts';
import type { QueueContext } from '../context.ts';
import { PositionList } from '../lanes/position-list.ts';
import { SCHEDULED_LANE } from '../lanes/ready-lanes.ts';
import { type LaneReads, READ_BYTES_MAX, READ_COUNT_MAX, type Read } from '../pager/lane-reads.ts';
import type { Pager } from '../pager/pager.ts';
import type { QueueShare } from '../queue-share.ts';
import { deliveryTimeOf } from './delivery-time.ts';
import { DueHeap } from './due-heap.ts';
import { DueWrites } from './due-writes.ts';
import { isLinkQueue } from './link-queue.ts';

/** A content is fetched this long before it is due. */
const SOON_MS = 500;
/** A row is stored this long before its message is due. That covers a failover, and the reading of millions of messages. */
const NEAR_MS = 60_000;
const NEAR_ROWS_MAX = 100_000;
/** Without room in the queue's share, the heaps leave out the messages that are due after this time. */
const INDEXED_MS = 10 * NEAR_MS;
/** Maximum number of messages that leave each heap in one turn. */
const MOVES_PER_TURN_MAX = 1024;
/** The pause after which a due message is tried again. */
const RETRY_MS = 50;
/** The memory of an entry in a heap, and of a range of positions. */
const PAIR_BYTES = 20;
const NEVER = Number.POSITIVE_INFINITY;

export interface ScheduleOwner {
  readonly log: QueueLog;
  readonly pager: Pager;
  readonly share: QueueShare;
  readonly persistent: { add(count: number, bytes: number): void };
  readonly traffic: { onSkipped(): void };
  readonly takesDue: boolean;
  /** Removes a due message that has its content from the schedule. Returns false if that is not possible now. */
  onDue(item: QueuedMessage): boolean;
}

export class Schedule extends PositionList {
  /** No message is due later. */
  latestMs = 0;
  readonly writes: DueWrites;
  private readonly contents: ScheduleOwner;
  private readonly context: QueueContext;
  private readonly reads: LaneReads;
  /** A log of level 21 may have scheduled messages in the queue of a link. They are due at once. */
  private readonly isOfLink: boolean;
  private readonly later = new DueHeap();
  private readonly near = new DueHeap();
  private readonly soon = new DueHeap();
  /** The positions in `soon`. */
  private readonly expected = new Set<number>();
  /** No message in `soon` is due later. */
  private lastSoonMs = 0;
  /** The first due time that the heaps have left out. The lane is read again before it. */
  private omittedMs = NEVER;
  private isScanning = false;
  private mayHaveSurplus = false;
  /** The recovered positions from `unreadFrom` on have not been scanned. Those of other lanes are among them. */
  private unreadFrom = 0;
  private recoveredBelow = 0;
  /** A recovered message that was due by this time may have been delivered by a former leader. */
  private repeatedUntilMs = -1;

  constructor(contents: ScheduleOwner, queue: ContentsOwner, context: QueueContext) {
    super();
    this.writes = new DueWrites(queue, contents.log, context);
    this.isOfLink = isLinkQueue(queue.definition);
    this.contents = contents;
    this.context = context;
    this.reads = contents.pager.readsOf(SCHEDULED_LANE);
  }

  /** The memory beside the contents. */
  get indexBytes(): number {
    return (this.later.length + this.near.length + this.positions.rangeCount) * PAIR_BYTES;
  }

  /** The first known due time, or Infinity. */
  get firstMs(): number {
    return Math.min(this.soon.dueMs, this.near.dueMs, this.later.dueMs, this.omittedMs);
  }

  override add(item: QueuedMessage): void {
    super.add(item);
    this.index(item);
  }

  override remove(item: QueuedMessage): void {
    super.remove(item);
    this.expected.delete(item.position);
    if (this.count === 0) this.reset();
  }

  override takeAll(): QueuedMessage[] {
    this.reset();
    this.mayHaveSurplus = false;
    return super.takeAll();
  }

  private reset(): void {
    for (const part of [this.later, this.near, this.soon, this.expected, this.positions]) part.clear();
    this.latestMs = this.recoveredBelow = 0;
    this.omittedMs = NEVER;
  }

  /** Passes due messages to the owner. Returns the time until it must be called again, which is 0 for the next turn. */
  advance(): number {
    const { later, near } = this;
    const nowMs = this.context.clock.wallMs();
    const isMissing = this.omittedMs <= nowMs + NEAR_MS || (this.omittedMs !== NEVER && later.length === 0);
    if (!this.isScanning && (isMissing || later.length > 2 * this.count + MOVES_PER_TURN_MAX)) this.indexAgain();
    let left = MOVES_PER_TURN_MAX;
    for (; left > 0 && later.dueMs <= nowMs + NEAR_MS; left--) {
      const { dueMs, position } = later;
      later.shift();
      if (!this.positions.has(position)) continue;
      near.push(dueMs, position);
      if (dueMs > nowMs && near.length <= NEAR_ROWS_MAX) this.storeRow(dueMs, position);
    }
    const outcome = this.passDue(nowMs);
    this.writes.endTurn(outcome !== 'refused' && Math.min(this.soon.dueMs, near.dueMs) <= nowMs);
    if (outcome === 'more' || left === 0) return 0;
    const fetchMs = near.dueMs - (this.hasRoom ? SOON_MS / 2 : 0);
    const atMs = Math.min(this.soon.dueMs, fetchMs, Math.min(later.dueMs, this.omittedMs) - NEAR_MS + SOON_MS);
    if (atMs === NEVER) return NEVER;
    return atMs > nowMs ? Math.min(atMs - nowMs, NEAR_MS) : RETRY_MS; // the clock may be set meanwhile
  }

  /** Returns `more` if it has reached the limit of a turn, and `refused` if the owner takes no message at present. */
  private passDue(nowMs: number): 'done' | 'more' | 'refused' {
    const { contents, writes } = this;
    for (let count = 0; count < MOVES_PER_TURN_MAX; count++) {
      if (!contents.takesDue) return 'refused';
      const item = writes.isOpen ? this.peek(nowMs) : null;
      if (item === null || !writes.take(MESSAGE_OVERHEAD_BYTES + item.bodyBytes)) return 'done';
      if (!contents.onDue(item)) return 'refused';
    }
    return 'more';
  }

  /** Returns the first message if it is due by `untilMs` and has its content. It also fetches the next ones. */
  peek(untilMs: number): QueuedMessage | null {
    const { later, near, soon, positions } = this;
    if (this.unreadFrom === 0 && this.recoveredBelow > 0) return null; // so that a short schedule keeps its exact order
    while (soon.length > 0 && !positions.has(soon.position)) soon.shift();
    for (;;) {
      const next = later.precedes(near) ? later : near;
      const { dueMs, position } = next;
      if (next.length === 0 || dueMs > untilMs + SOON_MS) break;
      const isInTheWay = !this.hasRoom && this.lastSoonMs > dueMs + SOON_MS;
      if (!(isInTheWay || this.hasRoom || next.precedes(soon))) break;
      next.shift();
      if (!positions.has(position)) continue;
      if (isInTheWay) this.putBack();
      this.lastSoonMs = soon.length === 0 ? dueMs : Math.max(this.lastSoonMs, dueMs);
      soon.push(dueMs, position);
      this.expected.add(position);
      this.contents.traffic.onSkipped();
      if (this.get(position) === null) this.reads.want(position);
    }
    if (soon.length === 0 || soon.dueMs > untilMs) return null;
    const item = this.get(soon.position);
    if (item === null) this.reads.want(soon.position); // a large content may have been freed again
    return item;
  }

  /** Frees the room of `soon` for messages that are due earlier. A drop-head fills it with any due times. */
  private putBack(): void {
    for (const { soon, later } = this; soon.length > 0; soon.shift()) later.push(soon.dueMs, soon.position);
    this.expected.clear();
  }

  private get hasRoom(): boolean {
    return this.expected.size * this.meanBytes < this.contents.pager.listBytesMax;
  }

  private get meanBytes(): number {
    return MESSAGE_OVERHEAD_BYTES + this.bytes / this.count;
  }

  private index(item: QueuedMessage): void {
    const dueMs = this.isOfLink ? 0 : dueOf(item);
    this.latestMs = Math.max(this.latestMs, dueMs);
    // Only this heap counts as the part that grows. So it is never left empty, which would start the next scan.
    const isFull = this.contents.share.stops((this.later.length * PAIR_BYTES) / ENTRY_BYTES);
    if (isFull && dueMs > this.context.clock.wallMs() + INDEXED_MS) this.omittedMs = Math.min(this.omittedMs, dueMs);
    else this.later.push(dueMs, item.position);
  }

  private storeRow(dueMs: number, position: number): void {
    const row = new QueuedMessage(0, position, null, SCHEDULED_LANE, true, 0, 0, 0);
    row.storeState = this.find(position)?.storeState ?? StoreState.stored;
    row.dueAtMs = dueMs;
    this.contents.log.requeue(row);
  }

  // Memory

  /** `hasRoom` knows only the mean size. A much larger content stays only within the window. */
  override isNeeded({ position, bodyBytes }: QueuedMessage): boolean {
    return this.expected.has(position) && bodyBytes <= Math.min(4 * this.meanBytes, this.contents.pager.listBytesMax);
  }

  /** A schedule that has outgrown its window frees each content once it is stored. Keeping it would only age garbage. */
  override endTurn(): void {
    for (
      let left = this.onDisk.count > 0 ? this.memoryCount : 0;
      left > 0 && this.memoryCount > this.expected.size;
      left--
    ) {
      const item = this.oldest!;
      if (this.expected.has(item.position)) this.rotate();
      else if (item.storeState === StoreState.stored) this.free(item);
      else break;
    }
    super.endTurn();
  }

  protected override mayStay(item: QueuedMessage): boolean {
    const isKept = this.onDisk.count === 0 || item.storeState === StoreState.none || this.expected.has(item.position);
    return isKept && super.mayStay(item);
  }

  protected keepsObject(): boolean {
    return false;
  }

  override lacks(position: number): boolean {
    return !this.isUnread(position) && super.lacks(position);
  }

  override load(read: QueuedMessage): QueuedMessage | null {
    const item = read.lane === SCHEDULED_LANE ? super.load(read) : null;
    if (item === null) return null;
    if (this.isUnread(item.position)) this.index(item);
    if (item.position < this.recoveredBelow && dueOf(item) <= this.repeatedUntilMs) {
      item.isRepeated = item.isRedelivered = true;
    }
    return item;
  }

  // Reading the lane

  /** @param below the next position of the log when it was opened */
  recover({ count, bodyBytes, persistentCount, persistentBytes, ...lane }: RecoveredLane, below: number): void {
    this.count = this.onDisk.count = count;
    this.bytes = this.onDisk.bytes = bodyBytes;
    this.onDisk.persistentCount = persistentCount ?? count;
    this.onDisk.persistentBytes = persistentBytes ?? bodyBytes;
    this.positions.add(0, below - 1);
    this.recoveredBelow = below;
    this.mayHaveSurplus = true;
    if (lane.handedOutBelow > 0 || this.context.positions !== null) this.repeatedUntilMs = this.context.clock.wallMs();
    for (const position of lane.dueSoon ?? []) this.reads.want(position);
    this.scan(0, below);
  }

  /** Takes settled messages out of the recovered size, unless a purge has removed them. */
  removeSurplus(bytes: number, persistentBytes: number): void {
    if (!this.mayHaveSurplus) return;
    this.contents.persistent.add(0, -persistentBytes);
    this.bytes -= bytes;
    this.onDisk.bytes -= bytes;
    this.onDisk.persistentBytes -= persistentBytes;
  }

  override onRead(from: number, items: readonly QueuedMessage[], next: number): void {
    this.dropUnknown(from, items, next);
    super.onRead(from, items, next);
  }

  /** Drops the recovered positions at which a read has found no message. */
  private dropUnknown(from: number, items: readonly QueuedMessage[], next: number): void {
    for (const { position } of items) {
      this.positions.remove(from, Math.min(position, this.recoveredBelow) - 1);
      from = position + 1;
    }
    this.positions.remove(from, Math.min(next, this.recoveredBelow) - 1);
  }

  private isUnread(position: number): boolean {
    return position >= this.unreadFrom && position < this.recoveredBelow;
  }

  private indexAgain(): void {
    this.later.clear();
    this.omittedMs = NEVER;
    for (const item of this.values()) this.index(item); // the log may lack these
    this.scan(this.first, this.last + 1);
  }

  private scan(from: number, until: number): void {
    this.isScanning = from < until && this.count > 0;
    const done: Read['done'] = (items, next) => {
      this.dropUnknown(from, items, next);
      for (const item of items) if (this.positions.has(item.position)) this.index(item);
      this.unreadFrom = Math.max(this.unreadFrom, next);
      this.scan(next, until);
    };
    if (this.isScanning) this.reads.scan({ from, until, countMax: READ_COUNT_MAX, bytesMax: READ_BYTES_MAX, done });
  }
}

/** A message that the log has as dead is due at once. */
function dueOf({ death, message }: QueuedMessage): number {
  return death === null ? deliveryTimeOf(message!) : 0;
}
