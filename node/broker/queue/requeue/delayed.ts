/**
 * The returned messages that wait for their due time. They are set aside, so other messages pass them. A due message
 * goes back to its position in its lane.
 *
 *   later (heap) -> content is fetched -> soon (heap) -> lane
 *
 * There may be a million of them, so no call does more with each one than to read or set its due time.
 *
 * All times are `MessageTime`. Source: the delayed retry of quorum queues in RabbitMQ 4.3.
 */
import { Heap } from '../../../../proto/base/collections/heap.ts';
import { MESSAGE_OVERHEAD_BYTES } from '../../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { QueueLog } from '../../../../storage/messages/message-store.ts';
import type { QueueContext } from '../context.ts';
import type { ReadyLanes } from '../lanes/ready-lanes.ts';
import { PagedList } from '../pager/paged-list.ts';
import type { Queue } from '../queue.ts';
import type { QueueShare } from '../queue-share.ts';

/** Contents are fetched between this time and twice this time before they are due, so that reads serve many. */
const AHEAD_MS = 250;
/** Maximum number of messages that leave each heap in one turn. */
const MOVES_PER_TURN_MAX = 4096;
/** The heaps are rebuilt when they have one removed message for this many others. */
const REMOVED_RATIO = 16;

interface DelayedOwner {
  readonly lanes: ReadyLanes;
  readonly log: QueueLog;
  readonly share: QueueShare;
}

export class Delayed extends PagedList {
  private readonly contents: DelayedOwner;
  private readonly queue: Queue;
  private readonly context: QueueContext;
  private readonly later = new Heap(byDueTime);
  private readonly soon = new Heap(byDueTime);
  private latestMs = 0;
  /** The due time that `releaseAll` has set. The log still has the former ones. */
  private releasedAtMs = -1;
  /** Messages that an operator has removed, but that are still in a heap. They are never at its top. */
  private readonly removed = new Set<QueuedMessage>();
  /** The memory that the contents in `soon` would take. */
  private soonBytes = 0;
  /** The count at the last warning. The next warning needs a recovery to half of it. */
  private warnedCount = 0;

  constructor(contents: DelayedOwner, queue: Queue, context: QueueContext) {
    super();
    this.contents = contents;
    this.queue = queue;
    this.context = context;
  }

  /** While true, only the groups with few delayed messages get first deliveries. `delay` still accepts messages. */
  get isFull(): boolean {
    return !this.hasRowsFor() || this.contents.share.stops(this.count);
  }

  /**
   * Returns whether the log can record more due times for a group with this many delayed and running messages. One group
   * leaves an eighth to the others.
   */
  hasRowsFor(delayedCount = 0, runningCount = 0): boolean {
    return (
      this.count + runningCount + Math.floor((delayedCount + runningCount) / 7) < this.context.limits.queueAsideMax
    );
  }

  /** Far beyond the limit, even delayed messages from the log stay in their lanes. */
  get isOverfull(): boolean {
    const { share } = this.contents;
    return this.count >= 2 * this.context.limits.queueAsideMax || (share.isNodeOverfull && share.stops(this.count));
  }

  has(item: QueuedMessage): boolean {
    return this.find(item.position) === item;
  }

  /** True until all messages of `releaseAll` are ready. */
  get isReleasing(): boolean {
    return Math.min(dueOf(this.soon), dueOf(this.later)) <= this.releasedAtMs;
  }

  /** The first and the last due time. Null if no message is delayed. */
  get span(): { readonly firstMs: number; readonly lastMs: number } | null {
    return this.count === 0 ? null : { firstMs: Math.min(dueOf(this.soon), dueOf(this.later)), lastMs: this.latestMs };
  }

  /** The time at which `advance` has work, or Infinity. */
  get deadlineMs(): number {
    return Math.min(dueOf(this.soon), dueOf(this.later) - AHEAD_MS);
  }

  /** Sets a message aside until its `dueAtMs`. */
  delay(item: QueuedMessage, timeMs: number): void {
    this.add(item);
    if (item.dueAtMs > this.latestMs) this.latestMs = item.dueAtMs;
    if (item.dueAtMs > timeMs + 2 * AHEAD_MS) this.later.push(item);
    else this.expect(item);
  }

  /** Makes due messages ready. Returns true if it must be called again in the next turn. */
  advance(timeMs: number): boolean {
    const { later, soon } = this;
    this.warn();
    if (dueOf(later) <= timeMs + AHEAD_MS) {
      for (let left = MOVES_PER_TURN_MAX; left > 0 && dueOf(later) <= timeMs + 2 * AHEAD_MS; left--) {
        this.expect(this.shift(later));
      }
    }
    for (let left = MOVES_PER_TURN_MAX; left > 0 && dueOf(soon) <= timeMs; left--) {
      const item = this.shift(soon);
      const isReleased = item.dueAtMs === this.releasedAtMs;
      this.soonBytes = soon.length === 0 ? 0 : this.soonBytes - memoryOf(item);
      this.remove(item);
      item.dueAtMs = 0;
      if (isReleased) this.contents.log.requeue(item);
      this.contents.lanes.requeue(item);
    }
    return this.deadlineMs <= timeMs;
  }

  /** Makes all messages due. The first ones are ready at once, and `advance` continues with the others. */
  releaseAll(timeMs: number): void {
    this.releasedAtMs = timeMs;
    for (const heap of [this.later, this.soon]) for (const item of heap.values()) item.dueAtMs = timeMs;
    this.compact();
    this.advance(timeMs);
  }

  /** Removes messages for an operator. They must not be added again. */
  removeAll(items: readonly QueuedMessage[]): void {
    for (const item of items) {
      this.remove(item);
      this.removed.add(item);
    }
    if (this.removed.size * REMOVED_RATIO > this.count) this.compact();
    this.trim(this.later);
    this.trim(this.soon);
  }

  override takeAll(): QueuedMessage[] {
    this.later.takeAll();
    this.soon.takeAll();
    this.removed.clear();
    this.latestMs = this.soonBytes = 0;
    return super.takeAll();
  }

  private compact(): void {
    const { removed } = this;
    this.latestMs = 0;
    for (const heap of [this.later, this.soon]) {
      heap.keep((item) => removed.size === 0 || !removed.has(item));
      for (const { dueAtMs } of heap.values()) if (dueAtMs > this.latestMs) this.latestMs = dueAtMs;
    }
    removed.clear();
  }

  private shift(heap: Heap<QueuedMessage>): QueuedMessage {
    const item = heap.shift()!;
    this.trim(heap);
    return item;
  }

  private trim(heap: Heap<QueuedMessage>): void {
    while (this.removed.size > 0 && heap.length > 0 && this.removed.delete(heap.peek()!)) heap.shift();
  }

  override remove(item: QueuedMessage): void {
    super.remove(item);
    if (this.count === 0) this.latestMs = 0;
  }

  /** Asks for the content, unless it would have to leave memory again before its delivery. */
  private expect(item: QueuedMessage): void {
    const { lanes } = this.contents;
    this.soon.push(item);
    this.soonBytes += memoryOf(item);
    if (this.soonBytes + lanes.requeuedBytes > lanes.pager.listBytesMax) return;
    if (item.message === null) lanes.pager.readsOf(item.lane).want(item.position);
    this.unshelve(item);
    this.shelve(item); // it is freed last now
  }

  private warn(): void {
    if (this.count * 2 < this.warnedCount) this.warnedCount = 0;
    if (this.warnedCount > 0 || !this.isFull) return;
    this.warnedCount = this.count;
    const others = this.hasRowsFor() ? this.contents.share.othersText : null;
    const cause = others === null ? 'is the limit' : `is its share beside ${others}`;
    const text = `has ${this.count} delayed messages, which ${cause}`;
    this.context.owner.note(this.queue, `${text}; new messages are not delivered until there are fewer`);
  }
}

function memoryOf({ bodyBytes }: QueuedMessage): number {
  return MESSAGE_OVERHEAD_BYTES + bodyBytes;
}

function byDueTime(a: QueuedMessage, b: QueuedMessage): number {
  return a.dueAtMs - b.dueAtMs || a.position - b.position;
}

function dueOf(heap: Heap<QueuedMessage>): number {
  return heap.peek()?.dueAtMs ?? Number.POSITIVE_INFINITY;
}
