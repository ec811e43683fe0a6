/**
 * Persistent messages of a queue without followers that arrive while its log is being written. They have their
 * positions and may be delivered, but they enter the log only when that commit ends, in time for the next one.
 *
 * A message that is settled by then is not encoded: an empty operation takes its position (decision 0040).
 */
import { RingQueue } from '../../proto/base/ring-queue.ts';
import { type QueuedMessage, StoreState } from '../../proto/entry/queued-message.ts';

/** Keeps publisher and sequence, because the next queue that gets the same `Message` overwrites them there. */
export interface WaitingPublish {
  readonly item: QueuedMessage;
  readonly publisherId: number;
  readonly sequence: number;
}

/** Receives one call for each position, in order. */
export interface DeferredTarget {
  /** Appends a message. It may be settled already. */
  appendDeferred(publish: WaitingPublish): void;
  /** Fills the position of a message that the log does not need. */
  skipPosition(): void;
}

export class DeferredPublishes {
  private readonly publishes = new RingQueue<WaitingPublish>();

  get length(): number {
    return this.publishes.length;
  }

  add(publish: WaitingPublish): void {
    publish.item.storeState = StoreState.pending;
    this.publishes.push(publish);
  }

  /** Passes on all messages. The log learns the last sequence of each publisher, even from a settled one (rule 20). */
  moveTo(target: DeferredTarget): void {
    const { publishes } = this;
    for (let publish = publishes.shift(); publish !== null; publish = publishes.shift()) {
      const next = publishes.peek();
      const isCovered = next !== null && next.publisherId === publish.publisherId && next.sequence > publish.sequence;
      if (isCovered && publish.item.storeState === StoreState.settled) target.skipPosition();
      else target.appendDeferred(publish);
    }
  }

  clear(): void {
    this.publishes.clear();
  }
}
