/**
 * All ready messages of a queue: one lane for each priority in use, and their common memory window.
 *
 * Counts and sizes are always exact, including messages that are only on disk.
 */
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import type { QueueLog, RecoveredLane } from '../../../storage/messages/message-store.ts';
import { type LaneTotals, type PurgedFromDisk, ReadyLane } from './ready-lane.ts';
import type { ContentWaiter } from './waiting-for-content.ts';

/** Messages per read while a client waits, and while the queue only checks for expiry. */
const READ_COUNT_WANTED = 2048;
const READ_COUNT_IDLE = 32;
/**
 * Paging continues until memory use is at this share of the window, so that the next message does not start it again.
 */
const WINDOW_SHARE_AFTER_PAGING = 0.75;

export class ReadyLanes {
  readonly totals: LaneTotals = { count: 0, bytes: 0, memoryCount: 0, memoryBytes: 0 };
  /** Recovered messages are not read before this time, unless they are needed. See `FirstReads`. */
  restsUntilMs = 0;
  private readonly windowBytesMax: number;
  /** Highest priority first. */
  private lanes: readonly ReadyLane[] = [];
  /** No lane before this index has messages. */
  private top = 0;
  /** The index of the lane whose message was peeked last. */
  private peeked = 0;
  /** Bytes that were in memory when `relieve` could not page out any more. */
  private stuckBytes = 0;

  constructor(windowBytesMax: number) {
    this.windowBytesMax = windowBytesMax;
  }

  get count(): number {
    return this.totals.count;
  }

  get bytes(): number {
    return this.totals.bytes;
  }

  get memoryBytes(): number {
    return this.totals.memoryBytes;
  }

  /** The part of `memoryBytes` that paging cannot free: the first message of each lane, and the next requeued ones. */
  get stayingBytes(): number {
    let bytes = 0;
    for (const lane of this.lanes) bytes += lane.peek()?.message?.memoryBytes ?? 0;
    return Math.max(bytes, Math.min(this.stuckBytes, this.totals.memoryBytes));
  }

  get isOverWindow(): boolean {
    return this.totals.memoryBytes > this.windowBytesMax;
  }

  recover(recovered: RecoveredLane, last: number): void {
    this.laneOf(recovered.lane).recover(recovered, last);
  }

  /** Records that a client holds a recovered message. */
  claim(item: QueuedMessage): void {
    this.laneOf(item.lane).claim(item);
  }

  handedOutBelow(lane: number): number {
    return this.laneOf(lane).handedOutBelow;
  }

  push(item: QueuedMessage): void {
    this.laneOf(item.lane).push(item);
  }

  /** @param isKept see `ReadyLane.requeue` */
  requeue(item: QueuedMessage, isKept = !this.isOverWindow): void {
    this.laneOf(item.lane).requeue(item, isKept);
  }

  /** Returns the next message for a consumer. Returns null if there is none, or if it must be read from disk first. */
  peek(): QueuedMessage | null {
    const lane = this.topLane();
    this.peeked = this.top;
    return lane === null ? null : lane.peek();
  }

  /** Like `peek`, but passes over the lanes whose next message was never returned. */
  peekReturned(): QueuedMessage | null {
    this.peeked = this.lanes.findIndex((lane) => lane.isNextReturned);
    return this.peeked < 0 ? null : this.lanes[this.peeked]!.peek();
  }

  /** Removes the message that was peeked last. */
  shift(): QueuedMessage {
    return this.lanes[this.peeked]!.shift();
  }

  /** Returns the lowest lane that has messages. A length limit drops from it first (behaviour 128). */
  lowest(): ReadyLane | null {
    for (let i = this.lanes.length - 1; i >= 0; i--) {
      const lane = this.lanes[i]!;
      if (!lane.isEmpty) return lane;
    }
    return null;
  }

  /** The lanes, highest priority first. Expiry checks the head of each. */
  all(): readonly ReadyLane[] {
    return this.lanes;
  }

  fetch(item: QueuedMessage): void {
    this.laneOf(item.lane).fetch(item);
  }

  /** Starts the reads that the lanes need. @param isWanted a client waits for messages */
  pump(log: QueueLog, nowMs: number, isWanted: boolean): void {
    if (isWanted) this.restsUntilMs = 0;
    if (nowMs < this.restsUntilMs) return;
    const headBytesMax = this.headBytesMax();
    const count = isWanted ? READ_COUNT_WANTED : READ_COUNT_IDLE;
    for (let i = 0; i < this.lanes.length; i++) this.lanes[i]!.pump(log, headBytesMax, count);
  }

  onRead(lane: number, items: QueuedMessage[], isEnd: boolean, waiter: ContentWaiter): void {
    this.laneOf(lane).onRead(items, isEnd, waiter);
  }

  /**
   * Pages out messages until the queue fits into its window.
   * @returns true if it must be called again in the next turn
   */
  relieve(log: QueueLog): boolean {
    if (!this.isOverWindow) return false;
    const before = this.totals.memoryBytes;
    let isMore = false;
    const target = this.windowBytesMax * WINDOW_SHARE_AFTER_PAGING;
    const headBytesMax = this.headBytesMax();
    const excessBefore = before - target;
    let excess = excessBefore;
    for (let i = this.lanes.length - 1; i >= 0 && excess > 0; i--) {
      const lane = this.lanes[i]!;
      if (!lane.page(log, excess, headBytesMax)) isMore = true;
      excess -= lane.leavingMemoryBytes;
    }
    const isStuck = !isMore && excess === excessBefore && this.totals.memoryBytes === before;
    this.stuckBytes = isStuck ? before : 0;
    this.freePaged();
    return isMore || (this.isOverWindow && this.totals.memoryBytes < before);
  }

  /** Calls `ReadyLane.pageTail` for each lane. Used for a queue without consumers. */
  pageTails(log: QueueLog): void {
    for (let i = 0; i < this.lanes.length; i++) this.lanes[i]!.pageTail(log);
  }

  /** Frees the paged messages that the log has stored. */
  freePaged(): void {
    for (let i = 0; i < this.lanes.length; i++) this.lanes[i]!.freePaged();
  }

  /** Empties all lanes, see `ReadyLane.purge`. */
  purge(log: QueueLog, into: QueuedMessage[]): PurgedFromDisk {
    let count = 0;
    let persistentCount = 0;
    let persistentBytes = 0;
    for (const lane of this.lanes) {
      const gone = lane.purge(log, into);
      count += gone.count;
      persistentCount += gone.persistentCount;
      persistentBytes += gone.persistentBytes;
    }
    return { count, persistentCount, persistentBytes };
  }

  /** Forgets all messages without settling them. */
  clear(): void {
    this.lanes = [];
    this.top = 0;
    Object.assign(this.totals, { count: 0, bytes: 0, memoryCount: 0, memoryBytes: 0 });
  }

  /** See `ReadyLane.own`. */
  own(first: number, until: number, countMax: number): number {
    let next = until;
    for (const lane of this.lanes) next = Math.min(next, lane.own(first, until, countMax));
    return next;
  }

  private headBytesMax(): number {
    let used = 0;
    for (let i = 0; i < this.lanes.length; i++) if (!this.lanes[i]!.isEmpty) used++;
    return this.windowBytesMax / 2 / Math.max(1, used);
  }

  private topLane(): ReadyLane | null {
    const lanes = this.lanes;
    while (this.top < lanes.length) {
      const lane = lanes[this.top]!;
      if (!lane.isEmpty) return lane;
      this.top++;
    }
    this.top = 0;
    return null;
  }

  /** Returns the lane of a priority, and creates it at first use. Adjusts `top`, since the lane may get messages. */
  private laneOf(priority: number): ReadyLane {
    const lanes = this.lanes;
    for (let i = 0; i < lanes.length; i++) {
      const lane = lanes[i]!;
      if (lane.lane === priority) {
        if (i < this.top) this.top = i;
        return lane;
      }
      if (lane.lane < priority) return this.insertLane(i, priority);
    }
    return this.insertLane(lanes.length, priority);
  }

  private insertLane(index: number, priority: number): ReadyLane {
    const lane = new ReadyLane(priority, this.totals);
    // Unlike `splice`, this allocates no spare slots.
    this.lanes = [...this.lanes.slice(0, index), lane, ...this.lanes.slice(index)];
    this.top = 0;
    return lane;
  }
}
