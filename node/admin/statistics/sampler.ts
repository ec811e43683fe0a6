/**
 * Samples all objects of this node once per interval, in slices.
 *
 * The totals of the node and of its vhosts are sums over their connections, channels and queues. Each sample adds the
 * object's change since its previous sample, and an object that ends adds its last change. The totals therefore stay
 * correct when objects end, and a message only updates the counters of its own channel and queue.
 *
 * Has no timer: see `sampling.ts`.
 */

import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import type { Exchange, ExchangeCounters } from '../../broker/exchange/exchange.ts';
import type {
  ChannelCounters,
  ClientConnection,
  ConnectionCounters,
  ConnectionRegistry,
  EndedCounters,
} from '../../broker/front-end/front-end.ts';
import type { QueueCounters } from '../../broker/meters/queue-counters.ts';
import type { LiveQueue } from '../../broker/queue/live-queue.ts';
import { layouts } from './layouts.ts';
import { type Row, readChannel, readConnection, readExchange, readQueue } from './live-objects.ts';
import type { Samples } from './measured.ts';
import { ObjectSamples, type SampleLimits } from './object-samples.ts';
import { SampleSum } from './sample-sum.ts';
import { type Retention, type Tier, TieredSamples, tiersOf } from './tiered-samples.ts';
import { addChange, addDiskChange, addQueueLevels, levelColumns, newVhostRow, vhostColumns } from './vhost-row.ts';

/** Number of objects between two yields. They take far less than 10 ms. */
const SLICE_COUNT = 1000;
/** Maximum number of vhosts with a long history. Further vhosts keep only a few minutes. */
const LONG_HISTORIES_MAX = 200;
/** Memory limit for the samples of objects. Above it, objects keep only the samples that rates need. */
const OBJECT_BYTES_MAX = 32 * 1024 * 1024;
/** With more objects than this, totals are those of the last pass. */
const PRESENT_COUNT_MAX = 2000;

/** The parts of the broker that the sampler reads. */
export interface SampledBroker {
  readonly topology: {
    readonly vhosts: ReadonlyMap<string, { readonly exchanges: ReadonlyMap<string, Exchange> }>;
    readonly queuesById: ReadonlyMap<number, { readonly queue: LiveQueue }>;
  };
  readonly connections: Pick<ConnectionRegistry, 'all' | 'count'>;
}

export interface SamplerLimits extends SampleLimits {
  /** How long samples of the node and its vhosts are kept, the shortest interval first. */
  readonly retention: readonly Retention[];
}

/** The totals of one vhost. */
class Totals {
  readonly samples: TieredSamples;
  /** The totals. Levels, such as queue lengths, are from the last complete pass. */
  readonly row = newVhostRow();
  /** The levels of the pass in progress. */
  readonly next = newVhostRow();

  constructor(samples: TieredSamples) {
    this.samples = samples;
  }

  endPass(nowMs: number): void {
    for (const column of levelColumns) this.row[column] = this.next[column]!;
    this.next.fill(0);
    this.samples.push(nowMs, this.row);
  }
}

export class Sampler implements EndedCounters {
  readonly queues: ObjectSamples<QueueCounters>;
  readonly exchanges: ObjectSamples<ExchangeCounters>;
  readonly connections: ObjectSamples<ConnectionCounters>;
  readonly channels: ObjectSamples<ChannelCounters>;
  private readonly all: readonly Pick<
    ObjectSamples<object>,
    'beginPass' | 'bytes' | 'count' | 'isTight' | 'shrink' | 'sweep'
  >[];
  private readonly node: TieredSamples;
  /** The first pass of each queue that this node has taken over from a former leader. */
  private readonly takenOverMs = new WeakMap<QueueCounters, number>();
  private readonly vhosts = new Map<string, Totals>();
  /** The totals of deleted vhosts. */
  readonly deleted = newVhostRow();
  private readonly broker: SampledBroker;
  private readonly tiers: readonly Tier[];
  private readonly queueRow: Row = new Float64Array(layouts.queues.columns.length);
  private readonly queueChange: Row = new Float64Array(layouts.queues.columns.length);
  private readonly exchangeRow: Row = new Float64Array(layouts.exchanges.columns.length);
  private readonly exchangeChange: Row = new Float64Array(layouts.exchanges.columns.length);
  private readonly connectionRow: Row = new Float64Array(layouts.connections.columns.length);
  private readonly connectionChange: Row = new Float64Array(layouts.connections.columns.length);
  private readonly channelRow: Row = new Float64Array(layouts.channels.columns.length);
  private readonly channelChange: Row = new Float64Array(layouts.channels.columns.length);

  constructor(broker: SampledBroker, limits: SamplerLimits) {
    this.broker = broker;
    this.tiers = tiersOf(layouts.vhosts, limits.retention, limits.intervalMs);
    this.queues = new ObjectSamples(layouts.queues, limits);
    this.exchanges = new ObjectSamples(layouts.exchanges, limits);
    this.connections = new ObjectSamples(layouts.connections, limits);
    this.channels = new ObjectSamples(layouts.channels, limits);
    this.all = [this.queues, this.exchanges, this.connections, this.channels];
    this.node = new TieredSamples(this.tiers);
  }

  /** Memory for the samples of objects. */
  get bytes(): number {
    return this.all.reduce((total, objects) => total + objects.bytes, 0);
  }

  /**
   * Samples everything once. The caller must let the event loop run between two steps.
   * @param isMemoryLow if true, histories are dropped
   */
  *pass(nowMs: number, isMemoryLow: boolean): Generator<void> {
    const { bytes } = this;
    for (const objects of this.all) {
      objects.isTight = isMemoryLow || bytes > OBJECT_BYTES_MAX;
      if (isMemoryLow) objects.shrink();
      objects.beginPass(nowMs);
    }
    let count = 0;
    for (const { queue } of this.broker.topology.queuesById.values()) {
      if (queue.isLed && !isInternalQueue(queue.definition)) this.sampleQueue(queue, nowMs);
      if (++count % SLICE_COUNT === 0) yield;
    }
    for (const { exchanges } of this.broker.topology.vhosts.values()) {
      for (const { counters } of exchanges.values()) {
        readExchange(counters, this.exchangeRow);
        this.exchanges.take(counters, this.exchangeRow, this.exchangeChange);
        if (++count % SLICE_COUNT === 0) yield;
      }
    }
    for (const connection of this.broker.connections.all()) {
      count += this.sampleConnection(connection);
      if (count < SLICE_COUNT) continue;
      count = 0;
      yield;
    }
    this.endPass(nowMs);
    for (const objects of this.all) yield* objects.sweep(SLICE_COUNT);
  }

  onChannelEnd(vhost: string, counters: ChannelCounters): void {
    readChannel(counters, this.channelRow);
    this.channels.end(counters, this.channelRow, this.channelChange);
    addChange(this.totalsOf(vhost).row, vhostColumns.channelCounters, this.channelChange);
  }

  onConnectionEnd(vhost: string, counters: ConnectionCounters): void {
    readConnection(counters, this.connectionRow);
    this.connections.end(counters, this.connectionRow, this.connectionChange);
    addChange(this.totalsOf(vhost).row, vhostColumns.connectionCounters, this.connectionChange);
  }

  /**
   * Returns the sum of the samples of these vhosts.
   * @param only null for the whole node
   */
  samplesOf(only: readonly string[] | null): Samples {
    if (only === null) return this.node;
    return new SampleSum(only.flatMap((vhost) => this.vhosts.get(vhost)?.samples ?? []));
  }

  /** Returns the samples of a queue. Its values under a former leader are unknown. */
  samplesOfQueue(queue: LiveQueue): Samples {
    const samples = this.queues.find(queue.counters);
    const sinceMs = this.isNewlyLed(queue) ? Infinity : (this.takenOverMs.get(queue.counters) ?? 0);
    return {
      readRates: (into) => samples?.readRates(into),
      readAt: (timeMs, into) => timeMs >= sinceMs && (samples?.readAt(timeMs, into) ?? true),
    };
  }

  /** Returns the current totals of each vhost. Above `PRESENT_COUNT_MAX` objects, returns those of the last pass. */
  present(): ReadonlyMap<string, Row> {
    const rows = new Map<string, Row>();
    for (const [name, { row }] of this.vhosts) rows.set(name, row.slice());
    const { topology, connections } = this.broker;
    if (topology.queuesById.size + this.channels.count + connections.count > PRESENT_COUNT_MAX) return rows;
    for (const row of rows.values()) for (const column of levelColumns) row[column] = 0;
    for (const { queue } of topology.queuesById.values()) {
      if (!queue.isLed || isInternalQueue(queue.definition)) continue;
      readQueue(queue, this.queueRow);
      this.queues.compare(queue.counters, this.queueRow, this.queueChange);
      const row = rowOf(rows, queue.definition.vhost);
      addDiskChange(row, this.queueChange);
      addQueueLevels(row, this.queueRow, queue);
    }
    for (const connection of connections.all()) this.addPresent(rowOf(rows, connection.identity.vhost), connection);
    return rows;
  }

  private addPresent(row: Row, connection: ClientConnection): void {
    readConnection(connection.counters, this.connectionRow);
    this.connections.compare(connection.counters, this.connectionRow, this.connectionChange);
    addChange(row, vhostColumns.connectionCounters, this.connectionChange);
    row[vhostColumns.connections]!++;
    for (const { counters } of connection.channels()) {
      readChannel(counters, this.channelRow);
      this.channels.compare(counters, this.channelRow, this.channelChange);
      addChange(row, vhostColumns.channelCounters, this.channelChange);
      row[vhostColumns.channels]!++;
    }
  }

  private totalsOf(vhost: string): Totals {
    let totals = this.vhosts.get(vhost);
    if (totals === undefined) {
      const tiers = this.vhosts.size < LONG_HISTORIES_MAX ? this.tiers : this.tiers.slice(0, 1);
      totals = new Totals(new TieredSamples(tiers));
      this.vhosts.set(vhost, totals);
    }
    return totals;
  }

  /** Returns whether a queue has had a former leader, and no pass has found it on this node. */
  private isNewlyLed({ definition, counters }: LiveQueue): boolean {
    return definition.epoch > 1 && this.queues.find(counters) === null && !this.takenOverMs.has(counters);
  }

  private sampleQueue(queue: LiveQueue, nowMs: number): void {
    const { queueRow, queueChange } = this;
    if (this.isNewlyLed(queue)) this.takenOverMs.set(queue.counters, nowMs);
    readQueue(queue, queueRow);
    const totals = this.totalsOf(queue.definition.vhost);
    if (this.queues.take(queue.counters, queueRow, queueChange)) addDiskChange(totals.row, queueChange);
    addQueueLevels(totals.next, queueRow, queue);
  }

  /** Returns how many objects it has sampled. */
  private sampleConnection(connection: ClientConnection): number {
    const totals = this.totalsOf(connection.identity.vhost);
    readConnection(connection.counters, this.connectionRow);
    if (this.connections.take(connection.counters, this.connectionRow, this.connectionChange)) {
      addChange(totals.row, vhostColumns.connectionCounters, this.connectionChange);
    }
    let count = 0;
    for (const { counters } of connection.channels()) {
      count++;
      readChannel(counters, this.channelRow);
      if (!this.channels.take(counters, this.channelRow, this.channelChange)) continue;
      addChange(totals.row, vhostColumns.channelCounters, this.channelChange);
    }
    totals.next[vhostColumns.connections]!++;
    totals.next[vhostColumns.channels]! += count;
    return count + 1;
  }

  private endPass(nowMs: number): void {
    const sum = this.deleted.slice();
    for (const [name, totals] of this.vhosts) {
      if (!this.broker.topology.vhosts.has(name)) {
        this.removeVhost(name, totals);
        addChange(sum, 0, totals.row);
        continue;
      }
      totals.endPass(nowMs);
      addChange(sum, 0, totals.row);
    }
    this.node.push(nowMs, sum);
  }

  private removeVhost(name: string, { row, samples }: Totals): void {
    for (const column of levelColumns) row[column] = 0;
    addChange(this.deleted, 0, row);
    samples.end();
    this.vhosts.delete(name);
  }
}

function rowOf(rows: Map<string, Row>, vhost: string): Row {
  return rows.getOrInsertComputed(vhost, newVhostRow);
}
