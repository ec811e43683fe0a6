/**
 * One subscription of a channel. It receives deliveries from the queue and passes them to the channel, which assigns
 * their tags and writes them. It is also the holder of its unsettled deliveries.
 *
 * The channel makes the first subscription itself, so that it sends consume-ok before the first delivery.
 */

import type { Message } from '../../../proto/entry/message.ts';
import type { Refusal } from '../../broker/base/refusal.ts';
import type { ReplyConsumer, Session } from '../../broker/front-end/session.ts';
import type { ConsumerSink, HolderId, Queue } from '../../broker/queue/queue.ts';
import {
  type OwnRequest,
  QueueSubscription,
  type SubscriptionContext,
} from '../../network/consuming/queue-subscription.ts';
import { DeliverTemplates } from './deliver-templates.ts';
import type { Holding } from './holding.ts';
import type { Share } from './shared-prefetch.ts';

/** What a consumer needs of its channel. */
export interface ConsumerOwner {
  readonly number: number;
  deliver(
    consumer: Consumer,
    epoch: number,
    position: number,
    message: Message,
    isRedelivered: boolean,
    deliveryCount: number,
    failedCount: number,
  ): void;
  /** Called when the broker cancels the consumer, so that the client is notified. */
  onConsumerCancelled(consumer: Consumer): void;
  onAckTimeout(consumer: Consumer, timeoutMs: number): void;
  onRefused(refusal: Refusal): void;
  onHoldingEmpty(holding: Holding): void;
  isFlowOpenFor(consumer: Consumer): boolean;
}

export class Consumer extends QueueSubscription implements Holding {
  readonly owner: ConsumerOwner;
  readonly consumerTag: string;
  readonly isAutoAck: boolean;
  readonly isLimited: boolean;
  readonly templates: DeliverTemplates;
  unsettledCount = 0;
  /** Counted without a share too, because the channel can get a global prefetch at any time. */
  arrivedCount = 0;
  share: Share | null = null;

  constructor(node: SubscriptionContext, session: Session, owner: ConsumerOwner, queue: Queue, request: OwnRequest) {
    super(node, session, queue, request);
    this.owner = owner;
    this.consumerTag = request.consumerTag;
    this.isAutoAck = request.isAutoAck;
    this.isLimited = !request.isAutoAck;
    this.templates = new DeliverTemplates(session.caches, owner.number, request.consumerTag);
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
    this.arrivedCount++;
    this.owner.deliver(this, epoch, position, message, isRedelivered, deliveryCount, failedCount);
  }

  onAbsorbed(): void {
    this.arrivedCount++;
    this.share?.prefetch.renew(this.share);
  }

  onCreditAnswer(_holder: HolderId, token: number, available: number): void {
    this.share?.prefetch.onAnswer(this.share, token, available);
  }

  onResubscribing(): void {
    this.arrivedCount = 0;
  }

  onResubscribed(): void {
    this.share?.prefetch.renew(this.share);
  }

  protected override activate(): void {
    this.onResubscribing();
    super.activate();
    this.onResubscribed();
  }

  onAckTimeout(_holder: HolderId, timeoutMs: number): void {
    if (!this.isEnded) this.owner.onAckTimeout(this, timeoutMs);
  }

  onAllSettled(): void {
    this.owner.onHoldingEmpty(this);
  }

  /** Like `cancel`, if the queue has already ended the subscription. */
  markCancelled(): void {
    this.end('cancelled');
  }

  protected override end(state: 'cancelled' | 'released'): void {
    this.templates.clear();
    super.end(state);
  }

  protected override onRefused(refusal: Refusal): void {
    this.owner.onRefused(refusal);
  }

  protected onLost(): void {
    this.markCancelled();
    this.owner.onConsumerCancelled(this);
  }

  protected wantsDeliveries(): boolean {
    return this.owner.isFlowOpenFor(this);
  }
}

/** A direct reply-to consumer: deliveries come from the broker's reply exchange, not from a queue (behaviours 124 to 127). */
export class ReplySubscription implements ConsumerSink {
  readonly consumerTag: string;
  readonly templates: DeliverTemplates;
  private readonly owner: ReplyOwner;
  private replyConsumer: ReplyConsumer | null = null;

  constructor(session: Session, owner: ReplyOwner, consumerTag: string) {
    this.owner = owner;
    this.consumerTag = consumerTag;
    this.templates = new DeliverTemplates(session.caches, owner.number, consumerTag);
  }

  attach(replyConsumer: ReplyConsumer): void {
    this.replyConsumer = replyConsumer;
  }

  get address(): string {
    return this.replyConsumer === null ? '' : this.replyConsumer.address;
  }

  onDelivery(_holder: HolderId, _epoch: number, _position: number, message: Message): void {
    this.owner.deliverReply(this, message);
  }

  onCancelled(): void {
    // A reply address is valid until its channel closes.
  }

  onAckTimeout(): void {
    // Replies are never unsettled.
  }

  setFlow(isOpen: boolean): void {
    this.replyConsumer?.setFlow(isOpen);
  }

  close(): void {
    this.templates.clear();
    this.replyConsumer?.close();
    this.replyConsumer = null;
  }
}

export interface ReplyOwner {
  readonly number: number;
  deliverReply(subscription: ReplySubscription, message: Message): void;
}
