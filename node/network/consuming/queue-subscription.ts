/**
 * One consumer of one queue, independent of the protocol. It subscribes again when the queue's leader moves, passes on
 * back-pressure, and reports the consumer to the event exchange.
 *
 * A protocol extends this class. The queue calls its `onDelivery` directly, or through a `GuardedSink`. The
 * protocol must call `release` in the end, also after `subscribe` has failed and after `onLost`.
 */

import { shortList } from '../../../proto/base/collections/short-lists.ts';
import { resourceText } from '../../../proto/base/text/resource-text.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { LARGE_BYTES } from '../../broker/base/loans.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import type { Reader, Session, Waiter } from '../../broker/front-end/session.ts';
import type {
  CancelReason,
  ConsumerSink,
  HolderId,
  Queue,
  QueueReplySink,
  ReleaseCause,
  SettleOutcome,
  SubscribeRequest,
} from '../../broker/queue/queue.ts';
import { CHANNEL_NUMBER } from '../connection-status.ts';
import type { FrontEndContext } from '../front-end-context.ts';
import { GuardedSink } from './guarded-sink.ts';
import { LeaderAsker, type LeaderQuestion } from './leader-asker.ts';

const DEFAULTS = { isCancelledOnFailover: false, isExclusive: false, priority: 0 };

export type SubscriptionContext = Pick<FrontEndContext, 'broker' | 'timers'>;
export type OwnRequest = Omit<SubscribeRequest, 'holder' | 'description' | keyof typeof DEFAULTS> &
  Partial<Pick<SubscribeRequest, 'description' | keyof typeof DEFAULTS>>;

export abstract class QueueSubscription implements ConsumerSink, LeaderQuestion, Reader, Waiter {
  readonly session: Session;
  readonly request: SubscribeRequest;
  readonly holder: HolderId;
  queue: Queue;
  state: 'subscribing' | 'active' | 'cancelled' | 'released' = 'subscribing';
  /** True in the states `cancelled` and `released`. It is a field because deliveries read it. */
  isEnded = false;
  /** Null unless a login server decides about the rights. */
  readonly guarded: GuardedSink | null;
  private readonly services: SubscriptionContext;
  /** Ends the loans of `keepWhilePaused`. */
  private readonly loans = shortList<() => void>();
  private isFlowOpen = true;
  private isAnnounced = false;
  /** Ends the wait for the leader. It is needed because a queue may never answer a holder that was released. */
  private endAsking: (() => void) | null = null;
  /** A cancel that has overtaken the answer of the leader. For example, the metadata reports a deletion first. */
  private earlyCancel: CancelReason | null = null;

  constructor(node: SubscriptionContext, session: Session, queue: Queue, own: OwnRequest) {
    const { connectionName, user } = session.identity;
    const description = { connectionName, channelNumber: CHANNEL_NUMBER, user, arguments: {} };
    this.session = session;
    this.services = node;
    this.queue = queue;
    this.holder = node.broker.nextHolderId();
    this.request = { holder: this.holder, ...DEFAULTS, description, ...own };
    session.watch.readers.add(this);
    this.guarded = GuardedSink.of(this);
  }

  get waitsForLeader(): boolean {
    return true;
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

  /**
   * Subscribes to the queue. Also resolves if the subscription is cancelled or released meanwhile.
   * @throws Refusal
   */
  subscribe(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.isEnded) resolve();
      else this.askLeader(reject, resolve);
    });
  }

  /** Makes one attempt to subscribe. A protocol with its own `LeaderAsker` uses this and `onSubscribed`. */
  ask(queue: Queue, sink: QueueReplySink, token: number): void {
    this.queue = queue;
    this.earlyCancel = null;
    queue.subscribe(this.request, this.guarded ?? this, sink, token);
  }

  /** Call it inside the answer `subscribed`, because deliveries can follow immediately. */
  onSubscribed(): void {
    this.activate();
    if (this.earlyCancel !== null) this.onCancelled(this.holder, this.earlyCancel);
  }

  /**
   * Pauses or resumes the queue. Call it when the result of `wantsDeliveries` may have changed.
   * @param isWanted that result, if the caller knows it
   */
  updateFlow(isWanted?: boolean): void {
    if (this.state !== 'active') return;
    const isFlowOpen = (isWanted ?? this.wantsDeliveries()) && this.guarded?.isHolding !== true;
    if (isFlowOpen === this.isFlowOpen) return;
    this.isFlowOpen = isFlowOpen;
    if (isFlowOpen) this.endLoans();
    this.queue.setFlow(this.holder, isFlowOpen);
  }

  /** Counts a large message that waits outside an `Outbox`, if it has paused the queue. Hot path. */
  protected keepWhilePaused(message: Message): void {
    if (message.bodyBytes <= LARGE_BYTES || this.isFlowOpen || this.isEnded) return;
    this.loans.push(this.services.broker.output.keep(this.session.identity, message));
  }

  private endLoans(): void {
    while (this.loans.length > 0) this.loans.pop()!();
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
    this.guarded?.close();
  }

  /** Ends the subscription and requeues the unsettled deliveries. */
  release(cause: ReleaseCause = this.session.releaseCause): void {
    this.end('released');
    this.queue.release(this.holder, cause);
    this.guarded?.close();
  }

  onCancelled(_holder: HolderId, reason: CancelReason, refusal?: Refusal): void {
    if (this.state === 'subscribing') this.earlyCancel = reason;
    if (this.state !== 'active') return;
    this.state = 'subscribing';
    if (refusal !== undefined) this.onRefused(refusal);
    else if (reason === 'failover' && !this.request.isCancelledOnFailover)
      this.askLeader((error) => this.onLost(error));
    else {
      if (reason === 'queue-deleted') this.onQueueDeleted();
      if (!this.isEnded) this.onLost(this.lost(reason));
    }
  }

  /** May close the connection. Called before `onLost`, because a library forgets a cancelled consumer. */
  protected onQueueDeleted(): void {
    this.session.watch.onQueueDeleted(this.queue.definition);
  }

  reads(): ReturnType<Reader['reads']> {
    return [this.queue.definition];
  }

  onRightWithdrawn(refusal: Refusal): void {
    this.onRefused(refusal);
  }

  /** Like `onLost`, if the client must learn the reason. */
  protected onRefused(refusal: Refusal): void {
    this.onLost(refusal);
  }

  waitingFor(isServedElsewhere: (queue: Queue) => boolean): number | null {
    return isServedElsewhere(this.queue) ? 0 : null;
  }

  /** Returns the queue as error messages name it. */
  protected describeQueue(): string {
    return resourceText('queue', this.queue.definition.name, this.session.identity.vhost);
  }

  /** Called by `cancel` and `release`. */
  protected end(state: 'cancelled' | 'released'): void {
    this.state = state;
    this.isEnded = true;
    this.session.watch.waiters.delete(this);
    this.session.watch.readers.delete(this);
    this.endAsking?.();
    this.endLoans();
    this.announce(false);
  }

  private askLeader(onRefused: (refusal: Refusal) => void, onDone?: () => void): void {
    const asker = new LeaderAsker(this.session, this.services.timers, (reply) => {
      this.endAsking = null;
      if (reply.type === 'subscribed') {
        this.onSubscribed();
        onDone?.();
      } else onRefused(reply.type === 'refused' ? reply.refusal : this.lost('queue-deleted'));
    });
    this.endAsking = () => {
      asker.stop();
      onDone?.();
    };
    asker.findAndAsk(this);
  }

  /** Called each time the queue accepts `subscribe`. */
  protected activate(): void {
    this.state = 'active';
    this.session.watch.waiters.add(this);
    this.announce(true);
    // After a failover, the queue may remember an earlier pause.
    if (!this.isFlowOpen) this.queue.setFlow(this.holder, true);
    this.isFlowOpen = true;
    this.updateFlow();
    if (this.isFlowOpen) this.endLoans();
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
