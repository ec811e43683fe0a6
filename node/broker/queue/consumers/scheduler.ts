/**
 * Chooses the consumer for the next message: round robin within the highest x-priority that can take one, or the
 * single active consumer (behaviours 114, 121, 122).
 *
 * If `replacesActive` is set, the active consumer yields to a higher priority: it gets no more messages, and is replaced
 * when it has settled those that it holds.
 *
 * Each priority has a ring of consumers. As in RabbitMQ, a blocked consumer leaves the ring only when its turn comes,
 * and joins at the end when it is free again. Blocked consumers therefore cost nothing per message.
 */

import { LazyMap } from '../../../../proto/base/collections/lazy-map.ts';
import { shortList } from '../../../../proto/base/collections/short-lists.ts';
import { invariant } from '../../../../proto/base/invariant.ts';
import type { ConsumerSink, CreditQuestion, SubscribeRequest } from '../queue.ts';

/** Stands for the position of a delivery that is settled. */
export const SETTLED = -1;

export class QueueConsumer {
  readonly request: SubscribeRequest;
  readonly sink: ConsumerSink;
  /** False while the channel has paused this consumer. */
  isOpen = true;
  /** The number of unsettled deliveries. The holder updates it. */
  unsettledCount = 0;
  /** The position of its latest delivery, or SETTLED. Null if this subscription has had none. The holder updates it. */
  latestPosition: number | null = null;
  /** Its neighbours in the ring; null while it is in none. */
  next: QueueConsumer | null = null;
  previous: QueueConsumer | null = null;
  /** The limit of unsettled deliveries that follows from the request and the type of the queue. */
  prefetchMax: number;
  /** Lower than `prefetchMax` while the broker has stopped this consumer. */
  unsettledMax: number;
  /** The most deliveries that it has acknowledged at once. */
  private largestBatchCount = 0;
  private batchCount = 0;
  /** The `MessageTime` of its last acknowledgement, and when it had got that message (monotonic clock). */
  acceptedAtMs = 0;
  acceptedSinceMs = 0;
  /** The remaining credit; null if the consumer does not use credit. */
  credit: number | null;
  /** When the consumer subscribed or last could take a message (monotonic clock). Valid while it cannot. */
  hadRoomAtMs = 0;
  /** The number of deliveries so far. */
  deliveredCount = 0;
  /** Whether the consumer could take a message at the last `update`. */
  isFree = false;
  /** The last question with `until`. Null unless the credit is a share of a global prefetch. */
  watch: CreditQuestion | null = null;
  /** True until that question is answered or replaced. */
  isWatching = false;

  /** @param implicitPrefetch applies if the request has neither a prefetch nor credit; 0 for no limit */
  constructor(request: SubscribeRequest, sink: ConsumerSink, implicitPrefetch = 0) {
    this.request = request;
    this.sink = sink;
    this.credit = request.hasCredit === true ? 0 : null;
    const prefetch = request.prefetch === 0 && this.credit === null ? implicitPrefetch : request.prefetch;
    this.prefetchMax = request.isAutoAck || prefetch === 0 ? Number.POSITIVE_INFINITY : prefetch;
    this.unsettledMax = this.prefetchMax;
  }

  /** Applies the implicit prefetch although the consumer has credit, because its client has not given that credit. */
  limitImplicitly(implicitPrefetch: number): void {
    if (this.request.prefetch !== 0 || implicitPrefetch === 0) return;
    this.prefetchMax = implicitPrefetch;
    this.unsettledMax = Math.min(this.unsettledMax, implicitPrefetch);
  }

  /** Counts an acknowledgement. Hot path. @param timeMs the time of this turn */
  onAccepted(timeMs: number, deliveredAtMs: number): void {
    this.acceptedSinceMs = deliveredAtMs;
    this.batchCount = timeMs === this.acceptedAtMs ? this.batchCount + 1 : 1;
    this.acceptedAtMs = timeMs;
    if (this.batchCount > this.largestBatchCount) this.largestBatchCount = this.batchCount;
  }

  /** True if it has shown that it can use a further delivery. The factor lets its batches grow. */
  get isProven(): boolean {
    return this.unsettledCount < 2 * this.largestBatchCount;
  }

  get canTake(): boolean {
    return this.isOpen && this.unsettledCount < this.unsettledMax && this.credit !== 0;
  }
}

/** The ring of consumers with the same priority. `first` gets the next message. */
class Level {
  readonly priority: number;
  first: QueueConsumer | null = null;

  constructor(priority: number) {
    this.priority = priority;
  }

  /** Adds a consumer at the end of the ring. */
  add(consumer: QueueConsumer): void {
    const first = this.first;
    if (first === null) {
      consumer.next = consumer;
      consumer.previous = consumer;
      this.first = consumer;
      return;
    }
    const last = first.previous!;
    consumer.next = first;
    consumer.previous = last;
    last.next = consumer;
    first.previous = consumer;
  }

  remove(consumer: QueueConsumer): void {
    if (consumer.next === consumer) {
      this.first = null;
    } else {
      consumer.previous!.next = consumer.next;
      consumer.next!.previous = consumer.previous;
      if (this.first === consumer) this.first = consumer.next;
    }
    consumer.next = null;
    consumer.previous = null;
  }
}

const isAutoAck = (consumer: QueueConsumer): boolean => consumer.request.isAutoAck;

export class Scheduler {
  private readonly isSingleActive: boolean;
  /** All subscriptions, oldest first. */
  private readonly consumers = new LazyMap<number, QueueConsumer>();
  /** Highest priority first. */
  private readonly levels = shortList<Level>();
  /** All levels before this index are empty. */
  private top = 0;
  private freeCount = 0;
  private active: QueueConsumer | null = null;
  private replacesActive = false;
  private isYielding = false;
  private exclusive: QueueConsumer | null = null;

  constructor(isSingleActive: boolean) {
    this.isSingleActive = isSingleActive;
  }

  get count(): number {
    return this.consumers.size;
  }

  /** True if a consumer can take a message. */
  get isAnyFree(): boolean {
    return this.freeCount > 0;
  }

  /** The consumer that subscribed with the exclusive flag, if any. */
  get exclusiveConsumer(): QueueConsumer | null {
    return this.exclusive;
  }

  /** The single active consumer, if the queue has one. */
  get activeConsumer(): QueueConsumer | null {
    return this.active;
  }

  get(holder: number): QueueConsumer | null {
    return this.consumers.get(holder) ?? null;
  }

  all(): Iterable<QueueConsumer> {
    return this.consumers.values();
  }

  isActive(consumer: QueueConsumer): boolean {
    return !this.isSingleActive || (consumer === this.active && !this.isYielding);
  }

  setReplacesActive(replacesActive: boolean): void {
    this.replacesActive = replacesActive;
    this.review();
  }

  /** Called when a consumer keeps a message of the previous leader. No other consumer may overtake that message. */
  onClaim(consumer: QueueConsumer): void {
    if (this.replacesActive && this.active?.unsettledCount === 0) this.activate(consumer);
    this.update(consumer);
  }

  /** Makes the previous leader's active consumer active again. Call it only before the first delivery. */
  restore(consumer: QueueConsumer): void {
    if (this.active !== null && this.active.request.wasActive !== true) this.activate(consumer);
  }

  /** Returns false if exclusive use forbids the subscription (behaviours 114 and 122). */
  canSubscribe(isExclusive: boolean): boolean {
    if (this.exclusive !== null) return false;
    return !isExclusive || (this.consumers.size === 0 && !this.isSingleActive);
  }

  add(consumer: QueueConsumer): void {
    this.consumers.set(consumer.request.holder, consumer);
    if (consumer.request.isExclusive) this.exclusive = consumer;
    if (this.isSingleActive && this.active === null) this.active = consumer;
    this.update(consumer);
    if (consumer.request.priority > (this.active?.request.priority ?? Infinity)) this.review();
  }

  /** Ends a subscription. Returns its consumer, or null if the holder has none. */
  remove(holder: number): QueueConsumer | null {
    const consumer = this.consumers.get(holder);
    if (consumer === undefined) return null;
    this.consumers.delete(holder);
    consumer.watch = null;
    if (consumer.next !== null) this.levelOf(consumer.request.priority).remove(consumer);
    if (consumer.isFree) this.freeCount--;
    if (this.exclusive === consumer) this.exclusive = null;
    if (this.active === consumer) {
      this.active = null;
      this.activate(this.highest());
    } else if (this.isYielding) this.review();
    return consumer;
  }

  /** Returns the next free consumer, or null. Removes the blocked consumers before it from their ring. */
  peek(): QueueConsumer | null {
    const levels = this.levels;
    while (this.top < levels.length) {
      const level = levels[this.top]!;
      const first = level.first;
      if (first === null) this.top++;
      else if (first.isFree) return first;
      else level.remove(first);
    }
    this.top = 0;
    return null;
  }

  /** Returns the next free consumer without acknowledgements, or null. */
  nextAutoAck(): QueueConsumer | null {
    return this.nextFree(isAutoAck);
  }

  /** Returns the next free consumer that passes a test, or null. */
  nextFree(passes: (consumer: QueueConsumer) => boolean): QueueConsumer | null {
    for (const level of this.levels) {
      for (let consumer = level.first; consumer !== null;) {
        if (consumer.isFree && passes(consumer)) return consumer;
        consumer = consumer.next === level.first ? null : consumer.next;
      }
    }
    return null;
  }

  /** Ends the turn of a consumer that is in its ring. The other consumers keep their order. Returns the consumer. */
  moveToEnd(consumer: QueueConsumer): QueueConsumer {
    const level = this.levelOf(consumer.request.priority);
    level.remove(consumer);
    level.add(consumer);
    return consumer;
  }

  /** Counts a delivery. If `peek` returned the consumer, moves it to the end of its ring. */
  onDelivered(consumer: QueueConsumer): void {
    const level = this.levels[this.top]!;
    if (level.first === consumer) level.first = consumer.next;
    if (consumer.credit !== null) consumer.credit--;
    consumer.deliveredCount++;
    if (!consumer.canTake) this.update(consumer);
  }

  /** Limits the total number of deliveries to a consumer. Returns true if it has become free. */
  setLimit(consumer: QueueConsumer, limit: number): boolean {
    consumer.credit = Math.max(0, limit - consumer.deliveredCount);
    return this.update(consumer);
  }

  /** Updates `isFree` after a change of the consumer. Returns true if a consumer has become free. */
  update(consumer: QueueConsumer): boolean {
    if (this.isYielding && this.active?.unsettledCount === 0) {
      this.activate(this.highest());
      return this.isAnyFree;
    }
    const isFree = consumer.canTake && this.isActive(consumer);
    if (isFree === consumer.isFree) return false;
    consumer.isFree = isFree;
    this.freeCount += isFree ? 1 : -1;
    if (isFree && consumer.next === null) this.levelOf(consumer.request.priority).add(consumer);
    return isFree;
  }

  /** Checks, in tests, that no consumer is forgotten or served beyond its limits. */
  recount(): void {
    let freeCount = 0;
    for (const consumer of this.consumers.values()) {
      const isFree = consumer.canTake && this.isActive(consumer);
      invariant(consumer.isFree === isFree, 'a consumer is free if its prefetch, credit and flow allow it');
      invariant(!isFree || consumer.next !== null, 'a free consumer gets its turn');
      if (isFree) freeCount++;
    }
    invariant(freeCount === this.freeCount, 'the number of free consumers is exact');
    invariant(
      this.isSingleActive && this.count > 0 ? this.active !== null : this.active === null,
      'one consumer is active',
    );
  }

  private activate(next: QueueConsumer | null): void {
    const former = this.active;
    this.active = next;
    this.isYielding = false;
    if (former !== null) this.update(former);
    this.review();
  }

  /** Decides whether the active consumer must yield. */
  private review(): void {
    const { active } = this;
    if (active === null) return;
    this.isYielding = this.replacesActive && this.highest()!.request.priority > active.request.priority;
    this.update(active);
  }

  /** Returns the oldest of the consumers with the highest priority. */
  private highest(): QueueConsumer | null {
    let next: QueueConsumer | null = null;
    for (const consumer of this.consumers.values()) {
      if (next === null || consumer.request.priority > next.request.priority) next = consumer;
    }
    return next;
  }

  private levelOf(priority: number): Level {
    const levels = this.levels;
    let index = 0;
    while (index < levels.length && levels[index]!.priority > priority) index++;
    if (index < this.top) this.top = index;
    const found = levels[index];
    if (found !== undefined && found.priority === priority) return found;
    const level = new Level(priority);
    levels.splice(index, 0, level);
    if (index <= this.top) this.top = index;
    return level;
  }
}
