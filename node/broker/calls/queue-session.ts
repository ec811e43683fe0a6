/** The connection between a node with clients and a node that leads queues: a PeerSession or a Loopback. */
import type { Message } from '../../../proto/entry/message.ts';
import type { QueueAnswerHandler, QueueRequestHandler } from '../../../proto/peer/queue-frames.ts';

export type OutcomeHandler = Pick<QueueAnswerHandler, 'onPublished'>;

/** The records of one queue arrive in order. Those of different queues may overtake each other. */
export interface QueueLane {
  /** Use a handler immediately and do not keep it. On a link, its calls are sent at the end of this turn. */
  readonly requests: QueueRequestHandler;
  readonly answers: Omit<QueueAnswerHandler, 'onPublished'>;
  /** Takes the answers to publishes. They are the only calls that a Loopback delays. */
  readonly outcomes: OutcomeHandler;
  /** False while the lane is full. Send no more messages until the session reports room. */
  readonly isOpen: boolean;
  /**
   * Like `requests.onPublish`, on the lane to this node itself.
   * @returns true if the queue has accepted the message inside the call. No answer follows then
   */
  publishHere?(queueId: number, sequence: number, message: Message): boolean;
}

/** Used instead of a queue id for records about the whole node. */
export const NO_QUEUE = -1;

export interface QueueSession {
  /**
   * Returns the lane for the next records about a queue. Use it immediately and do not keep it.
   * @param bodyBytes the size of the message in the next record, if it has one
   */
  laneOf(queueId: number, bodyBytes?: number): QueueLane;
}
