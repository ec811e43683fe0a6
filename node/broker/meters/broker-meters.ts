/**
 * Measurements of a whole broker since its start: histograms, and counters that outlive their queues.
 *
 * The data plane calls these methods for each message, so they only add to numbers. `node/plugins/prometheus` reads the numbers.
 */

import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { isSubscriptionQueue } from '../../../cluster/metadata/subscription-queue.ts';
import { Histogram } from '../../../proto/base/collections/histogram.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { addCounters, sumsOf } from './counter-sums.ts';
import type { DropLog } from './drop-log.ts';
import { type DeathReason, DROPS, type DropName } from './drops.ts';
import type { MessageObserver } from './message-observer.ts';
import { QueueCounters } from './queue-counters.ts';

/** The label of clients whose identity names no protocol. */
export const DEFAULT_PROTOCOL = 'amqp091';

/** The buckets that RabbitMQ's Overview dashboard expects. */
const BODY_BOUNDS_BYTES = [100, 1000, 10_000, 100_000, 1_000_000, 10_000_000, 50_000_000, 100_000_000];
// biome-ignore format: a list of numbers
const WAIT_BOUNDS_MS = [
  1, 2, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000, 60_000, 300_000, 900_000, 3_600_000, 86_400_000,
];

type MeteredQueue = { readonly definition: QueueDefinition; readonly counters: QueueCounters };

export class BrokerMeters {
  private readonly publishers = new Map<string, PublishMeters>();
  readonly queueTypes: Readonly<Record<QueueDefinition['type'], QueueTypeMeters>> = {
    classic: new QueueTypeMeters(this),
    quorum: new QueueTypeMeters(this),
    stream: new QueueTypeMeters(this),
  };
  /** Null unless spans are exported. */
  observer: MessageObserver | null = null;
  /** Null for the meters of an internal queue. */
  dropLog: DropLog | null = null;
  /** See `QueueViolations`. */
  violationCount = 0;
  /** The messages that queues have stored without knowing all their keys of deduplication. */
  uncheckedKeyCount = 0;
  /** The rests of groups that queues have forgotten before their end. */
  forgottenRestCount = 0;
  /** The messages that were ready before their delivery time, because the feature flag was disabled. */
  unscheduledCount = 0;

  /** Returns the meters that a queue updates. The meters of an internal queue are not reported. */
  ofQueue(queue: QueueDefinition): QueueTypeMeters {
    return (isInternalQueue(queue) ? new BrokerMeters() : this).queueTypes[queue.type];
  }

  ofProtocol(protocol = DEFAULT_PROTOCOL): PublishMeters {
    return this.publishers.getOrInsertComputed(protocol, () => new PublishMeters(this));
  }
}

/** Shared by the publishers of one protocol. */
export class PublishMeters {
  /** Body sizes of the messages that clients published. */
  readonly bodyBytes = new Histogram(BODY_BOUNDS_BYTES);
  /** Published messages, counted once for each queue that they were routed to. */
  routed = 0;
  private readonly broker: BrokerMeters;

  constructor(broker: BrokerMeters) {
    this.broker = broker;
  }

  onPublish(vhost: string, message: Message, queueCount: number): void {
    this.bodyBytes.observe(message.bodyBytes);
    this.routed += queueCount;
    this.broker.observer?.onPublish(vhost, message, queueCount);
  }
}

/** Shared by the queues of one type that this node leads. */
export class QueueTypeMeters {
  /** Time from the arrival of a message to its first delivery. */
  readonly waitMs = new Histogram(WAIT_BOUNDS_MS);
  /** Messages that died in queues with a dead-letter exchange. */
  readonly deadLettered = noDeaths();
  /** Messages that died in queues without a dead-letter exchange. */
  readonly discarded = noDeaths();
  /** The counters of queues that were deleted, or that another node took over. */
  readonly ended = sumsOf(new QueueCounters());
  /** Like `ended`, but without subscription queues (`isSubscriptionQueue`), whose deliveries belong to another protocol. */
  readonly endedOfDefaultProtocol = sumsOf(new QueueCounters());
  private readonly broker: BrokerMeters;

  constructor(broker: BrokerMeters) {
    this.broker = broker;
  }

  onDelivery(queue: MeteredQueue, item: QueuedMessage, waitedMs: number): void {
    if (item.deliveryCount === 0) {
      this.waitMs.observe(waitedMs);
      queue.counters.waitMs?.observe(waitedMs);
    }
    this.broker.observer?.onDelivery(queue.definition, item.message!, waitedMs, item.isRedelivered);
  }

  /**
   * Counts a message that was dropped or dead-lettered.
   * @param message null if its content is only on disk
   */
  onDeath(
    queue: MeteredQueue,
    message: Message | null,
    waitedMs: number,
    reason: DeathReason,
    isDeadLettered: boolean,
  ): void {
    (isDeadLettered ? this.deadLettered : this.discarded)[reason]++;
    if (isDeadLettered) queue.counters.deadLettered++;
    else this.onDrop(queue, reason, 1);
    if (message !== null) this.broker.observer?.onDeath(queue.definition, message, waitedMs, reason);
  }

  /** Counts and logs messages that have left a queue without an acknowledgement or a dead letter. */
  onDrop(queue: MeteredQueue, name: DropName, count: number): void {
    if (count === 0) return;
    const cause = DROPS[name];
    queue.counters[cause.counter] += count;
    this.broker.dropLog?.add(queue.definition, cause, count);
  }

  onQueueEnd(queue: MeteredQueue): void {
    addCounters(this.ended, queue.counters);
    if (!isSubscriptionQueue(queue.definition)) addCounters(this.endedOfDefaultProtocol, queue.counters);
  }
}

function noDeaths(): Record<DeathReason, number> {
  return { rejected: 0, expired: 0, maxlen: 0, delivery_limit: 0 };
}
