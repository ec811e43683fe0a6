/**
 * The subscription of one event stream or long poll. It keeps deliveries until the response has taken them, and
 * requeues each message that is not settled in time.
 *
 * The queue is paused while the response is more than `UNSENT_BYTES_MAX` behind. Sent messages are not kept in memory.
 */

import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import { dueMs } from '../../../proto/base/time/clock.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { TimerHandle } from '../../base/timers.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import { ChannelCounters, ConnectionCounters } from '../../broker/front-end/front-end.ts';
import type { Session } from '../../broker/front-end/session.ts';
import { type HolderId, type Queue, type ReleaseCause, SettleOutcome } from '../../broker/queue/queue.ts';
import { CHANNEL_NUMBER } from '../../network/connection-status.ts';
import { QueueSubscription } from '../../network/consuming/queue-subscription.ts';
import type { ConsumeContext } from './context.ts';
import { newConsumerId, type Token } from './tokens.ts';

export const UNSENT_BYTES_MAX = 1024 * 1024;
/** The queue's own time-out ends the whole consumer, so it must be longer than the time-out of a message. */
const QUEUE_TIMEOUT_MARGIN_MS = 10_000;

export interface ConsumerTerms {
  readonly kind: 'stream' | 'poll';
  readonly prefetch: number;
  /** That of the request, or the default. */
  readonly wantedTimeoutMs: number;
  /** Returns that time, or the consumer timeout if it is shorter. A policy can change it. */
  ackTimeoutMs(): number;
}

/** A delivery that is not settled yet. */
interface Lease {
  readonly epoch: number;
  readonly position: number;
  readonly number: number;
  /** The monotonic time of the delivery. */
  readonly sinceMs: number;
  isSent: boolean;
}

export interface Delivery {
  readonly lease: Lease;
  readonly message: Message;
  readonly isRedelivered: boolean;
  readonly deliveryCount: number;
  readonly failedCount: number;
}

export class HttpConsumer extends QueueSubscription {
  /** Secret: see tokens.ts. */
  readonly id: string;
  readonly terms: ConsumerTerms;
  readonly connectionCounters = new ConnectionCounters();
  readonly channelCounters = new ChannelCounters();
  unsentBytes = 0;
  /** The reason why the node has ended the consumer. Null while it runs, and if its client has ended it. */
  refusal: Refusal | null = null;
  private readonly context: ConsumeContext;
  private readonly onEnd: () => void;
  /** By position, in the order of their time-outs. */
  private readonly leases = new Map<number, Lease>();
  private readonly unsent = new RingQueue<Delivery>();
  private timer: TimerHandle | null = null;
  /** True when the response of a long poll is complete. */
  private isAnswered = false;
  private onChange: (() => void) | null = null;

  /** @param onEnd called once, when the consumer has released its messages */
  constructor(context: ConsumeContext, session: Session, queue: Queue, terms: ConsumerTerms, onEnd: () => void) {
    super(context, session, queue, {
      consumerTag: `http-${terms.kind}`,
      isAutoAck: false,
      prefetch: terms.prefetch,
      ackTimeoutMs: terms.wantedTimeoutMs + QUEUE_TIMEOUT_MARGIN_MS,
    });
    this.id = newConsumerId(context.nodeId);
    this.context = context;
    this.terms = terms;
    this.onEnd = onEnd;
  }

  get unsettledCount(): number {
    return this.leases.size;
  }

  /** The oldest delivery that the response has not taken yet. */
  get next(): Delivery | null {
    return this.unsent.peek();
  }

  /** Resolves after the next delivery, at the end of the consumer, or on `wake`. Only one caller may wait. */
  changed(): Promise<void> {
    return new Promise((resolve) => {
      this.onChange = resolve;
    });
  }

  wake(): void {
    this.onChange?.();
    this.onChange = null;
  }

  onDelivery(
    _holder: HolderId,
    epoch: number,
    position: number,
    message: Message,
    isRedelivered: boolean,
    deliveryCount: number,
    failedCount = 0,
  ): void {
    if (this.state === 'released') return;
    const { channelCounters: counters, session, terms } = this;
    const sinceMs = this.context.broker.clock.monotonicMs();
    const lease = { epoch, position, number: ++counters.deliver, sinceMs, isSent: false };
    if (isRedelivered) counters.redeliver++;
    if (session.isTraced) session.traceDelivery(CHANNEL_NUMBER, this.queue.definition.name, message, isRedelivered);
    // A leader that has restarted can redeliver a message that still has a lease.
    this.leases.delete(position);
    this.leases.set(position, lease);
    message.own();
    this.unsent.push({ lease, message, isRedelivered, deliveryCount, failedCount });
    this.unsentBytes += message.memoryBytes;
    this.timer ??= this.context.timers.after(terms.ackTimeoutMs(), () => this.expire());
    this.updateFlow();
    this.keepWhilePaused(message);
    this.wake();
  }

  /** Called when the response has taken `next`. */
  onSent(): void {
    const delivery = this.unsent.shift();
    if (delivery === null) return;
    delivery.lease.isSent = true;
    this.unsentBytes -= delivery.message.memoryBytes;
    this.connectionCounters.sentFrames++;
    if (this.terms.kind === 'stream') this.updateFlow();
  }

  /** Cancels the subscription of a poll. Deliveries can arrive until this resolves. */
  async endDeliveries(): Promise<void> {
    if (this.isEnded) return;
    let isCancelled = false;
    this.cancel(() => {
      isCancelled = true;
      this.wake();
    });
    while (!isCancelled && this.state !== 'released') await this.changed();
  }

  /** @param isComplete false if the client cannot have received the whole response */
  onResponseEnd(isComplete: boolean): void {
    this.isAnswered = true;
    if (!isComplete || this.terms.kind === 'stream' || this.leases.size === 0) this.close(null);
  }

  /** Returns false if the token identifies no unsettled delivery that was sent. */
  settleToken({ position, number }: Token, outcome: SettleOutcome): boolean {
    const lease = this.leases.get(position);
    if (lease?.number !== number || !lease.isSent) return false;
    if (outcome === SettleOutcome.accept) this.channelCounters.ack++;
    this.endLease(lease, outcome);
    return true;
  }

  /** Ends the consumer and requeues its messages. */
  close(refusal: Refusal | null, cause?: ReleaseCause): void {
    if (this.state === 'released') return;
    this.refusal = refusal;
    this.timer?.cancel();
    this.leases.clear();
    this.unsent.clear();
    this.unsentBytes = 0;
    this.release(cause);
    this.onEnd();
    this.wake();
  }

  onAckTimeout(_holder: HolderId, timeoutMs: number): void {
    this.close(new Refusal('unavailable', `a message was not acknowledged within ${timeoutMs} ms (consumer timeout)`));
  }

  onLost(error: unknown): void {
    if (!(error instanceof Refusal)) this.context.log.error('an HTTP consumer failed', { error });
    this.close(error instanceof Refusal ? error : new Refusal('internal-error', 'an error of the node'));
  }

  /** An HTTP client repeats a request that gets 503. */
  override get waitsForLeader(): boolean {
    return false;
  }

  protected wantsDeliveries(): boolean {
    return this.unsentBytes < UNSENT_BYTES_MAX;
  }

  private endLease({ epoch, position }: Lease, outcome: SettleOutcome): void {
    this.leases.delete(position);
    this.settle(epoch, position, outcome);
    if (this.isAnswered && this.leases.size === 0) this.close(null);
  }

  private expire(): void {
    const { timers, broker } = this.context;
    const nowMs = broker.clock.monotonicMs();
    const timeoutMs = this.terms.ackTimeoutMs();
    const leftMsOf = ({ sinceMs }: Lease): number => dueMs(broker.clock, sinceMs, timeoutMs) - nowMs;
    const expired = [...this.leases.values()].filter((lease) => leftMsOf(lease) <= 0);
    if (expired.some(({ isSent }) => !isSent)) {
      const text = `the client did not read a message within ${timeoutMs} ms (ack_timeout)`;
      this.close(new Refusal('unavailable', text));
      return;
    }
    for (const lease of expired) this.endLease(lease, SettleOutcome.requeue);
    const [oldest] = this.leases.values();
    this.timer = oldest === undefined ? null : timers.after(Math.ceil(leftMsOf(oldest)), () => this.expire());
  }
}
