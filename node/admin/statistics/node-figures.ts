/**
 * The figures of this node's process, by the names of RabbitMQ's `GET /api/nodes` and `/api/nodes/:node/memory`:
 * memory, disk, file descriptors, event loop, and the churn of connections, channels and queues.
 *
 * Warren has no Erlang VM. `docs/reference/statistics.md` says what the figures of the VM stand for.
 */

import { availableParallelism } from 'node:os';
import { PerformanceObserver, performance } from 'node:perf_hooks';
import { getHeapCodeStatistics } from 'node:v8';
import { memoryUsage } from '../../base/memory-usage.ts';
import type { ExchangeTypes } from '../../broker/exchange/registry.ts';
import type { Churn } from '../../broker/sessions/churn.ts';
import type { NodeStatus } from '../node-status.ts';
import type { PluginOperations } from '../plugin-operations.ts';
import type { HistoryTimes } from './history-times.ts';
import { layouts } from './layouts.ts';
import type { Row } from './live-objects.ts';
import { type Measured, measure } from './measured.ts';
import { contextObjects, exchangeTypeObjects } from './node-objects.ts';
import type { MemoryBreakdown } from './operations.ts';
import type { AnsweringFigures } from './statistics-answers.ts';
import type { TieredSamples } from './tiered-samples.ts';

/** RabbitMQ's limit of Erlang processes. Warren only reports it: memory and file descriptors are its real limits. */
const PROCESSES_MAX = 1_048_576;

export interface FiguresParts {
  readonly churn: Churn;
  readonly exchangeTypes: ExchangeTypes;
  readonly samples: TieredSamples;
  readonly ratesMode: string;
  readonly authMechanisms: readonly string[];
  readonly plugins: Pick<PluginOperations, 'enabled' | 'failures' | 'isEnabled' | 'subscribe'>;
  status(): NodeStatus;
  /** Memory of all samples. */
  sampleBytes(): number;
}

export class NodeFigures implements AnsweringFigures {
  private readonly parts: FiguresParts;
  private collections = 0;
  private readonly observer: PerformanceObserver;
  private readonly eventLoop = new EventLoopQueue();

  constructor(parts: FiguresParts) {
    this.parts = parts;
    this.observer = new PerformanceObserver((entries) => {
      this.collections += entries.getEntries().length;
    });
    this.observer.observe({ entryTypes: ['gc'] });
  }

  stop(): void {
    this.observer.disconnect();
  }

  sample(nowMs: number): void {
    this.eventLoop.look();
    this.parts.samples.push(nowMs, this.read(this.parts.status()));
  }

  measure(times: HistoryTimes): Measured {
    return measure(layouts.nodes, this.read(this.parts.status()), this.parts.samples, times);
  }

  facts(): Readonly<Record<string, unknown>> {
    const status = this.parts.status();
    return {
      partitions: [],
      os_pid: String(status.pid),
      fd_total: status.descriptorLimit,
      sockets_total: status.socketLimit,
      mem_limit: status.memoryLimitBytes,
      mem_alarm: status.alarms.includes('memory'),
      mem_calculation_strategy: 'rss',
      disk_free_limit: status.diskLimitBytes,
      disk_free_alarm: status.alarms.includes('disk'),
      proc_total: PROCESSES_MAX,
      rates_mode: this.parts.ratesMode,
      uptime: Math.floor(process.uptime() * 1000),
      run_queue: this.eventLoop.waiting,
      processors: availableParallelism(),
      exchange_types: exchangeTypeObjects(this.parts.exchangeTypes),
      auth_mechanisms: this.parts.authMechanisms.map((name) => ({ name, description: `SASL ${name}`, enabled: true })),
      enabled_plugins: this.parts.plugins.enabled(),
      failed_plugins: [...this.parts.plugins.failures].map(([name, reason]) => ({ name, reason })),
      contexts: contextObjects(status.nodeName, status.listeners),
      warnings: status.warnings,
      applications: [{ name: 'warren', description: 'Warren', version: status.warrenVersion }],
      log_files: status.logFiles,
      db_dir: status.dataDirectory,
      node_tags: status.tags,
      config_files: status.configFiles,
    };
  }

  memory(): MemoryBreakdown {
    const { rss, heapTotal, heapUsed, external, arrayBuffers } = memoryUsage();
    const { code_and_metadata_size: compiled, bytecode_and_metadata_size: bytecode } = getHeapCodeStatistics();
    const code = Math.min(heapUsed, compiled + bytecode);
    const statistics = Math.min(arrayBuffers, this.parts.sampleBytes());
    return {
      ...unknownParts,
      binary: arrayBuffers - statistics,
      mgmt_db: statistics,
      code,
      other_proc: heapUsed - code,
      allocated_unused: heapTotal - heapUsed,
      other_system: Math.max(0, rss - heapTotal - arrayBuffers),
      strategy: 'rss',
      total: { erlang: heapTotal + external, rss, allocated: heapTotal + external },
    };
  }

  private read(status: NodeStatus): Row {
    const { churn } = this.parts;
    const { voluntaryContextSwitches, involuntaryContextSwitches } = process.resourceUsage();
    const channels = churn.channelsCreated - churn.channelsClosed;
    return Float64Array.of(
      status.memoryUsedBytes,
      Math.max(0, status.diskFreeBytes),
      Math.max(0, status.descriptorsUsed),
      status.socketsUsed,
      status.connections + channels + status.queues,
      this.collections,
      voluntaryContextSwitches + involuntaryContextSwitches,
      churn.connectionsCreated,
      churn.connectionsClosed,
      churn.channelsCreated,
      churn.channelsClosed,
      churn.queuesDeclared,
      churn.queuesCreated,
      churn.queuesDeleted,
    );
  }
}

/** Measures the average number of events that wait for the event loop. This corresponds to Erlang's run queue. */
class EventLoopQueue {
  /** In the last sampling interval. */
  waiting = 0;
  private turns = 0;
  private events = 0;

  look(): void {
    const { loopCount, eventsWaiting } = performance.nodeTiming.uvMetricsInfo;
    const turns = loopCount - this.turns;
    this.waiting = turns === 0 ? 0 : Math.round((eventsWaiting - this.events) / turns);
    this.turns = loopCount;
    this.events = eventsWaiting;
  }
}

/**
 * Parts of RabbitMQ's memory breakdown that Warren includes in `other_proc`, because V8 does not report memory by
 * purpose.
 */
const unknownParts = {
  connection_readers: 0,
  connection_writers: 0,
  connection_channels: 0,
  connection_other: 0,
  queue_procs: 0,
  queue_slave_procs: 0,
  quorum_queue_procs: 0,
  quorum_queue_dlx_procs: 0,
  stream_queue_procs: 0,
  stream_queue_replica_reader_procs: 0,
  stream_queue_coordinator_procs: 0,
  plugins: 0,
  metadata_store: 0,
  metrics: 0,
  mnesia: 0,
  quorum_ets: 0,
  metadata_store_ets: 0,
  other_ets: 0,
  msg_index: 0,
  atom: 0,
  reserved_unallocated: 0,
} as const;
