/**
 * One consumer of one queue, independent of the protocol. It subscribes again when the queue's leader moves, passes on
 * back-pressure, and reports the consumer to the event exchange.
 *
 * A protocol extends this class. The queue calls its `onDelivery` directly, so a delivery has no additional cost. The
 * protocol must call `release` in the end, also after `subscribe` has failed and after `onLost`.
 */
import type { Message } from '../../../proto/entry/message.ts';
import { delay, type Timers } from '../../base/timers.ts';
import type {
  CancelReason,
  ConsumerSink,
  HolderId,
  Queue,
  QueueReply,
  SettleOutcome,
  SubscribeRequest,
} from '../../broker/queue/queue.ts';
import { Refusal } from '../../broker/refusal.ts';
import type { Session } from '../../broker/session.ts';
import { CHANNEL_NUMBER } from '../connection-status.ts';
import type { FrontEndContext } from '../front-end-context.ts';
import { MOVED_RETRIES_MAX, MOVED_RETRY_MS } from './ask-queue.ts';

const DEFAULTS = { isCancelledOnFailover: false, isExclusive: false, priority: 0 };

export type SubscriptionContext = Pick<FrontEndContext, 'broker' | 'timers'>;
export type OwnRequest = Omit<SubscribeRequest, 'holder' | 'description' | keyof typeof DEFAULTS> &
  Partial<Pick<SubscribeRequest, 'priority' | 'description'>>;

export abstract class QueueSubscription implements ConsumerSink {
  readonly session: Session;
  readonly request: SubscribeRequest;
  readonly holder: HolderId;
  queue: Queue;
  state: 'subscribing' | 'active' | 'cancelled' | 'released' = 'subscribing';
  private readonly timers: Timers;
  private isFlowOpen = true;
  private isAnnounced = false;
  /** Ends the wait in `subscribe`. It is needed because a queue may never answer a holder that was released. */
  private endAsking: ((reply: QueueReply) => void) | null = null;

  constructor(node: SubscriptionContext, session: Session, queue: Queue, own: OwnRequest) {
    const { connectionName, user } = session.identity;
    const description = { connectionName, channelNumber: CHANNEL_NUMBER, user, arguments: {} };
    this.session = session;
    this.timers = node.timers;
    this.queue = queue;
    this.holder = node.broker.nextHolderId();
    this.request = { holder: this.holder, ...DEFAULTS, description, ...own };
  }

  /** Hot path. Deliveries can arrive before `subscribe` resolves, during a pause, and when `isEnded` is true. */
  abstract onDelivery(
    holder: HolderId,
    epoch: number,
    position: number,
    message: Message,
    isRedelivered: boolean,
    deliveryCount: number,
  ): void;

  abstract onAckTimeout(holder: HolderId, timeoutMs: number): void;

  /** Called when an active subscription cannot continue. `error` is a Refusal, unless there is a bug. */
  protected abstract onLost(error: unknown): void;

  /** Returns whether the queue may deliver. Called by `updateFlow`, and after each successful subscription. */
  protected abstract wantsDeliveries(): boolean;

  get isEnded(): boolean {
    return this.state === 'cancelled' || this.state === 'released';
  }

  /**
   * Subscribes to the queue. Also resolves if the subscription is cancelled or released meanwhile.
   * @throws Refusal
   */
  async subscribe(): Promise<void> {
    for (let attempt = 1; this.state === 'subscribing'; attempt++) {
      const queue = this.session.findAgain(this.queue);
      // A new queue with the same name is another queue.
      if (queue?.id !== this.queue.id) throw this.lost('queue-deleted');
      this.queue = queue;
      const reply = await this.askQueue();
      this.endAsking = null;
      if (this.state !== 'subscribing') return;
      if (reply.type === 'refused') throw reply.refusal;
      if (reply.type === 'gone') throw this.lost('queue-deleted');
      if (attempt === MOVED_RETRIES_MAX) throw this.lost('unavailable');
      await delay(this.timers, MOVED_RETRY_MS);
    }
  }

  /** Pauses or resumes the queue. Call it when the result of `wantsDeliveries` may have changed. */
  updateFlow(): void {
    if (this.state !== 'active') return;
    const isFlowOpen = this.wantsDeliveries();
    if (isFlowOpen === this.isFlowOpen) return;
    this.isFlowOpen = isFlowOpen;
    this.queue.setFlow(this.holder, isFlowOpen);
  }

  settle(epoch: number, position: number, outcome: SettleOutcome): void {
    if (!this.request.isAutoAck) this.queue.settle(this.holder, epoch, position, outcome);
  }

  /**
   * Ends the subscription. Held deliveries can still be settled.
   * @param onCancelled called after the last delivery, unless `release` is called first
   */
  cancel(onCancelled?: () => void): void {
    this.end('cancelled');
    this.queue.cancel(this.holder, { onQueueReply: () => onCancelled?.() }, 0);
  }

  /** Ends the subscription and requeues the unsettled deliveries. */
  release(): void {
    this.end('released');
    this.queue.release(this.holder);
  }

  onCancelled(_holder: HolderId, reason: CancelReason): void {
    if (this.state !== 'active') return;
    this.state = 'subscribing';
    if (reason === 'failover') this.subscribe().catch((error: unknown) => this.onLost(error));
    else this.onLost(this.lost(reason));
  }

  /** Returns the queue as error messages name it. */
  protected describeQueue(): string {
    return `queue '${this.queue.definition.name}' in vhost '${this.session.identity.vhost}'`;
  }

  /** Called by `cancel` and `release`. */
  protected end(state: 'cancelled' | 'released'): void {
    this.state = state;
    this.endAsking?.({ type: 'cancelled' });
    this.announce(false);
  }

  private askQueue(): Promise<QueueReply> {
    return new Promise((resolve) => {
      this.endAsking = resolve;
      const onQueueReply = (_queue: Queue, _token: number, reply: QueueReply): void => {
        // Activate now, because deliveries can arrive before the code that awaits the promise runs.
        if (reply.type === 'subscribed' && this.state === 'subscribing') this.activate();
        resolve(reply);
      };
      this.queue.subscribe(this.request, this, { onQueueReply }, 0);
    });
  }

  /** Called each time the queue accepts `subscribe`. */
  protected activate(): void {
    this.state = 'active';
    this.announce(true);
    // After a failover, the queue may remember an earlier pause.
    if (!this.isFlowOpen) this.queue.setFlow(this.holder, true);
    this.isFlowOpen = true;
    this.updateFlow();
  }

  private announce(isCreated: boolean): void {
    if (isCreated === this.isAnnounced) return;
    this.isAnnounced = isCreated;
    const { events, identity } = this.session;
    events.listener?.onConsumer(identity, this.queue.definition.name, this.request, isCreated);
  }

  private lost(reason: CancelReason): Refusal {
    const queue = this.describeQueue();
    if (reason === 'queue-deleted') return new Refusal('not-found', `${queue} was deleted`);
    return new Refusal('unavailable', `${queue} is unavailable`);
  }
}
