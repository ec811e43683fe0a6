/**
 * The unanswered questions of consumers with credit, see `Queue.setCredit`. Each consumer has at most one.
 *
 * A drain is answered when the consumer has used its credit, or when the queue may deliver no message to it now.
 * It waits for messages on disk, and for earlier publishes and requeues that are about to become ready.
 *
 * Source: AMQP 1.0, section 2.6.7 (flow control); replication rule 47.
 */
import type { DispatchedQueue, Dispatcher } from './dispatcher.ts';
import type { CreditQuestion, HolderId } from './queue.ts';
import type { QueueConsumer } from './scheduler.ts';
import type { Upkeep } from './upkeep.ts';
import { QUESTION_MS_MAX } from './waiters.ts';

interface Waiting {
  readonly question: CreditQuestion;
  /** A drain waits for the commit of the messages below `end`. Null until it finds no ready message. */
  commit: { readonly end: number; readonly untilMs: number } | null;
}

export class CreditQuestions {
  private readonly queue: DispatchedQueue;
  private readonly dispatcher: Dispatcher;
  private readonly upkeep: Upkeep;
  private readonly byHolder = new Map<HolderId, Waiting>();

  constructor(queue: DispatchedQueue, dispatcher: Dispatcher, upkeep: Upkeep) {
    this.queue = queue;
    this.dispatcher = dispatcher;
    this.upkeep = upkeep;
  }

  /** Replaces the question of a holder. */
  set(holder: HolderId, question: CreditQuestion | null): void {
    if (question === null) this.byHolder.delete(holder);
    else this.byHolder.set(holder, { question, commit: null });
  }

  /** Answers the questions that need not wait. Call it after the deliveries of a turn. */
  answer(nowMs: number): void {
    if (this.byHolder.size === 0) return;
    const { scheduler } = this.queue;
    // The keys are copied, because a sink may ask again.
    for (const holder of [...this.byHolder.keys()]) {
      const waiting = this.byHolder.get(holder);
      if (waiting === undefined) continue;
      const consumer = scheduler.get(holder);
      if (consumer !== null && waiting.question.isDrain) {
        if (this.expectsDelivery(consumer, waiting, nowMs)) continue;
        if (consumer.credit !== 0) consumer.hadCreditAtMs = nowMs;
        scheduler.setLimit(consumer, 0);
      }
      this.byHolder.delete(holder);
      const available = consumer !== null && scheduler.isActive(consumer) ? this.queue.readyCount : 0;
      consumer?.sink.onCreditAnswer?.(holder, waiting.question.token, available);
    }
  }

  private expectsDelivery(consumer: QueueConsumer, waiting: Waiting, nowMs: number): boolean {
    const { scheduler, contents, returning } = this.queue;
    if (consumer.credit === 0 || !scheduler.isActive(consumer)) return false;
    if (consumer.unsettledCount >= consumer.unsettledMax) return false; // as during a trial, see `Suspects`
    if (!this.dispatcher.isOpenFor(consumer.request.isAutoAck)) return false;
    if (contents.eviction.expectsReady || returning.isBusy || contents.dying.revivingCount > 0) return true;
    if (!contents.isCommitting) return false;
    waiting.commit ??= { end: contents.nextPosition, untilMs: nowMs + QUESTION_MS_MAX };
    const { end, untilMs } = waiting.commit;
    if (contents.readyEnd >= end || nowMs >= untilMs) return false;
    this.upkeep.watchTimeout(untilMs);
    return true;
  }
}
