/**
 * Passes the publishes of one client node to their queues, and its direct replies to the clients of this node. The
 * sequence numbers outlive a link, because the node repeats its unanswered publishes on the next one.
 *
 * Source: replication rules last-sequence, publisher-id and repeat-in-order.
 */
import type { Message } from '../../../proto/entry/message.ts';
import { REPLY_QUEUE_ID, ReplyOutcome } from '../../../proto/peer/queue-frames.ts';
import type { Pausable } from '../front-end/reply-to.ts';
import type { LiveQueue } from '../queue/live-queue.ts';
import { PublishOutcome } from '../queue/queue.ts';
import type { ClientNode } from './client-node.ts';
import { LeaderSidePublisher, type PublishingNode } from './leader-side-publisher.ts';

export class LeaderSidePublishers {
  readonly byQueue = new Map<number, LeaderSidePublisher>();
  private readonly node: ClientNode & PublishingNode;
  private lastReply = 0;

  constructor(node: ClientNode & PublishingNode) {
    this.node = node;
  }

  /** Hot path. */
  publish(queueId: number, sequence: number, isRepeated: boolean, message: Message): void {
    const { node } = this;
    if (queueId === REPLY_QUEUE_ID) {
      this.reply(sequence, message);
      return;
    }
    const queue = node.find(queueId);
    if (typeof queue === 'string') {
      this.answer(queueId, sequence, PublishOutcome[queue]);
      return;
    }
    const publisher = this.byQueue.get(queueId) ?? this.add(queue, sequence, isRepeated);
    const leadership = node.context()!.leaderships.find(queueId);
    if (publisher.admit(message, sequence, isRepeated, leadership)) publisher.publish(queue, message, sequence);
  }

  /** Answers a malformed publish. */
  reject(queueId: number, sequence: number): void {
    const queue = this.node.find(queueId);
    if (typeof queue === 'string') this.answer(queueId, sequence, PublishOutcome.rejected);
    else (this.byQueue.get(queueId) ?? this.add(queue, sequence, true)).reject(sequence);
  }

  /** A stream must see that repeated offsets are late, because another reader may have stored newer ones. */
  onSilent(): void {
    for (const [id, { queue }] of this.byQueue) if (queue.definition.type === 'stream') this.byQueue.delete(id);
  }

  private reply(sequence: number, message: Message): void {
    const isNew = sequence > this.lastReply;
    this.lastReply = Math.max(this.lastReply, sequence);
    if (isNew) this.node.context()?.onReply(message, this.replySender);
    this.answer(REPLY_QUEUE_ID, sequence, ReplyOutcome.arrived);
  }

  /** Stands for the publisher of the reply that is being delivered. */
  private readonly replySender: Pausable = {
    pauseAmong: (senders) => {
      const sequence = this.lastReply;
      this.answer(REPLY_QUEUE_ID, sequence, ReplyOutcome.pause);
      senders.add({ resume: () => this.answer(REPLY_QUEUE_ID, sequence, ReplyOutcome.resume) });
    },
  };

  private add(queue: LiveQueue, firstSequence: number, isRepeated: boolean): LeaderSidePublisher {
    const { node } = this;
    const publisher = new LeaderSidePublisher(node, queue, firstSequence - 1, !isRepeated);
    this.byQueue.set(queue.id, publisher);
    if (isRepeated) node.leading(queue.id)?.onRepeating(node.nodeId, node.publisherId);
    return publisher;
  }

  private answer(queueId: number, sequence: number, outcome: PublishOutcome | ReplyOutcome): void {
    this.node.carrier?.pathOf(queueId).outcomes.onPublished(queueId, outcome, sequence, 1);
  }
}
