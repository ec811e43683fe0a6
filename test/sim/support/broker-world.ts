/**
 * A simulated world of complete brokers. Clients on every node publish to replicated queues and consume from them while
 * faults happen.
 *
 * Brokers use promises, so this world is asynchronous: promise callbacks can run between two events. The same seed
 * still produces the same events.
 *
 * In addition to the checks of MetadataWorld and Ledger, it checks that each queue has one leader per epoch, that all
 * in-sync replicas have all confirmed messages on disk, and that settled messages do not return. At the end, the
 * replicas of a queue must be equal, and its counts must match its contents.
 */

import assert from 'node:assert/strict';
import type { Command } from '../../../cluster/metadata/commands.ts';
import { type Change, type QueueDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { type Queue, type QueueReply, SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { policy } from '../../cluster/builders.ts';
import { tableOf } from '../../support/queues/test-bench.ts';
import type { SimReplicaLog, SimReplicaState } from '../../support/storage/sim-replica-store.ts';
import { BrokerPart, type BrokerPartEvents, type BrokerPartOptions } from './broker-part.ts';
import { HandOuts } from './hand-outs.ts';
import { type Copy, ID_MARK, Ledger, type QueuePlan } from './ledger.ts';
import type { MetadataPart } from './metadata-part.ts';
import { MetadataWorld } from './metadata-world.ts';
import { SimConnection } from './sim-connection.ts';
import type { NodePart, SimNode } from './sim-node.ts';
import type { ClientWorld } from './sim-publisher.ts';
import { statesOf } from './sim-replicas.ts';
import { SimTransient } from './sim-transient.ts';

const LOOK_EVERY_MS = 5;
const CHECK_EVERY_MS = 100;

let lastWorld: BrokerWorld | null = null;

/** Returns the events of the last world, to analyse a failure. */
export function lastTexts(): readonly string[] {
  return lastWorld === null ? [] : [...lastWorld.texts, lastWorld.describe()];
}

export class BrokerWorld extends MetadataWorld implements BrokerPartEvents, ClientWorld {
  readonly ledger = new Ledger(
    (what) => this.tally(what),
    () => this.events.nowMs,
  );
  readonly handOuts = new HandOuts(this);
  readonly plans: QueuePlan[] = [];
  /** The streams, which have their own clients and checks (`sim-streams`). */
  readonly streams: QueuePlan[] = [];
  readonly options: BrokerPartOptions;
  /** Number of processes that have ended. */
  deaths = 0;
  persistentOneIn = 1;
  /** Some clients use a real front-end. */
  hasFrontEnds = false;
  /** All clients have stopped. */
  isResting = false;
  /** Disks of nodes that left normally. */
  readonly departed = new Set<string>();
  /**
   * Dead letters of messages that were published before this time may be lost: the leader of their queue did
   * not know the dead-letter queue yet.
   */
  deadLettersLostUntilMs = -1;
  /** By node: the id of the newest dead-letter queue that the node knows. */
  private readonly deadLetterQueueAt = new Map<string, number>();
  private lastNoted = 0;
  private readonly transient = new SimTransient(this);
  private readonly brokers = new Map<SimNode, BrokerPart>();
  private readonly connections = new Set<SimConnection>();
  private readonly promises = new Map<Promise<unknown>, BrokerPart>();
  private readonly leaderOf = new Map<string, string>();
  private readonly newest = new Map<string, { readonly index: number; readonly definition: QueueDefinition | null }>();
  private readonly copyOfEntry = new WeakMap<object, Copy>();
  readonly texts: string[] = [];

  constructor(seed: number, options: BrokerPartOptions) {
    super(seed);
    this.options = options;
    lastWorld = this;
  }

  get nowMs(): number {
    return this.events.nowMs;
  }

  after(delayMs: number, run: () => void): void {
    this.events.after(delayMs, run);
  }

  override check(assertAll: () => void): void {
    super.check(assertAll);
  }

  // Time

  async live(forMs: number): Promise<void> {
    await this.liveUntil(() => false, forMs, null);
  }

  /** @param what the error text if the condition stays false; null if that is not an error */
  async liveUntil(isDone: () => boolean, withinMs: number, what: string | null): Promise<void> {
    const untilMs = this.events.nowMs + withinMs;
    let lookAtMs = this.events.nowMs;
    let isReached = false;
    while (!isReached && this.failure === null && this.events.nowMs < untilMs) {
      const before = this.events.count;
      this.events.runUntil(untilMs, () => {
        if (this.failure !== null || (this.isPromising && this.events.count > before)) return true;
        if (this.events.nowMs < lookAtMs) return false;
        lookAtMs = this.events.nowMs + LOOK_EVERY_MS;
        isReached = isDone();
        return isReached;
      });
      if (this.isPromising) await new Promise<void>((resolve) => setImmediate(resolve));
    }
    if (this.failure !== null) throw this.failure;
    if (what !== null && !isReached && !isDone()) assert.fail(`${what}: not within ${withinMs} ms. ${this.describe()}`);
  }

  /** Whether promise callbacks may be pending. The database format, streams, front-ends and loans use promises. */
  protected get isPromising(): boolean {
    if (this.options.isLevel || this.streams.length > 0 || this.hasFrontEnds || this.promises.size > 0) return true;
    return this.brokers
      .values()
      .some(({ broker }) => broker !== null && broker.budgets.largeReads.deadlineIndex !== -1);
  }

  onPromise(part: BrokerPart, promise: Promise<unknown>): void {
    this.promises.set(promise, part);
    const over = (): void => {
      this.promises.delete(promise);
    };
    promise.then(over, over);
  }

  // Nodes

  protected override partsBeside(metadata: MetadataPart): readonly NodePart[] {
    const part = new BrokerPart(metadata, this.options, this);
    this.brokers.set(metadata.process.machine, part);
    return [part];
  }

  override onStarted(metadata: MetadataPart): void {
    super.onStarted(metadata);
    this.brokers.get(metadata.process.machine)!.onRegistered();
  }

  /** Returns null if the node does not serve. */
  brokerOf(node: SimNode): BrokerPart | null {
    const part = this.brokers.get(node);
    return node.isRunning && part !== undefined && part.broker !== null ? part : null;
  }

  onServing(part: BrokerPart): void {
    part.broker!.meters.observer = this.handOuts;
    this.tally('broker serves');
  }

  onBrokerGone(part: BrokerPart): void {
    this.deaths++;
    for (const [promise, of] of this.promises) if (of === part) this.promises.delete(promise);
    for (const connection of [...this.connections]) {
      if (connection.part !== part) continue;
      this.connections.delete(connection);
      connection.lose();
    }
  }

  onText(part: BrokerPart, text: string): void {
    if (text.includes('has sent a malformed')) this.fail(new Error(text));
    this.texts.push(`${this.nowMs.toFixed(1)} ${part.process.machine.name}: ${text}`);
    this.tally(`said: ${text.replace(/'[^']*'/g, "'...'").replace(/\d+/g, 'N')}`);
  }

  onQueueLed(part: BrokerPart, queueId: number, epoch: number): void {
    this.tally('queue led');
    this.handOuts.onLed(part, queueId, epoch);
    const plan = this.plans.find(({ name }) => this.definitionOf(name)?.id === queueId);
    if (plan !== undefined) {
      const { ledAtMs } = this.ledger;
      ledAtMs.getOrInsert(plan.name, []).push(this.nowMs);
    }
    this.texts.push(`${this.nowMs.toFixed(1)} ${part.process.machine.name} leads ${queueId} in epoch ${epoch}`);
    const key = `${queueId} ${epoch}`;
    const life = `${part.process.nodeId} ${part.process.incarnation}`;
    const known = this.leaderOf.get(key);
    this.leaderOf.set(key, life);
    this.check(() => assert.ok(known === undefined || known === life, `both ${known} and ${life} lead queue ${key}`));
  }

  onQueueDeposed(part: BrokerPart, queueId: number): void {
    this.tally('queue deposed');
    this.texts.push(`${this.nowMs.toFixed(1)} ${part.process.machine.name} leads ${queueId} no more`);
  }

  override onChanges(part: MetadataPart, changes: readonly Change[], index: number): void {
    super.onChanges(part, changes, index);
    const hasDeparted = changes.some(({ table, key, after }) => table === 'nodes' && !after && this.departed.has(key));
    for (const { table, before, after } of changes) {
      if (table !== 'queues') continue;
      if (hasDeparted && before?.isDurable)
        this.check(() => assert.notEqual(after, null, 'a queue is gone with a node that left'));
      this.noteMembers(before, after, index);
      const { name } = (after ?? before)!;
      if (before?.isDurable && before.replication === null && after?.replication) this.noteAdopted(name);
      if ((this.newest.get(name)?.index ?? 0) < index) this.transient.onChange(before, after);
      // The queue's only node has restarted before the cluster noticed that it was down.
      const isNextLife = before !== null && after?.replication === null && after.epoch > before.epoch;
      if (isNextLife) this.ledger.awayAtMs.set(name, this.nowMs);
      this.noteReplaced(name, after === null, index);
      if (name === 'dead' && after !== null) this.noteDeadLetterQueue(part.process.nodeId, after.id);
      if ((this.newest.get(name)?.index ?? 0) <= index) this.newest.set(name, { index, definition: after });
    }
    const { view } = part.member.metadata;
    for (const { name } of this.plans) {
      const leader = view.get('queues', rowKey('/', name))?.leader;
      if (leader !== undefined && view.get('nodes', leader)?.isUp === false) this.ledger.awayAtMs.set(name, this.nowMs);
    }
  }

  /** Without a majority, the metadata cannot record that all members of a queue have ended. */
  noteIfAway({ name, leader, replication }: QueueDefinition): void {
    const members = this.nodes.filter(({ nodeId }) => (replication?.inSync ?? [leader]).includes(nodeId));
    if (members.every((node) => this.brokerOf(node) === null)) this.ledger.awayAtMs.set(name, this.nowMs);
  }

  /** Called when a queue's log becomes a replica's log. Its dead letters in transit are sent again. */
  private noteAdopted(name: string): void {
    this.tally('log from before the cluster adopted');
    for (const copy of this.ledger.copies) {
      if (copy.plan.name !== name && copy.plan.deadLetters !== name) continue;
      copy.deathsBefore = -1;
      if (copy.plan.name !== name) continue;
      copy.position = -1; // a queue that had only transient messages reuses its positions
    }
  }

  /**
   * Called when a queue was deleted or replaced. Its messages are lost. Dead letters for this queue are lost too, until
   * it is declared again.
   */
  private noteReplaced(name: string, isDeleted: boolean, index: number): void {
    const plan = this.plans.find((one) => one.name === name);
    const known = this.newest.get(name);
    if (plan === undefined || known === undefined || known.index >= index) return;
    if (isDeleted) plan.purgedUntilMs = Number.POSITIVE_INFINITY;
    else if (known.definition === null) plan.purgedUntilMs = this.nowMs + 200;
  }

  /**
   * Called when a node learns of a new dead-letter queue. Some nodes learn of it late, for example through a
   * controller that was cut off.
   */
  private noteDeadLetterQueue(nodeId: string, queueId: number): void {
    if (queueId <= (this.deadLetterQueueAt.get(nodeId) ?? -1)) return;
    this.deadLetterQueueAt.set(nodeId, queueId);
    const hasLed = [...this.leaderOf.values()].some((life) => life.startsWith(`${nodeId} `));
    if (hasLed) this.deadLettersLostUntilMs = this.nowMs;
  }

  private noteMembers(before: QueueDefinition | null, after: QueueDefinition | null, index: number): void {
    if (index <= this.lastNoted || before === null || after === null) return;
    this.lastNoted = index;
    const [was, is] = [before.replication?.inSync.length ?? 1, after.replication?.inSync.length ?? 1];
    if (is < was) this.tally('in-sync set shrinks');
    if (is > was) this.tally('in-sync set grows');
    if (after.epoch > before.epoch) this.tally('queue gets another leader or epoch');
  }

  // Clients

  connect(): SimConnection | null {
    const parts = this.nodes.flatMap((node) => {
      const part = node.isPaused ? null : this.brokerOf(node);
      return part === null ? [] : [part];
    });
    if (parts.length === 0) return null;
    return this.connectTo(this.random.pick(parts));
  }

  connectTo(part: BrokerPart, vhost = '/'): SimConnection {
    const connection = new SimConnection(part, vhost);
    this.connections.add(connection);
    return connection;
  }

  /** Submits a command through any node. Its result does not matter. */
  submit(command: Command): void {
    const part = this.serving.find(({ process }) => !process.machine.isPaused);
    const over = (): void => {};
    part?.member.metadata.submit(command, false, { resolve: over, reject: over });
  }

  setPolicy(plan: QueuePlan): void {
    const { vhost = '/', name, policy: definition } = plan;
    if (definition === null) this.submit({ type: 'delete-policy', vhost, name, isOperator: false });
    else {
      const made = policy({ vhost, name, pattern: `^${name}$`, definition });
      this.submit({ type: 'put-policy', policy: made, isOperator: false });
    }
  }

  declare(plan: QueuePlan, connection: SimConnection): Promise<Queue> {
    const made = connection.session.declareQueue({
      name: plan.name,
      isPassive: false,
      isDurable: plan.isTransient !== true,
      isExclusive: plan.isExclusive === true,
      isAutoDelete: plan.isAutoDelete === true,
      arguments: [['x-queue-type', { t: 'S', v: plan.type }], ...tableOf(Object.fromEntries(plan.arguments))],
    });
    this.onPromise(connection.part, made);
    return made;
  }

  // Invariants

  /** Returns the newest definition that any node has applied. Committed changes last even if that node is down. */
  definitionOf(name: string): QueueDefinition | null {
    return this.newest.get(name)?.definition ?? null;
  }

  /** Returns whether `node` has the only in-sync disk of a stream, or of a queue that has or is getting several replicas. */
  isNeeded(node: SimNode): boolean {
    for (const { name } of this.streams) {
      const { leader, replication } = this.definitionOf(name)!;
      if ((replication?.inSync ?? [leader]).every((nodeId) => nodeId === node.nodeId)) return true;
    }
    return this.plans.some(({ name, policy: wanted }) => {
      const { leader, replication = null } = this.definitionOf(name) ?? {};
      const isGrowing = wanted?.['ha-mode'] !== undefined && wanted['ha-params'] !== 1;
      if (replication === null || replication.replicas.length === 1) return isGrowing && leader === node.nodeId;
      const others = this.nodes.filter((other) => other !== node && replication.inSync.includes(other.nodeId));
      return replication.inSync.includes(node.nodeId) && others.length === 0;
    });
  }

  /** Checks the replicas periodically, until all clients have stopped. */
  watchReplicas(): void {
    if (this.isResting) return;
    // Skip lives without faults: a message in transit to an auto-ack consumer is no longer on any disk.
    if (!this.ledger.isPeaceful) this.check(() => this.checkReplicas());
    for (const { process, member } of this.serving) {
      if (!member.liveness.isLeaseHeld(process.clock.monotonicMs())) this.tally('lease not held');
    }
    this.events.after(CHECK_EVERY_MS, () => this.watchReplicas());
  }

  /**
   * Invariant 12: any member of the in-sync set that is left alone after a power failure has all confirmed
   * messages.
   */
  checkReplicas(): void {
    if (this.options.isLevel) return;
    for (const plan of this.plans) {
      if (plan.isLossy || plan.mayLose || plan.isTransient || plan.deadLetters !== null) continue;
      const definition = this.definitionOf(plan.name);
      if (definition === null || definition.replication === null) continue;
      const due = this.ledger.copies.filter(
        (copy) =>
          copy.plan === plan &&
          copy.queueId === definition.id &&
          copy.fate === 'confirmed' &&
          copy.settled === 'no' &&
          !copy.wasAccepted &&
          copy.isPersistent &&
          copy.atMs > plan.purgedUntilMs,
      );
      for (const nodeId of definition.replication.inSync) {
        const state = this.diskOf(nodeId, definition.id);
        if (state === null) continue;
        const has = new Set<Copy>();
        for (const message of state.messages.values()) {
          const copy = this.copyIn(message);
          if (copy !== null) has.add(copy);
        }
        for (const copy of due) {
          if (!has.has(copy))
            assert.fail(
              `${copy}: it is missing on the disk of ${this.nameOf(nodeId)}, which is in sync${this.describe()}`,
            );
        }
        this.tally('disk of an in-sync replica checked');
      }
    }
  }

  private nameOf(nodeId: string): string {
    return this.nodes.find((node) => node.nodeId === nodeId)?.name ?? Buffer.from(nodeId, 'hex').toString();
  }

  /** Returns the state that would survive a power failure now. Null: the disk does not exist any more. */
  diskOf(nodeId: string, queueId: number): SimReplicaState | null {
    const node = this.nodes.find((one) => one.nodeId === nodeId);
    if (node === undefined) return null;
    const quick = node.isRunning ? this.brokers.get(node)?.stores?.quick : null;
    return quick?.logs.get(queueId)?.durable ?? statesOf(node.disk).get(queueId) ?? null;
  }

  private copyIn(message: { readonly entry: Buffer }): Copy | null {
    const known = this.copyOfEntry.get(message);
    if (known !== undefined) return known;
    const at = message.entry.indexOf(ID_MARK);
    if (at < 0) return null; // a part of a large message
    const start = at + ID_MARK.length;
    const id = message.entry.toString('latin1', start, message.entry.indexOf(ID_MARK, start));
    const copy = this.ledger.copies[Number(id)]!;
    this.copyOfEntry.set(message, copy);
    return copy;
  }

  /** Checks that every in-sync replica of an idle queue has the same bytes. */
  async checkEqual(): Promise<void> {
    if (this.options.isLevel) return;
    for (const plan of this.plans) {
      // Messages expire without clients too, and followers apply that later than the leader.
      const isApplied = (): boolean => new Set(this.inSyncLogs(plan).map(([, log]) => log.now.watermark)).size < 2;
      if (!isApplied()) await this.liveUntil(isApplied, 500, null);
      let first: string | null = null;
      for (const [nodeId, log] of this.inSyncLogs(plan)) {
        const messages = [...log.now.messages].sort(([a], [b]) => a - b);
        const lines = messages
          .map(([position, { entry }]) => `${position}: ${entry.toString('latin1', 0, 300)}`)
          .join('\n');
        first ??= lines;
        assert.equal(lines, first, `the replica of ${plan.name} on ${this.nameOf(nodeId)} differs from another one`);
        this.tally('replicas compared');
      }
    }
  }

  private inSyncLogs(plan: QueuePlan): (readonly [string, SimReplicaLog])[] {
    const definition = this.definitionOf(plan.name);
    return (definition?.replication?.inSync ?? []).flatMap((nodeId) => {
      const node = this.nodes.find((one) => one.nodeId === nodeId);
      const log = node && this.brokers.get(node)?.stores?.quick?.logs.get(definition!.id);
      return log ? [[nodeId, log] as const] : [];
    });
  }

  /**
   * Empties a queue through any node, and returns its messages. It acknowledges each one: a read may find damage, and
   * the change of leader would drop a delivery without acknowledgement that is in transit.
   */
  async drain(plan: QueuePlan): Promise<Set<Copy>> {
    // The alarm of a late fault ends by itself, and holds dead letters until then.
    const hasAlarm = (node: SimNode): boolean => (this.brokerOf(node)?.broker?.alarms.reason ?? null) !== null;
    for (let left = 6; left > 0 && this.nodes.some(hasAlarm); left--) await this.live(500);
    const found = new Set<Copy>();
    const connection = this.connect()!;
    const holder = connection.nextHolderId;
    const countsOf = async (): Promise<QueueReply> =>
      this.answer(connection, plan, (queue, sink, token) => queue.counts(sink, token));
    const counts = await countsOf();
    if (counts.type !== 'counts') assert.fail(`${plan.name} at ${connection.name}: ${JSON.stringify(counts)}`);
    if (counts.counts.unsettled !== 0)
      assert.fail(
        `${plan.name} counts ${counts.counts.unsettled} unsettled messages, but no client holds any${this.describe()}`,
      );
    for (let left = counts.counts.ready; ; left--) {
      const reply = await this.answer(connection, plan, (queue, sink, token) => queue.get(holder, false, sink, token));
      if (reply.type !== 'got') {
        assert.equal(reply.type, 'empty', `${plan.name}: ${JSON.stringify(reply)}`);
        assert.ok(
          left === 0 || plan.isLossy || plan.deadLetters !== null,
          `${plan.name} delivers ${left} fewer messages than it counts`,
        );
        return found;
      }
      const { message } = reply;
      const at = message.properties().indexOf(ID_MARK) + ID_MARK.length;
      const text = message.properties();
      const copy = this.ledger.copies[Number(text.toString('latin1', at, text.indexOf(ID_MARK, at)))]!;
      this.ledger.note(copy, `drained from ${plan.name}: position ${reply.position}, epoch ${reply.epoch}`);
      const isSecond = found.has(copy);
      // A paused leader and its successor may both have dead-lettered the message. Other duplicates must be marked.
      const isSaid = reply.isRedelivered || copy.plan.name !== plan.name;
      assert.ok(!isSecond || isSaid, `${copy} is in the queue twice, and is not marked as redelivered`);
      this.ledger.onDelivery(copy, message, plan.name, reply, reply.isRedelivered, connection, holder);
      connection.find(plan.name)!.settle(holder, reply.epoch, reply.position, SettleOutcome.accept);
      copy.holder = null;
      found.add(copy);
    }
  }

  private async answer(
    connection: SimConnection,
    plan: QueuePlan,
    how: Parameters<SimConnection['ask']>[1],
  ): Promise<QueueReply> {
    let answer: QueueReply | null = null;
    const queue = connection.find(plan.name);
    assert.ok(queue !== null, `${connection.name} does not find the queue ${plan.name}`);
    connection.ask(queue, how, (reply) => {
      answer = reply;
    });
    if (answer === null) await this.liveUntil(() => answer !== null, 5000, `an answer of ${plan.name}`);
    return answer!;
  }

  override describe(): string {
    const lines = [...this.plans, ...this.streams].map((plan) => {
      const definition = this.definitionOf(plan.name);
      const replication = definition?.replication;
      const names = (ids: readonly string[]): string => ids.map((id) => this.nameOf(id)).join(',');
      const queue = `${plan.name} ${JSON.stringify(plan.arguments)} ${definition?.id} epoch=${definition?.epoch} leader=${this.nameOf(definition?.leader ?? '')}`;
      return `${queue} replicas=${names(replication?.replicas.map(({ nodeId }) => nodeId) ?? [])} in sync=${names(replication?.inSync ?? [])} marked=${names(replication?.marked ?? [])} floor=${replication?.minInSync}`;
    });
    return `${super.describe()}\n${JSON.stringify(this.options)}\n${lines.join('\n')}\n${this.texts.slice(-12).join('\n')}`;
  }
}
