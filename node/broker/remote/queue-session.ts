/** The connection between a node with clients and a node that leads queues: a PeerSession or a Loopback. */
import type { QueueAnswerWriter, QueueRequestWriter } from '../../../proto/peer/queue-frame-writer.ts';

/** From the node of the clients. */
export type QueueRequests = Pick<
  QueueRequestWriter,
  'publish' | 'subscribe' | 'attach' | 'cancel' | 'flow' | 'get' | 'settle' | 'release' | 'question' | 'lead'
>;

/** From the node of the queues. */
export type QueueAnswers = Pick<
  QueueAnswerWriter,
  'delivery' | 'published' | 'reply' | 'flow' | 'cancelled' | 'ackTimeout' | 'settled'
>;

export interface QueueSession {
  /** Use a writer immediately and do not keep it. Its data is sent at the end of this turn. */
  readonly requests: QueueRequests;
  /** See `requests`. */
  readonly answers: QueueAnswers;
  /** False while the link is full. Send no more messages until the session reports room. */
  readonly isOpen: boolean;
}
