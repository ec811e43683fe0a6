/** Simulated brokers with one queue that node a leads, and clients that a test controls step by step. */
import { Refusal } from '../../../node/broker/base/refusal.ts';
import { type Queue, type QueueReply, SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { message } from '../../broker/support/messages.ts';
import { FakeConsumer, SUBSCRIBE_DEFAULTS } from '../../support/queues/test-bench.ts';
import { BrokerWorld } from './broker-world.ts';
import type { QueuePlan } from './ledger.ts';
import { TOLD } from './metadata-world.ts';
import type { SimConnection } from './sim-connection.ts';
import type { SimNode } from './sim-node.ts';

const BASE = { name: 'jobs', arguments: [], isLossy: true, deadLetters: null, purgedUntilMs: -1 };
export const MIRRORS = { 'ha-mode': 'all', 'ha-sync-mode': 'automatic' };
export const QUORUM: QueuePlan = { ...BASE, type: 'quorum', policy: null };
export const MIRRORED: QueuePlan = { ...BASE, type: 'classic', policy: MIRRORS };
export const SINGLE: QueuePlan = { ...BASE, type: 'classic', policy: null };

/** A channel that uses one queue. */
export class Reader extends FakeConsumer {
  readonly waitsForLeader = true;
  readonly replies: QueueReply[] = [];
  readonly queue: Queue;
  private readonly connection: SimConnection;
  private readonly holder: number;
  private ackedCount = 0;

  constructor(connection: SimConnection, name: string) {
    super();
    this.connection = connection;
    this.queue = connection.find(name)!;
    this.holder = connection.nextHolderId;
  }

  private ask(how: Parameters<SimConnection['ask']>[1]): this {
    this.connection.ask(this.queue, how, (reply) => this.replies.push(reply));
    return this;
  }

  consume(prefetch = 0, isAutoAck = false, ackTimeoutMs = 0): this {
    const request = { ...SUBSCRIBE_DEFAULTS, holder: this.holder, isAutoAck, prefetch, ackTimeoutMs };
    return this.ask((queue, sink, token) => queue.subscribe(request, this, sink, token));
  }

  get(): this {
    return this.ask((queue, sink, token) => queue.get(this.holder, false, sink, token));
  }

  cancel(): this {
    return this.ask((queue, sink, token) => queue.cancel(this.holder, sink, token));
  }

  count(): this {
    return this.ask((queue, sink, token) => queue.counts(sink, token));
  }

  purge(): this {
    return this.ask((queue, sink, token) => queue.purge(sink, token));
  }

  /** Settles the deliveries that have arrived since the last call. */
  settleAll(outcome: SettleOutcome = SettleOutcome.accept): void {
    for (const { epoch, position } of this.deliveries.slice(this.ackedCount)) {
      this.queue.settle(this.holder, epoch, position, outcome);
    }
    this.ackedCount = this.deliveries.length;
  }

  close(): void {
    this.queue.release(this.holder);
  }

  get marked(): string[] {
    return this.deliveries.filter(({ isRedelivered }) => isRedelivered).map(({ body }) => body);
  }
}

export class Backlog {
  readonly world: BrokerWorld;
  readonly nodes: SimNode[];
  private publishedCount = 0;
  confirmedCount = 0;

  /** @param isLevel false for the faster store, which lacks the format of the database */
  constructor(nodeCount = 3, isLevel = true, tailBytesMax = 0) {
    this.world = new BrokerWorld(1, { replicaLagMaxMs: 2000, tailBytesMax, windowBytesMax: 1e6, isLevel });
    this.nodes = ['a@h', 'b@h', 'c@h', 'd@h', 'e@h'].slice(0, nodeCount).map((name) => this.world.addNode(name));
  }

  /** @param count the number of confirmed messages, whose bodies are their numbers from 0 */
  static async begin(
    plan: QueuePlan,
    count: number,
    nodeCount = 3,
    isLevel = true,
    tailBytesMax = 0,
  ): Promise<Backlog> {
    const life = new Backlog(nodeCount, isLevel, tailBytesMax);
    await life.start();
    await life.world.live(500); // the first heartbeats
    await life.declare(plan, life.nodes[0]!);
    await life.fill(count);
    return life;
  }

  /** Like `begin`, but node a is alone at first, and the queue keeps its ordinary log until `grow`. */
  static async beginAlone(plan: QueuePlan, count: number, tailBytesMax = 0): Promise<Backlog> {
    const life = new Backlog(3, true, tailBytesMax);
    const first = life.nodes[0]!;
    life.world.start(first, [first]);
    await life.until(() => life.world.brokerOf(first) !== null);
    await life.declare(plan, first);
    await life.fill(count);
    return life;
  }

  /** Lets the other nodes join, and waits until the queue has their replicas. */
  async grow(): Promise<void> {
    for (const node of this.nodes.slice(1)) this.world.start(node, this.nodes.slice(0, 1), TOLD);
    await this.start();
    await this.until(() => this.world.definitionOf(BASE.name)!.replication?.inSync.length === this.nodes.length);
  }

  async declare(plan: QueuePlan, node: SimNode): Promise<void> {
    const { world } = this;
    world.plans.push(plan);
    world.setPolicy(plan);
    await world.live(100);
    void world.declare(plan, this.connect(node));
    await this.until(() => world.definitionOf(plan.name) !== null);
    await world.live(500);
  }

  connect(node: SimNode): SimConnection {
    return this.world.connectTo(this.world.brokerOf(node)!);
  }

  publish(count: number, node = this.leader, priority = 0, deliveryMode = 2, name = BASE.name, bytes = 0): void {
    this.publisher(node, priority, deliveryMode, name, bytes)(count);
  }

  /** Returns a function that publishes the next messages, always on the same channel. */
  publisher(node: SimNode, priority = 0, deliveryMode = 2, name = BASE.name, bytes = 0): (count: number) => void {
    const onPublishDone = (): void => void this.confirmedCount++;
    const publisher = this.connect(node).session.createPublisher({ onPublishDone, onPublisherFlow() {} }, 1);
    const route = publisher.route('', name);
    if (route instanceof Refusal) throw route;
    let token = 0;
    return (count) => {
      for (let i = 0; i < count; i++) {
        const body = `${this.publishedCount++}`.padEnd(bytes);
        publisher.publish(route, message('', name, { deliveryMode, priority, body }), ++token);
      }
    };
  }

  async fill(count: number, priority = 0): Promise<void> {
    this.publish(count, this.leader, priority);
    await this.world.live(100);
  }

  until(isDone: () => boolean): Promise<void> {
    return this.world.liveUntil(isDone, 30_000, String(isDone));
  }

  /** Starts the nodes that are down. */
  async start(): Promise<void> {
    const { world, nodes } = this;
    for (const node of nodes) if (!node.isRunning) world.start(node, nodes);
    await this.until(() => world.isAtRest(nodes) && nodes.every((node) => world.brokerOf(node) !== null));
  }

  get leader(): SimNode {
    return this.nodes.find(({ nodeId }) => nodeId === this.world.definitionOf(BASE.name)!.leader)!;
  }

  get others(): SimNode[] {
    return this.nodes.filter((node) => node !== this.leader);
  }

  reader(node: SimNode, name = BASE.name): Reader {
    return new Reader(this.connect(node), name);
  }

  /** Returns a consumer on `node` when it has `count` messages. */
  async read(node: SimNode, count: number, name = BASE.name): Promise<Reader> {
    const reader = this.reader(node, name).consume();
    await this.until(() => reader.deliveries.length >= count);
    return reader;
  }

  cutOff(node: SimNode): void {
    for (const { name } of this.nodes.filter((other) => other !== node)) {
      this.world.network.block(node.name, name);
      this.world.network.block(name, node.name);
    }
  }
}
