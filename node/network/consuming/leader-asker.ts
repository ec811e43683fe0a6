/**
 * Asks the leader of a queue one question at a time, for clients of all protocols and for operators.
 *
 * After the answer `moved`, the queue is looked up and asked again: first immediately, then every MOVED_RETRY_MS. A new
 * queue with the same name is another queue, so the answer is then `gone`. It uses callbacks, so that basic.get needs no
 * promise.
 */

import { resourceText } from '../../../proto/base/text/resource-text.ts';
import type { Timers } from '../../base/timers.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import type { Session, Waiter } from '../../broker/front-end/session.ts';
import { type Queue, type QueueReply, type QueueReplySink, UNREACHABLE_MS_MAX } from '../../broker/queue/queue.ts';

/** Repetitions of a question, and the pause between them. After about 5 s, the queue counts as unavailable. */
const MOVED_RETRIES_MAX = 100;
const MOVED_RETRY_MS = 50;

export type QueueLookUp = Pick<Session, 'findAgain'> & Partial<Pick<Session, 'watch'>>;

export interface LeaderQuestion {
  /** The object that is asked. The asker replaces it after a move. */
  queue: Queue;
  /** The reply if the leader has ended, or none is found in time. Without it, the question is refused. */
  readonly fallback?: QueueReply | null;
  /** Sends the question, once for each attempt. The token of an asker's first question is 0. */
  ask(queue: Queue, sink: QueueReplySink, token: number): void;
}

/** The protocols have no value for an unknown count. With 0, a client might delete a queue that seems empty or unused. */
const UNKNOWN_COUNTS: QueueReply = { type: 'counts', counts: { ready: 1, unsettled: 1, consumers: 1 } };

/**
 * Returns the `fallback` for the counts of a queue that a client has declared. The metadata proves that a durable queue
 * exists. A request for nothing but the counts must not use it.
 */
export function declaredCounts({ definition }: Queue): QueueReply | null {
  return definition.isDurable ? UNKNOWN_COUNTS : null;
}

export class LeaderAsker<Question extends LeaderQuestion = LeaderQuestion> implements QueueReplySink, Waiter {
  /** The question that has no answer yet. */
  question: Question | null = null;
  retriesMax = MOVED_RETRIES_MAX;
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
    if (question.fallback && question.queue.hasLeaderEnded === true) this.answer(question.fallback, question);
    else question.ask(question.queue, this, this.token);
    if (this.question !== null && !this.isStopped) this.lookUp.watch?.waiters.add(this);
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
    this.lookUp.watch?.waiters.delete(this);
  }

  onQueueReply(_queue: Queue, token: number, reply: QueueReply): void {
    const { question } = this;
    if (question === null || token !== this.token || this.isStopped) return;
    if (reply.type === 'moved') this.askAgain(question);
    else this.answer(reply, question);
  }

  waitingFor(isServedElsewhere: (queue: Queue) => boolean): number | null {
    return this.question !== null && isServedElsewhere(this.question.queue) ? this.token : null;
  }

  private answer(reply: QueueReply, question: Question): void {
    this.question = null;
    this.movedCount = 0;
    this.unreachableMs = 0;
    this.token++;
    this.lookUp.watch?.waiters.delete(this);
    this.onAnswer(reply, question);
  }

  private askAgain(question: Question): void {
    if (question.queue.isUnreachable === true && this.unreachableMs < UNREACHABLE_MS_MAX) {
      this.unreachableMs += MOVED_RETRY_MS;
      this.timers.after(MOVED_RETRY_MS, () => this.findAndAsk(question));
    } else if (++this.movedCount === 1) this.findAndAsk(question);
    else if (this.movedCount <= this.retriesMax) this.timers.after(MOVED_RETRY_MS, () => this.findAndAsk(question));
    else {
      const { name, vhost } = question.queue.definition;
      const refusal = new Refusal('unavailable', `${resourceText('queue', name, vhost)} has no leader at the moment`);
      this.answer(question.fallback ?? { type: 'refused', refusal }, question);
    }
  }
}
