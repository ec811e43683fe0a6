/**
 * The unanswered questions of consumers with credit, see `Queue.setCredit`. Each consumer has at most one.
 *
 * A drain is answered when the consumer has used its credit, or when the queue may deliver no message to it now.
 * It waits for messages on disk, and for earlier publishes and requeues that are about to become ready.
 *
 * A question with `until` watches a consumer that shares a global prefetch. Its channel reserves slots while the
 * consumer is busy. So a queue that waits for its disk or for other nodes does not answer `busy`.
 *
 * Source: AMQP 1.0, section 2.6.7 (flow control); replication rule link-credit.
 */

import type { QueueConsumer } from '../consumers/scheduler.ts';
import { QUESTION_MS_MAX } from '../consumers/waiters.ts';
import type { QueueTimers } from '../lifecycle/timers.ts';
import type { CreditQuestion, HolderId } from '../queue.ts';
import type { DispatchedQueue, Dispatcher } from './dispatcher.ts';

interface Waiting {
  readonly question: CreditQuestion;
  /** A drain waits for the commit of the messages below `end`. Null until it finds no ready message. */
  commit: { readonly end: number; readonly untilMs: number } | null;
}

export class CreditQuestions {
  private readonly queue: DispatchedQueue;
  private readonly dispatcher: Dispatcher;
  private readonly timers: QueueTimers;
  private readonly byHolder = new Map<HolderId, Waiting>();
  /** The consumers that have a `watch`. */
  private readonly watchers: QueueConsumer[] = [];

  constructor(queue: DispatchedQueue, dispatcher: Dispatcher, timers: QueueTimers) {
    this.queue = queue;
    this.dispatcher = dispatcher;
    this.timers = timers;
  }

  /** Replaces the question of a consumer. */
  set(consumer: QueueConsumer, question: CreditQuestion | null): void {
    const { holder } = consumer.request;
    consumer.isWatching = question?.until !== undefined;
    if (question === null || consumer.isWatching) this.byHolder.delete(holder);
    else this.byHolder.set(holder, { question, commit: null });
    if (!consumer.isWatching) return;
    if (consumer.watch === null) this.watchers.push(consumer);
    consumer.watch = question;
  }

  /** Answers the questions that need not wait. Call it after the deliveries of a turn. */
  answer(nowMs: number): void {
    if (this.watchers.length > 0) this.answerWatchers();
    if (this.byHolder.size === 0) return;
    const { scheduler } = this.queue;
    // The keys are copied, because a sink may ask again.
    for (const holder of [...this.byHolder.keys()]) {
      const waiting = this.byHolder.get(holder);
      if (waiting === undefined) continue;
      const consumer = scheduler.get(holder);
      if (consumer !== null && waiting.question.isDrain) {
        if (this.expectsDelivery(consumer, waiting, nowMs)) continue;
        if (consumer.credit !== 0) consumer.hadRoomAtMs = nowMs;
        scheduler.setLimit(consumer, 0);
      }
      this.byHolder.delete(holder);
      const available = consumer !== null && scheduler.isActive(consumer) ? this.queue.readyCount : 0;
      consumer?.sink.onCreditAnswer?.(holder, waiting.question.token, available);
    }
  }

  /** Also forgets the consumers that have ended. */
  private answerWatchers(): void {
    const { watchers, dispatcher } = this;
    const { expectsReady } = this.queue.contents.eviction;
    const canDeliver = expectsReady && !this.isStalled();
    let keptCount = 0;
    for (let i = 0; i < watchers.length; i++) {
      const consumer = watchers[i]!;
      if (consumer.watch === null) continue;
      watchers[keptCount++] = consumer;
      if (!consumer.isWatching) continue;
      const { until, token } = consumer.watch;
      const isDue =
        until === 'busy'
          ? canDeliver && dispatcher.wouldServe(consumer)
          : consumer.credit !== 0 && !(expectsReady && dispatcher.wouldServe(consumer));
      if (!isDue) continue;
      consumer.isWatching = false;
      consumer.sink.onCreditAnswer?.(consumer.request.holder, token, until === 'busy' ? 1 : 0);
    }
    watchers.length = keptCount;
  }

  /** Returns whether the next delivery waits for other nodes or for a read. The end of that wait wakes the queue. */
  private isStalled(): boolean {
    const { boundPlanner, lanes } = this.queue.contents;
    if (boundPlanner !== null && (boundPlanner.isHoldingBack || !boundPlanner.mayDeliver)) return true;
    return lanes.peek() === null && lanes.all().some((lane) => lane.reads.isBusy);
  }

  private expectsDelivery(consumer: QueueConsumer, waiting: Waiting, nowMs: number): boolean {
    const { scheduler, contents, released } = this.queue;
    if (consumer.credit === 0 || !scheduler.isActive(consumer)) return false;
    if (consumer.unsettledCount >= consumer.unsettledMax) return false; // as during a trial, see `CrashSuspects`
    if (!this.dispatcher.isOpenFor(consumer.request.isAutoAck) || this.dispatcher.large?.isLateFor(consumer))
      return false;
    if (contents.eviction.expectsReady || released.isRequeuing || contents.isCopying) return true;
    if (!contents.intake.isCommitting) return false;
    waiting.commit ??= { end: contents.nextPosition, untilMs: nowMs + QUESTION_MS_MAX };
    const { end, untilMs } = waiting.commit;
    if (contents.intake.readyEnd >= end || nowMs >= untilMs) return false;
    this.timers.watchTimeout(untilMs);
    return true;
  }
}
