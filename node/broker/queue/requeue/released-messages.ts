/**
 * The messages of released holders that still have to be requeued. This is spread over several turns, so that a large
 * number does not block the event loop.
 *
 * To preserve their order, the queue delivers nothing until all are requeued. Waiting messages count as unsettled.
 */
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { SubscribeRequest } from '../queue.ts';
import type { ReturnCause } from './retry-rules.ts';

/** The messages of a holder whose return counts: all, one or none. The others are spared. */
export type CountedReturns = 'all' | QueuedMessage | null;

interface Part {
  readonly items: Iterator<QueuedMessage>;
  readonly by: SubscribeRequest | null;
  readonly cause: ReturnCause;
  readonly counted: CountedReturns;
}

export class ReleasedMessages {
  private parts: Part[] = [];

  get isRequeuing(): boolean {
    return this.parts.length > 0;
  }

  /** @param by the subscription of the holder, if it has one */
  add(items: Iterator<QueuedMessage>, by: SubscribeRequest | null, cause: ReturnCause, counted: CountedReturns): void {
    this.parts.push({ items, by, cause, counted });
  }

  /** Requeues up to `countMax` messages. Returns true if none is left. */
  step(
    countMax: number,
    giveBack: (item: QueuedMessage, by: SubscribeRequest | null, cause: ReturnCause) => void,
  ): boolean {
    for (let left = countMax; left > 0 && this.parts.length > 0;) {
      const { items, by, cause, counted } = this.parts[0]!;
      const next = items.next();
      if (next.done === true) {
        this.parts.shift();
        continue;
      }
      giveBack(next.value, by, counted === 'all' || counted === next.value ? cause : 'spared');
      left--;
    }
    return this.parts.length === 0;
  }

  /** Called when the queue is deleted. */
  clear(): void {
    this.parts = [];
  }
}
