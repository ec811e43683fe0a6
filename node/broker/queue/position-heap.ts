/**
 * A binary heap of messages, lowest position first. It holds messages that were requeued out of order, where
 * inserting into a sorted ring would take quadratic time.
 */
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';

export class PositionHeap {
  private items: QueuedMessage[] = [];

  peek(): QueuedMessage | null {
    return this.items.length === 0 ? null : this.items[0]!;
  }

  push(item: QueuedMessage): void {
    const items = this.items;
    let index = items.push(item) - 1;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (items[parent]!.position <= item.position) break;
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
    if (items.length > 0) this.sink(last);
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

  private sink(item: QueuedMessage): void {
    const items = this.items;
    const count = items.length;
    let index = 0;
    for (;;) {
      let child = index * 2 + 1;
      if (child >= count) break;
      if (child + 1 < count && items[child + 1]!.position < items[child]!.position) child++;
      if (items[child]!.position >= item.position) break;
      items[index] = items[child]!;
      index = child;
    }
    items[index] = item;
  }
}
