/**
 * All ready messages of a queue: one lane for each priority in use. The arrivals of all lanes share the window.
 *
 * Counts and sizes are always exact, including messages that are only on disk.
 *
 * In a quorum queue, lane 0 has the messages that arrived while the queue had no priorities. It therefore stands for the
 * normal priority 4, and lane 4 for priority 0. Otherwise, new messages would overtake the whole backlog.
 */
import { PART_LANE } from '../../../../proto/entry/part-entry.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { QueueLog, RecoveredLane } from '../../../../storage/messages/message-store.ts';
import { LEAVING_BYTES_MAX, type Pager } from '../pager/pager.ts';
import { Sums } from '../pager/sums.ts';
import type { QueueSettings } from '../settings/arguments.ts';
import type { Behaviour } from '../settings/behaviour.ts';
import type { FirstContents } from './first-contents.ts';
import type { LaneTotals } from './lane-totals.ts';
import { type LaneOwner, ReadyLane } from './ready-lane.ts';

/**
 * Paging continues until memory use is at this share of the window, so that the next message does not start it again.
 */
const WINDOW_SHARE_AFTER_PAGING = 0.75;
/** In a quorum queue: the priority of a message that has none. Priorities above it are high. */
const NORMAL_PRIORITY = 4;
const QUORUM_PRIORITY_MAX = 31;
/** With weighted priorities, the oldest message is delivered after this many high ones. */
const HIGH_WEIGHT = 2;

/** The lane of the highest priority. Scheduled messages get it when they are due, unless their queue has groups. */
export const DUE_LANE = PART_LANE - 1;
/** The lane of the messages that wait for their delivery time. It has the lowest rank. Its priority uses the lane below. */
export const SCHEDULED_LANE = PART_LANE - 2;

/** Returns the lane of a message. @param priority -1 if it has none */
export function laneOf(priority: number, { maxPriority, behaviour: { priorities } }: QueueSettings): number {
  if (priority < 0) return 0;
  if (priorities === 'strict') return swapNormal(Math.min(priority, QUORUM_PRIORITY_MAX));
  if (priorities === 'weighted') return priority > NORMAL_PRIORITY ? NORMAL_PRIORITY + 1 : 0;
  const lane = Math.min(priority, maxPriority, DUE_LANE);
  return lane === SCHEDULED_LANE ? lane - 1 : lane;
}

/** Converts a priority of a quorum queue to its lane, and a lane to its priority. */
function swapNormal(value: number): number {
  return value === 0 || value === NORMAL_PRIORITY ? NORMAL_PRIORITY - value : value;
}

function nextInLane({ passed, unpassedFrom }: ReadyLane): number {
  return Math.min(passed?.first ?? unpassedFrom, unpassedFrom);
}

export class ReadyLanes implements LaneOwner {
  readonly totals: LaneTotals = { count: 0, bytes: 0, memoryCount: 0, memoryBytes: 0 };
  private noReadBeforeMs = 0;
  readonly pager: Pager;
  readonly firsts: FirstContents;
  isWanted = false;
  /** True if a message has left since the window's budget was last told. */
  wasUsed = false;
  /** Highest priority first. */
  private lanes: readonly ReadyLane[] = [];
  /** With strict priorities, no lane before this index has messages. */
  private top = 0;
  private readonly isQuorum: boolean;
  private priorities: Behaviour['priorities'] = 'strict';
  /** Counts the deliveries from 0 to `HIGH_WEIGHT`, if priorities are weighted. */
  private turn = 0;
  /** The index of the lane whose message was peeked last. */
  private peeked = 0;
  /** Bytes that were in memory when `pageOut` could not page out any more. */
  private stuckBytes = 0;

  constructor(pager: Pager, firsts: FirstContents, isQuorum: boolean) {
    this.pager = pager;
    this.firsts = firsts;
    this.isQuorum = isQuorum;
  }

  /** Sets the order of delivery in a quorum queue. Messages stay in their lanes. */
  setPriorities(priorities: Behaviour['priorities']): void {
    if (this.isQuorum) this.priorities = priorities;
    this.top = 0;
  }

  /** Returns the priority of a lane. */
  rankOf(lane: number): number {
    return lane === SCHEDULED_LANE ? -1 : this.isQuorum ? swapNormal(lane) : lane;
  }

  get count(): number {
    return this.totals.count;
  }

  get bytes(): number {
    return this.totals.bytes;
  }

  /** The memory of the arrivals. */
  get memoryBytes(): number {
    return this.totals.memoryBytes;
  }

  get requeuedBytes(): number {
    let bytes = 0;
    for (let i = 0; i < this.lanes.length; i++) bytes += this.lanes[i]!.requeued.bytes;
    return bytes;
  }

  /** The number of returned messages that have an object, but no content. */
  get unloadedCount(): number {
    let count = 0;
    for (let i = 0; i < this.lanes.length; i++) {
      const { requeued, passed } = this.lanes[i]!;
      count += requeued.count - requeued.memoryCount;
      if (passed !== null) count += passed.count - passed.onDisk.count - passed.memoryCount;
    }
    return count;
  }

  /** See `Arrivals.overcountedBytes`. */
  get overcountedBytes(): number {
    return this.lanes.reduce((sum, lane) => sum + lane.arrivals.overcountedBytes, 0);
  }

  /** The part of `memoryBytes` that paging cannot free: mainly the first message of each lane. */
  get stayingBytes(): number {
    let bytes = 0;
    for (const lane of this.lanes) bytes += lane.arrivals.head.peek()?.message?.memoryBytes ?? 0;
    return Math.max(bytes, Math.min(this.stuckBytes, this.totals.memoryBytes));
  }

  get isOverWindow(): boolean {
    return this.totals.memoryBytes > this.pager.window.bytesMax;
  }

  recover(recovered: RecoveredLane, last: number): void {
    this.laneOf(recovered.lane).recover(recovered, last);
  }

  /** The first messages of a recovered queue are not read before this time. 0 once they are needed. */
  get firstReadAtMs(): number {
    return this.noReadBeforeMs;
  }

  delayFirstRead(untilMs: number): void {
    this.noReadBeforeMs = untilMs;
  }

  allowFirstRead(): void {
    this.noReadBeforeMs = 0;
  }

  /** Records that a client holds a recovered message. */
  claim(item: QueuedMessage): void {
    const { arrivals, scheduled } = this.laneOf(item.lane);
    if (scheduled === null) arrivals.claim(item);
    else scheduled.claim(item); // up to level 20, priority 253 had this lane
  }

  handedOutBelow(lane: number): number {
    return this.laneOf(lane).handedOutBelow;
  }

  push(item: QueuedMessage): void {
    this.laneOf(item.lane).arrivals.push(item);
  }

  requeue(item: QueuedMessage): void {
    this.allowFirstRead();
    this.laneOf(item.lane).requeue(item);
  }

  /** Returns the next message for a consumer. Returns null if there is none, or if it must be read from disk first. */
  peek(): QueuedMessage | null {
    const lane = this.lanes.length > 1 && this.priorities !== 'strict' ? this.fairLane(nextInLane) : this.topLane();
    this.peeked = this.top;
    return lane === null ? null : lane.peek();
  }

  /**
   * Returns the lane of the next delivery, for a caller that chooses the message itself.
   * @param nextIn returns the position of the message that a lane would deliver, or Infinity
   */
  choose(nextIn: (lane: ReadyLane) => number): ReadyLane | null {
    const { lanes } = this;
    if (lanes.length > 1 && this.priorities !== 'strict') return this.fairLane(nextIn);
    for (let i = 0; i < lanes.length; i++) if (nextIn(lanes[i]!) !== Number.POSITIVE_INFINITY) return lanes[i]!;
    return null;
  }

  /** Counts the first delivery of a message, for weighted priorities. */
  countDelivery(): void {
    this.turn = (this.turn + 1) % (HIGH_WEIGHT + 1);
  }

  /** Like `peek`, but in a chosen lane. */
  peekIn(lane: ReadyLane | null): QueuedMessage | null {
    if (lane === null) return null;
    this.peeked = this.lanes.indexOf(lane);
    return lane.peek();
  }

  /** Removes the message that was peeked last. */
  shift(): QueuedMessage {
    const lane = this.lanes[this.peeked]!;
    if (this.priorities === 'weighted' && lane.requeued.count === 0) this.countDelivery();
    this.wasUsed = true;
    return lane.shift();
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

  /** Starts the next read of each lane. @param isWanted a client waits for messages */
  startReads(nowMs: number, isWanted: boolean): void {
    if (isWanted) this.allowFirstRead();
    this.isWanted = isWanted;
    const { lanes } = this;
    for (let i = 0; i < lanes.length; i++) {
      const lane = lanes[i]!;
      lane.reads.start(nowMs < this.noReadBeforeMs && lane.scheduled === null ? null : lane);
    }
  }

  /**
   * Pages out arrivals until the queue fits into its window.
   * @returns true if it must be called again in the next turn
   */
  pageOut(log: QueueLog): boolean {
    if (!this.isOverWindow) return false;
    const before = this.totals.memoryBytes;
    let isMore = false;
    const target = this.pager.window.bytesMax * WINDOW_SHARE_AFTER_PAGING;
    const { headBytesMax } = this;
    const excessBefore = before - target;
    let excess = excessBefore;
    for (let i = this.lanes.length - 1; i >= 0 && excess > 0; i--) {
      const { arrivals, paging } = this.lanes[i]!;
      if (!paging.page(log, Math.min(excess, LEAVING_BYTES_MAX), headBytesMax)) isMore = true;
      if (arrivals.head.length > 0 && !this.firsts.isNeeded(arrivals.head.peek()!)) paging.pageFirst(log);
      excess -= arrivals.leavingBytes;
    }
    const isStuck = !isMore && excess === excessBefore && this.totals.memoryBytes === before;
    this.stuckBytes = isStuck ? before : 0;
    this.freePaged();
    return isMore || (this.isOverWindow && this.totals.memoryBytes < before);
  }

  /** Calls `ArrivalPaging.pageTail` for each lane. Used for a queue without consumers. */
  pageTails(log: QueueLog): void {
    for (let i = 0; i < this.lanes.length; i++) this.lanes[i]!.paging.pageTail(log);
  }

  /** Frees the paged messages that the log has stored. */
  freePaged(): void {
    for (let i = 0; i < this.lanes.length; i++) this.lanes[i]!.paging.freeStored();
  }

  /** Empties all lanes, see `ReadyLane.purge`. */
  purge(log: QueueLog, into: QueuedMessage[]): Sums {
    return this.lanes.reduce((sums, lane) => sums.addAll(lane.purge(log, into)), new Sums());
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

  get headBytesMax(): number {
    return this.pager.window.bytesMax / 2 / this.usedCount;
  }

  /** A larger first message leaves memory unless it is needed. */
  get firstBytesMax(): number {
    return this.pager.window.levelBytes / this.usedCount;
  }

  /** The number of lanes with messages, but at least one. */
  private get usedCount(): number {
    let count = 0;
    for (let i = 0; i < this.lanes.length; i++) if (!this.lanes[i]!.isEmpty) count++;
    return Math.max(1, count);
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

  /**
   * Chooses the lane with the oldest message, so that no lane starves after a change of the behaviour. With weighted
   * priorities, high messages come first while it is their turn. Returned and due messages precede all others.
   */
  private fairLane(nextIn: (lane: ReadyLane) => number): ReadyLane | null {
    const { lanes } = this;
    const isWeighted = this.priorities === 'weighted';
    let best: ReadyLane | null = null;
    let bestClass = -1;
    let bestPosition = 0;
    for (let i = 0; i < lanes.length; i++) {
      const lane = lanes[i]!;
      const position = nextIn(lane);
      if (position === Number.POSITIVE_INFINITY) continue;
      const isHighTurn = isWeighted && lane.lane > NORMAL_PRIORITY && this.turn < HIGH_WEIGHT;
      const laneClass = lane.requeued.count > 0 || lane.lane === DUE_LANE ? 2 : isHighTurn ? 1 : 0;
      if (laneClass < bestClass || (laneClass === bestClass && (laneClass === 2 || position > bestPosition))) continue;
      best = lane;
      bestClass = laneClass;
      bestPosition = position;
      this.top = i;
    }
    return best;
  }

  /** Returns a lane, and creates it at first use. Adjusts `top`, since the lane may get messages. */
  laneOf(number: number): ReadyLane {
    const lanes = this.lanes;
    for (let i = 0; i < lanes.length; i++) {
      const lane = lanes[i]!;
      if (lane.lane === number) {
        if (i < this.top) this.top = i;
        return lane;
      }
      if (this.rankOf(lane.lane) < this.rankOf(number)) return this.insertLane(i, number);
    }
    return this.insertLane(lanes.length, number);
  }

  private insertLane(index: number, number: number): ReadyLane {
    const lane = new ReadyLane(number, this);
    // Unlike `splice`, this allocates no spare slots.
    this.lanes = [...this.lanes.slice(0, index), lane, ...this.lanes.slice(index)];
    this.top = 0;
    return lane;
  }
}
