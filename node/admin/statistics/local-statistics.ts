/**
 * The statistics of this node's own objects: their present counters, with rates and histories from the samples.
 */
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { Exchange } from '../../broker/exchange/exchange.ts';
import type { ClientConnection } from '../../broker/front-end/front-end.ts';
import type { LiveQueue } from '../../broker/queue/live-queue.ts';
import { connectionOf, selectConnections } from '../connection-operations.ts';
import type { HistoryTimes } from './history-times.ts';
import { layouts } from './layouts.ts';
import { readChannel, readConnection, readExchange, readQueue } from './live-objects.ts';
import { type Measured, measure } from './measured.ts';
import type { SampledBroker, Sampler } from './sampler.ts';
import { addChange, newVhostRow } from './vhost-row.ts';

/** One object with its key, see `ObjectKind`. */
export type MeasuredObject = readonly [key: string, measured: Measured];

/** Objects that every member knows from the metadata. */
export type NamedKind = 'queues' | 'exchanges' | 'vhosts';
/** Objects that are known only to their own node. */
export type ClientKind = 'connections' | 'channels';

/** A request for more objects than this does not mark them as viewed. */
const VIEWED_COUNT_MAX = 10;

export class LocalStatistics {
  private readonly broker: SampledBroker;
  private readonly view: MetadataView;
  private readonly sampler: Sampler;
  private readonly queueRow = new Float64Array(layouts.queues.columns.length);
  private readonly exchangeRow = new Float64Array(layouts.exchanges.columns.length);
  private readonly connectionRow = new Float64Array(layouts.connections.columns.length);
  private readonly channelRow = new Float64Array(layouts.channels.columns.length);

  constructor(broker: SampledBroker, view: MetadataView, sampler: Sampler) {
    this.broker = broker;
    this.view = view;
    this.sampler = sampler;
  }

  /** Yields the statistics of each object. Skips objects that are counted by other nodes. */
  *objects(kind: NamedKind, keys: readonly string[], times: HistoryTimes): Generator<MeasuredObject> {
    const isViewed = areViewed(keys, times);
    if (kind === 'queues') {
      for (const key of keys) {
        const queue = this.queue(key);
        if (queue !== null) yield [key, this.ofQueue(queue, times, isViewed)];
      }
    } else if (kind === 'exchanges') {
      for (const key of keys) {
        const exchange = this.exchange(key);
        if (exchange !== null) yield [key, this.ofExchange(exchange, times, isViewed)];
      }
    } else {
      const rows = this.sampler.present();
      for (const key of keys) {
        if (!this.broker.topology.vhosts.has(key)) continue;
        yield [key, measure(layouts.vhosts, rows.get(key) ?? newVhostRow(), this.sampler.samplesOf([key]), times)];
      }
    }
  }

  /**
   * Measures the connections, or their channels, in the order in which they were opened.
   * @param keys null: all
   * @param after the number of a connection: only later ones
   * @returns the number of the connection, and the object
   */
  *clients(
    kind: ClientKind,
    keys: readonly string[] | null,
    after: number,
    times: HistoryTimes,
  ): Generator<readonly [number, MeasuredObject]> {
    const wanted = keys === null ? null : new Set(keys);
    const isViewed = keys !== null && areViewed(keys, times);
    const names = kind === 'channels' ? keys?.map(connectionOf) : keys;
    for (const connection of selectConnections(this.broker.connections, names)) {
      const number = numberOf(connection);
      if (number <= after) continue;
      const { connectionName } = connection.identity;
      if (kind === 'connections') {
        yield [number, [connectionName, this.ofConnection(connection, times, isViewed)]];
        continue;
      }
      for (const channel of [...connection.channels()]) {
        const key = channelName(connectionName, channel.number);
        if (wanted?.has(key) === false) continue;
        if (isViewed) this.sampler.channels.view(channel.counters);
        readChannel(channel.counters, this.channelRow);
        const samples = this.sampler.channels.find(channel.counters);
        yield [number, [key, measure(layouts.channels, this.channelRow, samples, times)]];
      }
    }
  }

  /** Returns the totals of these vhosts. @param vhosts null: the whole node */
  totals(vhosts: readonly string[] | null, times: HistoryTimes): Measured {
    const sum = vhosts === null ? this.sampler.deleted.slice() : newVhostRow();
    const rows = this.sampler.present();
    for (const vhost of vhosts ?? rows.keys()) addChange(sum, 0, rows.get(vhost) ?? newVhostRow());
    return measure(layouts.vhosts, sum, this.sampler.samplesOf(vhosts), times);
  }

  private ofQueue(queue: LiveQueue, times: HistoryTimes, isViewed: boolean): Measured {
    if (isViewed) this.sampler.queues.view(queue.counters);
    readQueue(queue, this.queueRow);
    return measure(layouts.queues, this.queueRow, this.sampler.samplesOfQueue(queue), times);
  }

  private ofExchange({ counters }: Exchange, times: HistoryTimes, isViewed: boolean): Measured {
    if (isViewed) this.sampler.exchanges.view(counters);
    readExchange(counters, this.exchangeRow);
    return measure(layouts.exchanges, this.exchangeRow, this.sampler.exchanges.find(counters), times);
  }

  private ofConnection({ counters }: ClientConnection, times: HistoryTimes, isViewed: boolean): Measured {
    if (isViewed) this.sampler.connections.view(counters);
    readConnection(counters, this.connectionRow);
    return measure(layouts.connections, this.connectionRow, this.sampler.connections.find(counters), times);
  }

  /** Null if there is no such queue, or another node leads it. */
  private queue(key: string): LiveQueue | null {
    const definition = this.view.get('queues', key);
    const queue = definition === null ? undefined : this.broker.topology.queuesById.get(definition.id)?.queue;
    return queue?.isLed === true ? queue : null;
  }

  private exchange(key: string): Exchange | null {
    const definition = this.view.get('exchanges', key);
    if (definition === null) return null;
    return this.broker.topology.vhosts.get(definition.vhost)?.exchanges.get(definition.name) ?? null;
  }
}

function areViewed(keys: readonly string[], times: HistoryTimes): boolean {
  return keys.length <= VIEWED_COUNT_MAX && Object.values(times).some((range) => range !== null);
}

/**
 * Returns the counter at the end of a connection id (`node id.incarnation.counter`). It increases with each connection.
 */
function numberOf({ identity }: ClientConnection): number {
  const { connectionId } = identity;
  return Number(connectionId.slice(connectionId.lastIndexOf('.') + 1));
}

/** Returns the name of a channel as lists show it. */
export function channelName(connectionName: string, number: number): string {
  return `${connectionName} (${number})`;
}

/** Yields the keys of all objects of a kind, from the metadata. */
export function* allKeys(view: MetadataView, kind: NamedKind): Generator<string> {
  if (kind === 'vhosts') for (const { name } of view.rows('vhosts')) yield name;
  else for (const { vhost, name } of view.rows(kind)) yield rowKey(vhost, name);
}
