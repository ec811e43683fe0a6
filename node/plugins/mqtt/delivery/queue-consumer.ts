/**
 * Consumes from one queue of a session. MQTT cannot tell a client that a subscription has ended, so the client is
 * disconnected if the queue is deleted or stays unavailable.
 */
import type { Message } from '../../../../proto/entry/message.ts';
import type { CancelReason, HolderId } from '../../../broker/queue/queue.ts';
import { QueueSubscription } from '../../../network/consuming/queue-subscription.ts';
import type { MqttClient } from '../connection/client.ts';
import type { Term } from '../interfaces/exactly-once.ts';
import type { MessageSource } from '../interfaces/sessions.ts';
import { Envelopes } from './envelopes.ts';
import { LagGuard } from './lag-guard.ts';

export class QueueConsumer extends QueueSubscription {
  readonly source: MessageSource;
  readonly envelopes: Envelopes;
  /** Deliveries that are in flight or wait to be sent. */
  heldCount = 0;
  term: Term = { isOver: false };
  private readonly client: MqttClient;
  /** Only the queue for QoS 0 has one. */
  private readonly lagGuard: LagGuard | null;

  constructor(client: MqttClient, source: MessageSource) {
    const { context, terms } = client;
    super(context.node, client.broker, source.queue, {
      consumerTag: 'mqtt',
      isAutoAck: source.kind === 'qos0',
      prefetch: terms.inFlightMax,
      ackTimeoutMs: context.node.settings.consumerTimeoutMs,
    });
    this.client = client;
    this.source = source;
    this.envelopes = new Envelopes(context, client.broker.caches, source, terms.clientId);
    this.lagGuard = source.kind === 'qos0' && context.settings.mailboxSoftLimit > 0 ? new LagGuard(client, this) : null;
  }

  onDelivery(_holder: HolderId, epoch: number, position: number, message: Message, isRedelivered: boolean): void {
    if (this.isEnded || this.lagGuard?.discards(message)) return;
    this.client.deliveries.onDelivery(this, epoch, position, message, isRedelivered);
  }

  onResubscribing(): void {
    this.term.isOver = true;
    this.term = { isOver: false };
  }

  override onCancelled(holder: HolderId, reason: CancelReason): void {
    this.onResubscribing();
    super.onCancelled(holder, reason);
  }

  onAckTimeout(_holder: HolderId, timeoutMs: number): void {
    this.client.fail(`a delivery was not acknowledged within ${timeoutMs} ms (consumer_timeout)`);
  }

  /** `onLost` disconnects the client in any case. */
  protected override onQueueDeleted(): void {}

  protected onLost(error: unknown): void {
    this.client.connection.fail(error);
  }

  protected wantsDeliveries(): boolean {
    const { isOpen } = this.client.deliveries;
    this.lagGuard?.setPaused(!isOpen);
    return isOpen || this.lagGuard?.isDiscarding === true;
  }

  protected override describeQueue(): string {
    return `queue '${this.queue.definition.name}' of the session`;
  }

  protected override end(state: 'cancelled' | 'released'): void {
    this.lagGuard?.setPaused(false);
    this.envelopes.clear();
    super.end(state);
  }
}
