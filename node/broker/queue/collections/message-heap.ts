/**
 * A binary heap of messages. It holds messages that arrive out of order, where inserting into a sorted ring would take
 * quadratic time.
 */
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';

export class MessageHeap {
  private readonly compare: (a: QueuedMessage, b: QueuedMessage) => number;
  private items: QueuedMessage[] = [];

  /** @param compare negative if `a` comes first */
  constructor(compare: (a: QueuedMessage, b: QueuedMessage) => number) {
    this.compare = compare;
  }

  get length(): number {
    return this.items.length;
  }

  peek(): QueuedMessage | null {
    return this.items.length === 0 ? null : this.items[0]!;
  }

  push(item: QueuedMessage): void {
    const items = this.items;
    let index = items.push(item) - 1;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (this.compare(items[parent]!, item) <= 0) break;
      items[index] = items[parent]!;
      index = parent;
    }
    items[index] = item;
  }

  shift(): QueuedMessage | null {
    const items = this.items;
    if (items.length === 0) return null;
    const first = items[0]!;
    const last = items.pop()!;
    if (items.length > 0) this.sink(last, 0);
    return first;
  }

  /** Returns the messages in no particular order. Do not change the heap while you use the result. */
  values(): readonly QueuedMessage[] {
    return this.items;
  }

  /** Removes and returns all messages, in no particular order. */
  takeAll(): QueuedMessage[] {
    const items = this.items;
    this.items = [];
    return items;
  }

  /** Removes the messages for which `isKept` returns false, and restores the order of the others. */
  keep(isKept: (item: QueuedMessage) => boolean): void {
    this.items = this.items.filter(isKept);
    for (let index = (this.items.length >> 1) - 1; index >= 0; index--) this.sink(this.items[index]!, index);
  }

  private sink(item: QueuedMessage, index: number): void {
    const items = this.items;
    const count = items.length;
    for (;;) {
      let child = index * 2 + 1;
      if (child >= count) break;
      if (child + 1 < count && this.compare(items[child + 1]!, items[child]!) < 0) child++;
      if (this.compare(items[child]!, item) >= 0) break;
      items[index] = items[child]!;
      index = child;
    }
    items[index] = item;
  }
}
