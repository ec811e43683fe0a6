/**
 * Stands between a queue and a subscription whose rights are on a login server. While its guard waits for that server, it
 * pauses the queue and keeps the calls in their order. To the protocol, they look like deliveries from another node.
 * A delivery without acknowledgement is settled when it is passed on, so that it returns to its queue after a denial.
 */
import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { ReadGuard } from '../../access/read-guards.ts';
import type { Refusal } from '../../broker/base/refusal.ts';
import type { Reader, Session } from '../../broker/front-end/session.ts';
import {
  type CancelReason,
  type ConsumerSink,
  type HolderId,
  type Queue,
  SettleOutcome,
  type SubscribeRequest,
} from '../../broker/queue/queue.ts';
import { isStream } from '../../broker/stream/stream.ts';

interface Subscription extends ConsumerSink, Reader {
  readonly session: Session;
  readonly queue: Queue;
  readonly request: SubscribeRequest;
  readonly waitsForLeader: boolean;
  readonly isEnded: boolean;
  updateFlow(): void;
}

export class GuardedSink implements ConsumerSink {
  readonly settlesOnArrival = true;
  private readonly subscription: Subscription;
  private readonly guard: ReadGuard;
  private held: RingQueue<(isPassed: boolean) => void> | null = null;
  private onPassed: (() => void) | null = null;

  /** Returns null if the subscription needs no guard. */
  static of(subscription: Subscription): GuardedSink | null {
    return subscription.session.identity.rights.guards === undefined ? null : new GuardedSink(subscription);
  }

  private constructor(subscription: Subscription) {
    this.subscription = subscription;
    this.guard = subscription.session.guardReads(subscription, () => this.passOn())!;
  }

  get isHolding(): boolean {
    return this.held !== null;
  }

  get waitsForLeader(): boolean {
    return this.subscription.waitsForLeader;
  }

  get isEnded(): boolean {
    return this.subscription.isEnded;
  }

  /** Hot path. */
  onDelivery(
    holder: HolderId,
    epoch: number,
    position: number,
    message: Message,
    isRedelivered: boolean,
    deliveryCount: number,
    failedCount?: number,
  ): void {
    const { isEnded } = this.subscription;
    if (this.held === null && (isEnded ? this.guard.isCurrent : this.guard.admits())) {
      this.subscription.onDelivery(holder, epoch, position, message, isRedelivered, deliveryCount, failedCount);
      this.settlePassed(holder, epoch, position);
    } else if (isEnded) this.giveBack(holder, epoch, position);
    else this.holdDelivery(holder, epoch, position, message, isRedelivered, deliveryCount, failedCount);
  }

  onAbsorbed(holder: HolderId): void {
    if (this.held === null) this.subscription.onAbsorbed?.(holder);
    else this.hold('onAbsorbed', holder);
  }

  onCreditAnswer(holder: HolderId, token: number, available: number): void {
    if (this.held === null) this.subscription.onCreditAnswer?.(holder, token, available);
    else this.hold('onCreditAnswer', holder, token, available);
  }

  onAckTimeout(holder: HolderId, timeoutMs: number): void {
    this.subscription.onAckTimeout(holder, timeoutMs);
  }

  // The protocol counts the deliveries of each subscription, and repeats its question about credit. So the held calls of a
  // former subscription are dropped, as if a link had lost them. The wait goes on. A stream keeps its subscription.

  onCancelled(holder: HolderId, reason: CancelReason, refusal?: Refusal): void {
    if (reason === 'failover') this.dropHeld();
    this.subscription.onCancelled(holder, reason, refusal);
  }

  onResubscribing(holder: HolderId): void {
    this.dropHeld();
    this.subscription.onResubscribing?.(holder);
  }

  onResubscribed(holder: HolderId): void {
    this.subscription.onResubscribed?.(holder);
  }

  /** For messages that do not come from the queue. Resolves when they may be sent, or the subscription has ended. */
  async whenAdmitted(): Promise<void> {
    if (this.subscription.isEnded || this.guard.admits()) return;
    await new Promise<void>((resolve) => (this.onPassed = resolve));
  }

  /** Returns the held deliveries to the queue. Call it after `queue.cancel` or `queue.release`. */
  close(): void {
    this.guard.close();
  }

  /** False once the subscription has ended, or has lost its right. */
  private get isReading(): boolean {
    return this.subscription.session.watch.readers.has(this.subscription);
  }

  /** Hot path. */
  private settlePassed(holder: HolderId, epoch: number, position: number): void {
    const { subscription } = this;
    if (subscription.request.isAutoAck) subscription.queue.settle(holder, epoch, position, SettleOutcome.accept);
  }

  /** To a stream, any outcome would mean that the consumer has got the message. */
  private giveBack(holder: HolderId, epoch: number, position: number): void {
    const { queue } = this.subscription;
    if (!isStream(queue)) queue.settle(holder, epoch, position, SettleOutcome.unsent);
  }

  private holdDelivery(...delivery: Parameters<ConsumerSink['onDelivery']>): void {
    delivery[3].own();
    this.held ??= new RingQueue();
    this.held.push((isPassed) => {
      const [holder, epoch, position] = delivery;
      if (!isPassed) return this.giveBack(holder, epoch, position);
      this.subscription.onDelivery(...delivery);
      this.settlePassed(holder, epoch, position);
    });
    this.subscription.updateFlow();
  }

  private hold<Name extends 'onAbsorbed' | 'onCreditAnswer'>(
    name: Name,
    ...args: Parameters<NonNullable<ConsumerSink[Name]>>
  ): void {
    const { subscription } = this;
    const method = subscription[name];
    if (method !== undefined) this.held!.push((isPassed) => isPassed && Reflect.apply(method, subscription, args));
  }

  private dropHeld(): void {
    while (this.held !== null && this.held.length > 0) this.held.shift()!(false);
  }

  private passOn(): void {
    const { subscription, held } = this;
    while (held !== null && held.length > 0) held.shift()!(this.isReading);
    this.held = null;
    if (held !== null && this.isReading) subscription.updateFlow();
    this.onPassed?.();
    this.onPassed = null;
  }
}
