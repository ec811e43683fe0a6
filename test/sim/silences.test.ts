/**
 * Goal: a node that pauses or is cut off for less than a minute causes only a wait (rules kept-delivery and
 * silent-node).
 *
 * Method: simulated brokers. Random lives have queues of all kinds and no other faults, so the ledger excuses nothing
 * that depends on a death. Two stories show what a new leader must keep for consumers that it does not know yet.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ConsumerSink } from '../../node/broker/queue/queue.ts';
import { message } from '../broker/support/messages.ts';
import { Random } from '../fuzz/core/random.ts';
import { caseCount } from '../support/case-count.ts';
import { repair } from './broker-scenario.ts';
import type { BrokerWorld } from './support/broker-world.ts';
import type { Copy, QueuePlan } from './support/ledger.ts';
import { serveQueues } from './support/pulsed-cluster.ts';
import { SimConsumer, SimGetter } from './support/sim-consumer.ts';
import type { SimNode } from './support/sim-node.ts';
import { SimPublisher } from './support/sim-publisher.ts';

const LIVES = caseCount({ short: 2, long: 12 });

async function declare(
  world: BrokerWorld,
  node: SimNode,
  own: Partial<QueuePlan> & { name: string },
): Promise<QueuePlan> {
  const plain = { policy: null, arguments: [], isLossy: false, deadLetters: null, purgedUntilMs: -1 };
  const plan: QueuePlan = { type: 'classic', ...plain, ...own };
  world.plans.push(plan);
  void world.declare(plan, world.connectTo(world.brokerOf(node)!));
  await world.live(200);
  return plan;
}

async function silence(world: BrokerWorld, node: SimNode, isPause: boolean, forMs: number): Promise<void> {
  if (isPause) node.pause();
  for (const { name } of isPause ? [] : world.nodes.filter((other) => other !== node)) {
    world.network.block(node.name, name);
    world.network.block(name, node.name);
  }
  await world.live(forMs);
  await repair(world, world.nodes);
}

test('pauses and partitions cause no loss, nack or refusal', async () => {
  for (let seed = 1; seed <= LIVES; seed++) {
    const random = new Random(seed, 28);
    const seeded = (): Random => new Random(random.next(), 22);
    const { world, nodes } = await serveQueues(seed, 3);
    for (const node of nodes) await declare(world, node, { name: `one of ${node.name}` });
    const publishers = Array.from({ length: 4 }, () => new SimPublisher(world, seeded(), 1_000_000));
    const takers = world.plans.flatMap((plan) => [
      new SimConsumer(world, seeded(), plan),
      new SimGetter(world, seeded(), plan),
    ]);
    for (const client of [...publishers, ...takers]) client.start();
    for (const forMs of [3000, 8000]) {
      await world.live(300);
      await silence(world, random.pick(nodes), random.oneIn(2), forMs);
    }
    for (const publisher of publishers) publisher.stop();
    await world.liveUntil(() => publishers.every(({ isIdle }) => isIdle), 6000, 'confirms');
    for (const taker of takers) taker.stop();
    await world.live(1300);
    world.isResting = true;
    const ready = new Map<string, Set<Copy>>();
    for (const plan of world.plans) ready.set(plan.name, await world.drain(plan));
    world.ledger.checkEnd(
      ready,
      (name) => world.definitionOf(name)!.id,
      () => false,
    );
    const errors = ['publish refused', 'get: refused', 'transaction: refused', 'consumer lost its queue'];
    assert.deepEqual(
      errors.filter((what) => world.counts.has(what)),
      [],
      `seed ${seed}`,
    );
    assert.ok(world.counts.has('delivery without acknowledgement'));
  }
});

/** Subscribes a consumer without acknowledgements, which notes its name for each delivery or cancel. */
function consume(world: BrokerWorld, node: SimNode, name: string, events: string[]): void {
  const connection = world.connectTo(world.brokerOf(node)!);
  const sink: ConsumerSink = {
    onDelivery: () => events.push(node.name),
    onCancelled: () => events.push(`${node.name} cancelled`),
    onAckTimeout: () => {},
  };
  const description = { connectionName: 'c', channelNumber: 1, user: 'guest', arguments: {} };
  const flags = { isAutoAck: true, isExclusive: false, isCancelledOnFailover: false };
  const request = { holder: connection.nextHolderId, consumerTag: 't', priority: 0, prefetch: 0, ackTimeoutMs: 0 };
  connection.ask(
    connection.find(name)!,
    (queue, asker, token) => queue.subscribe({ ...request, ...flags, description }, sink, asker, token),
    () => {},
  );
}

async function publish(world: BrokerWorld, node: SimNode, name: string): Promise<void> {
  const sink = { onPublished: () => {}, onFlow: () => {} };
  world
    .connectTo(world.brokerOf(node)!)
    .find(name)!
    .publish(message('', name, { deliveryMode: 2, body: 'm' }), sink, 1);
  await world.live(500);
}

test('a queue with x-expires outlasts the pause of the node that has its leader and its consumer', async () => {
  const { world, nodes } = await serveQueues(1, 3);
  const [paused, other] = nodes as [SimNode, SimNode];
  await declare(world, paused, { name: 'q', type: 'quorum', arguments: [['x-expires', 1000]] });
  await declare(world, paused, { name: 'unused', type: 'quorum', arguments: [['x-expires', 3000]] });
  const events: string[] = [];
  consume(world, paused, 'q', events);
  await world.live(100);
  await silence(world, paused, true, 8000);
  await publish(world, other, 'q');
  assert.deepEqual([events, world.definitionOf('unused')], [[paused.name], null]);
});

for (const activeIndex of [1, 2]) {
  test(`the single active consumer on node ${activeIndex} keeps its role when the leader pauses`, async () => {
    const { world, nodes } = await serveQueues(1, 3);
    const active = nodes[activeIndex]!;
    await declare(world, nodes[0]!, { name: 'q', type: 'quorum', arguments: [['x-single-active-consumer', true]] });
    const events: string[] = [];
    for (const node of [active, nodes[3 - activeIndex]!]) {
      consume(world, node, 'q', events);
      await world.live(100);
    }
    await publish(world, active, 'q');
    await silence(world, nodes[0]!, true, 3000);
    await publish(world, active, 'q');
    assert.deepEqual(events, [active.name, active.name]);
  });
}

test('x-expires counts from the answer to a declaration that has waited for a silent node', async () => {
  const { world, nodes } = await serveQueues(1, 3);
  const [own, silent] = nodes.filter((node) => node !== world.controller) as [SimNode, SimNode];
  const plan = { ...world.plans[0]!, name: 'q', arguments: [['x-expires', 3000]] } as const;
  const sinceMs = world.nowMs;
  let isAnswered = false;
  silent.pause();
  void world.declare(plan, world.connectTo(world.brokerOf(own)!)).then(() => (isAnswered = true));
  await world.liveUntil(() => isAnswered, 2900, 'the answer');
  assert.ok(world.nowMs - sinceMs > 300, 'the declaration has not waited');
  await world.live(2900);
  assert.notEqual(world.definitionOf('q'), null);
  await world.liveUntil(() => world.definitionOf('q') === null, 200, 'the expiry');
});

test('a declaration renews x-expires although a broken link has lost its notice to the leader', async () => {
  const { world, nodes } = await serveQueues(1, 3);
  const [leader, other] = nodes as [SimNode, SimNode];
  const plan = await declare(world, leader, { name: 'q', arguments: [['x-expires', 3000]] });
  await world.live(2000);
  const connection = world.connectTo(world.brokerOf(other)!);
  void world.declare(plan, connection);
  connection.ask(
    connection.find('q')!,
    (queue, sink, token) => queue.counts(sink, token, true),
    () => {},
  );
  for (const { name } of nodes) world.network.breakLink(other.name, name);
  await world.live(2900);
  assert.notEqual(world.definitionOf('q'), null);
  await world.liveUntil(() => world.definitionOf('q') === null, 500, 'the expiry');
});

test('a publish that waits for a link gets a nack only if its queue expires meanwhile', async () => {
  const { world, nodes } = await serveQueues(1, 3);
  const [leader, other] = nodes.filter((node) => node !== world.controller) as [SimNode, SimNode];
  const plans = [
    await declare(world, leader, { name: 'lasting', arguments: [['x-expires', 10_000]] }),
    await declare(world, leader, { name: 'expiring', arguments: [['x-expires', 1500]] }),
  ];
  const connection = world.connectTo(world.brokerOf(other)!);
  const publisher = new SimPublisher(world, new Random(1, 22), 1);
  publisher.openChannel(connection);
  world.network.delayNewLinks(other.name, 2000);
  for (const { name } of nodes) world.network.breakLink(other.name, name, true);
  for (const plan of plans) publisher.publishTo(connection, plan, false);
  await world.liveUntil(() => publisher.isIdle, 5000, 'the answers');
  assert.deepEqual(
    world.ledger.copies.map(({ fate }) => fate),
    ['confirmed', 'refused'],
  );
});
