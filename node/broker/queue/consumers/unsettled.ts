/**
 * The delivered messages that are not settled yet, by holder and position.
 *
 * Hot path: one insert and one delete per message. The last holder is cached, because settles come in runs.
 */
import { LazyMap } from '../../../../proto/base/collections/lazy-map.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import { PositionMap } from '../collections/position-map.ts';
import { Shelf } from '../pager/shelf.ts';
import type { ConsumerSink, SubscribeRequest } from '../queue.ts';
import { type QueueConsumer, SETTLED } from './scheduler.ts';

/** Maximum number of requeues in one turn: about a millisecond of work. */
export const RETURNS_PER_TURN_MAX = 3_000;

/** The consumer tags of shovels, federation links and the tasks of exchanges. */
const MOVER_TAG = /^(task|federation-link)-/;

export class Holder {
  readonly id: number;
  /** Null for a channel's basic.get, and after the subscription has ended. */
  consumer: QueueConsumer | null;
  items = new PositionMap();
  /** How many of them were delivered with `isAutoAck`. Their settles are not acknowledgements (rule kept-delivery). */
  autoAckCount = 0;
  /** Receives the ack timeout; null for basic.get. */
  readonly sink: ConsumerSink | null;
  /** The request of its subscription, also after that has ended. */
  readonly request: SubscribeRequest | null;
  /** The ack timeout, or 0 for none. */
  timeoutMs: number;
  /** True if it acknowledges a message because it has published it elsewhere. */
  readonly isMover: boolean;
  /** Holders with the same value end together if their client crashes. */
  readonly worker: string | number;

  constructor(id: number, consumer: QueueConsumer | null, timeoutMs: number) {
    this.id = id;
    this.consumer = consumer;
    this.sink = consumer === null ? null : consumer.sink;
    this.request = consumer?.request ?? null;
    this.timeoutMs = timeoutMs;
    this.worker = consumer?.request.description.connectionName ?? id;
    this.isMover = consumer !== null && MOVER_TAG.test(consumer.request.consumerTag);
  }

  /** The time of the oldest delivery. Null if the holder has no messages or no timeout. */
  get oldestDeliveryMs(): number | null {
    return this.timeoutMs === 0 || this.items.size === 0 ? null : this.items.oldestDeliveryMs();
  }

  /** Monotonic time of the oldest delivery, even if there is no timeout. 0 if the holder has no messages. */
  get heldSinceMs(): number {
    return this.items.size === 0 ? 0 : this.items.oldestDeliveryMs();
  }
}

export class Unsettled extends Shelf {
  count = 0;
  /** The size of the bodies. */
  bytes = 0;
  private readonly holders = new LazyMap<number, Holder>();
  private last: Holder | null = null;
  /** No message at or above this position was delivered. */
  private deliveredEnd = 0;
  /** The id of the holder that got the last delivery, and `deliveredEnd` at the last delivery to another one. */
  private lastReceiver = -1;
  private othersEnd = 0;
  /** The id of each message's holder, by position. Null until `holderOf` is used, as only deduplication does. */
  private holderIds: Map<number, number> | null = null;

  all(): Iterable<Holder> {
    return this.holders.values();
  }

  holder(id: number): Holder | null {
    const last = this.last;
    if (last !== null && last.id === id) return last;
    const holder = this.holders.get(id);
    if (holder === undefined) return null;
    this.last = holder;
    return holder;
  }

  /** Returns the id of the holder that has a message. */
  holderOf(position: number): number | null {
    if (this.holderIds === null) {
      this.holderIds = new Map();
      for (const { id, items } of this.holders.values()) {
        for (const item of items.values()) this.holderIds.set(item.position, id);
      }
    }
    return this.holderIds.get(position) ?? null;
  }

  /** A holder that subscribes again after a failover keeps its messages. */
  open(id: number, consumer: QueueConsumer | null, timeoutMs: number): Holder {
    const holder = new Holder(id, consumer, timeoutMs);
    const former = this.holders.get(id);
    if (former !== undefined) {
      holder.items = former.items;
      holder.autoAckCount = former.autoAckCount;
      if (consumer !== null) consumer.unsettledCount = holder.items.size;
      this.last = null;
    }
    this.holders.set(id, holder);
    return holder;
  }

  add(holder: Holder, item: QueuedMessage, nowMs: number): void {
    item.deliveredAtMs = nowMs;
    holder.items.add(item);
    this.onDelivered(holder.id, item.position);
    this.holderIds?.set(item.position, holder.id);
    const { consumer } = holder;
    if (consumer !== null) {
      consumer.unsettledCount++;
      consumer.latestPosition = item.position;
    }
    this.count++;
    this.bytes += item.bodyBytes;
    this.shelve(item);
  }

  /** Records a delivery. `add` includes this. */
  onDelivered(id: number, position: number): void {
    if (id !== this.lastReceiver) {
      this.lastReceiver = id;
      this.othersEnd = this.deliveredEnd;
    }
    if (position >= this.deliveredEnd) this.deliveredEnd = position + 1;
  }

  /** Returns whether another holder may have got a later message than this one. */
  isOvertaken({ id }: Holder, position: number): boolean {
    return position + 1 < (id === this.lastReceiver ? this.othersEnd : this.deliveredEnd);
  }

  /** Removes a message from its holder. Returns null if the holder does not have it (rule message-identity). */
  take(holder: Holder, epoch: number, position: number): QueuedMessage | null {
    const item = holder.items.get(position);
    if (item === null || item.epoch !== epoch) return null;
    holder.items.delete(position);
    const { consumer } = holder;
    if (consumer !== null) {
      consumer.unsettledCount--;
      if (consumer.latestPosition === position) consumer.latestPosition = SETTLED;
    }
    this.exit(item);
    return item;
  }

  /** Ends the holder's subscription. The holder keeps its unsettled messages until they are settled. */
  endSubscription(id: number): void {
    const holder = this.holder(id);
    if (holder === null) return;
    holder.consumer = null;
    if (holder.items.size === 0) this.close(holder);
  }

  /** Removes a holder and returns its messages, see `takeAll`. */
  end(holder: Holder): Iterator<QueuedMessage> {
    const items = this.takeAll(holder);
    this.close(holder);
    return items;
  }

  /**
   * Takes all messages from a holder. Each message counts as unsettled until `exit`. The messages come in order of
   * position, or in order of delivery if there are too many to sort in one turn.
   */
  takeAll(holder: Holder): Iterator<QueuedMessage> {
    const { items } = holder;
    holder.items = new PositionMap();
    if (holder.consumer !== null) holder.consumer.unsettledCount = 0;
    if (items.isInOrder || items.size > RETURNS_PER_TURN_MAX) return items.values();
    return [...items.values()].sort((a, b) => a.position - b.position).values();
  }

  /** Calls `Message.own` for the `countMax` oldest messages of each holder, if they are below `until`. */
  own(until: number, countMax: number): void {
    for (const holder of this.holders.values()) {
      let count = 0;
      for (const item of holder.items.values()) {
        if (item.position < until) item.message?.own();
        if (++count === countMax) break;
      }
    }
  }

  /** Called when the queue is deleted. */
  clear(): void {
    this.holders.clear();
    this.holderIds = null;
    this.last = null;
    this.count = this.bytes = 0;
    this.unshelveAll();
  }

  close(holder: Holder): void {
    this.holders.delete(holder.id);
    if (this.last === holder) this.last = null;
  }

  exit(item: QueuedMessage): void {
    this.holderIds?.delete(item.position);
    this.count--;
    this.bytes -= item.bodyBytes;
    this.unshelve(item);
  }
}
