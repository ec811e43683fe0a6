/**
 * Consumes from one queue of a session. MQTT cannot tell a client that a subscription has ended, so the client is
 * disconnected if the queue is deleted or stays unavailable.
 */

import type { Message } from '../../../../proto/entry/message.ts';
import { within } from '../../../base/within.ts';
import type { Reader } from '../../../broker/front-end/session.ts';
import type { CancelReason, HolderId, Queue, QueueReplySink } from '../../../broker/queue/queue.ts';
import { askQueue } from '../../../network/consuming/ask-queue.ts';
import { QueueSubscription } from '../../../network/consuming/queue-subscription.ts';
import type { MqttClient } from '../connection/client.ts';
import type { Term } from '../interfaces/exactly-once.ts';
import type { MessageSource } from '../interfaces/sessions.ts';
import { readTopicOf } from '../session/subscription.ts';
import { Envelopes } from './envelopes.ts';
import { LagGuard } from './lag-guard.ts';

/** `receiveReady` gives up after this time without a delivery, because a client may acknowledge only afterwards. */
const PROGRESS_MS = 5000;
/** The interval at which it counts again, because messages can leave the queue in other ways. */
const RECOUNT_MS = 1000;

export class QueueConsumer extends QueueSubscription {
  readonly source: MessageSource;
  readonly envelopes: Envelopes;
  /** Deliveries that are in flight or wait to be sent. */
  heldCount = 0;
  term: Term = { isOver: false };
  private readonly client: MqttClient;
  /** Only the queue for QoS 0 has one. */
  private readonly lagGuard: LagGuard | null;
  private receivedCount = 0;
  private awaited: { readonly count: number; resolve(value: null): void } | null = null;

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
    if (++this.receivedCount === this.awaited?.count) this.awaited.resolve(null);
    if (this.isEnded || this.lagGuard?.discards(message)) return;
    this.client.deliveries.onDelivery(this, epoch, position, message, isRedelivered);
  }

  /** Resolves when the queue has delivered the messages that are ready now, or does not deliver them. */
  async receiveReady(isWanted: () => boolean): Promise<void> {
    const { timers } = this.client.context.node;
    let end = Number.POSITIVE_INFINITY;
    const askCounts = (queue: Queue, sink: QueueReplySink): void => queue.counts(sink, 0);
    for (let idleMs = 0; idleMs < PROGRESS_MS && !this.isEnded && isWanted();) {
      const before = this.receivedCount;
      const reply = await askQueue(this.session, timers, this.queue, askCounts, { timeoutMs: PROGRESS_MS });
      end = Math.min(end, this.receivedCount + (reply.type === 'counts' ? reply.counts.ready : 0));
      if (this.receivedCount >= end) return;
      await within(RECOUNT_MS, new Promise((resolve) => (this.awaited = { count: end, resolve })));
      this.awaited = null;
      idleMs = this.receivedCount === before ? idleMs + RECOUNT_MS : 0;
    }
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

  override reads(): ReturnType<Reader['reads']> {
    const { definition } = this.queue;
    const own = [...this.client.subscriptions()].filter(({ binding }) => binding.destination === definition.name);
    return [definition, ...own.map(readTopicOf)];
  }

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
