/**
 * Shares the global prefetch of a channel among its consumers, as credit at their queues. A consumer is
 *
 *   busy   while messages wait for it. Free slots are reserved for the busy consumers in turn
 *   idle   otherwise. It reserves nothing. If no consumer is busy, each idle one may use all free slots, so a new
 *          message needs no round trip
 *
 * The queue reports when a consumer should change between busy and idle. A full channel withdraws all credit at once,
 * so only a queue on another node can send a surplus. Streams rely on that, because they cannot take a message back.
 * After a surplus, a consumer returns all deliveries until its queue has stopped, which keeps their order.
 *
 * Source: replication rule link-credit, behaviour 120.
 */
import { invariant, isChecking } from '../../../proto/base/invariant.ts';
import type { Timers } from '../../base/timers.ts';
import type { CreditQuestion } from '../../broker/queue/queue.ts';
import type { QueueSubscription } from '../../network/consuming/queue-subscription.ts';

/** Time between two checks for reserved slots that stay unused. */
const TICK_MS = 100;
/** Limits of the ticks after which such slots are taken back. The wait doubles, so that a slow queue gets its turn. */
const PATIENCE_TICKS_MIN = 2;
const PATIENCE_TICKS_MAX = 32;

const WATCH_TOKEN = 1;
const UNTIL_BUSY: CreditQuestion = { token: WATCH_TOKEN, isDrain: false, until: 'busy' };
const UNTIL_IDLE: CreditQuestion = { token: WATCH_TOKEN, isDrain: false, until: 'idle' };

export interface Slots {
  readonly limit: number;
  /** Unsettled deliveries that count against the limit. */
  readonly limitedCount: number;
}

interface SharingConsumer extends QueueSubscription {
  /** The deliveries since the last subscription, including those that the client did not get. */
  readonly arrivedCount: number;
  share: Share | null;
}

/** The part of one consumer. */
export class Share {
  readonly prefetch: SharedPrefetch;
  readonly consumer: SharingConsumer;
  state: 'idle' | 'busy' = 'idle';
  credit = 0;
  /** Ticks for which reserved slots have been unused. */
  waitedTicks = 0;
  patienceTicks = PATIENCE_TICKS_MIN;
  /** While true, the consumer keeps its turns, but its queue gets no credit. */
  isReturning = false;
  /** Identifies the question whose answer ends the return. */
  returnToken = WATCH_TOKEN;
  /** True if the queue does not know the current state or credit. */
  isChanged = true;

  constructor(prefetch: SharedPrefetch, consumer: SharingConsumer) {
    this.prefetch = prefetch;
    this.consumer = consumer;
  }

  set(state: Share['state'], credit: number): void {
    if (this.credit === 0 || state !== this.state) this.waitedTicks = 0;
    this.state = state;
    this.credit = credit;
    this.isChanged = true;
  }

  send(): void {
    const { consumer, state } = this;
    if (consumer.state !== 'active') return;
    this.isChanged = false;
    const { queue, holder, arrivedCount } = consumer;
    if (this.isReturning) queue.setCredit(holder, 0, { token: this.returnToken, isDrain: false });
    else queue.setCredit(holder, arrivedCount + this.credit, state === 'busy' ? UNTIL_IDLE : UNTIL_BUSY);
  }
}

export class SharedPrefetch {
  private readonly slots: Slots;
  private readonly timers: Timers;
  private shares: Share[] = [];
  /** The index of the share whose turn is next, modulo their number. */
  private next = 0;
  private priorityMax = Number.NEGATIVE_INFINITY;
  private isTicking = false;

  constructor(slots: Slots, timers: Timers) {
    this.slots = slots;
    this.timers = timers;
  }

  /** Adds a consumer, which may have subscribed without credit. Call `update` afterwards if it is active. */
  add(consumer: SharingConsumer): void {
    consumer.request.hasCredit = true;
    consumer.share = new Share(this, consumer);
    this.shares.push(consumer.share);
    this.priorityMax = Math.max(this.priorityMax, consumer.request.priority);
  }

  remove(consumer: SharingConsumer): void {
    if (consumer.share === null) return;
    const index = this.shares.indexOf(consumer.share);
    consumer.share = null;
    this.shares.splice(index, 1);
    if (index < this.next) this.next--;
    this.update();
  }

  /** Called when the channel ends. No credit is given afterwards. */
  close(): void {
    for (const { consumer } of this.shares) consumer.share = null;
    this.shares = [];
  }

  /** Returns whether the client may get a delivery that has arrived. If not, settle it as `unsent`. Hot path. */
  admits(share: Share): boolean {
    if (share.isReturning) return false;
    if (this.slots.limitedCount < this.slots.limit) return true;
    share.returnToken++;
    share.isReturning = true;
    share.set('busy', 0);
    share.send();
    return false;
  }

  /** Called when an admitted delivery has taken its slot. Hot path. */
  onDelivered(share: Share): void {
    const wasReserved = share.state === 'busy' && share.credit > 0;
    if (share.credit > 0) share.credit--;
    if (wasReserved) {
      share.waitedTicks = 0;
      if (share.patienceTicks > PATIENCE_TICKS_MIN) share.patienceTicks--;
    } else {
      this.next = this.shares.indexOf(share) + 1;
      this.update();
    }
  }

  /** A late answer can choose the wrong state. The next question corrects that. */
  onAnswer(share: Share, token: number, available: number): void {
    if (token !== (share.isReturning ? share.returnToken : WATCH_TOKEN)) return;
    share.isReturning = false;
    share.set(available > 0 ? 'busy' : 'idle', share.credit);
    this.update();
  }

  /** Sends the credit again, because the queue has less than the share. */
  renew(share: Share): void {
    share.isChanged = true;
    this.update();
  }

  /** Distributes the free slots. Call it after settles, and when the limit has changed. Hot path. */
  update(): void {
    const { shares, slots, next } = this;
    let spare = Math.max(0, slots.limit - slots.limitedCount);
    let busyCount = 0;
    for (let i = 0; i < shares.length; i++) {
      const share = shares[i]!;
      if (share.state !== 'busy') continue;
      if (share.credit > spare) share.set('busy', spare);
      spare -= share.credit;
      if (!this.isOutranked(share)) busyCount++;
    }
    if (busyCount > 0) {
      this.reserve(spare, busyCount);
      spare = 0;
    }
    // A queue serves its consumers in the order in which they get credit.
    for (let i = 0; i < shares.length; i++) {
      const share = shares[(next + i) % shares.length]!;
      // The tolerance saves a call of every idle queue for each message.
      const isOff = share.credit > 2 * spare || share.credit < spare - (spare >> 3);
      if (share.state === 'idle' && isOff) share.set('idle', spare);
      if (share.isChanged) share.send();
    }
    if (isChecking) this.checkCredit();
    if (this.isTicking || busyCount === 0 || slots.limitedCount >= slots.limit) return;
    this.isTicking = true;
    this.timers.after(TICK_MS, this.tick);
  }

  private checkCredit(): void {
    const freeCount = Math.max(0, this.slots.limit - this.slots.limitedCount);
    let reservedCount = 0;
    for (const { state, credit } of this.shares) {
      invariant(credit >= 0 && (freeCount > 0 || credit === 0), 'a full channel gives no credit (rule link-credit)');
      if (state === 'busy') reservedCount += credit;
    }
    invariant(reservedCount <= freeCount, 'only free slots are reserved (rule link-credit)');
  }

  /** A consumer with an equal part of the limit in unused slots is passed over. A slow queue would collect them all. */
  private reserve(spare: number, busyCount: number): void {
    const { shares } = this;
    const creditMax = Math.ceil(this.slots.limit / busyCount);
    const step = Math.max(1, Math.floor(spare / busyCount));
    for (let left = spare; left > 0;) {
      this.next %= shares.length;
      const share = shares[this.next++]!;
      if (share.state !== 'busy' || share.credit >= creditMax || this.isOutranked(share)) continue;
      const count = Math.min(step, left, creditMax - share.credit);
      share.set('busy', share.credit + count);
      left -= count;
    }
  }

  /** Returns whether a consumer with a higher x-priority waits for the same messages. */
  private isOutranked({ consumer: { queue, request } }: Share): boolean {
    if (request.priority === this.priorityMax) return false;
    for (const { state, consumer } of this.shares) {
      if (state === 'busy' && consumer.queue.id === queue.id && consumer.request.priority > request.priority)
        return true;
    }
    return false;
  }

  private readonly tick = (): void => {
    this.isTicking = false;
    for (const share of this.shares) {
      if (share.state === 'busy' && share.credit > 0 && ++share.waitedTicks >= share.patienceTicks)
        this.takeBack(share);
    }
    this.update();
  };

  /** The other queues of the same node must report again too. Otherwise, each would cost a wait if it is silent. */
  private takeBack(late: Share): void {
    late.patienceTicks = Math.min(2 * late.patienceTicks, PATIENCE_TICKS_MAX);
    late.set('idle', 0);
    const { leader } = late.consumer.queue.definition;
    for (const share of this.shares) {
      const isWaiting = share.state === 'busy' && share.credit === 0;
      if (isWaiting && share.consumer.queue.definition.leader === leader) share.set('idle', 0);
    }
  }
}
