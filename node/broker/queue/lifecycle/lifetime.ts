/**
 * Decides when a queue is deleted: auto-delete after its last consumer, x-expires after a time without use (behaviour
 * 75), and queue.delete (behaviours 73, 74). Proposes the deletion to the metadata.
 */
import type { Clock } from '../../../../proto/base/clock.ts';
import { queueText } from '../../../../proto/base/resource-text.ts';
import { Refusal, UnmetCondition } from '../../base/refusal.ts';
import type { Waiters } from '../consumers/waiters.ts';
import type { QueueContext, QueueOwner } from '../context.ts';
import type { Queue, QueueReply, QueueReplySink, RemoveConditions } from '../queue.ts';

/** Delay before a failed deletion is proposed again. */
const RETRY_MS = 1000;

export interface LifetimeQueue extends Queue {
  /** Makes the queue recalculate its deadlines at the end of this turn. */
  wake(): void;
  readonly waiters: Waiters;
}

export class Lifetime {
  private readonly queue: LifetimeQueue;
  private readonly owner: QueueOwner;
  private readonly clock: Clock;
  private lastUsedMs = 0;
  private isInUse = false;
  private isAsked = false;
  private isAskedAsExpired = false;
  /** Whether a client has declared the queue since its automatic deletion was proposed. */
  private isDeclaredAgain = false;
  /** Number of requested deletions that have not ended. */
  private underWay = 0;
  /** The time at which a failed deletion is proposed again. */
  private retryAtMs = Number.POSITIVE_INFINITY;
  private keptUntilMs = 0;

  constructor(queue: LifetimeQueue, context: QueueContext) {
    this.queue = queue;
    this.owner = context.owner;
    this.clock = context.clock;
  }

  /** True while the queue is being deleted. Requests wait for the result. */
  get isEnding(): boolean {
    return this.underWay > 0 || this.owner.hasEnded(this.queue.definition.owner);
  }

  /** The name under which the messages of the deleted queue are counted. */
  get dropName(): 'queue_expired' | 'queue_deleted' {
    return this.isAsked && this.isAskedAsExpired ? 'queue_expired' : 'queue_deleted';
  }

  /** Runs `answer` now, or when a running deletion has ended, but after 5 s at the latest. */
  whenSettled(sink: QueueReplySink, answer: () => void): void {
    if (this.isEnding) this.queue.waiters.addAtEnd(sink, { ask: answer, holder: null }, this.clock.monotonicMs());
    else answer();
  }

  /** Called when the metadata has deleted the queue, or has refused to. */
  onDeleted(): void {
    if (this.underWay === 0) this.queue.waiters.askAtEnd();
  }

  /** Records a get, a declaration or a change of consumers. @param isInUse the queue has consumers */
  use(nowMs: number, isInUse: boolean): void {
    this.lastUsedMs = nowMs;
    this.isInUse = isInUse;
  }

  /**
   * Called when a client declares the queue. If an automatic deletion fails, that client takes the queue for a new one.
   * The deletion is then not repeated, because it would remove the queue before the client can subscribe.
   */
  onDeclared(): void {
    this.isDeclaredAgain = true;
    this.retryAtMs = Number.POSITIVE_INFINITY;
  }

  /** Postpones automatic deletions, because other nodes may have consumers that are not known yet. 0 ends the delay. */
  keepUntil(untilMs: number): void {
    if (untilMs === this.keptUntilMs) return;
    if (this.retryAtMs === this.keptUntilMs) this.retryAtMs = untilMs;
    this.keptUntilMs = untilMs;
    this.queue.wake();
  }

  /** Called when the last consumer of an auto-delete queue has ended. */
  endUnused(): void {
    this.ask('unused');
  }

  /** Returns the time by which `advance` must be called. */
  deadlineMs(expiresMs: number | null): number {
    if (this.isAsked) return Number.POSITIVE_INFINITY;
    if (this.isRetrying || expiresMs === null || !this.mayExpire) return this.retryAtMs;
    return this.lastUsedMs + expiresMs;
  }

  advance(nowMs: number, expiresMs: number | null, isAutoDelete: boolean): void {
    if (this.isAsked) return;
    if (this.isRetrying) {
      if (nowMs < this.retryAtMs) return;
      this.retryAtMs = Number.POSITIVE_INFINITY;
      if (isAutoDelete && !this.isInUse) this.ask('unused');
    }
    if (expiresMs === null || !this.mayExpire) return;
    this.lastUsedMs = Math.max(this.lastUsedMs, this.owner.keptUntilMs(this.queue));
    if (nowMs >= this.lastUsedMs + expiresMs) this.ask('expired');
  }

  /**
   * Performs queue.delete. Answers only when all running nodes have deleted the queue. Otherwise, the client's next
   * declaration could find the queue on a node that lags.
   * @param count the number of messages for the answer
   */
  remove(
    { ifUnused, ifEmpty }: RemoveConditions,
    sink: QueueReplySink,
    token: number,
    isInUse: boolean,
    count: number,
  ): void {
    const isFilled = ifEmpty && count > 0;
    if (isFilled || (ifUnused && isInUse)) {
      const refusal = new UnmetCondition(queueText(this.queue.definition), isFilled ? 'not empty' : 'in use');
      sink.onQueueReply(this.queue, token, { type: 'refused', refusal });
      return;
    }
    this.requestDelete(ifUnused || ifEmpty ? 'unused' : 'removed', (failure) => {
      const refusal = failure === null ? null : new Refusal('unavailable', failure);
      const reply: QueueReply = refusal === null ? { type: 'removed', count } : { type: 'refused', refusal };
      sink.onQueueReply(this.queue, token, reply);
    });
  }

  private requestDelete(reason: 'removed' | 'unused' | 'expired', onAnswer: (failure: string | null) => void): void {
    this.underWay++;
    this.owner.requestDelete(this.queue, reason, (failure) => {
      this.underWay--;
      onAnswer(failure);
      this.onDeleted();
    });
  }

  private get mayExpire(): boolean {
    return !this.isInUse && this.queue.definition.isPaused !== true;
  }

  private get isRetrying(): boolean {
    return this.retryAtMs !== Number.POSITIVE_INFINITY;
  }

  private ask(reason: 'unused' | 'expired'): void {
    if (this.isAsked) return;
    const keptUntilMs = Math.max(this.keptUntilMs, this.owner.keptUntilMs(this.queue));
    if (this.clock.monotonicMs() < keptUntilMs) {
      this.retryAtMs = keptUntilMs;
      return;
    }
    this.isAsked = true;
    this.isAskedAsExpired = reason === 'expired';
    this.isDeclaredAgain = false;
    this.requestDelete(reason, (failure) => {
      if (failure === null) return;
      this.isAsked = false;
      this.queue.wake();
      if (this.isDeclaredAgain) return;
      this.retryAtMs = this.clock.monotonicMs() + RETRY_MS;
      this.owner.note(
        this.queue,
        `could not be deleted although ${reason}: ${failure}; trying again in ${RETRY_MS} ms`,
      );
    });
  }
}
