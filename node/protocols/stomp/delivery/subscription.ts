/** One subscription of a client: a consumer of one queue, and its deliveries that the client has not acknowledged. */
import type { Address } from '../../../../proto/entry/address.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import { StompError } from '../../../../proto/stomp/errors.ts';
import type { HolderId, Queue } from '../../../broker/queue/queue.ts';
import { Refusal } from '../../../broker/refusal.ts';
import { DeliveryTags } from '../../delivery-tags.ts';
import { QueueSubscription } from '../../queue-subscription.ts';
import type { StompClient } from '../connection/client.ts';
import { CHANNEL_NUMBER } from '../context.ts';

export type AckMode = 'auto' | 'client' | 'client-individual';

export interface SubscriptionTerms {
  /** The header `id`. STOMP 1.0 may omit it. */
  readonly id: string | null;
  /** The id, or the destination if there is none. */
  readonly key: string;
  readonly ackMode: AckMode;
  readonly prefetch: number;
  /** Only a subscription to a topic can delete its queue with UNSUBSCRIBE. */
  readonly isTopic: boolean;
}

export class Subscription extends QueueSubscription {
  readonly terms: SubscriptionTerms;
  /** A message id is this text and a delivery tag. It is unique, and needs no escapes. */
  readonly idPrefix: string;
  readonly tags = new DeliveryTags<Subscription>();
  /** Belongs to MessageWriter: the beginning of the last MESSAGE. */
  start: { readonly address: Address; readonly bytes: Buffer; readonly ack: Buffer | null } | null = null;
  private readonly client: StompClient;

  /** @param serial differs from those of the client's other subscriptions */
  constructor(client: StompClient, queue: Queue, terms: SubscriptionTerms, serial: number) {
    const { context, identity, session } = client;
    const { connectionName, user } = identity;
    super(session, context.node.timers, queue, {
      holder: context.node.broker.nextHolderId(),
      isCancelledOnFailover: false,
      consumerTag: `${terms.id === null ? 'Q' : 'T'}_${terms.key}`,
      isAutoAck: terms.ackMode === 'auto',
      isExclusive: false,
      priority: 0,
      prefetch: terms.prefetch,
      ackTimeoutMs: context.node.settings.consumerTimeoutMs,
      description: { connectionName, channelNumber: CHANNEL_NUMBER, user, arguments: {} },
    });
    this.client = client;
    this.terms = terms;
    this.idPrefix = `T_${serial}@@${client.terms.sessionId}@@`;
  }

  /** Hot path. Deliveries in transit still arrive after UNSUBSCRIBE, because `ack:auto` has already settled them. */
  onDelivery(
    _holder: HolderId,
    epoch: number,
    position: number,
    message: Message,
    isRedelivered: boolean,
    deliveryCount: number,
  ): void {
    if (this.state === 'released' || this.client.connection.isEnded) return;
    const tag = this.request.isAutoAck ? this.tags.skip() : this.tags.add(this, epoch, position);
    this.client.subscriptions.deliver(this, tag, message, isRedelivered, deliveryCount);
  }

  onAckTimeout(_holder: HolderId, timeoutMs: number): void {
    const text = `a message was not acknowledged within ${timeoutMs} ms (consumer_timeout)`;
    this.client.connection.fail(new Refusal('precondition-failed', text));
  }

  /** As in RabbitMQ, the connection stays open if the queue was deleted. Otherwise, the client should reconnect. */
  protected onLost(error: unknown): void {
    if (!(error instanceof Refusal)) throw error;
    const { id } = this.terms;
    this.client.subscriptions.remove(this);
    const cancelled = new StompError('Server cancelled subscription', error.message, error.kind !== 'not-found');
    this.client.connection.sendError(cancelled, id === null ? [] : [['subscription', id]]);
  }

  protected wantsDeliveries(): boolean {
    return this.client.subscriptions.isOpenFor(this);
  }
}
