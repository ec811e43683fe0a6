/** A world of brokers whose memory and disks can fill, with the queues and programs of two vhosts. */

import type { Command } from '../../../cluster/metadata/commands.ts';
import { binding, exchange, putVhost } from '../../cluster/builders.ts';
import type { BrokerPart, BrokerPartOptions } from '../support/broker-part.ts';
import { BrokerWorld } from '../support/broker-world.ts';
import { QUORUM } from '../support/sim-backlog.ts';
import type { SimNode } from '../support/sim-node.ts';
import { BYSTANDER, isFair, JobLedger, type JobQueue, PRIORITY_MAX } from './job-ledger.ts';
import { SimDrive } from './sim-drive.ts';
import { SimHost } from './sim-host.ts';
import type { Sizes } from './sizes.ts';
import type { Publishing, Tenant } from './tenants.ts';

/** How the queues of a life are stored. */
export type Replicas = 'quorum' | 'mirrored' | 'single';

export class WaitWorld extends BrokerWorld {
  readonly jobs = new JobLedger(this);
  readonly queues: JobQueue[] = [];
  readonly tenants: Tenant[] = [];
  /** What the habits do when the other faults have ended, and when the majority is healed. */
  readonly lastFaults: (() => Promise<void>)[] = [];
  readonly onHealed: (() => void)[] = [];
  /** A change applies to each node from its next start. */
  readonly sizes: Sizes;
  readonly replicas: Replicas;
  /** The node whose fault lasts. No client uses it. */
  victim: SimNode | null = null;
  isDraining = false;
  /** Gives the fair queues that are planned a concurrency of 1. */
  hasSingleSlots = false;
  /** Gives priorities to the queues that are planned, except for fair ones, and to their jobs. */
  hasPriorities = false;
  /** Makes most jobs of a series smaller than planned, and a few much larger. */
  isSkewed = false;
  private readonly hosts = new Map<SimNode, SimHost>();
  private readonly drives = new Map<SimNode, SimDrive>();
  private readonly commands: Command[] = [putVhost({ name: BYSTANDER })];

  constructor(seed: number, sizes: Sizes, replicas: Replicas) {
    const options: BrokerPartOptions = {
      replicaLagMaxMs: 2000,
      tailBytesMax: 20_000,
      windowBytesMax: sizes.windowBytesMax,
      isLevel: true,
      limits: sizes,
      mediumOf: (process) => this.driveOf(process.machine).open(process),
    };
    super(seed, options);
    this.sizes = sizes;
    this.replicas = replicas;
    this.ledger.isCalm = false;
  }

  /** The nodes that are healed after the faults. */
  get majority(): SimNode[] {
    return this.nodes.filter((node) => node !== this.victim);
  }

  /** Those of them that serve. */
  get servingHosts(): SimHost[] {
    return this.majority.filter((node) => this.brokerOf(node) !== null).map((node) => this.hosts.get(node)!);
  }

  driveOf(node: SimNode): SimDrive {
    return this.drives.getOrInsertComputed(node, () => new SimDrive(node, this.sizes.diskBytes));
  }

  override onServing(part: BrokerPart): void {
    super.onServing(part);
    const { machine } = part.process;
    this.hosts.set(machine, new SimHost(this, part, this.driveOf(machine), this.sizes));
  }

  hostForClients(): SimHost | null {
    return this.random.pick(this.servingHosts.filter(({ part }) => !part.process.machine.isPaused)) ?? null;
  }

  /** Uses a node of the majority, which must be healed. */
  override submit(command: Command): void {
    const reject = (error: Error): void => this.fail(error);
    this.servingHosts[0]!.part.metadata.member.metadata.submit(command, false, { resolve() {}, reject });
  }

  /** Plans a queue. @param policy the keys beside those for its replicas */
  addQueue(name: string, policy: JobQueue['policy'] = {}, vhost = '/'): JobQueue {
    const { replicas } = this;
    const stored = { quorum: { 'delivery-limit': -1 }, mirrored: { 'ha-mode': 'all' }, single: {} }[replicas];
    const slots = this.hasSingleSlots && isFair(policy) && { 'message-group-concurrency': 1 };
    const queue: JobQueue = {
      ...QUORUM,
      vhost,
      name: `${name}-${this.queues.length}`,
      type: replicas === 'quorum' ? 'quorum' : 'classic',
      arguments:
        this.hasPriorities && replicas !== 'quorum' && !isFair(policy) ? [['x-max-priority', PRIORITY_MAX]] : [],
      policy: { 'queue-leader-locator': 'client-local', ...stored, ...slots, ...policy },
      targets: [],
      workers: [],
      jobs: new Set(),
      abandoned: new Set(),
      pausedKeys: new Set(),
      served: new Map(),
    };
    this.queues.push(queue);
    this.plans.push(queue);
    return queue;
  }

  /** Plans a fanout exchange without bindings, and returns its name. */
  addExchange(name: string): string {
    this.commands.push({ type: 'declare-exchange', exchange: exchange({ name, type: 'fanout' }) });
    return name;
  }

  addFanout(queues: readonly JobQueue[]): NonNullable<Publishing['fanout']> {
    const name = this.addExchange(`to-${queues[0]!.name}`);
    for (const queue of queues)
      this.commands.push({ type: 'declare-binding', binding: binding({ source: name, destination: queue.name }) });
    return { name, queues };
  }

  async declareAll(): Promise<void> {
    this.submit(this.commands.shift()!);
    for (const queue of this.queues) this.setPolicy(queue);
    await this.live(100);
    for (const queue of this.queues) {
      const part = this.brokerOf(queue.home ?? this.random.pick(this.majority))!;
      void this.declare(queue, this.connectTo(part, queue.vhost));
    }
    await this.liveUntil(() => this.queues.every(({ name }) => this.definitionOf(name) !== null), 10_000, 'queues');
    for (const command of this.commands) this.submit(command);
    await this.live(500); // all replicas join
  }

  leadingNode({ name }: JobQueue): SimNode {
    return this.nodes.find(({ nodeId }) => nodeId === this.definitionOf(name)!.leader) ?? this.majority[0]!;
  }

  noteFault(name: string): void {
    this.tally(`fault: ${name}`);
    this.ledger.faultsAtMs.push(this.nowMs);
    this.texts.push(`${this.nowMs.toFixed(1)} fault: ${name}`);
  }

  async restart(nodes: readonly SimNode[], afterMs: number): Promise<void> {
    this.noteFault('restart');
    for (const node of nodes) node.kill();
    await this.live(afterMs);
    for (const node of nodes) this.start(node, this.nodes);
  }
}
