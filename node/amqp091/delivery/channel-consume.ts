/**
 * The consuming half of a channel: consumers, deliveries and their tags, limits and settles.
 *
 *   queue -> Consumer -> deliver: global limit? -> delivery tag -> outbox
 *   basic.ack -> settle: tag -> (holding, epoch, position) -> queue
 *
 * The queue enforces the prefetch of each consumer. `SharedPrefetch` enforces the channel's global prefetch, for every
 * queue type (behaviours 120, 139). A channel without it pauses all consumers at the broker's own limit, and buffers
 * late deliveries in order.
 */

import { withJoinedData } from '../../../proto/amqp10/plain-body.ts';
import { MethodId } from '../../../proto/amqp091/methods.generated.ts';
import { LazyMap, LazySet } from '../../../proto/base/collections/lazy-map.ts';
import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { Refusal } from '../../broker/base/refusal.ts';
import {
  FAILURE,
  type HolderId,
  isRemoval,
  type Modification,
  type Queue,
  type ReleaseCause,
  SettleOutcome,
} from '../../broker/queue/queue.ts';
import { behaviourOf } from '../../broker/queue/settings/behaviour.ts';
import {
  DeliveryTags,
  SETTLES_PER_TURN_MAX,
  UNSETTLED_CRITICAL_MAX,
  UNSETTLED_MAX,
  type UnsettledEntry,
} from '../../network/consuming/delivery-tags.ts';
import type { Channel } from '../channel/channel.ts';
import { preconditionFailed } from '../method-errors.ts';
import type { Transaction } from '../publishing/transaction.ts';
import { refusalError } from '../reply-codes.ts';
import { Consumer, type ConsumerOwner, type ReplyOwner, type ReplySubscription } from './consumer.ts';
import { writeCountedMessage, writeDeliverMethod, writeDelivery } from './content-writer.ts';
import { GetHolding } from './get-holding.ts';
import type { Holding } from './holding.ts';
import { SharedPrefetch, type Slots } from './shared-prefetch.ts';

type HeldDelivery = Parameters<ConsumerOwner['deliver']>;

const TWO_TO_32 = 4_294_967_296;
/** The arguments of basic.ack, basic.reject and basic.nack: a delivery tag and one octet of flags. */
const SETTLE_BYTES = 9;
/** Time after which a timeout of basic.get is tried again, if the channel was waiting for an answer. */
const BUSY_CHECK_MS = 10;
/** Limit of `finishedQueues`, which keeps deleted queues in memory. */
const FINISHED_QUEUES_MAX = 16;

export class ChannelConsume implements ConsumerOwner, ReplyOwner, Slots {
  /** The prefetch of consumers that start from now on; 0 for no limit. */
  prefetch: number;
  /** The prefetch of the whole channel; 0 for no limit. */
  globalPrefetch = 0;
  replySubscription: ReplySubscription | null = null;
  private readonly channel: Channel;
  private readonly consumersByTag = new LazyMap<string, Consumer>();
  /** Consumers that were cancelled and still hold unsettled deliveries. */
  private readonly lingering = new LazySet<Consumer>();
  private readonly getsByQueueId = new LazyMap<number, GetHolding>();
  /** Replicated queues in which this channel had a holder, and may have uncommitted settles. */
  private readonly finishedQueues = new LazySet<Queue>();
  private readonly unsettled = new DeliveryTags<Holding>();
  private readonly held = new RingQueue<HeldDelivery>();
  private deferredCancels: Consumer[] = [];
  /** Unsettled deliveries that count against the limit. */
  limitedCount = 0;
  /** The lower of the client's global prefetch and the broker's own limit. */
  limit = UNSETTLED_MAX;
  /** Has all consumers that acknowledge. It stays if the global prefetch is removed while they run. */
  private shared: SharedPrefetch | null = null;
  /** While true, consumers are paused until deliveries are settled. */
  private isAtLimit = false;
  /** The consumer whose delivery reached the limit. The other consumers are served first afterwards. */
  private lastServed: Consumer | null = null;
  /** The cumulative settle that continues in the next turn. Null in a transaction, which ends with the connection. */
  private unfinished: { readonly tag: number; readonly outcome: SettleOutcome } | null = null;
  /** The highest tag of a cumulative settle that was announced. */
  private announcedTag = 0;
  private isClosed = false;

  constructor(channel: Channel) {
    this.channel = channel;
    this.prefetch = channel.host.settings.defaultPrefetch;
    if (channel.host.isMemoryCritical) this.limit = UNSETTLED_CRITICAL_MAX;
  }

  get number(): number {
    return this.channel.number;
  }

  get consumerCount(): number {
    return this.consumersByTag.size + (this.replySubscription === null ? 0 : 1);
  }

  get unsettledCount(): number {
    return this.unsettled.count;
  }

  /** True if a new consumer that acknowledges must subscribe with credit. */
  get isSharing(): boolean {
    return this.shared !== null;
  }

  consumers(): Iterable<Consumer> {
    return this.consumersByTag.values();
  }

  consumer(consumerTag: string): Consumer | null {
    return this.consumersByTag.get(consumerTag) ?? null;
  }

  /** Called when the queue has answered `subscribed`. */
  addConsumer(consumer: Consumer): void {
    this.consumersByTag.set(consumer.consumerTag, consumer);
    if (consumer.isLimited) this.shared?.add(consumer);
    consumer.onSubscribed();
  }

  /** Removes a cancelled consumer. Its unsettled deliveries can still be settled (behaviour 115). */
  removeConsumer(consumer: Consumer): void {
    consumer.markCancelled();
    this.consumersByTag.delete(consumer.consumerTag);
    this.shared?.remove(consumer);
    this.giveBackHeld(consumer);
    if (consumer.unsettledCount > 0) this.lingering.add(consumer);
    else this.finish(consumer);
  }

  // Deliveries.

  deliver(
    consumer: Consumer,
    epoch: number,
    position: number,
    message: Message,
    isRedelivered: boolean,
    deliveryCount: number,
    failedCount: number,
  ): void {
    if (this.isClosed) return;
    const { share } = consumer;
    if (consumer.isEnded || share?.prefetch.admits(share) === false) {
      consumer.settle(epoch, position, SettleOutcome.unsent);
      return;
    }
    if (!consumer.isAutoAck && this.limitedCount >= this.limit) {
      this.held.push([consumer, epoch, position, message, isRedelivered, deliveryCount, failedCount]);
      return;
    }
    const { counters, host, number } = this.channel;
    let tag: number;
    if (consumer.isAutoAck) {
      tag = this.unsettled.skip();
      counters.deliverNoAck++;
    } else {
      tag = this.unsettled.add(consumer, epoch, position);
      consumer.unsettledCount++;
      this.limitedCount++;
      counters.deliver++;
    }
    if (isRedelivered) counters.redeliver++;
    const { session } = host;
    if (session.isTraced) session.traceDelivery(number, consumer.queue.definition.name, message, isRedelivered);
    const template = consumer.templates.templateFor(message.address);
    const { outbox, frameMax } = host;
    const content = withJoinedData(message);
    if (deliveryCount > 0) {
      writeDeliverMethod(outbox, template, tag, isRedelivered);
      writeCountedMessage(outbox, number, frameMax, content, behaviourOf(consumer.queue), deliveryCount, failedCount);
    } else {
      writeDelivery(outbox, number, frameMax, template, tag, isRedelivered, content);
    }
    if (share !== null) share.prefetch.onDelivered(share);
    else if (this.limitedCount === this.limit && !consumer.isAutoAck) this.stopAtLimit(consumer);
  }

  deliverReply(subscription: ReplySubscription, message: Message): void {
    if (this.isClosed) return;
    const { counters, host, number } = this.channel;
    counters.deliverNoAck++;
    const template = subscription.templates.templateFor(message.address);
    writeDelivery(host.outbox, number, host.frameMax, template, this.unsettled.skip(), false, message);
  }

  /** Records the delivery of a basic.get. @returns the delivery tag. */
  addGot(queue: Queue, holder: HolderId, isAutoAck: boolean, epoch: number, position: number): number {
    if (isAutoAck) return this.unsettled.skip();
    const holding = this.getHolding(queue, holder);
    holding.add(position);
    return this.unsettled.add(holding, epoch, position);
  }

  /** Returns the holder of the messages that basic.get takes from this queue. */
  getHolder(queue: Queue): HolderId {
    return this.getsByQueueId.get(queue.id)?.holder ?? this.channel.host.nextHolderId();
  }

  private getHolding(queue: Queue, holder: HolderId): GetHolding {
    const known = this.getsByQueueId.get(queue.id);
    if (known !== undefined) {
      known.queue = queue;
      return known;
    }
    const { timers, settings, context } = this.channel.host;
    const holding = new GetHolding(this, queue, holder, settings.consumerTimeoutMs, context.broker.clock, timers);
    this.getsByQueueId.set(queue.id, holding);
    return holding;
  }

  // Settles.

  /** Hot path: handles basic.ack from its bytes, which are the delivery tag (u64) and one octet of flags. */
  onAck(bytes: Buffer, at: number): void {
    const tag = bytes.readUInt32BE(at) * TWO_TO_32 + bytes.readUInt32BE(at + 4);
    this.settle(tag, (bytes[at + 8]! & 1) !== 0, SettleOutcome.accept, MethodId.basicAck);
  }

  settle(tag: number, isMultiple: boolean, outcome: SettleOutcome, methodId: number): void {
    const { transaction } = this.channel.publishing;
    if (!isMultiple) {
      const entry = this.unsettled.take(tag);
      if (entry === null) throw unknownDeliveryTag(tag, methodId);
      const isFailure = methodId === MethodId.basicReject && outcome === SettleOutcome.requeue;
      this.settleEntry(entry, outcome, transaction, isFailure ? FAILURE : undefined);
    } else {
      if (tag !== 0 && !this.unsettled.has(tag)) throw unknownDeliveryTag(tag, methodId);
      this.settleThrough(tag === 0 ? this.unsettled.lastTag : tag, outcome, transaction, null);
    }
    this.refill();
  }

  /**
   * Handles a basic.ack, basic.reject or basic.nack that has to wait for its channel. A publish on another channel may
   * overtake it, and must find the keys of its messages free.
   */
  onWaitingSettle(methodId: number, bytes: Buffer, start: number, end: number): void {
    if (end - start !== SETTLE_BYTES || this.channel.publishing.transaction !== null) return;
    const flags = bytes[start + 8]!;
    const isMultiple = methodId !== MethodId.basicReject && (flags & 1) !== 0;
    const isRequeue = methodId !== MethodId.basicAck && (flags & (methodId === MethodId.basicNack ? 2 : 1)) !== 0;
    const tag = bytes.readUInt32BE(start) * TWO_TO_32 + bytes.readUInt32BE(start + 4);
    if (isRequeue) return;
    if (isMultiple) this.announceThrough(tag === 0 ? this.unsettled.lastTag : tag);
    else this.announce(tag);
  }

  private announceThrough(tag: number): void {
    const first = this.announcedTag + 1;
    if (tag < first) return;
    this.announcedTag = tag;
    const holdings = [...this.consumers(), ...this.lingering.values(), ...this.getsByQueueId.values()];
    if (!holdings.some(({ queue }) => queue.settings?.isDeduplicated === true)) return;
    for (const each of this.unsettled.between(first, tag)) this.announce(each);
  }

  private announce(tag: number): void {
    const entry = this.unsettled.peek(tag);
    entry?.holding?.queue.announceAck?.(entry.holding.holder, entry.epoch, entry.position);
  }

  /** Handles basic.recover: requeues all unsettled deliveries. It is never part of a transaction (behaviours 112, 119). */
  recover(onDone: (() => void) | null): void {
    this.settleThrough(this.unsettled.lastTag, SettleOutcome.requeue, null, onDone);
    this.refill();
  }

  /** Settles up to SETTLES_PER_TURN_MAX per turn. The channel processes no other frame until all are settled. */
  private settleThrough(
    tag: number,
    outcome: SettleOutcome,
    transaction: Transaction | null,
    onDone: (() => void) | null,
  ): void {
    if (this.settleSome(tag, outcome, transaction, SETTLES_PER_TURN_MAX) < SETTLES_PER_TURN_MAX) {
      onDone?.();
      return;
    }
    if (transaction === null) this.unfinished = { tag, outcome };
    if (transaction === null && isRemoval(outcome)) this.announceThrough(tag);
    this.channel.waitForTurn(() => {
      this.settleThrough(tag, outcome, transaction, onDone);
      this.refill();
    });
  }

  /** Returns the number of settled deliveries. */
  private settleSome(tag: number, outcome: SettleOutcome, transaction: Transaction | null, countMax: number): number {
    for (let count = 0; count < countMax; count++) {
      const entry = this.unsettled.takeOldest(tag);
      if (entry === null) {
        this.unfinished = null;
        return count;
      }
      this.settleEntry(entry, outcome, transaction);
    }
    return countMax;
  }

  /** An upper bound of the deliveries that are left for `finishSome`. */
  get unfinishedCount(): number {
    return this.unfinished === null ? 0 : this.unsettled.count;
  }

  /** Continues a cumulative settle after the connection has ended. Returns the number of settled deliveries. */
  finishSome(countMax: number): number {
    return this.unfinished === null ? 0 : this.settleSome(this.unfinished.tag, this.unfinished.outcome, null, countMax);
  }

  private settleEntry(
    entry: UnsettledEntry<Holding>,
    outcome: SettleOutcome,
    transaction: Transaction | null,
    change?: Modification,
  ): void {
    if (transaction !== null) transaction.addSettle(entry, outcome, change);
    else this.apply(entry.holding!, entry.epoch, entry.position, outcome, change);
  }

  /** Passes a settle to the queue. Also called by tx.commit. */
  apply(holding: Holding, epoch: number, position: number, outcome: SettleOutcome, change?: Modification): void {
    if (outcome === SettleOutcome.accept) this.channel.counters.ack++;
    holding.queue.settle(holding.holder, epoch, position, outcome, change);
    if (holding.isLimited) this.limitedCount--;
    else holding.onSettled?.(position);
    if (--holding.unsettledCount === 0) holding.onAllSettled();
  }

  /** Undoes the settles of a transaction (tx.rollback). The deliveries keep their tags. */
  restore(entries: readonly UnsettledEntry<Holding>[]): void {
    this.unsettled.restore(entries);
  }

  // Flow.

  setGlobalPrefetch(count: number): void {
    this.globalPrefetch = count;
    if (count === 0 && this.consumersByTag.size === 0) this.shared = null;
    this.updateLimit();
  }

  /** Recomputes the limit. Call it when the global prefetch or the state of memory has changed. */
  updateLimit(): void {
    const max = this.channel.host.isMemoryCritical ? UNSETTLED_CRITICAL_MAX : UNSETTLED_MAX;
    this.limit = this.globalPrefetch === 0 ? max : Math.min(this.globalPrefetch, max);
    this.isAtLimit = true;
    this.refill();
  }

  private stopAtLimit(consumer: Consumer): void {
    this.isAtLimit = true;
    this.lastServed = consumer;
    this.updateFlow();
  }

  /** Checks that basic.get may add another unsettled delivery. @throws AmqpError 406 */
  checkRoom(): void {
    if (this.unsettled.count < UNSETTLED_MAX) return;
    const text = `${this.unsettled.count} deliveries are not acknowledged, at most ${UNSETTLED_MAX} are possible`;
    throw preconditionFailed(text, MethodId.basicGet);
  }

  /** Uses the free slots, first for the deliveries that were held back. Called after settles. */
  refill(): void {
    if (this.shared !== null) this.shared.update();
    else if (this.isAtLimit) this.resume();
  }

  private resume(): void {
    while (this.held.length > 0 && this.limitedCount < this.limit) this.deliver(...this.held.shift()!);
    this.isAtLimit = this.limitedCount >= this.limit;
    if (this.globalPrefetch > 0 && this.held.length === 0) this.beginSharing();
    this.updateFlow();
  }

  private beginSharing(): void {
    if (this.isClosed) return;
    this.shared = new SharedPrefetch(this, this.channel.host.timers);
    for (const consumer of this.consumersByTag.values()) if (consumer.isLimited) this.shared.add(consumer);
    this.shared.update();
  }

  updateFlow(): void {
    // A queue serves consumers in the order in which they resume, so start after the one that was served last.
    const { lastServed } = this;
    let isBehind = false;
    for (const consumer of this.consumersByTag.values()) {
      if (isBehind) consumer.updateFlow(this.isFlowOpenFor(consumer));
      else isBehind = consumer === lastServed;
    }
    for (const consumer of this.consumersByTag.values()) {
      consumer.updateFlow(this.isFlowOpenFor(consumer));
      if (isBehind && consumer === lastServed) break;
    }
    this.replySubscription?.setFlow(this.channel.host.outbox.isFlowOpen);
  }

  isFlowOpenFor(consumer: Consumer): boolean {
    if (this.isClosed || !this.channel.host.outbox.isFlowOpen) return false;
    return consumer.isAutoAck || this.shared !== null || this.limitedCount < this.limit;
  }

  // Calls from consumers.

  onConsumerCancelled(consumer: Consumer): void {
    if (this.isClosed) return;
    if (this.channel.isBusy) {
      this.deferredCancels.push(consumer); // sent after the pending answer, e.g. delete-ok (behaviour 78)
      return;
    }
    this.sendCancel(consumer);
  }

  sendDeferredCancels(): void {
    if (this.deferredCancels.length === 0) return;
    const consumers = this.deferredCancels;
    this.deferredCancels = [];
    for (const consumer of consumers) this.sendCancel(consumer);
  }

  private sendCancel(consumer: Consumer): void {
    if (this.consumersByTag.get(consumer.consumerTag) !== consumer) return;
    this.removeConsumer(consumer);
    const { capabilities } = this.channel.host;
    if (!capabilities.consumerCancelNotify) return;
    this.channel.send({ name: 'basic.cancel', consumerTag: consumer.consumerTag, noWait: true });
  }

  /** Called when a delivery was not acknowledged in time (behaviour 123). */
  onAckTimeout(consumer: Consumer, timeoutMs: number): void {
    if (this.isClosed) return;
    if (behaviourOf(consumer.queue).cancelsOnTimeout && this.channel.host.capabilities.consumerCancelNotify) {
      // The delivery tags stay valid, and the queue ignores their settles.
      consumer.cancel();
      this.onConsumerCancelled(consumer);
    } else this.failForTimeout(timeoutMs);
  }

  /** Closes the channel, because a cancelled consumer would keep its messages, and would not learn the reason. */
  onRefused(refusal: Refusal): void {
    this.channel.fail(refusalError(refusal, MethodId.basicConsume));
  }

  onGetTimeout(holding: GetHolding, timeoutMs: number): void {
    if (this.isClosed) return;
    const { cancelsOnTimeout } = behaviourOf(holding.queue);
    // A basic.get that waits for its answer has the same holder.
    if (cancelsOnTimeout && this.channel.isBusy) {
      holding.checkIn(BUSY_CHECK_MS);
      return;
    }
    if (this.forgetGets(holding)) holding.release('revoked'); // as for a consumer, the queue ignores late settles
    if (!cancelsOnTimeout) this.failForTimeout(timeoutMs);
  }

  /** Returns false if the holding has ended already. */
  private forgetGets(holding: GetHolding): boolean {
    if (this.getsByQueueId.get(holding.queue.id) !== holding) return false;
    this.getsByQueueId.delete(holding.queue.id);
    return true;
  }

  private failForTimeout(timeoutMs: number): void {
    const what = `delivery acknowledgement on channel ${this.number} timed out. Timeout value used: ${timeoutMs} ms. `;
    const hint = 'This timeout value can be configured, see consumers doc guide to learn more';
    this.channel.fail(preconditionFailed(what + hint, 0));
  }

  onHoldingEmpty(holding: Holding): void {
    if (holding instanceof GetHolding) {
      if (this.forgetGets(holding)) this.finish(holding);
    } else if (holding instanceof Consumer && this.lingering.delete(holding)) this.finish(holding);
  }

  /** Releases a holder without messages. Its settles may wait for a later commit, until the channel closes. */
  private finish(holding: GetHolding | Consumer): void {
    holding.release('closed');
    if (holding.queue.definition.replication === null) return;
    this.finishedQueues.add(holding.queue);
    if (this.finishedQueues.size > FINISHED_QUEUES_MAX) this.hurrySettles();
  }

  private hurrySettles(): void {
    for (const queue of this.finishedQueues.values()) queue.hurry?.();
    this.finishedQueues.clear();
  }

  endReplies(): void {
    this.replySubscription?.close();
    this.replySubscription = null;
  }

  /** Called when the connection has ended. Later deliveries are not sent; they are requeued on release. */
  end(): void {
    this.isClosed = true;
    this.shared?.close();
  }

  /** Pauses the consumers, so that their queues choose other consumers. Call it after `end`. */
  stop(): void {
    for (const consumer of this.consumersByTag.values()) consumer.updateFlow(false);
    this.replySubscription?.setFlow(false);
  }

  /** Releases at most `countMax` consumers. Call it after `stop`. @returns the number released */
  releaseSome(countMax: number): number {
    let count = 0;
    for (const consumer of this.consumersByTag.values()) {
      if (count >= countMax) break;
      this.consumersByTag.delete(consumer.consumerTag);
      this.releaseConsumer(consumer);
      count++;
    }
    return count;
  }

  /** Releases all consumers. The queues requeue their unsettled messages in order. */
  close(cause: ReleaseCause): void {
    this.end();
    // Release the auto-ack consumers first. Otherwise, they would receive and lose the messages that the others
    // requeue.
    for (const consumer of this.consumersByTag.values()) if (consumer.isAutoAck) this.releaseConsumer(consumer, cause);
    for (const consumer of this.consumersByTag.values()) if (!consumer.isAutoAck) this.releaseConsumer(consumer, cause);
    for (const consumer of this.lingering.values()) this.releaseConsumer(consumer, cause);
    for (const holding of this.getsByQueueId.values()) holding.release(cause);
    this.hurrySettles();
    this.consumersByTag.clear();
    this.lingering.clear();
    this.getsByQueueId.clear();
    this.held.clear();
    this.deferredCancels = [];
    this.unfinished = null;
    this.endReplies();
  }

  private releaseConsumer(consumer: Consumer, cause?: ReleaseCause): void {
    if (!consumer.isEnded) this.channel.leftQueues.add(consumer.queue);
    // The node's own shovels and federation links end when it stops them or hands them over.
    consumer.release(this.channel.host.settings.isForMovers === true ? 'spared' : cause);
  }

  private giveBackHeld(consumer: Consumer): void {
    for (let left = this.held.length; left > 0; left--) {
      const next = this.held.shift()!;
      const [owner, epoch, position] = next;
      if (owner !== consumer) this.held.push(next);
      else consumer.settle(epoch, position, SettleOutcome.unsent);
    }
  }
}

function unknownDeliveryTag(tag: number, methodId: number) {
  return preconditionFailed(`unknown delivery tag ${tag}`, methodId);
}
