/** The connection between a node with clients and a node that leads queues: a LinkCarrier or a Loopback. */
import type { Message } from '../../../proto/entry/message.ts';
import type { QueueAnswerHandler, QueueRequestHandler } from '../../../proto/peer/queue-frames.ts';

export type OutcomeHandler = Pick<QueueAnswerHandler, 'onPublished'>;

/** The calls of one queue arrive in order. Those of different queues may overtake each other. */
export interface QueuePath {
  /** Use a handler immediately and do not keep it. On a link, its calls are sent at the end of this turn. */
  readonly requests: QueueRequestHandler;
  readonly answers: Omit<QueueAnswerHandler, 'onPublished'>;
  /** Takes the answers to publishes. They are the only calls that a Loopback delays. */
  readonly outcomes: OutcomeHandler;
  /** False while the path is full. Send no more messages until the carrier reports room. */
  readonly isOpen: boolean;
  /**
   * Like `requests.onPublish`, on the path to this node itself.
   * @returns true if the queue has accepted the message inside the call. No answer follows then
   */
  publishHere?(queueId: number, sequence: number, message: Message): boolean;
  /** On the same path: returns true if the queue has refused a publish whose answer is still delayed. */
  hasRefused?(queueId: number): boolean;
}

/** Used instead of a queue id for calls about the whole node. */
export const NO_QUEUE = -1;

export interface Carrier {
  /**
   * Returns the path for the next calls about a queue. Use it immediately and do not keep it.
   * @param bodyBytes the size of the message in the next call, if it has one
   */
  pathOf(queueId: number, bodyBytes?: number): QueuePath;
}
