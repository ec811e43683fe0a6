/**
 * All deadlines of the broker, in a binary heap ordered by monotonic time. Each item stores its index, so setting and
 * removing a deadline take logarithmic time.
 *
 * The owner needs only one timer. `advance` runs a limited number of due items and returns the time of the next call.
 * `wake` tells the owner when it must call earlier than that.
 */
import { invariant } from '../../../proto/base/invariant.ts';

/** Maximum number of items that one `advance` runs, so that it does not block the event loop. */
export const DUE_PER_ADVANCE_MAX = 256;

/** Calls `advance` of each item at its deadline. An item must tolerate an earlier call. */
export interface Deadlines {
  /**
   * Sets the item's deadline, and replaces the previous one.
   * @param atMonotonicMs a time on the monotonic clock, or Infinity for none
   */
  set(item: DeadlineItem, atMonotonicMs: number): void;
}

export interface DeadlineItem {
  /** The item's index in the heap, or -1 if it is not in the heap. Only Deadlines changes it. */
  deadlineIndex: number;
  deadlineAtMs: number;
  advance(monotonicMs: number): void;
}

export class DeadlineHeap implements Deadlines {
  private readonly items: DeadlineItem[] = [];
  private readonly wake: (atMonotonicMs: number) => void;
  private isAdvancing = false;

  /** @param wake called when the earliest deadline moves to an earlier time, except during `advance` */
  constructor(wake: (atMonotonicMs: number) => void) {
    this.wake = wake;
  }

  get size(): number {
    return this.items.length;
  }

  /** The earliest deadline, or Infinity if there is none. */
  get nextAtMs(): number {
    return this.items.length === 0 ? Number.POSITIVE_INFINITY : this.items[0]!.deadlineAtMs;
  }

  set(item: DeadlineItem, atMonotonicMs: number): void {
    invariant(!Number.isNaN(atMonotonicMs), 'a deadline is a number');
    const before = this.nextAtMs;
    if (atMonotonicMs === Number.POSITIVE_INFINITY) this.remove(item);
    else this.place(item, atMonotonicMs);
    if (!this.isAdvancing && this.nextAtMs < before) this.wake(this.nextAtMs);
  }

  /** Runs due items. Returns the time of the next call, which is `monotonicMs` if more items are due. */
  advance(monotonicMs: number): number {
    this.isAdvancing = true;
    for (let run = 0; run < DUE_PER_ADVANCE_MAX && this.nextAtMs <= monotonicMs; run++) {
      const item = this.items[0]!;
      this.remove(item);
      item.advance(monotonicMs);
    }
    this.isAdvancing = false;
    return Math.max(this.nextAtMs, monotonicMs);
  }

  private place(item: DeadlineItem, atMs: number): void {
    if (item.deadlineIndex === -1) item.deadlineIndex = this.items.push(item) - 1;
    item.deadlineAtMs = atMs;
    this.siftUp(item, item.deadlineIndex);
    this.siftDown(item, item.deadlineIndex);
  }

  private remove(item: DeadlineItem): void {
    const index = item.deadlineIndex;
    if (index === -1) return;
    invariant(this.items[index] === item, 'a deadline is in the heap where it says');
    item.deadlineIndex = -1;
    const last = this.items.pop()!;
    if (last === item) return;
    last.deadlineIndex = index;
    this.items[index] = last;
    this.siftUp(last, index);
    this.siftDown(last, last.deadlineIndex);
  }

  private siftUp(item: DeadlineItem, index: number): void {
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (this.items[parent]!.deadlineAtMs <= item.deadlineAtMs) break;
      this.put(this.items[parent]!, index);
      index = parent;
    }
    this.put(item, index);
  }

  private siftDown(item: DeadlineItem, index: number): void {
    for (;;) {
      let child = index * 2 + 1;
      if (child >= this.items.length) break;
      const right = child + 1;
      if (right < this.items.length && this.items[right]!.deadlineAtMs < this.items[child]!.deadlineAtMs) child = right;
      if (this.items[child]!.deadlineAtMs >= item.deadlineAtMs) break;
      this.put(this.items[child]!, index);
      index = child;
    }
    this.put(item, index);
  }

  private put(item: DeadlineItem, index: number): void {
    this.items[index] = item;
    item.deadlineIndex = index;
  }
}
