/**
 * The messages of released holders that still have to be requeued. This is spread over several turns, so that a large
 * number does not block the event loop.
 *
 * To preserve their order, the queue delivers nothing until all are requeued. Waiting messages count as unsettled.
 */
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';

/** Maximum number of requeues in one turn: about a millisecond of work. */
export const RETURNS_PER_TURN_MAX = 3_000;

export class Returning {
  private parts: Iterator<QueuedMessage>[] = [];

  get isBusy(): boolean {
    return this.parts.length > 0;
  }

  add(items: Iterator<QueuedMessage>): void {
    this.parts.push(items);
  }

  /** Requeues up to `countMax` messages. Returns true if none is left. */
  step(countMax: number, giveBack: (item: QueuedMessage) => void): boolean {
    for (let left = countMax; left > 0 && this.parts.length > 0; ) {
      const next = this.parts[0]!.next();
      if (next.done === true) {
        this.parts.shift();
        continue;
      }
      giveBack(next.value);
      left--;
    }
    return this.parts.length === 0;
  }

  /** Called when the queue is deleted. */
  clear(): void {
    this.parts = [];
  }
}
