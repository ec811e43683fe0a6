/** What `Contents` and its parts ask of their queue. */
import type { CheckedQueue } from '../../../proto/base/invariant.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import type { PositionMap } from './collections/position-map.ts';
import type { ReadyLane } from './lanes/ready-lane.ts';
import type { HolderId, Queue } from './queue.ts';

/** The stored messages of a lane, including unsettled ones. It may be empty although more messages follow. */
export interface LogSlice {
  readonly items: readonly QueuedMessage[];
  readonly next: number;
}

export interface LogRequest {
  readonly lane: ReadyLane;
  /** Committed positions. `until` is exclusive. */
  readonly range: { readonly from: number; readonly until: number };
  /** @param slice null if the queue was deleted or has another leader */
  done(slice: LogSlice | null): void;
}

export interface ContentsOwner extends Queue, CheckedQueue {
  readonly unsettledCount: number;
  readonly unsettled: {
    readonly count: number;
    all(): Iterable<{ readonly items: PositionMap }>;
    holderOf(position: number): HolderId | null;
    clear(): void;
  };
  readonly released: { readonly isRequeuing: boolean; clear(): void };
  readonly consumerCount: number;
  readonly isDeleted: boolean;
  /** Schedules `flush` for the end of this turn. */
  wake(): void;
  /** Delivers as much as possible. Returns true if all ready messages were offered to the consumers. */
  dispatch(): boolean;
  /** Returns whether the message that is next may be delivered now. */
  allowsDelivery(item: QueuedMessage): boolean;
  browse(request: LogRequest): void;
}
