/** The connection between a node with clients and a node that leads queues: a PeerSession or a Loopback. */
import type { Message } from '../../../proto/entry/message.ts';
import type { QueueAnswerWriter, QueueRequestWriter } from '../../../proto/peer/queue-frame-writer.ts';

/** The requests that the clients' node sends. */
export type QueueRequests = Pick<
  QueueRequestWriter,
  | 'publish'
  | 'subscribe'
  | 'attach'
  | 'cancel'
  | 'flow'
  | 'credit'
  | 'mark'
  | 'get'
  | 'settle'
  | 'release'
  | 'question'
  | 'ask'
  | 'lead'
>;

/** The answers that the leader's node sends. */
export type QueueAnswers = Pick<
  QueueAnswerWriter,
  'delivery' | 'published' | 'reply' | 'flow' | 'cancelled' | 'credit' | 'mark' | 'ackTimeout' | 'settled'
>;

/** The records of one queue arrive in order. Those of different queues may overtake each other. */
export interface QueueLane {
  /** Use a writer immediately and do not keep it. Its data is sent at the end of this turn. */
  readonly requests: QueueRequests;
  /** The writer for answers. The same rules apply as for `requests`. */
  readonly answers: QueueAnswers;
  /** False while the lane is full. Send no more messages until the session reports room. */
  readonly isOpen: boolean;
  /**
   * Like `requests.publish`, on the lane to this node itself.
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
