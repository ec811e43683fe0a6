/**
 * Delivers the ready messages of a queue to its consumers and to basic.get, and
 * records each delivery as unsettled.
 *
 * The throttle decides when, the scheduler chooses the consumer, and Contents chooses
 * the message. This is the hot path of consuming: it allocates nothing per delivery.
 */
import { isInternalQueue } from '../../../../cluster/metadata/internal-queue.ts';
import { invariant, isChecking } from '../../../../proto/base/invariant.ts';
import { type QueuedMessage, StoreState } from '../../../../proto/entry/queued-message.ts';
import { ENTRY_BYTES } from '../../base/limits.ts';
import { LARGE_BYTES } from '../../base/loans.ts';
import { Refusal } from '../../base/refusal.ts';
import { RESERVE_SHARE } from '../../base/shares.ts';
import type { QueueCounters } from '../../meters/queue-counters.ts';
import type { QueueConsumer, Scheduler } from '../consumers/scheduler.ts';
import type { Holder, Unsettled } from '../consumers/unsettled.ts';
import type { Waiters } from '../consumers/waiters.ts';
import type { Contents } from '../contents/contents.ts';
import type { QueueContext } from '../context.ts';
import type { QueueTimers } from '../lifecycle/timers.ts';
import { isUncommitted } from '../publishes/ready-after-commit.ts';
import type { HolderId, Queue, QueueReplySink, ReleaseCause } from '../queue.ts';
import type { CountedReturns, ReleasedMessages } from '../requeue/released-messages.ts';
import { hasRetriesOrGroups } from '../settings/work-settings.ts';
import { CrashSuspects } from './crash-suspects.ts';
import { LargeDeliveries } from './large-deliveries.ts';
import { ShareWait } from './share-wait.ts';
import { DeliveryThrottle } from './throttle.ts';

/** Maximum number of deliveries in one dispatch. The rest follows in the next turn. */
const DELIVERIES_PER_TURN_MAX = 4096;

export interface DispatchedQueue extends Queue {
  readonly contents: Contents;
  readonly scheduler: Scheduler;
  readonly unsettled: Unsettled;
  readonly released: ReleasedMessages;
  readonly waiters: Waiters;
  readonly isOpening: boolean;
  readonly readyCount: number;
  wake(): void;
}

export class Dispatcher {
  private readonly queue: DispatchedQueue;
  private readonly contents: Contents;
  private readonly scheduler: Scheduler;
  private readonly unsettled: Unsettled;
  private readonly counters: QueueCounters;
  private readonly timers: QueueTimers;
  private readonly context: QueueContext;
  /** Null unless the queue is paused, or limits its rate or its unsettled messages. */
  throttle: DeliveryThrottle | null = null;
  /** Null until the account refuses a part of this queue. */
  shareWait: ShareWait | null = null;
  /** Null until a worker crashes. */
  crashSuspects: CrashSuspects | null = null;
  /** Null until the next message is a large one. */
  large: LargeDeliveries | null = null;
  /** The consumer for which a message is being taken. Null for basic.get. */
  private taker: QueueConsumer | null = null;
  private isDispatching = false;
  private handOverMs = 0; // time of this dispatch; an integer, so storing it allocates nothing

  constructor(queue: DispatchedQueue, timers: QueueTimers, context: QueueContext) {
    this.queue = queue;
    this.contents = queue.contents;
    this.scheduler = queue.scheduler;
    this.unsettled = queue.unsettled;
    this.counters = queue.counters;
    this.timers = timers;
    this.context = context;
    this.configure();
    if (queue.definition.epoch > 1) this.throttle?.dropTokens();
  }

  /** Call it after a change of the definition or the settings. */
  configure(): void {
    const { definition } = this.queue;
    const { settings } = this.contents;
    if (DeliveryThrottle.isNeeded(definition, settings))
      this.throttle ??= new DeliveryThrottle(this.unsettled, this.timers, this.context.clock);
    else this.throttle = null;
    this.throttle?.configure(definition, settings);
  }

  /**
   * Returns the messages whose return counts, while the holder still has them. In a queue with retries or groups, a
   * message that was only held has not failed. Other queues count as RabbitMQ does.
   */
  countedReturnsOf(holder: Holder, cause: ReleaseCause): CountedReturns {
    const { settings } = this.contents;
    if (holder.items.size === 0 || !hasRetriesOrGroups(settings)) return 'all';
    if (cause === 'closed') this.crashSuspects?.onClose(holder);
    if (cause === 'closed' || cause === 'spared') return null;
    if (settings.deliveryLimit === null) return 'all';
    if (cause === 'revoked') return holder.items.values().next().value ?? null; // the oldest delivery has timed out
    this.crashSuspects ??= new CrashSuspects(this.queue, this.timers, this.context.clock, () => this.takeNext());
    return this.crashSuspects.onCrash(holder);
  }

  /** Returns whether the throttle lets a delivery pass now. Requests do not wait for it. */
  isOpenFor(isAutoAck: boolean): boolean {
    return this.throttle === null || this.throttle.allows(isAutoAck);
  }

  /** Returns whether a consumer would get a ready message now, apart from its credit and its flow. */
  wouldServe(consumer: QueueConsumer): boolean {
    if (!this.scheduler.isActive(consumer) || consumer.unsettledCount >= consumer.unsettledMax) return false;
    if (this.waitsForOtherHolders() || !this.isOpenFor(false) || this.large?.isLateFor(consumer)) return false;
    return this.crashSuspects?.admits(consumer.request.description.connectionName) !== false;
  }

  tryGet(holder: HolderId, isAutoAck: boolean, sink: QueueReplySink, token: number): boolean {
    const { boundPlanner } = this.contents;
    if (this.queue.released.isRequeuing || boundPlanner?.mayDeliver === false) return false;
    if (this.contents.waitingCount > 0) boundPlanner?.onUse(this.context.clock.monotonicMs());
    const heldCount = this.unsettled.holder(holder)?.items.size ?? 0;
    const isShort = !isAutoAck && !this.mayHold(heldCount, true);
    // A client that has filled the account itself must not take its queue for empty. Any other one is only slowed down.
    if (isShort && heldCount * ENTRY_BYTES > RESERVE_SHARE * this.context.limits.sharedBytesMax) {
      const text = `${heldCount} deliveries are not acknowledged, and the queue's node has no memory for more`;
      sink.onQueueReply(this.queue, token, { type: 'refused', refusal: new Refusal('precondition-failed', text) });
      return true;
    }
    this.dispatchAndExpire();
    const crashSuspects = isAutoAck ? null : this.crashSuspects;
    crashSuspects?.advance();
    const isOpen = !isShort && this.isOpenFor(isAutoAck) && crashSuspects?.admits(holder) !== false;
    const item = isOpen ? this.take(null, crashSuspects) : null;
    if (item === null) {
      if (isOpen && this.contents.eviction.expectsReady) return false;
      this.counters.getEmpty++;
      sink.onQueueReply(this.queue, token, { type: 'empty' });
      return true;
    }
    if (isChecking) this.checkDelivery(item, null);
    const { epoch, position, isRedelivered } = item;
    const message = item.message!;
    const deliveryCount = this.contents.countsReturns ? item.deliveryCount : 0;
    this.throttle?.onDelivery();
    this.contents.eviction.expire(); // so that `ready` does not count expired messages at the head
    const ready = this.queue.readyCount;
    this.contents.meters.onDelivery(this.queue, item, this.contents.waitedMs(item));
    if (isRedelivered) this.counters.redeliver++;
    if (isAutoAck) this.counters.getNoAck++;
    else this.counters.get++;
    const isHeld = !isAutoAck || sink.settlesOnArrival === true;
    if (isHeld) this.hold(this.unsettled.holder(holder) ?? this.unsettled.open(holder, null, 0), item, isAutoAck);
    else this.unsettled.onDelivered(holder, position);
    const giveBack = this.lend(item);
    sink.onQueueReply(this.queue, token, {
      type: 'got',
      epoch,
      position,
      message,
      isRedelivered,
      deliveryCount,
      failedCount: item.failedCount,
      ready,
    });
    giveBack?.();
    if (!isHeld) this.contents.finish(item);
    return true;
  }

  /** Delivers as much as possible, and then removes expired messages (behaviour 129). */
  dispatchAndExpire(): void {
    if (this.contents.lanes.firstReadAtMs > 0) this.readNow();
    if (!this.dispatch()) return;
    this.contents.eviction.offered();
    this.contents.eviction.expire();
  }

  /** Ends the delay before the first read of a recovered queue, see `FirstReads`. */
  private readNow(): void {
    this.contents.lanes.allowFirstRead();
    this.queue.wake();
  }

  private take(taker: QueueConsumer | null, crashSuspects: CrashSuspects | null): QueuedMessage | null {
    this.taker = taker;
    const refused = this.large?.next ?? null;
    if (refused !== null && !this.large!.admits(refused, taker)) return null;
    return crashSuspects === null ? this.takeNext() : crashSuspects.take();
  }

  /** Returns whether the next message may leave its lane for a delivery. Hot path. */
  allowsDelivery(item: QueuedMessage): boolean {
    if (this.contents.boundPlanner?.allowsDelivery(item) === false) return false;
    if (item.bodyBytes <= LARGE_BYTES || isInternalQueue(this.queue.definition)) return true;
    this.large ??= new LargeDeliveries(this.queue, this.context.output);
    return this.large.admits(item, this.taker);
  }

  /** Call it before a message is passed on, and the result afterwards. Hot path. */
  private lend(item: QueuedMessage): (() => void) | null {
    if (this.large === null) return null;
    if (item.bodyBytes > LARGE_BYTES) return this.large.lend(item.message!);
    this.large.forget();
    return null;
  }

  /** Ends the wait for room if its message or its clients have gone. */
  reviewLarge(): void {
    const { large, queue } = this;
    if (large === null || large.next === null) return;
    const isWanted = queue.waiters.hasGets || this.scheduler.isAnyFree || large.awaitsCredit;
    const hasLeft = large.next.storeState === StoreState.settled || this.contents.lanes.bytes < large.next.bodyBytes;
    if (isWanted && !hasLeft) return;
    large.forget();
    queue.wake();
  }

  private takeNext(): QueuedMessage | null {
    const { groups, eviction, lanes } = this.contents;
    if (groups !== null) return groups.take();
    const item = eviction.nextReady();
    return item !== null && this.allowsDelivery(item) ? lanes.shift() : null;
  }

  /**
   * Delivers until no consumer can take more, no message is ready, the throttle closes, or the limit of the turn is
   * reached.
   * @returns true if all ready messages were offered to the consumers. A closed throttle does not keep them from
   * expiring
   */
  dispatch(): boolean {
    if (this.isDispatching || this.queue.isOpening || this.queue.waiters.hasGets || this.queue.released.isRequeuing)
      return false;
    const { scheduler, contents, throttle, crashSuspects } = this;
    crashSuspects?.advance();
    if (this.waitsForOtherHolders()) return true;
    const { boundPlanner } = contents;
    if (boundPlanner !== null && contents.lanes.count > 0 && !boundPlanner.mayDeliver) return false;
    this.isDispatching = true; // a sink may call this queue again
    let count = 0;
    for (; count < DELIVERIES_PER_TURN_MAX; count++) {
      // Checked first, because `peek` changes the order of consumers.
      if (contents.lanes.count === 0 || contents.groups?.hasNext === false) break;
      const first = throttle === null ? scheduler.peek() : this.admitted(throttle);
      if (first === null) break;
      const refused = this.large?.next ?? null;
      const consumer = refused === null ? first : this.large!.takerFor(first, throttle?.isFull === true);
      if (!this.mayHoldMore(consumer)) {
        this.openShareWait().stop(consumer);
        continue;
      }
      if (crashSuspects?.admits(consumer.request.description.connectionName) === false) {
        crashSuspects.pause(consumer);
        continue;
      }
      const item = this.take(consumer, crashSuspects);
      if (item === null) {
        // An idle consumer may get a large message that this one has just been refused.
        if (refused === null && this.large?.next) continue;
        break;
      }
      throttle?.onDelivery();
      const giveBack = this.lend(item);
      this.deliver(consumer, item);
      giveBack?.();
    }
    this.isDispatching = false;
    this.handOverMs = 0;
    if (count === DELIVERIES_PER_TURN_MAX) this.queue.wake();
    return count < DELIVERIES_PER_TURN_MAX && boundPlanner?.isHoldingBack !== true;
  }

  /** Returns the next consumer if the throttle lets a delivery to it pass, otherwise null. */
  private admitted(throttle: DeliveryThrottle): QueueConsumer | null {
    const { scheduler } = this;
    if (!throttle.isFull) return scheduler.isAnyFree && throttle.allows(false) ? scheduler.peek() : null;
    const consumer = scheduler.nextAutoAck();
    return consumer !== null && throttle.allows(true) ? scheduler.moveToEnd(consumer) : null;
  }

  /** Returns whether a holder with this many deliveries may get another one. A returned message has its object already. */
  private mayHold(heldCount: number, isProven: boolean): boolean {
    const { share, lanes } = this.contents;
    const { count } = this.unsettled;
    if (heldCount === 0 || share.isNearlyEmpty(count) || share.hasRoomFor(heldCount, isProven)) return true;
    return share.isNearlyEmpty(count - lanes.unloadedCount);
  }

  private mayHoldMore(consumer: QueueConsumer): boolean {
    return this.mayHold(consumer.unsettledCount, consumer.isProven);
  }

  private openShareWait(): ShareWait {
    this.shareWait ??= new ShareWait(this.queue, this.context, (consumer) => this.mayHoldMore(consumer));
    return this.shareWait;
  }

  /** Joins or leaves the line for the account. Call it at the end of a turn. */
  reviewShare(): void {
    if (this.shareWait !== null || this.contents.share.refusedCount !== Infinity) this.openShareWait().endTurn();
  }

  /**
   * The consumer of an MQTT session's queue relies on the order of positions (rule Q8). A former connection may still
   * hold earlier messages, even if it is not the active consumer.
   */
  private waitsForOtherHolders(): boolean {
    const active = this.scheduler.activeConsumer;
    return active !== null && this.contents.settings.waitsForCommit && this.unsettled.count > active.unsettledCount;
  }

  private deliver(consumer: QueueConsumer, item: QueuedMessage): void {
    if (isChecking) this.checkDelivery(item, consumer);
    const { epoch, position, isRedelivered } = item;
    const message = item.message!;
    const deliveryCount = this.contents.countsReturns ? item.deliveryCount : 0;
    const { holder, isAutoAck } = consumer.request;
    this.contents.flow.drain(message.memoryBytes);
    this.contents.meters.onDelivery(this.queue, item, this.contents.waitedMs(item));
    if (isRedelivered) this.counters.redeliver++;
    if (isAutoAck) this.counters.deliverNoAck++;
    else this.counters.deliver++;
    if (isAutoAck && consumer.sink.settlesOnArrival !== true) {
      this.unsettled.onDelivered(holder, position);
      this.scheduler.onDelivered(consumer);
      consumer.sink.onDelivery(holder, epoch, position, message, isRedelivered, deliveryCount, item.failedCount);
      this.contents.finish(item);
    } else {
      this.hold(this.unsettled.holder(holder)!, item, isAutoAck);
      consumer.hadRoomAtMs = this.handOverMs;
      this.scheduler.onDelivered(consumer);
      consumer.sink.onDelivery(holder, epoch, position, message, isRedelivered, deliveryCount, item.failedCount);
    }
  }

  /** @param consumer null for basic.get */
  private checkDelivery(item: QueuedMessage, consumer: QueueConsumer | null): void {
    const { deliveryBound } = this.context;
    const { typeRules, settings, timeMs } = this.contents;
    invariant(!this.queue.isOpening, 'a new leader collects the claims before it delivers (rule delivery-bound)');
    invariant(item.storeState !== StoreState.settled, 'a settled message is not delivered');
    invariant(item.dueAtMs <= timeMs, 'a retry is not delivered before it is due');
    if (consumer !== null) {
      invariant(consumer.unsettledCount < consumer.prefetchMax, 'a consumer gets no more than its prefetch');
      invariant(
        consumer.credit === null || consumer.credit > 0,
        'a consumer gets no more than its credit (rule link-credit)',
      );
      invariant(consumer.isOpen && this.scheduler.isActive(consumer), 'a paused or waiting consumer gets nothing');
    }
    if (deliveryBound === undefined) return;
    const { position, lane, epoch } = item;
    const needsCommit = typeRules.waitsForCommit || (settings.groups !== null && item.isPersistent);
    invariant(
      !needsCommit || !isUncommitted(item),
      'this queue delivers only committed messages (rules confirm-after-commit and group-slot)',
    );
    const isEarly = item.message!.isIdempotent && !item.isRedelivered && isUncommitted(item);
    invariant(!isEarly, 'an idempotent publish waits for its commit, also under a lone bound (rule lone-progress)');
    invariant(
      position < deliveryBound.below(lane),
      'only messages below the bound are delivered (rule delivery-bound)',
    );
    invariant(!deliveryBound.isHandingOver, 'a leader that hands over delivers nothing (rule planned-end)');
    const mayBeSecond = epoch < this.queue.definition.epoch && position < deliveryBound.inherited.below(lane);
    invariant(
      !mayBeSecond || item.isRedelivered,
      'a message below the inherited bound is marked (rule delivery-bound)',
    );
  }

  hold(holder: Holder, item: QueuedMessage, isAutoAck: boolean): void {
    if (isAutoAck) holder.autoAckCount++;
    if (!this.isDispatching || this.handOverMs === 0) this.handOverMs = Math.ceil(this.context.clock.monotonicMs());
    if (holder.timeoutMs > 0) this.timers.watchTimeout(this.handOverMs + holder.timeoutMs);
    this.unsettled.add(holder, item, this.handOverMs);
    this.contents.share.onEntry();
    this.crashSuspects?.onDelivery(holder, item);
  }
}
