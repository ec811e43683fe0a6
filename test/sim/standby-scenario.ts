/**
 * A life of three nodes with a standby, while nodes, links and the standby fail. At random moments, it checks what a
 * takeover would restore:
 *
 * - Chains of jobs pass from queue to queue, as dead letters, after confirms, and in transactions. Each chain always has a
 *   live job, so the copy must have one too. A removal without its addition would end the chain.
 * - A backlog has numbered messages. The copy must have the confirmed ones in their order, and none whose acknowledgement
 *   was stored before the round began.
 */
import assert from 'node:assert/strict';
import { Random } from '../fuzz/core/random.ts';
import { declareMissing, fault, killLeader, repair } from './broker-scenario.ts';
import { BrokerWorld } from './support/broker-world.ts';
import type { QueuePlan } from './support/ledger.ts';
import { SimAmqpClient } from './support/sim-amqp-client.ts';
import { MIRRORED, QUORUM, SINGLE } from './support/sim-backlog.ts';
import { SimStandby, type Takeover } from './support/sim-standby.ts';

const STORM_MS = 3000;
const CHAIN_COUNT = 8;
/** A message whose confirm took longer may have been repeated, and be in its queue twice. */
const PROMPT_MS = 30;
const deadLettersTo = (queue: string) =>
  [
    ['x-dead-letter-exchange', ''],
    ['x-dead-letter-routing-key', queue],
  ] as const;
const JOB_PLANS: readonly QueuePlan[] = [
  { ...QUORUM, name: 'a', arguments: [...deadLettersTo('b'), ['x-delivery-limit', 1_000_000]] },
  { ...MIRRORED, name: 'b', arguments: [...deadLettersTo('c')] },
  { ...SINGLE, name: 'c', arguments: [...deadLettersTo('a')] },
  { ...MIRRORED, name: 'wait', arguments: [...deadLettersTo('a'), ['x-message-ttl', 10]] },
];

interface Entry {
  readonly publisher: object;
  confirmedAtMs: number;
  isSingle: boolean;
  isDelivered: boolean;
  isAcknowledged: boolean;
  removedAtMs: number;
}

class Life {
  readonly world: BrokerWorld;
  readonly random: Random;
  /** The highest step of each chain that a worker has seen, and when its first job was confirmed. */
  readonly chains = Array.from({ length: CHAIN_COUNT }, () => ({ step: 0, confirmedAtMs: Infinity }));
  readonly entries: Entry[] = [];
  isResting = false;

  constructor(world: BrokerWorld, random: Random) {
    this.world = world;
    this.random = random;
  }

  /** Connects again after each loss. */
  client(mode: 'confirm' | 'tx', use: (client: SimAmqpClient) => void): void {
    const again = (): void => this.world.after(1 + this.random.below(100), () => this.client(mode, use));
    const connection = this.world.connect();
    if (connection === null) {
      again();
      return;
    }
    const client = new SimAmqpClient(this.world, connection, mode);
    client.onLost = again;
    use(client);
  }

  publish(client: SimAmqpClient, queue: string, text: string, onAnswer?: (isConfirmed: boolean) => void): void {
    const body = text.padEnd(this.random.oneIn(200) ? 70_000 : 100);
    client.publish(queue, { body, headers: {}, priority: 0 }, onAnswer);
  }

  startChains(client: SimAmqpClient): void {
    for (const [index, chain] of this.chains.entries()) {
      if (chain.confirmedAtMs < Infinity) continue;
      this.publish(client, 'a', `${index} 0`, (isConfirmed) => {
        if (isConfirmed) chain.confirmedAtMs = this.world.nowMs;
      });
    }
  }

  work(client: SimAmqpClient, queue: string, mode: 'confirm' | 'tx'): void {
    const { random } = this;
    const settle = (tag: number, how: 'ack' | 'requeue' | 'reject'): void => {
      client.settle(tag, how);
      if (mode === 'tx') client.commit(() => {});
    };
    client.onDelivery = (tag, body) =>
      client.after(random.below(15), () => {
        if (this.isResting) return;
        const [index = 0, step = 0] = body.split(' ', 2).map(Number);
        const chain = this.chains[index]!;
        if (step < chain.step) return settle(tag, 'ack'); // a repeated job, which would hide the loss of its successor
        if (random.oneIn(3)) return settle(tag, random.oneIn(4) ? 'requeue' : 'reject');
        const onStored = (): void => {
          chain.step = Math.max(chain.step, step + 1);
        };
        this.publish(client, random.pick(JOB_PLANS).name, `${index} ${step + 1}`, (isConfirmed) => {
          if (isConfirmed) onStored();
          settle(tag, isConfirmed ? 'ack' : 'requeue');
        });
        if (mode === 'confirm') return;
        client.settle(tag, 'ack');
        client.commit(onStored);
      });
    client.consume(queue, 0);
  }

  fillBacklog(client: SimAmqpClient): void {
    const { world } = this;
    if (this.isResting) return;
    const entry = {
      publisher: client,
      confirmedAtMs: Infinity,
      isSingle: false,
      isDelivered: false,
      isAcknowledged: false,
      removedAtMs: Infinity,
    };
    const sentAtMs = world.nowMs;
    this.publish(client, 'backlog', String(this.entries.push(entry) - 1), (isConfirmed) => {
      if (isConfirmed)
        Object.assign(entry, { confirmedAtMs: world.nowMs, isSingle: world.nowMs - sentAtMs < PROMPT_MS });
    });
    client.after(this.random.below(20), () => this.fillBacklog(client));
  }

  drainBacklog(client: SimAmqpClient): void {
    client.onDelivery = (tag, body) => {
      const entry = this.entries[Number(body)]!;
      entry.isDelivered = true;
      client.after(this.random.below(150), () => {
        if (this.isResting) return;
        entry.isAcknowledged = true;
        client.settle(tag, 'ack');
        client.commit(() => {
          entry.removedAtMs = this.world.nowMs;
        });
      });
    };
    client.consume('backlog', 4);
  }

  check({ roundAtMs, bodies }: Takeover): void {
    const when = `at ${this.world.nowMs}, after the round of ${roundAtMs}`;
    const alive = new Set(
      JOB_PLANS.flatMap(({ name }) => bodies.get(name) ?? []).map((body) => Number.parseInt(body, 10)),
    );
    for (const [index, { confirmedAtMs }] of this.chains.entries()) {
      assert.ok(confirmedAtMs >= roundAtMs || alive.has(index), `the copy has no job of chain ${index} ${when}`);
    }
    const copied = new Set(bodies.get('backlog')?.map(Number));
    for (const [number, entry] of this.entries.entries()) {
      const isDue = entry.confirmedAtMs < roundAtMs && !entry.isAcknowledged;
      assert.ok(!isDue || copied.has(number), `the copy lacks message ${number} ${when}`);
      const isGone = entry.isSingle && entry.removedAtMs < roundAtMs;
      assert.ok(!isGone || !copied.has(number), `the copy repeats message ${number} ${when}`);
    }
    const untouched = [...copied].filter(
      (number) => this.entries[number]!.isSingle && !this.entries[number]!.isDelivered,
    );
    for (const numbers of Map.groupBy(untouched, (number) => this.entries[number]!.publisher).values()) {
      assert.deepEqual(
        numbers,
        numbers.toSorted((a, b) => a - b),
        `the copy has another order ${when}`,
      );
    }
    this.world.tally('standby: takeover checked');
  }
}

export async function standby(seed: number): Promise<BrokerWorld> {
  const random = new Random(seed, 50);
  const world = new BrokerWorld(seed, {
    replicaLagMaxMs: 500,
    tailBytesMax: random.pick([5000, 1_000_000]),
    windowBytesMax: random.pick([3000, 1_000_000]),
    isLevel: random.oneIn(10),
  });
  world.ledger.isCalm = false;
  const nodes = ['a@h', 'b@h', 'c@h'].map((name) => world.addNode(name));
  await repair(world, nodes);
  // Half of the lives declare their queues under the eyes of the standby.
  const early = seed % 2 === 0 ? new SimStandby(world, new Random(seed, 51)) : null;
  world.plans.push(...JOB_PLANS, { ...MIRRORED, name: 'backlog' });
  for (const plan of world.plans) world.setPolicy(plan);
  await world.live(50);
  await declareMissing(world);
  await world.live(300);
  const life = new Life(world, new Random(seed, 52));
  life.client('confirm', (client) => life.startChains(client));
  life.client('confirm', (client) => life.fillBacklog(client));
  life.client('tx', (client) => life.drainBacklog(client));
  for (const queue of ['a', 'b', 'c']) {
    const mode = random.pick(['confirm', 'tx'] as const);
    life.client(mode, (client) => life.work(client, queue, mode));
  }
  await world.live(200);
  const site = early ?? new SimStandby(world, new Random(seed, 51));
  const check = async (): Promise<number> => {
    await world.live(1 + random.below(60));
    const takeover = await site.takeOver();
    if (takeover !== null) life.check(takeover);
    return takeover?.roundAtMs ?? -1;
  };
  const calm = random.pick([1, 3, 10]);
  for (const untilMs = world.nowMs + STORM_MS; world.nowMs < untilMs;) {
    await check();
    if (random.oneIn(calm * 80)) killLeader(world, nodes);
    else if (random.oneIn(calm * 50))
      fault(world, random, nodes, ['disk lost']); // it would lose the queue with one replica
    else if (random.oneIn(calm * 60)) site.breakLink();
    else if (random.oneIn(calm * 90)) site.restart();
  }
  site.isFaulty = false;
  await repair(world, nodes);
  life.isResting = true;
  for (const restedAtMs = world.nowMs; (await check()) < restedAtMs;) {
    assert.ok(world.nowMs < restedAtMs + 20_000, `the standby does not catch up. ${world.describe()}`);
  }
  return world;
}
