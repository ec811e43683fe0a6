/**
 * The ready messages of one priority level, in this order:
 *
 *   `RequeuedMessages`  |  `Passed` (by the groups of the queue)  |  `Arrivals`
 *
 * The contents of each part can leave memory, and the lane asks for them again before their delivery. A lane knows no
 * consumers, limits or deadlines.
 *
 * The lane of scheduled messages has no ready ones. It shows its schedule only to operators and purges.
 */
import type { PositionSet } from '../../../../proto/base/collections/position-set.ts';
import { invariant } from '../../../../proto/base/invariant.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { QueueLog, RecoveredLane } from '../../../../storage/messages/message-store.ts';
import { byPosition, ownIn } from '../collections/ordered-ring.ts';
import { type LaneReads, type Range, READ_COUNT_MAX, type Read } from '../pager/lane-reads.ts';
import type { Pager } from '../pager/pager.ts';
import { Sums } from '../pager/sums.ts';
import { ArrivalPaging } from './arrival-paging.ts';
import { Arrivals } from './arrivals.ts';
import { tally } from './lane-totals.ts';
import { Passed, type PassedOwner } from './passed.ts';
import type { PositionList } from './position-list.ts';
import { RequeuedMessages } from './requeued-messages.ts';

/** Messages per read while the queue only checks for expiry. */
const READ_COUNT_IDLE = 32;

export interface LaneOwner extends PassedOwner {
  readonly pager: Pager;
  /** The memory for the head of each lane. */
  readonly headBytesMax: number;
  /** True while a client waits for messages. */
  readonly isWanted: boolean;
}

export class ReadyLane {
  readonly lane: number;
  readonly requeued: RequeuedMessages;
  /** Null until the queue has groups. */
  passed: Passed | null = null;
  scheduled: PositionList | null = null;
  readonly arrivals: Arrivals;
  readonly reads: LaneReads;
  readonly paging: ArrivalPaging;
  /** Messages from this position on were never delivered, not even before a restart. */
  handedOutBelow = 0;
  private readonly owner: LaneOwner;
  /** The passed messages and the gap are read in turns. */
  private isTurnOfGap = false;
  /** The running read of the gap. A purge makes its result void. */
  private gapRead: Read | null = null;

  constructor(lane: number, owner: LaneOwner) {
    this.lane = lane;
    this.owner = owner;
    this.requeued = owner.pager.manage(new RequeuedMessages(owner.firsts));
    this.arrivals = new Arrivals(owner.totals);
    this.reads = owner.pager.readsOf(lane);
    this.paging = new ArrivalPaging(this.arrivals, this.reads);
  }

  get count(): number {
    return this.requeued.count + (this.passed?.count ?? 0) + this.arrivals.count;
  }

  get isEmpty(): boolean {
    return this.count === 0;
  }

  /** True unless the next message is known to be one that was never returned. */
  get isNextReturned(): boolean {
    return this.requeued.count > 0 || (!this.isEmpty && this.first?.deliveryCount !== 0);
  }

  /** The lowest position of the messages that were not passed. */
  get unpassedFrom(): number {
    return Math.min(this.requeued.peek()?.position ?? Number.POSITIVE_INFINITY, this.arrivals.firstPosition);
  }

  private get isPassedNext(): boolean {
    return this.passed !== null && this.passed.first < this.unpassedFrom;
  }

  /** Returns the position after the next `count` new messages, or a lower one. Infinity if no others follow. */
  positionAfter(count: number): number {
    const { arrivals, handedOutBelow } = this;
    if (count === 0 || this.scheduled !== null) return handedOutBelow;
    const isOvertaken = this.passed !== null && this.passed.last > arrivals.firstPosition;
    if (count >= arrivals.count || isOvertaken) return Number.POSITIVE_INFINITY;
    return Math.max(handedOutBelow, arrivals.positionAfter(count));
  }

  recover(lane: RecoveredLane, last: number): void {
    this.handedOutBelow = this.reads.recoveredBelow = lane.handedOutBelow;
    this.arrivals.recover(lane, last);
  }

  /** Puts a delivered message back into the lane. */
  requeue(item: QueuedMessage): void {
    tally(this.owner.totals, item, 1);
    this.requeued.add(item);
  }

  /** The next message, which may have no content. Null if there is none, or if nothing is known about it. */
  get first(): QueuedMessage | null {
    return this.isPassedNext ? this.passed!.find(this.passed!.first) : (this.requeued.peek() ?? this.arrivals.first);
  }

  /**
   * Returns the next message with its content. Returns null if there is none, or if it must be read from disk first.
   */
  peek(): QueuedMessage | null {
    return this.isPassedNext ? this.passed!.get(this.passed!.first) : this.peekUnpassed();
  }

  peekUnpassed(): QueuedMessage | null {
    const returned = this.requeued.peek();
    if (returned !== null) return returned.message === null ? null : returned;
    return this.arrivals.peekHead();
  }

  /** Removes the message that `peek` returned. */
  shift(): QueuedMessage {
    const item = this.peek();
    invariant(item !== null, 'a lane was asked for a message that it did not show');
    if (this.isPassedNext) this.takePassed(item);
    else this.take(item);
    return this.handOut(item);
  }

  /** Records that a message which was taken from this lane is delivered, or dies. */
  handOut(item: QueuedMessage): QueuedMessage {
    if (item.position >= this.handedOutBelow) this.handedOutBelow = item.position + 1;
    return item;
  }

  /** Removes the first requeued message, or one that `Arrivals` can take. */
  take(item: QueuedMessage): void {
    if (item === this.requeued.peek()) {
      this.requeued.shift();
      tally(this.owner.totals, item, -1);
    } else this.arrivals.take(item);
  }

  /** Removes a passed message that is loaded, also from its group. */
  takePassed(item: QueuedMessage): void {
    this.passed!.remove(item);
    this.passed!.index?.onLeft(item);
  }

  /** Creates `passed` at first use. */
  openPassed(): Passed {
    this.passed ??= this.owner.pager.manage(new Passed(this.owner));
    return this.passed;
  }

  // Memory

  /** Estimates the size of the next message that is read. */
  get nextBytes(): number {
    const { first } = this;
    const { bytes, count } = this.scheduled?.onDisk ?? this.arrivals.gap;
    return first?.message === null ? first.bodyBytes : Math.floor(bytes / (count || 1));
  }

  /** Returns the read that the consumers need most, or null. The caller must start it. */
  nextRead(): Read | null {
    const { arrivals, owner } = this;
    const { gap, head, headBytes } = arrivals;
    if (gap.hasExclusions) gap.forgetBelow(arrivals.firstPosition);
    const returned = this.requeued.nextRead();
    if (returned !== null || (gap.count === 0 && this.passed === null)) return returned;
    const countMax = owner.isWanted ? READ_COUNT_MAX : READ_COUNT_IDLE;
    const { headBytesMax } = owner;
    const { first } = arrivals;
    const isHeadLow = gap.count > 0 && headBytes * 2 <= headBytesMax && head.length * 2 <= countMax;
    const needsGap = isHeadLow && (head.length > 0 ? !arrivals.isNextLarge : !first || owner.firsts.isNeeded(first));
    const passed = needsGap && this.isTurnOfGap ? null : (this.passed?.nextRead() ?? null);
    if (passed !== null) this.isTurnOfGap = true;
    if (passed !== null || !needsGap) return passed;
    arrivals.isNextLarge = this.isTurnOfGap = false;
    const read: Read = {
      from: gap.first,
      until: gap.last + 1,
      countMax,
      bytesMax: Math.max(1, headBytesMax - headBytes),
      done: (items, next) => {
        if (read === this.gapRead) arrivals.refillHead(items, next);
      },
    };
    this.gapRead = read;
    return read;
  }

  /**
   * Copies at most about `countMax` arrivals with first <= position < until out of the socket chunks in which they
   * arrived.
   * @returns the position at which to continue, or `until` if the work is complete
   */
  own(first: number, until: number, countMax: number): number {
    const next = ownIn(this.arrivals.head, first, until, countMax);
    return next < until ? next : ownIn(this.arrivals.tail, first, until, countMax);
  }

  // For operators

  get listed(): PositionList | null {
    return this.scheduled ?? this.passed;
  }

  /** The sums of the messages that have no object. */
  get onDisk(): Sums {
    const sums = new Sums().addAll(this.arrivals.gap);
    for (const list of [this.passed, this.scheduled]) if (list !== null) sums.addAll(list.onDisk);
    return sums;
  }

  /**
   * Empties the lane, and settles the messages that are only on disk.
   * @param into receives the other messages, which the caller must settle
   * @returns the sums of the settled messages
   */
  purge(log: QueueLog, into: QueuedMessage[]): Sums {
    const { arrivals, passed, scheduled, onDisk } = this;
    const { pager, totals } = this.owner;
    const { gap } = arrivals;
    for (const item of this.requeued.takeAll()) {
      into.push(item);
      tally(totals, item, -1);
    }
    for (const list of [passed, scheduled].filter((one) => one !== null)) {
      pager.settleAll(this.lane, list.positionsExcept(list.values()));
      for (const item of list.takeAll()) into.push(item);
    }
    if (arrivals.isGapOvertaken) pager.settleAll(this.lane, gap.positions());
    else if (gap.count > 0) log.settleRange(this.lane, gap.first, gap.last, gap.count, gap.bytes);
    arrivals.purge(into);
    this.gapRead = null;
    return onDisk;
  }

  /** Returns the first messages at or after `from`, without those of `positionsOnDisk`. Requeued ones may have no content. */
  list(from: number, countMax: number): QueuedMessage[] {
    const listed = this.listed?.list(from, countMax, ({ message }) => message !== null) ?? [];
    const all = this.arrivals.list(from, countMax).concat(this.requeued.list(from, countMax), listed);
    return all.sort(byPosition).slice(0, countMax);
  }

  /** Returns the positions of the gap, and of the listed messages that are not loaded. */
  positionsOnDisk(): PositionSet {
    const positions = this.arrivals.gap.positions();
    if (this.listed !== null) positions.addAll(this.listed.positionsExcept(this.listed.shelved()));
    return positions;
  }

  /** Returns the first range at or after `from` that must be read from disk. @param items those in memory */
  firstRangeOnDisk(from: number, items: readonly QueuedMessage[]): Range | null {
    const { first, last, count } = this.arrivals.gap;
    let range = count > 0 && from <= last ? { from: Math.max(from, first), until: last + 1 } : null;
    const listedFrom = this.listed?.firstOnDisk(from) ?? Infinity;
    if (listedFrom < (range?.from ?? Infinity)) range = { from: listedFrom, until: this.listed!.last + 1 };
    const requeued = items.find((item) => item.message === null);
    if (requeued === undefined || (range !== null && range.from <= requeued.position)) return range;
    return { from: requeued.position, until: items.findLast((item) => item.message === null)!.position + 1 };
  }

  /**
   * Removes ready messages, given in order of position. Messages of the gap must come from the read that just ended.
   */
  remove(items: readonly QueuedMessage[]): void {
    const requeued = items.filter((item) => this.requeued.find(item.position) === item);
    if (requeued.length > 0) this.requeued.removeAll(requeued);
    for (const item of requeued) tally(this.owner.totals, item, -1);
    const isListed = (item: QueuedMessage): boolean => this.listed?.get(item.position) === item;
    this.arrivals.remove(items.filter((item) => !isListed(item)));
    for (const item of items.filter(isListed)) {
      if (this.scheduled === null) this.takePassed(item);
      else this.scheduled.remove(item);
    }
  }
}
