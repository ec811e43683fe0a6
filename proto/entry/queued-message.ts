/**
 * A message in one queue. (epoch, position) identifies it for its whole life there: in every delivery, settle,
 * record on disk and frame to another node (rule message-identity of replication). Together with its Message it forms
 * the
 * *entry* that is stored and sent to other nodes.
 *
 * Only its queue changes it, except for the fields that are marked as owned by the log.
 */
import type { Message } from './message.ts';

/** State of this message in the queue's log, which owns the field. */
export const StoreState = {
  /** In memory only. */
  none: 0,
  /** Passed to the log, but its commit has not begun. If it is settled now, it is never written. */
  pending: 1,
  /** Part of a commit that is being written. */
  writing: 2,
  /** On disk, and synced if it is persistent. */
  stored: 3,
  /** Settled: deleted, or to be deleted by the next commit. */
  settled: 4,
} as const;
export type StoreState = (typeof StoreState)[keyof typeof StoreState];

/** The values of `reason` in x-death. Their order is stored (return-row.ts). */
export const DEATH_REASONS = ['rejected', 'delivery_limit', 'expired', 'maxlen'] as const;
export type DeathReason = (typeof DEATH_REASONS)[number];

/** Where and when a queue has first stored a message. */
export type Origin = Pick<QueuedMessage, 'lane' | 'epoch' | 'position' | 'arrivedAtMs'>;

export class QueuedMessage {
  readonly epoch: number;
  readonly position: number;
  /** Null if the content is only on disk. The queue then asks its log to read it. */
  message: Message | null;
  /** The priority, limited to the queue's maximum; 0 in queues without priorities. The log has one lane for each. */
  readonly lane: number;
  /** True if the message survives a restart: the message is persistent and the queue is durable. */
  readonly isPersistent: boolean;
  readonly bodyBytes: number;
  /** Time of arrival in this queue, in milliseconds of `MessageTime`. */
  readonly arrivedAtMs: number;
  /** Null unless the message has got a new position, because it became due or was requeued at the tail. */
  origin: Origin | null;
  /** Time of expiry, in milliseconds of `MessageTime`; 0 for none. */
  expiresAtMs: number;
  /** How often the message was requeued. Quorum queues show this as x-delivery-count. */
  deliveryCount: number;
  /** How many of these deliveries a consumer has reported as failed. */
  failedCount: number;
  /** Time before which the requeued message is not delivered, in milliseconds of `MessageTime`; 0 for none. */
  dueAtMs: number;
  /** Set once the log has the message as dead. A later leader then makes it a dead letter again instead of delivering it. */
  death: DeathReason | null;
  isRedelivered: boolean;
  /**
   * The message may be a duplicate, or a former leader of its queue may already have removed it. Its dead
   * letter is marked accordingly.
   */
  isRepeated: boolean;
  /** Time of the last delivery in monotonic milliseconds, if it has an ack time-out; else 0. */
  deliveredAtMs: number;
  storeState: StoreState;
  /** Owned by the log: key of the record that contains this message, -1 before it is written. */
  recordPosition: number;
  /** Owned by the log: which of the log's chains contains that record. */
  recordChain: number;
  /** Owned by the log: number of messages in that record when this one was written or read; 0 if it is in none. */
  recordCount: number;
  /**
   * Owned by the log: distance to the previous stored message of the lane. Used to join settled positions
   * into one range.
   */
  previousGap: number;
  /** Notified when the message is safe. Owned by the queue; null if no publisher is waiting. */
  sink: object | null;
  token: number;
  /** Owned by the queue's pager: the neighbours on a shelf. Null unless the message is on one. */
  older: QueuedMessage | null;
  newer: QueuedMessage | null;

  constructor(
    epoch: number,
    position: number,
    message: Message | null,
    lane: number,
    isPersistent: boolean,
    bodyBytes: number,
    arrivedAtMs: number,
    expiresAtMs: number,
  ) {
    this.epoch = epoch;
    this.position = position;
    this.message = message;
    this.lane = lane;
    this.isPersistent = isPersistent;
    this.bodyBytes = bodyBytes;
    this.arrivedAtMs = arrivedAtMs;
    this.origin = null;
    this.expiresAtMs = expiresAtMs;
    this.deliveryCount = 0;
    this.failedCount = 0;
    this.dueAtMs = 0;
    this.death = null;
    this.isRedelivered = false;
    this.isRepeated = false;
    this.deliveredAtMs = 0;
    this.storeState = 0;
    this.recordPosition = -1;
    this.recordChain = 0;
    this.recordCount = 0;
    this.previousGap = 0;
    this.sink = null;
    this.token = 0;
    this.older = null;
    this.newer = null;
  }

  /** Returns the same message in another object, which is in no list and no log, and is not marked as redelivered. */
  copy(message = this.message): QueuedMessage {
    const { epoch, position, lane, isPersistent, bodyBytes, arrivedAtMs, expiresAtMs } = this;
    const copy = new QueuedMessage(epoch, position, message, lane, isPersistent, bodyBytes, arrivedAtMs, expiresAtMs);
    copy.origin = this.origin;
    copy.deliveryCount = this.deliveryCount;
    copy.failedCount = this.failedCount;
    copy.dueAtMs = this.dueAtMs;
    copy.death = this.death;
    copy.isRepeated = this.isRepeated;
    return copy;
  }

  /** True if the message has a due time or a death. Only its return row stores these. */
  get isWithheld(): boolean {
    return this.dueAtMs !== 0 || this.death !== null;
  }
}
