/**
 * Consumes from one queue of a session, and subscribes again when the queue's leader moves. MQTT cannot tell a client
 * that a subscription has ended, so the client is disconnected if the queue is deleted or stays unavailable.
 */
import type { Message } from '../../../../proto/entry/message.ts';
import type {
  CancelReason,
  ConsumerSink,
  HolderId,
  Queue,
  QueueReply,
  SettleOutcome,
  SubscribeRequest,
} from '../../../broker/queue/queue.ts';
import { Refusal } from '../../../broker/refusal.ts';
import { delay } from '../../timers.ts';
import type { MqttClient } from '../connection/client.ts';
import { CHANNEL_NUMBER } from '../context.ts';
import type { MessageSource } from '../interfaces/sessions.ts';
import { Envelopes } from './envelopes.ts';
import { LagGuard } from './lag-guard.ts';

/** Attempts to subscribe to a queue that answers `moved`, and the pause between them. */
const ATTEMPTS_MAX = 100;
const RETRY_MS = 50;

export class QueueConsumer implements ConsumerSink {
  readonly source: MessageSource;
  readonly envelopes: Envelopes;
  readonly holder: HolderId;
  queue: Queue;
  state: 'subscribing' | 'active' | 'cancelled' | 'released' = 'subscribing';
  /** Deliveries that are in flight or wait to be sent. */
  heldCount = 0;
  private readonly client: MqttClient;
  private readonly request: SubscribeRequest;
  /** Only the queue for QoS 0 has one. */
  private readonly lagGuard: LagGuard | null;
  private isFlowOpen = true;
  private isAnnounced = false;
  /** Ends the wait in `subscribe`. A queue need not answer a holder that was released. */
  private endAsking: ((reply: QueueReply) => void) | null = null;

  constructor(client: MqttClient, source: MessageSource) {
    const { context, terms, identity } = client;
    const { connectionName, user } = identity;
    this.client = client;
    this.source = source;
    this.queue = source.queue;
    this.envelopes = new Envelopes(context, source, terms.clientId);
    this.holder = context.node.broker.nextHolderId();
    this.request = {
      holder: this.holder,
      isCancelledOnFailover: false,
      consumerTag: 'mqtt',
      isAutoAck: source.kind === 'qos0',
      isExclusive: false,
      priority: 0,
      prefetch: terms.inFlightMax,
      ackTimeoutMs: context.node.settings.consumerTimeoutMs,
      description: { connectionName, channelNumber: CHANNEL_NUMBER, user, arguments: {} },
    };
    this.lagGuard = source.kind === 'qos0' && context.settings.mailboxSoftLimit > 0 ? new LagGuard(client, this) : null;
  }

  /** @throws Refusal */
  async subscribe(): Promise<void> {
    for (let attempt = 1; this.state === 'subscribing'; attempt++) {
      const queue = this.client.broker.findAgain(this.queue);
      // A new queue with the same name belongs to another session.
      if (queue?.id !== this.queue.id) throw this.lost('queue-deleted');
      this.queue = queue;
      const reply = await this.askQueue();
      this.endAsking = null;
      if (this.state !== 'subscribing') return;
      if (reply.type === 'refused') throw reply.refusal;
      if (reply.type === 'gone') throw this.lost('queue-deleted');
      if (attempt === ATTEMPTS_MAX) throw this.lost('unavailable');
      await delay(this.client.context.node.timers, RETRY_MS);
    }
  }

  /** Pauses or resumes the queue, depending on whether the client can take messages. */
  updateFlow(): void {
    if (this.state !== 'active') return;
    const { isOpen } = this.client.deliveries;
    this.lagGuard?.setPaused(!isOpen);
    const isFlowOpen = isOpen || this.lagGuard?.isDiscarding === true;
    if (isFlowOpen === this.isFlowOpen) return;
    this.isFlowOpen = isFlowOpen;
    this.queue.setFlow(this.holder, isFlowOpen);
  }

  settle(epoch: number, position: number, outcome: SettleOutcome): void {
    if (!this.request.isAutoAck) this.queue.settle(this.holder, epoch, position, outcome);
  }

  /** Ends the subscription. Held deliveries can still be settled. */
  cancel(): void {
    this.end('cancelled');
    // The answer does not matter: `release` follows in any case.
    this.queue.cancel(this.holder, { onQueueReply: () => undefined }, 0);
  }

  /** Ends the subscription and requeues the unsettled deliveries. */
  release(): void {
    this.end('released');
    this.queue.release(this.holder);
  }

  onDelivery(_holder: HolderId, epoch: number, position: number, message: Message, isRedelivered: boolean): void {
    if (this.isEnded || this.lagGuard?.discards(message)) return;
    this.client.deliveries.onDelivery(this, epoch, position, message, isRedelivered);
  }

  onCancelled(_holder: HolderId, reason: CancelReason): void {
    if (this.state !== 'active') return;
    const { connection } = this.client;
    this.state = 'subscribing';
    if (reason === 'failover') this.subscribe().catch((error: unknown) => connection.fail(error));
    else connection.fail(this.lost(reason));
  }

  onAckTimeout(_holder: HolderId, timeoutMs: number): void {
    this.client.fail(`a delivery was not acknowledged within ${timeoutMs} ms (consumer_timeout)`);
  }

  private get isEnded(): boolean {
    return this.state === 'cancelled' || this.state === 'released';
  }

  private askQueue(): Promise<QueueReply> {
    return new Promise((resolve) => {
      this.endAsking = resolve;
      const onQueueReply = (_queue: Queue, _token: number, reply: QueueReply): void => {
        // Deliveries can follow before the promise continues.
        if (reply.type === 'subscribed' && this.state === 'subscribing') this.activate();
        resolve(reply);
      };
      this.queue.subscribe(this.request, this, { onQueueReply }, 0);
    });
  }

  private activate(): void {
    this.state = 'active';
    this.announce(true);
    // After a failover, the queue may remember an earlier pause.
    if (!this.isFlowOpen) this.queue.setFlow(this.holder, true);
    this.isFlowOpen = true;
    this.updateFlow();
  }

  private end(state: 'cancelled' | 'released'): void {
    this.state = state;
    this.endAsking?.({ type: 'cancelled' });
    this.lagGuard?.setPaused(false);
    this.announce(false);
  }

  private announce(isCreated: boolean): void {
    if (isCreated === this.isAnnounced) return;
    this.isAnnounced = isCreated;
    const { events, identity } = this.client.broker;
    events.listener?.onConsumer(identity, this.queue.definition.name, this.request, isCreated);
  }

  private lost(reason: 'queue-deleted' | 'unavailable'): Refusal {
    const { name } = this.queue.definition;
    if (reason === 'unavailable') return new Refusal('unavailable', `queue '${name}' of the session is unavailable`);
    return new Refusal('not-found', `queue '${name}' of the session was deleted`);
  }
}
