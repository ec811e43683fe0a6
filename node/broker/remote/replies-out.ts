/**
 * Sends direct replies to clients of other nodes, at most once. Their publishers cannot be paused, so replies are
 * dropped if too many wait for a slow link.
 */
import type { Message } from '../../../proto/entry/message.ts';
import { REPLY_QUEUE_ID } from '../../../proto/peer/queue-frames.ts';
import { type DistantReplies, HELD_REPLY_BYTES_MAX } from '../reply-to.ts';
import type { QueueSession } from './queue-session.ts';

export class RepliesOut implements DistantReplies {
  readonly nodeId: string;
  private readonly sessionTo: (nodeId: string) => QueueSession | null;
  private sequence = 0;
  /** For each link, the bytes that were written to it since it became full. */
  private readonly excessBytes = new WeakMap<QueueSession, number>();

  /**
   * @param nodeId the id of this node
   * @param sessionTo returns the session with a node, or null if there is no link
   */
  constructor(nodeId: string, sessionTo: (nodeId: string) => QueueSession | null) {
    this.nodeId = nodeId;
    this.sessionTo = sessionTo;
  }

  senderTo(nodeId: string): ((message: Message) => void) | null {
    const session = this.sessionTo(nodeId);
    return session === null ? null : (message) => this.send(session, message);
  }

  private send(session: QueueSession, message: Message): void {
    if (session.laneOf(REPLY_QUEUE_ID).isOpen) this.excessBytes.delete(session);
    else {
      const bytes = (this.excessBytes.get(session) ?? 0) + message.memoryBytes;
      if (bytes > HELD_REPLY_BYTES_MAX) return;
      this.excessBytes.set(session, bytes);
    }
    const { requests } = session.laneOf(REPLY_QUEUE_ID, message.bodyBytes);
    requests.onPublish(REPLY_QUEUE_ID, ++this.sequence, false, message, false);
  }
}
