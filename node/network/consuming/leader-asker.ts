/**
 * Asks the leader of a queue one question at a time, for clients of all protocols and for operators.
 *
 * After the answer `moved`, the queue is looked up and asked again: first immediately, then every MOVED_RETRY_MS. A new
 * queue with the same name is another queue, so the answer is then `gone`. It uses callbacks, so that basic.get needs no
 * promise.
 */

import { resourceText } from '../../../proto/base/resource-text.ts';
import type { Timers } from '../../base/timers.ts';
import { NodeDownRefusal, Refusal } from '../../broker/base/refusal.ts';
import type { Session } from '../../broker/front-end/session.ts';
import { type Queue, type QueueReply, type QueueReplySink, UNREACHABLE_MS_MAX } from '../../broker/queue/queue.ts';

/** Repetitions of a question, and the pause between them. After about 5 s, the queue counts as unavailable. */
const MOVED_RETRIES_MAX = 100;
const MOVED_RETRY_MS = 50;

export type QueueLookUp = Pick<Session, 'findAgain'>;

export interface LeaderQuestion {
  /** The object that is asked. The asker replaces it after a move. */
  queue: Queue;
  /** Sends the question, once for each attempt. The token of an asker's first question is 0. */
  ask(queue: Queue, sink: QueueReplySink, token: number): void;
}

export class LeaderAsker<Question extends LeaderQuestion = LeaderQuestion> implements QueueReplySink {
  /** The question that has no answer yet. */
  question: Question | null = null;
  retriesMax = MOVED_RETRIES_MAX;
  /** Whether a question also waits for a node that has ended. RabbitMQ's channels do so for about a minute. */
  waitsForReturn = false;
  private readonly lookUp: QueueLookUp;
  private readonly timers: Timers;
  private readonly onAnswer: (reply: QueueReply, question: Question) => void;
  private token = 0;
  private movedCount = 0;
  /** The time spent waiting for a leader without a link. These attempts do not count. */
  private unreachableMs = 0;
  private isStopped = false;

  /** @param onAnswer gets the final reply, which is never `moved`. It can be called before `ask` returns */
  constructor(lookUp: QueueLookUp, timers: Timers, onAnswer: (reply: QueueReply, question: Question) => void) {
    this.lookUp = lookUp;
    this.timers = timers;
    this.onAnswer = onAnswer;
  }

  /** Asks a queue that the caller has just looked up. */
  ask(question: Question): void {
    this.question = question;
    question.ask(question.queue, this, this.token);
  }

  /** Asks a queue that may have been replaced or deleted since its look-up. */
  findAndAsk(question: Question): void {
    if (this.isStopped) return;
    const queue = this.lookUp.findAgain(question.queue);
    if (queue === null || queue.id !== question.queue.id) this.answer({ type: 'gone' }, question);
    else {
      question.queue = queue;
      this.ask(question);
    }
  }

  /** Ends the asker for good. The open question is not repeated, and its answer is ignored. */
  stop(): void {
    this.isStopped = true;
  }

  onQueueReply(_queue: Queue, token: number, reply: QueueReply): void {
    const { question } = this;
    if (question === null || token !== this.token || this.isStopped) return;
    if (reply.type === 'moved') this.askAgain(question);
    else if (this.awaitsReturn(reply, question.queue)) this.waitForNode(question);
    else this.answer(reply, question);
  }

  private awaitsReturn(reply: QueueReply, { definition }: Queue): boolean {
    if (reply.type !== 'refused' || !(reply.refusal instanceof NodeDownRefusal)) return false;
    return this.waitsForReturn && definition.type !== 'stream' && this.unreachableMs < UNREACHABLE_MS_MAX;
  }

  private waitForNode(question: Question): void {
    this.unreachableMs += MOVED_RETRY_MS;
    this.timers.after(MOVED_RETRY_MS, () => this.findAndAsk(question));
  }

  private answer(reply: QueueReply, question: Question): void {
    this.question = null;
    this.movedCount = 0;
    this.unreachableMs = 0;
    this.token++;
    this.onAnswer(reply, question);
  }

  private askAgain(question: Question): void {
    if (question.queue.isUnreachable === true && this.unreachableMs < UNREACHABLE_MS_MAX) this.waitForNode(question);
    else if (++this.movedCount === 1) this.findAndAsk(question);
    else if (this.movedCount <= this.retriesMax) this.timers.after(MOVED_RETRY_MS, () => this.findAndAsk(question));
    else {
      const { name, vhost } = question.queue.definition;
      const refusal = new Refusal('unavailable', `${resourceText('queue', name, vhost)} has no leader at the moment`);
      this.answer({ type: 'refused', refusal }, question);
    }
  }
}
