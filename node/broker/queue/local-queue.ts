/**
 * A classic or quorum queue that this node leads. The two types differ only in their QueueTypeRules.
 *
 * This class handles the calls of clients (Queue) and of the topology (LiveQueue). Contents stores the messages,
 * Dispatcher delivers them, and Unsettled keeps them until settler.ts takes them back. requests.ts counts, purges and
 * deletes. The queue has no timer and knows no exchanges, permissions or protocols.
 *
 * A publish only appends the message; `flush` delivers it at the end of the turn. Every call that depends on the
 * number of ready messages delivers first, so clients cannot observe this delay.
 */

import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import type { Carry } from '../../../cluster/replicas/copies/leaderships.ts';
import { queueInvariant } from '../../../proto/base/invariant.ts';
import { queueText, resourceText } from '../../../proto/base/text/resource-text.ts';
import { TurnStage } from '../../../proto/base/time/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import type { LogBarrier, TiedLog } from '../../../storage/messages/message-store.ts';
import { Refusal } from '../base/refusal.ts';
import { QueueCounters } from '../meters/queue-counters.ts';
import { BoundPlanner } from './bound-planner.ts';
import { ackTimeoutOf } from './consumers/consumer-arguments.ts';
import { QueueConsumer, Scheduler } from './consumers/scheduler.ts';
import { type Holder, RETURNS_PER_TURN_MAX, Unsettled } from './consumers/unsettled.ts';
import { type GetQueue, Waiters } from './consumers/waiters.ts';
import { Contents } from './contents/contents.ts';
import type { Demand } from './contents/disk-traffic.ts';
import { isKept } from './contents/lists.ts';
import { Reservations } from './contents/reservations.ts';
import type { ContentsOwner, LogRequest } from './contents-owner.ts';
import type { QueueContext } from './context.ts';
import { ConsumerCapacity } from './delivery/capacity.ts';
import { CreditQuestions } from './delivery/credit-questions.ts';
import { Dispatcher } from './delivery/dispatcher.ts';
import { giveBackAll, release, returnSome, settle } from './delivery/settler.ts';
import { checkAccounts } from './inspection/accounts.ts';
import { type TakenStatus, takenStatus } from './inspection/backlog-figures.ts';
import { type BrowseRequest, Browser } from './inspection/browser.ts';
import { QueueInspector } from './inspection/inspector.ts';
import { consumersOf, type QueueParts, statusOf } from './inspection/queue-status.ts';
import { carryTransient } from './lifecycle/conversion.ts';
import { Lifetime, type LifetimeQueue } from './lifecycle/lifetime.ts';
import { QueueTimers, type TimedQueue } from './lifecycle/timers.ts';
import type { LedQueue } from './live-queue.ts';
import {
  type ConsumerSink,
  type ConsumerStatus,
  type CreditQuestion,
  type HolderId,
  type LossCheck,
  type Modification,
  PublishOutcome,
  type PublishSink,
  type Queue,
  type QueueReplySink,
  type QueueStatus,
  type ReleaseCause,
  type RemoveConditions,
  type RoomRequest,
  type SettleOutcome,
  type SubscribeRequest,
} from './queue.ts';
import { askAgain, barrier, counts, followsUncommitted, isGone, mustWait, purge, remove } from './requests.ts';
import { ReleasedMessages } from './requeue/released-messages.ts';
import { type EffectivePolicy, effectiveSettings, type QueueSettings } from './settings/arguments.ts';
import { canRefusePublishes } from './settings/can-refuse.ts';
import type { QueueTypeRules } from './settings/type-rules.ts';

/** The retries that have to stay in their lanes have no deadline, so their due times are checked at this interval. */
const OVERFULL_CHECK_MS = 1000;

export class LocalQueue implements LedQueue, ContentsOwner, LifetimeQueue, TimedQueue, GetQueue, QueueParts {
  readonly id: number;
  readonly isLed = true;
  definition: QueueDefinition;
  readonly counters = new QueueCounters();
  readonly turnStage = TurnStage.queues;
  readonly isDeferrable = true;
  isDirty = false;
  deadlineIndex = -1;
  deadlineAtMs = Number.POSITIVE_INFINITY;

  /** Null unless the queue is replicated. */
  readonly boundPlanner: BoundPlanner | null;
  readonly contents: Contents;
  readonly unsettled: Unsettled;
  readonly scheduler: Scheduler;
  readonly lifetime: Lifetime;
  lastActiveMs = 0;
  isDeleted = false;
  /** Lets the user of an internal queue reject publishes. Null for other queues. */
  admit: ((message: Message) => boolean) | null = null;
  /** Replaces this object when the queue gets replicas. It has the holders of this node. */
  successor: Queue | null = null;
  /**
   *   opening   a new leader collects the claims of its clients
   *   serving   the usual state, and the first one of a queue without a roster
   *   retired   the queue becomes replicated, and `successor` replaces this object. This state is final
   */
  state: 'opening' | 'serving' | 'retired' = 'serving';
  /** True while `waiters` has requests from `askAfterLetters`. */
  hasLetterQuestions = false;
  private readonly timers: QueueTimers;
  readonly waiters: Waiters;
  readonly released = new ReleasedMessages();
  private readonly capacity = new ConsumerCapacity();
  readonly context: QueueContext;
  readonly dispatcher: Dispatcher;
  /** Created when an operator first looks at the messages. */
  private browser: Browser | null = null;
  /** Created for the first question. */
  private creditQuestions: CreditQuestions | null = null;

  constructor(definition: QueueDefinition, policy: EffectivePolicy, context: QueueContext, typeRules: QueueTypeRules) {
    this.id = definition.id;
    this.definition = definition;
    this.context = context;
    const { deliveryBound, clock } = context;
    this.boundPlanner = deliveryBound === undefined ? null : new BoundPlanner(this, deliveryBound, clock.monotonicMs());
    this.contents = new Contents(this, definition, policy, context, typeRules, this.boundPlanner);
    this.unsettled = this.contents.pager.manage(new Unsettled());
    this.scheduler = new Scheduler(this.contents.settings.isSingleActive);
    this.scheduler.setReplacesActive(this.settings.behaviour.replacesActive);
    this.lifetime = new Lifetime(this, context);
    this.timers = new QueueTimers(this, context);
    this.waiters = new Waiters(this, context.deadlines);
    this.dispatcher = new Dispatcher(this, this.timers, context);
  }

  get settings(): QueueSettings {
    return this.contents.settings;
  }

  get readyCount(): number {
    return this.contents.lanes.count;
  }

  get readyBytes(): number {
    return this.contents.lanes.bytes;
  }

  get delayedCount(): number {
    return this.contents.waitingCount - this.readyCount;
  }

  get unsettledCount(): number {
    return this.unsettled.count + this.contents.inTransit.count - this.contents.pendingDeadLetters.stranded.count;
  }

  get consumerCount(): number {
    return this.scheduler.count;
  }

  get localLog(): TiedLog | null {
    return this.isOpening || this.isDeleted || this.contents.intake.hasWaitingPublishes ? null : this.contents.log;
  }

  get workText(): string {
    return `the delivery, expiry or return of messages of ${queueText(this.definition)}`;
  }

  get consumerCapacity(): number {
    return this.capacity.value;
  }

  onViolation(text: string): void {
    this.context.owner.onViolation(this, text);
  }

  // Topology

  start(): void {
    this.touch();
  }

  onDefinition(definition: QueueDefinition, policy: EffectivePolicy): void {
    if (this.definition.isPaused !== definition.isPaused) this.touch(); // x-expires starts again after a pause
    this.definition = definition;
    const { consumerTimeoutMs } = this.settings;
    this.contents.configure(effectiveSettings(definition, policy), policy);
    this.dispatcher.configure();
    if (this.settings.consumerTimeoutMs !== consumerTimeoutMs) this.timers.changeTimeouts();
    this.scheduler.setReplacesActive(this.settings.behaviour.replacesActive);
    this.wake();
  }

  touch(isDeclared = false): void {
    if (isDeclared) this.lifetime.onDeclared();
    this.lifetime.use(this.context.clock.monotonicMs(), this.scheduler.count > 0);
    this.wake();
  }

  onDeleted(): void {
    if (this.isDeleted) return;
    this.isDeleted = true;
    this.lifetime.endPostponement();
    this.contents.meters.onDrop(this, this.lifetime.dropName, this.contents.total(isKept));
    this.stopWork();
    this.waiters.endAll('gone');
    this.contents.remove();
    for (const consumer of [...this.scheduler.all()]) {
      this.scheduler.remove(consumer.request.holder);
      consumer.sink.onCancelled(consumer.request.holder, 'queue-deleted');
    }
    this.lifetime.onDeleted();
  }

  // Replication

  /** While true, the queue delivers and expires nothing. */
  get isOpening(): boolean {
    return this.state !== 'serving';
  }

  get mayDeliver(): boolean {
    return this.boundPlanner?.mayDeliver ?? true;
  }

  isDeleting(): boolean {
    return this.lifetime.isEnding;
  }

  probe(barrier: LogBarrier): void {
    this.boundPlanner?.probe(barrier);
  }

  /** Accepts messages and consumers, but delivers nothing until `startServing`. Call it before `start`. */
  beginOpening(): void {
    this.state = 'opening';
  }

  /** Assigns a message to the holder that received it from the previous leader. */
  claim(holder: HolderId, item: QueuedMessage): void {
    queueInvariant(this, this.isOpening, 'claims precede the first delivery (rule derived-slots)');
    const held = this.unsettled.holder(holder) ?? this.unsettled.open(holder, null, 0);
    this.contents.groups?.claim(item);
    item.message = null;
    this.contents.claim(item);
    this.dispatcher.hold(held, item, held.consumer?.request.isAutoAck === true);
    if (held.consumer !== null) this.scheduler.onClaim(held.consumer);
  }

  /** Starts deliveries after all claims were made. */
  startServing(): void {
    this.state = 'serving';
    this.wake();
  }

  /**
   * Closes this object because the queue becomes replicated, which needs another kind of log. Further calls are
   * answered `moved`.
   * @param done called when all publishes are stored and answered, so that the log can be closed
   */
  closeForReplication(done: () => void, carry: Carry): void {
    this.state = 'retired';
    for (const consumer of [...this.scheduler.all()]) {
      this.scheduler.remove(consumer.request.holder);
      this.dispatcher.shareWait?.stopped.delete(consumer);
      consumer.sink.onCancelled(consumer.request.holder, 'failover');
    }
    const end = (): void => {
      this.waiters.endAll('moved');
      this.stopLeading();
      done();
    };
    if (this.released.isRequeuing) returnSome(this, Number.POSITIVE_INFINITY);
    carryTransient(this.contents, carry, end);
  }

  /** Ends this node's leadership. Clients are not informed: their nodes switch to the next leader. */
  stopLeading(): void {
    this.lifetime.endPostponement();
    if (this.isDeleted) return;
    this.isDeleted = true;
    this.stopWork();
    this.waiters.stopLeading();
    this.contents.stopLeading();
  }

  private stopWork(): void {
    this.contents.meters.onQueueEnd(this);
    this.timers.stop();
    this.browser?.end();
    this.dispatcher.large?.forget();
    this.dispatcher.shareWait?.leave();
  }

  // Publishing and consuming

  publish(message: Message, sink: PublishSink, token: number): PublishOutcome {
    if (this.state === 'retired') return PublishOutcome.moved;
    if (this.isDeleted) return PublishOutcome.gone;
    if (this.admit !== null && !message.isRestored && !this.admit(message)) return PublishOutcome.rejected;
    if (!this.isDirty) this.wake();
    this.counters.publish++;
    const outcome = this.contents.intake.publish(message, sink, token);
    if (outcome === PublishOutcome.rejected) {
      queueInvariant(this, canRefusePublishes(this.settings), '`canRefusePublishes` names each reason for a refusal');
    }
    return outcome;
  }

  reserve(request: RoomRequest, sink: QueueReplySink, token: number): void {
    if (isGone(this, sink, token)) return;
    const { eviction } = this.contents;
    eviction.reservations ??= new Reservations(eviction, this, this.context);
    eviction.reservations.add(request, sink, token);
  }

  subscribe(request: SubscribeRequest, consumer: ConsumerSink, sink: QueueReplySink, token: number): void {
    if (isGone(this, sink, token)) return;
    const again = (): void => this.subscribe(request, consumer, sink, token);
    if (this.lifetime.isEnding && askAgain(this, sink, token, again, request.holder)) return;
    if (!this.scheduler.canSubscribe(request.isExclusive)) {
      const refusal = new Refusal(
        'access-refused',
        `${resourceText('queue', this.definition.name, this.definition.vhost)} in exclusive use`,
      );
      sink.onQueueReply(this, token, { type: 'refused', refusal });
      return;
    }
    const implicitPrefetch = isInternalQueue(this.definition) ? 0 : this.contents.typeRules.implicitPrefetch;
    const subscription = new QueueConsumer(request, consumer, implicitPrefetch);
    subscription.hadRoomAtMs = this.context.clock.monotonicMs();
    if (!request.isAutoAck) this.unsettled.open(request.holder, subscription, ackTimeoutOf(request, this.settings));
    else if (consumer.settlesOnArrival !== undefined) this.unsettled.open(request.holder, subscription, 0);
    this.scheduler.add(subscription);
    if (this.isOpening && request.wasActive === true) this.scheduler.restore(subscription);
    this.touch();
    sink.onQueueReply(this, token, { type: 'subscribed' });
  }

  cancel(holder: HolderId, sink: QueueReplySink, token: number): void {
    if (isGone(this, sink, token)) return;
    // The consumer of a classic queue gets such messages soon, even if a mirror is away (rule lone-progress).
    const expectsMore = this.contents.intake.canReleaseUncommitted && this.scheduler.get(holder)?.isFree === true;
    const isEarly = mustWait(this) || (expectsMore && followsUncommitted(this));
    if (isEarly && askAgain(this, sink, token, () => this.cancel(holder, sink, token), holder)) return;
    this.dispatcher.dispatchAndExpire(); // messages published before the cancel are delivered first
    const consumer = this.scheduler.remove(holder);
    if (consumer !== null) {
      this.unsettled.endSubscription(holder);
      this.boundPlanner?.onUse(this.context.clock.monotonicMs());
      this.afterConsumer(consumer);
    }
    this.lifetime.whenSettled(sink, () => sink.onQueueReply(this, token, { type: 'cancelled' }));
  }

  setFlow(holder: HolderId, isOpen: boolean): void {
    const consumer = this.scheduler.get(holder);
    if (consumer === null) return;
    if (!isOpen && consumer.canTake) consumer.hadRoomAtMs = Math.ceil(this.context.clock.monotonicMs());
    consumer.isOpen = isOpen;
    if (this.scheduler.update(consumer)) this.wake();
  }

  setCredit(holder: HolderId, limit: number, question: CreditQuestion | null): void {
    const consumer = this.scheduler.get(holder);
    if (consumer === null) return;
    if (question !== null) this.creditQuestions ??= new CreditQuestions(this, this.dispatcher, this.timers);
    if (question?.until !== undefined) consumer.limitImplicitly(this.contents.typeRules.implicitPrefetch);
    this.creditQuestions?.set(consumer, question);
    if (consumer.credit && limit <= consumer.deliveredCount) consumer.hadRoomAtMs = this.context.clock.monotonicMs();
    if (this.scheduler.setLimit(consumer, limit) || question !== null) this.wake();
  }

  get(holder: HolderId, isAutoAck: boolean, sink: QueueReplySink, token: number): void {
    if (isGone(this, sink, token)) return;
    // Even a slow commit is awaited, if the answer would otherwise be `empty`.
    const isEarly = mustWait(this) || (this.readyCount === 0 && followsUncommitted(this));
    if (isEarly && askAgain(this, sink, token, () => this.get(holder, isAutoAck, sink, token), holder)) return;
    this.touch();
    if (this.waiters.hasGets || !this.tryGet(holder, isAutoAck, sink, token)) {
      this.waiters.addGet(holder, isAutoAck, sink, token);
    }
  }

  tryGet(holder: HolderId, isAutoAck: boolean, sink: QueueReplySink, token: number): boolean {
    return this.dispatcher.tryGet(holder, isAutoAck, sink, token);
  }

  dispatch(): boolean {
    return this.dispatcher.dispatch();
  }

  allowsDelivery(item: QueuedMessage): boolean {
    return this.dispatcher.allowsDelivery(item);
  }

  // Settling

  settle(holder: HolderId, epoch: number, position: number, outcome: SettleOutcome, change?: Modification): void {
    const held = this.unsettled.holder(holder);
    if (held === null) this.successor?.settle(holder, epoch, position, outcome, change);
    else settle(this, held, epoch, position, outcome, change);
  }

  announceAck(holder: HolderId, epoch: number, position: number): void {
    this.successor?.announceAck?.(holder, epoch, position);
    if (this.settings.isDeduplicated) this.contents.deduplication?.announceAck(position);
  }

  release(holder: HolderId, cause: ReleaseCause = 'abandoned'): void {
    this.successor?.release(holder, cause);
    if (this.isDeleted) return;
    const consumer = this.scheduler.remove(holder);
    this.waiters.dropGets(holder);
    const held = this.unsettled.holder(holder);
    if (held !== null) release(this, held, consumer?.request ?? null, cause);
    if (consumer !== null) this.afterConsumer(consumer);
  }

  giveBackAll(held: Holder): void {
    giveBackAll(this, held);
  }

  // Turn and time

  /** Schedules `flush` for the end of this turn. */
  wake(): void {
    if (this.isDirty || this.isDeleted) return;
    this.contents.timeMs = this.context.messageTime.nowMs();
    this.context.turn.markDirty(this);
  }

  flush(): void {
    if (this.isDeleted || this.isOpening) return;
    const { contents } = this;
    contents.timeMs = this.context.messageTime.nowMs();
    if (this.released.isRequeuing) returnSome(this, RETURNS_PER_TURN_MAX);
    contents.reportShare();
    if (contents.delayed?.advance(contents.timeMs) === true) this.wake();
    if (contents.schedule !== null) this.wakeIn(contents.schedule.advance());
    contents.groups?.beginTurn(this.unsettled, this.released.isRequeuing);
    this.waiters.serveGets();
    if (this.dispatch()) contents.eviction.offered();
    contents.endTurn();
    if (this.hasLetterQuestions && !contents.eviction.isFindingLetters) {
      this.hasLetterQuestions = false;
      this.waiters.askAtEnd();
    }
    this.browser?.step();
    const nowMs = this.context.clock.monotonicMs();
    if (this.boundPlanner !== null) this.timers.wakeAt(this.boundPlanner.plan(nowMs));
    this.creditQuestions?.answer(nowMs);
    this.dispatcher.reviewLarge();
    const isFree = this.scheduler.isAnyFree;
    contents.traffic.balance(nowMs, this.demand(isFree));
    contents.reportShare();
    this.dispatcher.reviewShare();
    if (contents.delayed?.isOverfull === true) this.timers.wakeAt(nowMs + OVERFULL_CHECK_MS);
    this.capacity.sample(nowMs, isFree);
    this.lastActiveMs = nowMs;
    this.timers.setDeadline(nowMs, contents.timeMs);
    checkAccounts(this);
  }

  private wakeIn(ms: number): void {
    if (ms === 0) this.wake();
    else this.timers.wakeAt(this.context.clock.monotonicMs() + ms);
  }

  private demand(isFree: boolean): Demand {
    if (this.dispatcher.large?.state === 'waiting') return 'busy';
    if (this.waiters.hasGets) return 'waiting';
    if (!isFree) return this.scheduler.count > 0 ? 'busy' : 'none';
    const { lanes, eviction } = this.contents;
    if (lanes.bytes <= lanes.firstBytesMax) return 'waiting'; // the two differ only for large messages
    const isOpen = this.dispatcher.isOpenFor(this.scheduler.nextAutoAck() !== null);
    return isOpen && eviction.expectsReady ? 'waiting' : 'held-back';
  }

  advance(monotonicMs: number): void {
    if (this.isDeleted || this.isOpening) return;
    this.timers.advance(monotonicMs);
    this.lifetime.advance(monotonicMs, this.settings.expiresMs, this.definition.isAutoDelete);
    this.wake();
  }

  get isSendingDeadLetters(): boolean {
    return this.contents.pendingDeadLetters.isSending && !this.isHoldingDeadLetters;
  }

  get isHoldingDeadLetters(): boolean {
    return this.contents.pendingDeadLetters.isHolding;
  }

  whenDeadLettersSent(): Promise<void> | null {
    return this.isSendingDeadLetters ? new Promise((resolve) => this.lifetime.afterDeadLetters(resolve)) : null;
  }

  hasDeadLettersDue(timeMs: number, expiresMs: number): boolean {
    if (this.settings.deadLetterExchange === null) return this.isHoldingDeadLetters;
    return this.released.isRequeuing || this.contents.eviction.hasDeadLettersDue(timeMs, expiresMs);
  }

  // Requests

  counts(sink: QueueReplySink, token: number): void {
    counts(this, sink, token);
  }

  purge(sink: QueueReplySink, token: number, check?: LossCheck): void {
    purge(this, sink, token, check);
  }

  remove(conditions: RemoveConditions, sink: QueueReplySink, token: number): void {
    remove(this, conditions, sink, token);
  }

  barrier(sink: QueueReplySink, token: number): void {
    barrier(this, sink, token);
  }

  /** Reads a slice of the ready messages, or of the log. This does not count as use of the queue for x-expires. */
  browse(request: BrowseRequest | LogRequest): void {
    if (this.isDeleted) {
      request.done(null);
      return;
    }
    this.browser ??= new Browser(this.contents, this);
    this.browser.add(request);
  }

  /** The only way to the contents for code outside this folder. It has no state, so the queue does not keep it. */
  get inspector(): QueueInspector {
    return new QueueInspector(this);
  }

  heldMs({ deliveredAtMs }: QueuedMessage): number {
    return this.context.clock.monotonicMs() - deliveredAtMs;
  }

  status(): QueueStatus {
    const { clock, messageTime } = this.context;
    return statusOf(this, clock.monotonicMs(), messageTime.nowMs(), clock.wallMs());
  }

  consumers(): readonly ConsumerStatus[] {
    return consumersOf(this, this.context.clock.monotonicMs(), this.context.messageTime.nowMs());
  }

  taken(): TakenStatus | null {
    return takenStatus(this, this.context.clock.monotonicMs());
  }

  /** Called when a consumer has ended. Deletes an auto-delete queue after its last consumer. */
  private afterConsumer(consumer: QueueConsumer): void {
    this.dispatcher.shareWait?.stopped.delete(consumer);
    this.touch();
    if (this.definition.isAutoDelete && this.scheduler.count === 0) this.lifetime.endUnused();
  }
}
