/**
 * The messages of released holders that still have to be requeued. This is spread over several turns, so that a large
 * number does not block the event loop.
 *
 * To preserve their order, the queue delivers nothing until all are requeued. Waiting messages count as unsettled.
 */
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import type { SubscribeRequest } from './queue.ts';

/** Maximum number of requeues in one turn: about a millisecond of work. */
export const RETURNS_PER_TURN_MAX = 3_000;

export class Returning {
  private parts: { readonly items: Iterator<QueuedMessage>; readonly by: SubscribeRequest | null }[] = [];

  get isBusy(): boolean {
    return this.parts.length > 0;
  }

  /** @param by the subscription of the holder, if it has one */
  add(items: Iterator<QueuedMessage>, by: SubscribeRequest | null): void {
    this.parts.push({ items, by });
  }

  /** Requeues up to `countMax` messages. Returns true if none is left. */
  step(countMax: number, giveBack: (item: QueuedMessage, by: SubscribeRequest | null) => void): boolean {
    for (let left = countMax; left > 0 && this.parts.length > 0; ) {
      const { items, by } = this.parts[0]!;
      const next = items.next();
      if (next.done === true) {
        this.parts.shift();
        continue;
      }
      giveBack(next.value, by);
      left--;
    }
    return this.parts.length === 0;
  }

  /** Called when the queue is deleted. */
  clear(): void {
    this.parts = [];
  }
}
