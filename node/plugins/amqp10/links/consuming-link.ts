/** A link that consumes from a queue or a stream, which enforces the credit. When the link ends, a queue takes its unsettled messages back. */

import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import { preconditionFailed, Refusal } from '../../../broker/base/refusal.ts';
import { type HolderId, type Queue, SettleOutcome } from '../../../broker/queue/queue.ts';
import { behaviourOf } from '../../../broker/queue/settings/behaviour.ts';
import { CreditSubscription } from '../../../network/consuming/credit-subscription.ts';
import type { OpenSource } from '../nodes/termini.ts';
import type { Amqp10Session } from '../session/session.ts';
import { type Attach, sendModeOf } from './link.ts';
import { Delivery, OutgoingLink } from './outgoing-link.ts';

/** The properties of an attach that concern the consumer. */
export interface ConsumerTerms {
  readonly priority: number;
  readonly timeoutMs: number | null;
}

export class ConsumingLink extends OutgoingLink {
  readonly isSettled: boolean;
  readonly queueName: string;
  readonly subscription: LinkSubscription;
  private readonly closeSource: () => void;

  constructor(session: Amqp10Session, attach: Attach, queue: Queue, terms: ConsumerTerms, source: OpenSource) {
    super(session, attach);
    this.isSettled = sendModeOf(attach) === 'settled';
    this.queueName = queue.definition.name;
    this.closeSource = source.close;
    this.subscription = new LinkSubscription(this, queue, terms, source);
  }

  get credit(): number {
    return this.subscription.credit;
  }

  updateFlow(): void {
    this.subscription.updateFlow();
  }

  override nextTag({ epoch, position }: Delivery): number {
    const { tags } = this.session.unsettled;
    if (this.isSettled) return tags.skip();
    this.subscription.unsettledCount++;
    return tags.add(this.subscription, epoch, position);
  }

  override onSent(delivery: Delivery): void {
    if (this.isSettled) this.subscription.settle(delivery.epoch, delivery.position, SettleOutcome.accept);
    super.onSent(delivery);
  }

  protected setCredit(credit: number, isDrain: boolean, isEcho: boolean): void {
    this.subscription.setCredit(credit, isDrain, isEcho);
  }

  protected override close(): void {
    this.subscription.release(this.isClosedByClient ? 'closed' : undefined);
    this.session.unsettled.forget(this.subscription);
    this.closeSource();
    super.close();
  }
}

export class LinkSubscription extends CreditSubscription {
  unsettledCount = 0;
  private readonly link: ConsumingLink;

  constructor(link: ConsumingLink, queue: Queue, { priority, timeoutMs }: ConsumerTerms, { stream }: OpenSource) {
    const { context, broker, identity } = link.client;
    const { connectionName, user } = identity;
    const table = timeoutMs === null ? {} : { 'x-consumer-timeout': timeoutMs };
    super(context.node, broker, queue, {
      consumerTag: link.name,
      // Even a settled link settles a message only when it is written. The client may close its window or detach before.
      isAutoAck: false,
      prefetch: 0,
      priority,
      ...(stream && { stream }),
      ackTimeoutMs: context.node.settings.consumerTimeoutMs,
      description: { connectionName, channelNumber: link.session.number, user, arguments: table },
    });
    this.link = link;
  }

  onAckTimeout(_holder: HolderId, timeoutMs: number): void {
    this.link.fail(preconditionFailed(`a message was not settled within ${timeoutMs} ms (consumer_timeout)`));
  }

  /** Hot path. */
  protected deliver(
    epoch: number,
    position: number,
    message: Message,
    isRedelivered: boolean,
    deliveryCount: number,
    failedCount: number,
  ): void {
    const { link } = this;
    const { counters, number } = link.session;
    if (link.isEnded) return;
    if (this.session.isTraced) this.session.traceDelivery(number, link.queueName, message, isRedelivered);
    if (isRedelivered) counters.redeliver++;
    if (link.isSettled) counters.deliverNoAck++;
    else counters.deliver++;
    const delivery = new Delivery(link, message);
    delivery.epoch = epoch;
    delivery.position = position;
    delivery.isRedelivered = isRedelivered;
    delivery.deliveryCount = deliveryCount;
    delivery.failedCount = failedCount;
    delivery.countsOnlyFailures = deliveryCount > 0 && behaviourOf(this.queue).countsOnlyFailures;
    link.send(delivery);
  }

  protected onCreditState(available: number, drained: number): void {
    this.link.onCreditState(available, drained);
  }

  protected onLost(error: unknown): void {
    const isDeleted = error instanceof Refusal && error.kind === 'not-found';
    this.link.fail(isDeleted ? new Amqp10Error('resource-deleted', error.message) : error);
  }

  protected wantsDeliveries(): boolean {
    return this.link.isOpen;
  }
}
