/**
 * The returned messages that wait for their due time. They are set aside, so other messages pass them. A due message
 * goes back to its position in its lane.
 *
 *   later (heap) -> content is fetched -> soon (heap) -> lane
 *
 * All times are `MessageTime`. Source: the delayed retry of quorum queues in RabbitMQ 4.3.
 */
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { MessageHeap } from './message-heap.ts';
import type { ReadyLanes } from './ready-lanes.ts';
import type { SetAside } from './set-aside.ts';

/** Contents are fetched between this time and twice this time before they are due, so that reads serve many. */
const AHEAD_MS = 250;
/** Maximum number of messages that leave each heap in one turn. */
const MOVES_PER_TURN_MAX = 4096;

export class Delayed {
  /** The size of the bodies. */
  bytes = 0;
  private readonly aside: SetAside;
  private readonly lanes: ReadyLanes;
  private readonly later = new MessageHeap(byDueTime);
  private readonly soon = new MessageHeap(byDueTime);
  private latestMs = 0;

  constructor(aside: SetAside, lanes: ReadyLanes) {
    this.aside = aside;
    this.lanes = lanes;
  }

  get count(): number {
    return this.later.length + this.soon.length;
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
  add(item: QueuedMessage, timeMs: number): void {
    this.aside.add(item);
    item.message?.own();
    this.enter(item);
    if (item.dueAtMs > timeMs + 2 * AHEAD_MS) this.later.push(item);
    else this.expect(item);
  }

  /** Makes due messages ready. Returns true if it must be called again in the next turn. */
  advance(timeMs: number): boolean {
    const { later, soon } = this;
    if (dueOf(later) <= timeMs + AHEAD_MS) {
      for (let left = MOVES_PER_TURN_MAX; left > 0 && dueOf(later) <= timeMs + 2 * AHEAD_MS; left--) {
        this.expect(later.shift()!);
      }
    }
    for (let left = MOVES_PER_TURN_MAX; left > 0 && dueOf(soon) <= timeMs; left--) {
      const item = soon.shift()!;
      this.bytes -= item.bodyBytes;
      this.aside.take(item);
      item.dueAtMs = 0;
      this.lanes.requeue(item);
    }
    return this.deadlineMs <= timeMs;
  }

  /** Removes all messages, also from `SetAside`, and returns them in no particular order. They keep their due times. */
  takeAll(): QueuedMessage[] {
    const all = [...this.later.takeAll(), ...this.soon.takeAll()];
    for (const item of all) this.aside.take(item);
    this.bytes = this.latestMs = 0;
    return all;
  }

  /** Forgets the messages that were removed from `SetAside`. */
  forgetRemoved(): void {
    this.bytes = this.latestMs = 0;
    for (const heap of [this.later, this.soon]) {
      heap.keep((item) => this.aside.has(item));
      for (const item of heap.values()) this.enter(item);
    }
  }

  private enter({ bodyBytes, dueAtMs }: QueuedMessage): void {
    this.bytes += bodyBytes;
    if (dueAtMs > this.latestMs) this.latestMs = dueAtMs;
  }

  private expect(item: QueuedMessage): void {
    this.aside.fetch(item);
    this.soon.push(item);
  }
}

function byDueTime(a: QueuedMessage, b: QueuedMessage): number {
  return a.dueAtMs - b.dueAtMs || a.position - b.position;
}

function dueOf(heap: MessageHeap): number {
  return heap.peek()?.dueAtMs ?? Number.POSITIVE_INFINITY;
}
