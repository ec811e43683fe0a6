/**
 * Lists the objects of this node with their labels. A queue belongs to the node that leads it.
 *
 * The lists read the live collections of the broker, so a paused scrape holds no copy of them. They yield null for an
 * object that is left out, so that the caller can pause there too.
 */

import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import type { ReplicasStatus } from '../../../cluster/replicas/replicas-status.ts';
import { DeadLetterStores } from '../../admin/explain/queue/dead-letter-stores.ts';
import type { Exchange } from '../../broker/exchange/exchange.ts';
import type { ChannelStatus, ClientConnection } from '../../broker/front-end/front-end.ts';
import { DEFAULT_PROTOCOL } from '../../broker/meters/broker-meters.ts';
import { oldestMessageMs } from '../../broker/queue/inspection/backlog-figures.ts';
import type { LiveQueue } from '../../broker/queue/live-queue.ts';
import type { QueueStatus } from '../../broker/queue/queue.ts';
import { ledQueueOf } from '../../broker/stored/internal-queues.ts';
import type { Vhost } from '../../broker/topology/vhost.ts';
import type { Labels } from '../../plugin-api/metric.ts';
import type { MetricSources } from './sources.ts';

/** The objects that a scrape asks for. An empty set selects all. */
export interface Selection {
  readonly vhosts: ReadonlySet<string>;
  hasQueue(name: string): boolean;
}

export const EVERYTHING: Selection = { vhosts: new Set(), hasQueue: () => true };

export interface Row {
  readonly labels: Labels;
}

export type RowList<R extends Row> = (sources: MetricSources, selection: Selection) => Iterable<R | null>;

export interface ConnectionRow extends Row {
  readonly connection: ClientConnection;
}

export interface ChannelRow extends Row {
  readonly status: ChannelStatus;
  readonly protocol: string;
}

export interface ExchangeRow extends Row {
  readonly exchange: Exchange;
}

/** The rows of one list share it, because finding the stores reads all queues of a vhost. */
export type StoresByVhost = Map<Vhost, DeadLetterStores>;

/** Reads each status at most once, and only if a metric needs it. */
export class QueueRow implements Row {
  readonly queue: LiveQueue;
  /** Returns whether the queue only collects dead letters. */
  readonly isStore: () => boolean;
  private readonly sources: MetricSources;
  private knownStatus: QueueStatus | null = null;
  private knownReplicas: ReplicasStatus | null = null;

  constructor(queue: LiveQueue, sources: MetricSources, stores: StoresByVhost) {
    this.queue = queue;
    const vhost = sources.broker.topology.vhosts.get(queue.definition.vhost);
    this.isStore = () =>
      vhost !== undefined && stores.getOrInsertComputed(vhost, () => new DeadLetterStores(vhost)).has(queue);
    this.sources = sources;
  }

  get labels(): Labels {
    return { vhost: this.queue.definition.vhost, queue: this.queue.definition.name };
  }

  get status(): QueueStatus {
    this.knownStatus ??= this.queue.status();
    return this.knownStatus;
  }

  get messageTimeMs(): number {
    return this.sources.broker.messageTime.nowMs();
  }

  /** The age of the oldest message. Null for a stream, and while it is unknown. */
  get oldestSeconds(): number | null {
    const queue = ledQueueOf(this.queue);
    const ageMs = queue === null ? null : oldestMessageMs(queue, this.messageTimeMs);
    return ageMs === null ? null : ageMs / 1000;
  }

  /** Null if the queue has no roster. */
  get replicas(): ReplicasStatus | null {
    this.knownReplicas ??= this.sources.peers?.replicas.status(this.queue.definition) ?? null;
    return this.knownReplicas;
  }
}

/** Includes the queues that other nodes lead. */
export function* clusterQueues({ broker }: MetricSources): Generator<LiveQueue> {
  for (const { queue } of valuesOf(broker.topology.queuesById)) if (!isInternalQueue(queue.definition)) yield queue;
}

export function* queueRows(sources: MetricSources, selection: Selection): Generator<QueueRow | null> {
  const stores: StoresByVhost = new Map();
  for (const queue of clusterQueues(sources)) {
    const { vhost, name } = queue.definition;
    const isListed = queue.isLed && selects(selection.vhosts, vhost) && selection.hasQueue(name);
    yield isListed && !sources.broker.copiedVhosts.has(vhost) ? new QueueRow(queue, sources, stores) : null;
  }
}

export function* connectionRows({ broker }: MetricSources, { vhosts }: Selection): Generator<ConnectionRow | null> {
  for (const connection of first(broker.connections.count, broker.connections.all())) {
    const { vhost, connectionName } = connection.identity;
    // RabbitMQ calls this label `channel` for connections too.
    yield selects(vhosts, vhost) ? { connection, labels: { channel: connectionName } } : null;
  }
}

export function* channelRows(sources: MetricSources, selection: Selection): Generator<ChannelRow | null> {
  for (const row of connectionRows(sources, selection)) {
    const protocol = row?.connection.identity.protocol ?? DEFAULT_PROTOCOL;
    for (const channel of [...(row?.connection.channels() ?? [])]) {
      const status = channel.status();
      yield { status, protocol, labels: { channel: `${status.connectionName} (${status.number})` } };
    }
    yield null;
  }
}

export function* vhostRows({ broker }: MetricSources, { vhosts }: Selection): Generator<Row | null> {
  for (const { name } of valuesOf(broker.topology.vhosts))
    yield selects(vhosts, name) ? { labels: { vhost: name } } : null;
}

export function* exchangeRows({ broker }: MetricSources, { vhosts }: Selection): Generator<ExchangeRow | null> {
  for (const { name: vhost, exchanges } of valuesOf(broker.topology.vhosts)) {
    for (const exchange of selects(vhosts, vhost) ? valuesOf(exchanges) : []) {
      yield { exchange, labels: { vhost, exchange: exchange.definition.name } };
    }
    yield null;
  }
}

function selects(names: ReadonlySet<string>, name: string): boolean {
  return names.size === 0 || names.has(name);
}

function valuesOf<T>(map: ReadonlyMap<unknown, T>): Iterable<T> {
  return first(map.size, map.values());
}

/** Yields at most `count` items, so that a list ends even if clients add objects faster than it is read. */
function* first<T>(count: number, items: Iterable<T>): Generator<T> {
  let left = count;
  for (const item of items) {
    if (left-- === 0) return;
    yield item;
  }
}
