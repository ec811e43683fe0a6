/**
 * The request of a channel to the leader of a queue, such as basic.get or queue.purge. A channel has at most one.
 *
 * After the answer `moved`, the queue is looked up and asked again: first immediately, then every MOVED_RETRY_MS.
 */
import type { HolderId, Queue, QueueReply, QueueReplySink } from '../../broker/queue/queue.ts';
import { Refusal } from '../../broker/refusal.ts';
import { MOVED_RETRIES_MAX } from '../../network/consuming/ask-queue.ts';

/** One question to a queue's leader. */
export interface LeaderQuestion {
  /** The method that an error names: class id * 65536 + method id. */
  readonly methodId: number;
  readonly queue: Queue;
  /** The holder of messages that the answer delivers, or null. It is released if the channel closes first. */
  readonly holder: HolderId | null;
  /** Sends the question. After `moved`, it is called again with the replacement of the queue. */
  ask(queue: Queue, sink: QueueReplySink, token: number): void;
  /** Handles any reply except `moved` and `refused`. May throw AmqpError. */
  onReply(reply: QueueReply, queue: Queue): void;
}

export interface QuestionOwner {
  readonly isOpen: boolean;
  findAgain(queue: Queue): Queue | null;
  /** Calls `run` after MOVED_RETRY_MS, if the channel is still open. */
  later(run: () => void): void;
  /** Called with the final reply, which is never `moved`. */
  onAnswer(question: LeaderQuestion, reply: QueueReply, queue: Queue): void;
}

export class LeaderAsker implements QueueReplySink {
  private readonly owner: QuestionOwner;
  private question: LeaderQuestion | null = null;
  /** The queue that got `question`: the original one, or its replacement after a move. */
  private asked: Queue | null = null;
  private token = 0;
  private movedCount = 0;

  constructor(owner: QuestionOwner) {
    this.owner = owner;
  }

  ask(question: LeaderQuestion): void {
    this.question = question;
    this.asked = question.queue;
    this.movedCount = 0;
    question.ask(question.queue, this, ++this.token);
  }

  onQueueReply(queue: Queue, token: number, reply: QueueReply): void {
    const question = this.question;
    if (question === null || token !== this.token || !this.owner.isOpen) return;
    if (reply.type === 'moved') {
      this.askAgain(question, queue);
      return;
    }
    this.question = null;
    this.owner.onAnswer(question, reply, queue);
  }

  /** Ignores the answer to the open question, if there is one. @returns its holder, for `release` */
  abandon(): HolderId | null {
    const holder = this.question?.holder ?? null;
    this.question = null;
    return holder;
  }

  /** Releases the holder of an abandoned question, because the channel can't deliver the messages of a late answer. */
  release(holder: HolderId | null): void {
    if (holder !== null) this.asked?.release(holder);
    this.asked = null;
  }

  private askAgain(question: LeaderQuestion, queue: Queue): void {
    const again = this.owner.findAgain(queue);
    this.movedCount++;
    if (again === null) {
      this.onQueueReply(queue, this.token, { type: 'gone' });
    } else if (this.movedCount === 1) {
      this.asked = again;
      question.ask(again, this, ++this.token);
    } else if (this.movedCount <= MOVED_RETRIES_MAX) {
      const token = ++this.token;
      this.asked = again;
      this.owner.later(() => question.ask(again, this, token));
    } else {
      const text = `queue '${queue.definition.name}' in vhost '${queue.definition.vhost}' has no leader at the moment`;
      this.onQueueReply(queue, this.token, { type: 'refused', refusal: new Refusal('unavailable', text) });
    }
  }
}
