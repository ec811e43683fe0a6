/**
 * All deadlines of the broker, in a binary heap ordered by monotonic time. Each item stores its index, so setting and
 * removing a deadline take logarithmic time.
 *
 * The owner needs only one timer. `advance` runs a limited number of due items and returns the time of the next call.
 * `wake` tells the owner when it must call earlier than that.
 */
import { IndexedHeap } from '../../../proto/base/collections/heap.ts';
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
  private readonly items = new IndexedHeap(byDeadline, setIndex);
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
    return this.items.peek()?.deadlineAtMs ?? Number.POSITIVE_INFINITY;
  }

  set(item: DeadlineItem, atMonotonicMs: number): void {
    invariant(!Number.isNaN(atMonotonicMs), 'a deadline is a number');
    if (item.deadlineIndex >= 0 && item.deadlineAtMs === atMonotonicMs) return;
    const before = this.nextAtMs;
    if (atMonotonicMs === Number.POSITIVE_INFINITY) this.remove(item);
    else this.place(item, atMonotonicMs);
    if (!this.isAdvancing && this.nextAtMs < before) this.wake(this.nextAtMs);
  }

  /** Runs due items. Returns the time of the next call, which is `monotonicMs` if more items are due. */
  advance(monotonicMs: number): number {
    this.isAdvancing = true;
    for (let run = 0; run < DUE_PER_ADVANCE_MAX && this.nextAtMs <= monotonicMs; run++) {
      this.items.shift()!.advance(monotonicMs);
    }
    this.isAdvancing = false;
    return Math.max(this.nextAtMs, monotonicMs);
  }

  private place(item: DeadlineItem, atMs: number): void {
    item.deadlineAtMs = atMs;
    this.items.place(item, item.deadlineIndex);
  }

  private remove(item: DeadlineItem): void {
    if (item.deadlineIndex === -1) return;
    invariant(this.items.values()[item.deadlineIndex] === item, 'a deadline is in the heap where it says');
    this.items.removeAt(item.deadlineIndex);
  }
}

/** A difference of two times would be allocated. */
function byDeadline(a: DeadlineItem, b: DeadlineItem): number {
  return a.deadlineAtMs < b.deadlineAtMs ? -1 : 1;
}

function setIndex(item: DeadlineItem, index: number): void {
  item.deadlineIndex = index;
}
