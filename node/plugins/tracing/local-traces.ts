/**
 * The running traces of this node. Each one is a tap of the firehose on its vhost. It needs no queue and no connection,
 * and does not change the vhost's `tracing` flag. A trace ends when its vhost is deleted, the plugin is disabled, or
 * the node stops.
 */

import { join } from 'node:path';
import type { NodeParts } from '../../admin/node-parts.ts';
import { AdminRefusal, noVhost } from '../../base/admin-refusal.ts';
import type { Topology } from '../../broker/topology/topology.ts';
import type { FirehoseTap, TracedMessage, Vhost } from '../../broker/topology/vhost.ts';
import { traceSettings } from './settings.ts';
import {
  checkTrace,
  type NodeTraces,
  TRACING_PLUGIN,
  type Trace,
  type TraceFile,
  type TraceStatus,
  type UncheckedTrace,
} from './trace.ts';
import { FILE_SUFFIX, TraceDirectory } from './trace-directory.ts';
import { matchesTopic, RecordFormatter } from './trace-record.ts';

/** Maximum number of running traces. Each trace formats every matching message on the event loop. */
export const TRACES_MAX = 16;

export interface TraceParts extends Pick<NodeParts, 'config' | 'clock' | 'log' | 'plugins'> {
  readonly nodeName: string;
  readonly topology: Pick<Topology, 'vhosts' | 'expireRoutes'>;
}

interface RunningTrace extends FirehoseTap {
  readonly trace: Trace;
  readonly vhost: Vhost;
  readonly fileName: string;
  dropped: number;
  isFailed: boolean;
}

export class LocalTraces implements NodeTraces {
  private readonly parts: TraceParts;
  private readonly directory: TraceDirectory;
  private readonly formatter: RecordFormatter;
  /** The running traces by file name, so that traces of different vhosts never share a file. */
  private readonly running = new Map<string, RunningTrace>();
  private readonly unsubscribe: () => void;

  /** @throws AdminRefusal invalid if the node has no place for files */
  constructor(parts: TraceParts) {
    const { config, plugins } = parts;
    const { traceDirectory, traceBytesMax } = config.read(traceSettings);
    const { dataDir, isEphemeral } = config.values;
    if (traceDirectory === null && isEphemeral) {
      throw new AdminRefusal('invalid', 'this node has no data directory: set tracing.dir');
    }
    this.parts = parts;
    this.formatter = new RecordFormatter(parts.nodeName);
    this.directory = new TraceDirectory(traceDirectory ?? join(dataDir, 'traces'), traceBytesMax, (name, lost, error) =>
      this.onWriteFault(name, lost, error),
    );
    this.unsubscribe = plugins.subscribe(() => this.removeEnded());
  }

  async list(): Promise<readonly TraceStatus[]> {
    this.removeEnded();
    const state = this.directory.isFull ? 'full' : 'running';
    return [...this.running.values()].map(({ trace, dropped, isFailed }) => ({
      ...trace,
      dropped,
      state: isFailed ? 'failed' : state,
    }));
  }

  async start(unchecked: UncheckedTrace): Promise<void> {
    const trace = checkTrace(unchecked);
    const fileName = trace.name + FILE_SUFFIX;
    const vhost = this.parts.topology.vhosts.get(trace.vhost);
    if (vhost === undefined) throw noVhost(trace.vhost);
    this.removeEnded();
    if (this.running.has(fileName)) throw new AdminRefusal('exists', `trace '${trace.name}' already runs on this node`);
    if (this.running.size >= TRACES_MAX) {
      throw new AdminRefusal('invalid', `a node runs at most ${TRACES_MAX} traces: stop one`);
    }
    const onMessage = (traced: TracedMessage): void => this.record(running, traced);
    const running: RunningTrace = { trace, vhost, fileName, dropped: 0, isFailed: false, onMessage };
    this.running.set(fileName, running);
    try {
      await this.directory.create(fileName);
    } catch (error) {
      this.remove(running);
      throw error;
    }
    if (this.running.get(fileName) === running) this.setTaps(vhost, [...vhost.taps, running]);
  }

  async stop(vhost: string, name: string): Promise<void> {
    const running = this.running.get(name + FILE_SUFFIX);
    if (running?.trace.vhost !== vhost) throw new AdminRefusal('no-trace', `no trace '${name}' in vhost '${vhost}'`);
    this.remove(running);
    await this.directory.flush();
  }

  files(): Promise<readonly TraceFile[]> {
    return this.directory.list();
  }

  readFile(name: string, offset: number): Promise<Buffer> {
    return this.directory.read(name, offset);
  }

  async deleteFile(name: string): Promise<void> {
    await this.directory.delete(name);
    this.removeEnded();
    if (this.running.has(name)) await this.directory.create(name);
  }

  async close(): Promise<void> {
    this.unsubscribe();
    for (const running of this.running.values()) this.remove(running);
    await this.directory.flush();
  }

  private record(running: RunningTrace, traced: TracedMessage): void {
    const { trace, fileName } = running;
    const { clock, log } = this.parts;
    if (!matchesTopic(trace.pattern, traced.key)) return;
    const isAccepted =
      !running.isFailed &&
      this.directory.hasRoom &&
      this.directory.append(fileName, this.formatter.format(trace, traced, clock.wallMs()));
    if (isAccepted) return;
    running.dropped++;
    if (running.dropped > 1) return;
    const reason = this.directory.isFull ? 'the files have reached warren.tracing.max_size' : 'the disk is too slow';
    log.warn(`trace '${trace.name}' omits messages: ${reason}`);
  }

  private onWriteFault(fileName: string, lostRecords: number, error: unknown): void {
    this.parts.log.warn(`trace file '${fileName}' can't be written`, { error });
    const running = this.running.get(fileName);
    if (running === undefined) return;
    running.isFailed = true;
    running.dropped += lostRecords;
  }

  /** Removes the traces of deleted vhosts, and all traces if the plugin is disabled. */
  private removeEnded(): void {
    const { plugins, topology } = this.parts;
    for (const running of this.running.values()) {
      const hasVhost = topology.vhosts.get(running.trace.vhost) === running.vhost;
      if (!hasVhost || !plugins.isEnabled(TRACING_PLUGIN)) this.remove(running);
    }
  }

  private remove(running: RunningTrace): void {
    if (this.running.get(running.fileName) === running) this.running.delete(running.fileName);
    this.setTaps(
      running.vhost,
      running.vhost.taps.filter((tap) => tap !== running),
    );
  }

  private setTaps(vhost: Vhost, taps: readonly FirehoseTap[]): void {
    vhost.taps = taps;
    this.parts.topology.expireRoutes();
  }
}
