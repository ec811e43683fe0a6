/**
 * Goal: a failover keeps the rate of each group, and stops no other group. A purge removes what groups have sorted, and
 * nothing else.
 *
 * Method: the key of a job is its header `customer`, and its body is that key.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Refusal } from '../../node/broker/base/refusal.ts';
import { ledQueueOf } from '../../node/broker/stored/internal-queues.ts';
import { message } from '../broker/support/messages.ts';
import type { QueuePlan } from './support/ledger.ts';
import { Backlog, MIRRORED, MIRRORS, QUORUM } from './support/sim-backlog.ts';
import type { SimNode } from './support/sim-node.ts';

const FAIR = { 'message-group-by': 'header:customer', 'message-group-order': 'fair' };
const INTERVAL_MS = 20_000;
const SLOW = { ...FAIR, 'message-group-rate': 1, 'delivery-rate-period': INTERVAL_MS };

function send(life: Backlog, node: SimNode, keys: readonly string[], priorityOf = (_index: number) => 0): void {
  const onPublishDone = (): void => void life.confirmedCount++;
  const publisher = life.connect(node).session.createPublisher({ onPublishDone, onPublisherFlow() {} }, 1);
  const route = publisher.route('', 'jobs');
  if (route instanceof Refusal) throw route;
  for (const [i, body] of keys.entries()) {
    const headers = [['customer', { t: 'S', v: body }]] as const;
    publisher.publish(route, message('', 'jobs', { deliveryMode: 2, body, headers, priority: priorityOf(i) }), i + 1);
  }
}

/** Delivers and acknowledges one job, through the leader. */
async function serve(life: Backlog, key: string): Promise<void> {
  send(life, life.leader, [key]);
  const reader = await life.read(life.leader, 1);
  reader.settleAll();
  reader.close();
  await life.world.live(200);
}

const events: Readonly<Record<string, (life: Backlog) => Promise<void>>> = {
  'a failover': async (life) => life.leader.kill(),
  'a power loss of all nodes': async (life) => {
    for (const node of life.nodes) node.losePower();
    await life.start();
  },
};

for (const plan of [QUORUM, MIRRORED] as readonly QueuePlan[]) {
  for (const [name, strike] of Object.entries(events)) {
    test(`${plan.type}: after ${name}, only a group that was served recently waits for its rate`, async () => {
      const life = await Backlog.begin({ ...plan, policy: { ...plan.policy, ...SLOW } }, 0);
      await serve(life, 'earlier');
      await life.world.live(INTERVAL_MS + 6000);
      const servedAtMs = life.world.nowMs;
      await serve(life, 'recent');
      const [client] = life.others;
      await strike(life);
      send(life, client!, ['recent', 'earlier', 'new']);
      const next = life.reader(client!).consume();
      await life.world.live(2000);
      assert.deepEqual(next.bodies.sort(), ['earlier', 'new']);
      await life.until(() => next.bodies.length === 3);
      const waitedMs = life.world.nowMs - servedAtMs;
      assert.ok(waitedMs >= INTERVAL_MS && waitedMs < INTERVAL_MS + 7000, `${waitedMs} ms`);
    });
  }
}

const slowWorkers = [
  { limit: 'the prefetch', prefetch: 3, policy: {} },
  { limit: 'max-unacked', prefetch: 0, policy: { 'max-unacked': 3 } },
  { limit: 'delivery-rate', prefetch: 0, policy: { 'delivery-rate': 40 } },
];

for (const { limit, prefetch, policy } of slowWorkers) {
  test(`a failover does not stop the groups that ${limit} has kept waiting`, async () => {
    const keys = Array.from({ length: 12 }, (_, i) => `customer ${i}`);
    const life = await Backlog.begin({ ...QUORUM, policy: { ...SLOW, ...policy } }, 0);
    const { leader, others, world } = life;
    send(life, leader, keys);
    await life.until(() => life.confirmedCount === keys.length);
    const first = life.reader(leader).consume(prefetch);
    await world.live(1200);
    leader.kill();
    const next = life.reader(others[0]!).consume(0, true);
    await world.live(INTERVAL_MS / 2);
    assert.deepEqual([first.bodies, next.bodies], [keys.slice(0, 3), keys.slice(3)]);
  });
}

for (const plan of [QUORUM, MIRRORED] as readonly QueuePlan[]) {
  test(`${plan.type}: with a TTL of 0, a job expires only if no worker has room or its group rests`, async () => {
    const life = await Backlog.begin({ ...plan, policy: { ...plan.policy, ...SLOW, 'message-ttl': 0 } }, 0);
    const { leader, world } = life;
    const worker = life.reader(leader).consume(4);
    await world.live(1000);
    for (const keys of [['a'], ['a', 'b', 'c', 'b', 'd', 'e']]) {
      send(life, leader, keys);
      await world.live(200);
    }
    worker.settleAll();
    await world.live(2 * INTERVAL_MS);
    assert.deepEqual(worker.bodies, ['a', 'b', 'c', 'd']);
  });
}

test('a group keeps its rate whenever the leader fails around its delivery, also among many groups', async () => {
  const keys = Array.from({ length: 600 }, (_, i) => `customer ${i}`);
  for (const deliveredCount of [1, keys.length]) {
    const life = await Backlog.begin({ ...QUORUM, policy: SLOW }, 0);
    const { leader, others } = life;
    for (const node of others) node.diskDelayMs = 50;
    send(life, leader, keys);
    const first = life.reader(leader).consume(0, true);
    while (first.deliveries.length < deliveredCount) await life.world.live(1);
    leader.kill();
    const strangers = keys.map((key) => `new ${key}`);
    send(life, others[0]!, [...keys, ...strangers]);
    const next = life.reader(others[0]!).consume();
    await life.world.live(INTERVAL_MS / 2);
    assert.deepEqual(
      next.bodies.filter((key) => first.bodies.includes(key)),
      [],
    );
    assert.ok(strangers.filter((key) => next.bodies.includes(key)).length > 0.97 * strangers.length);
  }
});

test('a leader that is cut off serves no group of which its successor would not know', async () => {
  const life = await Backlog.begin({ ...QUORUM, policy: SLOW }, 0);
  const { leader, others, world } = life;
  send(life, leader, ['first', 'second']);
  const worker = life.reader(leader).consume(1);
  await world.live(INTERVAL_MS + 7000);
  life.cutOff(leader);
  worker.settleAll();
  await world.live(100);
  leader.kill();
  const next = await life.read(others[0]!, 2);
  assert.deepEqual([worker.bodies, next.bodies], [['first'], ['first', 'second']]);
});

test('all groups wait after the promotion of a replica that was not in sync', async () => {
  const policy = { ...MIRRORS, ...SLOW, 'ha-promote-on-failure': 'always', 'ha-min-in-sync': 1 };
  const life = await Backlog.begin({ ...MIRRORED, policy }, 0);
  const { others, world } = life;
  for (const node of others) world.brokerOf(node)!.driver.stop();
  await serve(life, 'recent');
  for (const node of life.nodes) node.kill();
  for (const node of others) world.start(node, life.nodes);
  await life.until(() => others.includes(life.leader) && others.every((node) => world.brokerOf(node) !== null));
  send(life, life.leader, ['recent']);
  const reader = life.reader(life.leader).consume();
  await world.live(INTERVAL_MS / 2);
  assert.deepEqual(reader.bodies, []);
  await life.until(() => reader.bodies.length === 1);
});

test('a purge settles scattered messages of groups without reading them, and spares those that a consumer holds', async () => {
  const count = 20_000;
  const life = await Backlog.begin(
    { ...MIRRORED, arguments: [['x-max-priority', 1]], policy: { ...MIRRORS, ...FAIR } },
    0,
  );
  const { leader, others } = life;
  send(
    life,
    leader,
    Array.from({ length: count }, (_, i) => `import ${Math.floor(i / 4000)}`),
    (i) => i % 2,
  );
  await life.until(() => life.confirmedCount === count);
  await life.world.live(1000);
  const worker = life.reader(leader).consume(5);
  await life.world.live(1000);
  const { counters } = ledQueueOf(
    life.world.brokerOf(leader)!.broker!.topology.queuesById.get(worker.queue.id)!.queue,
  )!;
  const { diskReads } = counters;
  const purger = life.reader(others[0]!).purge();
  await life.until(() => purger.replies.length > 0);
  assert.deepEqual([purger.replies, counters.diskReads], [[{ type: 'purged', count: count - 5 }], diskReads]);
  leader.kill();
  const next = await life.read(others[0]!, 5);
  await life.world.live(1000);
  assert.deepEqual(next.bodies.sort(), worker.bodies.sort());
});
