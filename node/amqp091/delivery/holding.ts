/** A holder of unsettled deliveries of one queue on a channel: a consumer, or the channel's use of basic.get. */
import type { HolderId, Queue } from '../../broker/queue/queue.ts';

export interface Holding {
  readonly holder: HolderId;
  /** The queue that gets the settles. It is replaced when the queue's leader moves. */
  readonly queue: Queue;
  /** The number of deliveries that the client has received and not settled. The channel updates it. */
  unsettledCount: number;
  /** True if its deliveries count against the channel's global prefetch. */
  readonly isLimited: boolean;
  /** Called for each settle, unless `isLimited`. */
  onSettled?(position: number): void;
  /** Called when the last unsettled delivery has been settled. */
  onAllSettled(): void;
}
