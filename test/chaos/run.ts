/**
 * One run: a cluster under load, one fault after the other, and at the end a check whether anything was lost.
 * After each fault, every queue must work again. The result includes how long this took.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Random } from '../fuzz/core/random.ts';
import { freePort } from '../support/broker/ports.ts';
import { SlowDisks } from '../support/sickness/slow-disks.ts';
import type { Book } from './book.ts';
import { ChainLoad } from './chain-load.ts';
import { type NodePorts, nodesOf } from './cluster.ts';
import { faultsFor } from './faults.ts';
import { interruptible } from './interruption.ts';
import { Load, POLICIES } from './load.ts';
import { NamespaceWires } from './namespaces.ts';
import { freeProtocolPorts } from './protocols/endpoint.ts';
import { ProtocolLoad } from './protocols/protocol-load.ts';
import { RelayWires } from './relay.ts';
import { faultTimesIn } from './unplanned-faults.ts';
import type { Wires } from './wires.ts';
import { type Fault, shuffled, type World } from './world.ts';

/** Time for which a queue with two copies waits for a silent or sick mirror, before a third node replaces it. */
const REPLACEMENT_MS = 10_000;

export interface RunOptions {
  readonly seed: number;
  readonly seconds: number;
  readonly nodes: number;
  /** Runs only faults whose name contains this text. */
  readonly only: string;
  /** Messages per second for each queue. */
  readonly perSecond: number;
  /** Longest duration of a fault. */
  readonly longestMs: number;
  /** A longer pause of a queue is a failure, except during a fault with an `outage`. Infinity: no limit. */
  readonly pauseMsMax: number;
  /** Whether the consumers start only at the end. */
  readonly consumesLast: boolean;
  /** Whether there are also clients of AMQP 1.0, MQTT, STOMP, WebSocket, HTTP and the management API. */
  readonly hasProtocols: boolean;
  readonly hasExchanges: boolean;
  /** Null: namespaces if possible, otherwise the relay. */
  readonly wires: 'namespaces' | 'relay' | null;
  /** Whether to keep the logs of the nodes after a run without failures. */
  readonly keepsLogs: boolean;
  /** Additional settings of all nodes, as `key=value`. */
  readonly settings: readonly string[];
  readonly say: (text: string) => void;
}

export interface Outcome {
  readonly book: Book;
  /** Null without `hasProtocols`. */
  readonly protocolBook: Book | null;
  /** For each run of each fault: the longest time without a confirm from a queue, in ms. */
  readonly pauses: ReadonlyMap<string, readonly number[]>;
  /** Empty if there were no failures. */
  readonly failures: readonly string[];
}

const READY_MS = 60_000;
const CALM_MS = 2000;
const DISK_MIB = 700;
/** Number of nodes that join and leave. */
const SPARES = 2;
/** The rate of each other protocol, as a share of that of an AMQP queue. */
const PROTOCOL_RATE_SHARE = 0.25;
const PROTOCOL_PATIENCE_MS = 4000;
const PROTOCOL_STAY_MS = 5000;

export async function run(options: RunOptions): Promise<Outcome> {
  const folder = mkdtempSync(join(tmpdir(), 'warren-chaos-'));
  const count = options.nodes + SPARES;
  const disks = Array.from({ length: count }, (_, i) => join(folder, `node${i + 1}`, 'disk'));
  const hasSmallDisks = mountDisks(disks);
  const ports = await freePorts(count);
  const wires = await wiresFor(options, ports);
  const nodes = nodesOf(options.nodes, wires, ports, folder);
  const slowDisks = SlowDisks.create();
  for (const node of nodes) node.extras = { settings: options.settings, environment: slowDisks?.environment ?? {} };
  const killAll = (): void => {
    for (const node of nodes) void node.end('SIGKILL');
  };
  process.once('exit', killAll);
  let isWell = false;
  try {
    const members = nodes.slice(0, options.nodes);
    const protocolPorts = await freeProtocolPorts(); // the same for all nodes, because each one has its own address
    const world = {
      nodes: members,
      endpoints: members.map((node) => node.serveProtocols(protocolPorts)),
      spares: nodes.slice(options.nodes),
      wires,
      random: new Random(options.seed),
      hasSmallDisks,
      slowDisks,
      isStrict: Number.isFinite(options.pauseMsMax),
      longestMs: options.longestMs,
    };
    const outcome = await interruptible(new Run(world, options).play());
    isWell = outcome.failures.length === 0;
    return outcome;
  } finally {
    await Promise.all(nodes.map((node) => node.close()));
    process.removeListener('exit', killAll);
    await wires.close();
    // Removes the disks. The logs stay if there was a failure.
    if (hasSmallDisks) for (const disk of disks) execFileSync('umount', [disk]);
    if (isWell && !options.keepsLogs) rmSync(folder, { recursive: true, force: true });
    else options.say(`the logs of the nodes are in ${folder}`);
  }
}

class Run {
  private readonly world: World;
  private readonly options: RunOptions;
  private readonly pauses = new Map<string, number[]>();
  private readonly failures: string[] = [];
  /** Pauses above the limit. They count as failures, but do not end the run. */
  private readonly longPauses: string[] = [];
  /** It has its own book, because most of its queues have one publisher, whose pauses are not those of the queue. */
  private protocols: ProtocolLoad | null = null;

  constructor(world: World, options: RunOptions) {
    this.world = world;
    this.options = options;
  }

  async play(): Promise<Outcome> {
    const { say, seconds } = this.options;
    const { nodes, wires } = this.world;
    if (this.options.hasProtocols) this.protocols = this.protocolLoad();
    for (const node of nodes) node.start();
    await Promise.all(nodes.map((node) => node.ready(READY_MS)));
    for (const policy of POLICIES) await nodes[0]!.control('set_policy', ...policy);
    const urls = nodes.map(({ url }) => url);
    const load = new Load({
      ...this.options,
      hasWorkQueues: true,
      hasFanout: true,
      hasStream: !this.options.consumesLast,
      urls,
    });
    const chains = this.options.consumesLast ? null : new ChainLoad(urls, this.options.seed);
    const unplannedFaults = (): readonly number[] => nodes.flatMap(({ log }) => faultTimesIn(log));
    for (const { book } of this.protocols === null ? [load] : [load, this.protocols]) {
      book.unplannedFaults = unplannedFaults;
    }
    if (wires.dropsNothing !== null)
      say(`left out: faults that drop some packets of a link or reset it (${wires.dropsNothing})`);
    if (this.world.slowDisks === null) say('left out: slow and hanging disks (they need Linux and a C compiler)');
    say(`${nodes.length} nodes, wires: ${wires.kind}, seed ${this.options.seed}, ${seconds} s`);
    const untilMs = performance.now() + seconds * 1000;
    await this.expect('the start', async () => {
      await this.protocols?.start();
      await Promise.all([load.serving(), this.protocols?.serving(), chains?.running()]);
    });
    while (!this.isOver(untilMs)) await this.round(load, untilMs);
    if (this.failures.length === 0) await this.expect('the end', async () => chains?.running());
    await Promise.all([load.drain(), this.protocols?.drain(), chains?.stop()]);
    const { book } = load;
    book.count('jobs finished in chains', chains?.finishedCount ?? 0);
    book.count(
      'links lost',
      nodes.reduce((sum, node) => sum + node.linksLost, 0),
    );
    const protocolBook = this.protocols?.book ?? null;
    const failures = [...this.failures, ...this.longPauses, ...book.told, ...(protocolBook?.told ?? [])];
    return { book, protocolBook, pauses: this.pauses, failures };
  }

  private protocolLoad(): ProtocolLoad {
    const perSecond = this.options.perSecond * PROTOCOL_RATE_SHARE;
    return new ProtocolLoad({
      nodes: this.world.endpoints,
      perSecond,
      keyedPerSecond: perSecond,
      patienceMs: PROTOCOL_PATIENCE_MS,
      stayMs: PROTOCOL_STAY_MS,
    });
  }

  /** A run has at least one fault, however long the start takes. */
  private isOver(untilMs: number): boolean {
    return this.failures.length > 0 || (performance.now() > untilMs && this.pauses.size > 0);
  }

  /** Runs every fault once, in random order. */
  private async round(load: Load, untilMs: number): Promise<void> {
    const all = faultsFor(this.world).filter(({ name }) => name.includes(this.options.only));
    if (all.length === 0) this.failures.push(`no fault that is possible here has '${this.options.only}' in its name`);
    for (const fault of shuffled(this.world.random, all)) {
      if (this.isOver(untilMs)) return;
      await this.suffer(fault, load);
      await delay(CALM_MS);
      for (const node of this.world.nodes) await this.expect(`after ${fault.name}`, async () => node.checkRunning());
    }
  }

  private async suffer(fault: Fault, load: Load): Promise<void> {
    const { book } = load;
    const end = book.beginFault();
    const endForProtocols = this.protocols?.book.beginFault();
    book.takeLongestPauseMs();
    book.takeLongestClientPauseMs();
    const startedMs = performance.now();
    let what = '';
    if (!(await this.expect(fault.name, async () => (what = await fault.run(this.world, load))))) return;
    const lastedMs = performance.now() - startedMs;
    await this.expect(`after ${fault.name}`, () => load.serving());
    end();
    const pausesMs = [...book.pausesMs];
    const pauseMs = book.takeLongestPauseMs();
    this.pauses.getOrInsert(fault.name, []).push(pauseMs);
    const clientMs = book.takeLongestClientPauseMs();
    await this.expect(`after ${fault.name}`, async () => this.protocols?.serving());
    endForProtocols?.();
    const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
    this.options.say(
      `${fault.name}: ${what}, ${seconds(lastedMs)}; longest pause ${seconds(pauseMs)}, of ${book.pausedQueue}; of a client ${seconds(clientMs)}`,
    );
    if (fault.outage !== undefined) return;
    for (const [queue, ms] of pausesMs) {
      const mayWait = queue.startsWith('two.') && !fault.name.startsWith('kill');
      const limitMs = this.options.pauseMsMax + (mayWait ? REPLACEMENT_MS : 0);
      if (ms <= limitMs) continue;
      this.longPauses.push(`${fault.name}: ${queue} confirmed nothing for ${seconds(ms)}, at most ${seconds(limitMs)}`);
    }
  }

  /** @returns whether it succeeded */
  private async expect(what: string, run: () => Promise<unknown>): Promise<boolean> {
    try {
      await run();
      return true;
    } catch (error) {
      const failure = `${what}: ${error instanceof Error ? error.message : String(error)}`;
      this.failures.push(failure);
      this.options.say(`FAILED: ${failure}`); // at once, because emptying the queues of a broken cluster takes long
      return false;
    }
  }
}

async function wiresFor({ wires }: RunOptions, ports: readonly NodePorts[]): Promise<Wires> {
  if (wires !== 'relay') {
    try {
      return await NamespaceWires.open(ports.length);
    } catch (error) {
      // Otherwise use the relay: namespaces need root, and do not work everywhere.
      if (wires === 'namespaces') throw error;
    }
  }
  return RelayWires.open(ports.map(({ peer }) => peer));
}

/** Mounts small disks that can become full. This needs root on Linux. */
function mountDisks(disks: readonly string[]): boolean {
  for (const disk of disks) mkdirSync(disk, { recursive: true });
  if (process.getuid?.() !== 0 || process.platform !== 'linux') return false;
  try {
    for (const disk of disks) {
      execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_MIB}m`, 'warren-chaos', disk], { stdio: 'ignore' });
    }
    return true;
  } catch {
    return false; // expected: a container may not mount
  }
}

async function freePorts(count: number): Promise<readonly NodePorts[]> {
  const ports: NodePorts[] = [];
  while (ports.length < count)
    ports.push({ amqp: await freePort(), admin: await freePort(), peer: await freePort(), metrics: await freePort() });
  return ports;
}
