/**
 * Goal: neither a missing route, a stopped target nor the expiry of their queue loses dead letters when nodes pause, fail
 * or restart. No unmarked dead letter follows its repetition.
 *
 * Method: the messages of a replicated queue expire, an event strikes its leader, and a consumer then reads the target.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Route } from '../../node/broker/front-end/session.ts';
import { declaredCount, SettleOutcome } from '../../node/broker/queue/queue.ts';
import { message } from '../broker/support/messages.ts';
import { binding } from '../cluster/builders.ts';
import { deadPlan } from './broker-scenario.ts';
import { Backlog, MIRRORED, QUORUM, type Reader, SINGLE } from './support/sim-backlog.ts';
import type { SimNode } from './support/sim-node.ts';

const TO_DEAD = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'dead', 'message-ttl': 3000 };

const events: Readonly<Record<string, (life: Backlog) => Promise<void>>> = {
  'a failover': async (life) => {
    life.leader.kill();
    await life.world.live(5000);
  },
  'a power loss of all nodes': async (life) => {
    for (const node of life.nodes) node.losePower();
    await life.world.live(5000);
  },
  'a pause of all nodes': async (life) => {
    for (const node of life.nodes) node.pause();
    await life.world.live(5000);
    for (const node of life.nodes) node.resume();
  },
};

async function assertArrived(life: Backlog, count: number): Promise<void> {
  const { bodies } = await life.read(life.nodes[1]!, count, 'dead');
  assert.equal(new Set(bodies).size, count);
}

for (const [name, strike] of Object.entries(events)) {
  test(`with at-least-once, dead letters without a route outlast ${name}`, async () => {
    const policy = { ...TO_DEAD, 'dead-letter-strategy': 'at-least-once' };
    const life = await Backlog.begin({ ...QUORUM, policy }, 20, 3, false);
    await life.world.live(4000);
    await strike(life);
    await life.start();
    await life.declare(deadPlan(), life.nodes[1]!);
    await assertArrived(life, 20);
  });

  test(`a delay queue expires only after its jobs, also after ${name}`, async () => {
    const life = await Backlog.begin({ ...QUORUM, policy: { ...TO_DEAD, expires: 4000 } }, 100, 3, false);
    await life.declare(deadPlan(), life.nodes[1]!);
    await strike(life);
    await life.start();
    await assertArrived(life, 100);
    await life.until(() => life.world.definitionOf(QUORUM.name) === null);
  });
}

const onNodes = (...names: string[]) => ({ 'ha-mode': 'nodes', 'ha-params': names });

/** Each one replaces node a as the leader of the source, and holds back the dead letters that it has under way. */
const replacements: Readonly<Record<string, (life: Backlog) => Promise<void>>> = {
  'hands over while the target is down': async (life) => {
    const [a, , ...targets] = life.nodes;
    for (const node of targets.slice(0, 2)) node.kill();
    await life.world.live(1200);
    life.world.brokerOf(a!)!.driver.shedLeaders(() => {});
    await life.until(() => life.leader !== a);
    await life.world.live(200);
    a!.pause();
    for (const node of targets.slice(0, 2)) life.world.start(node, life.nodes);
  },
  'loses its link to the target, and is replaced during a pause': async (life) => {
    life.world.network.block('a@h', 'c@h');
    await life.world.live(300);
    life.nodes[0]!.pause();
    life.world.network.breakLink('a@h', 'c@h');
  },
};

for (const [name, replace] of Object.entries(replacements)) {
  test(`a late dead letter is marked if the leader of its source ${name}`, async () => {
    const policy = { ...TO_DEAD, ...onNodes('a@h', 'b@h', 'e@h') };
    const life = await Backlog.begin({ ...MIRRORED, policy }, 0, 5, false);
    const [a, , c] = life.nodes;
    await life.declare({ ...deadPlan(), policy: onNodes('c@h', 'd@h') }, c!);
    for (let i = 0; i < 10; i++) await life.fill(1);
    const reader = life.reader(name.includes('is down') ? life.nodes[4]! : c!, 'dead').consume();
    await life.world.live(1900);
    await replace(life);
    await life.until(() => new Set(reader.bodies).size === 10);
    const count = reader.deliveries.length;
    life.world.network.unblockAll();
    a!.resume();
    await life.start();
    await life.world.live(1000);
    const late = reader.deliveries.slice(count);
    assert.ok(late.length > 0);
    assert.deepEqual(
      late.filter(({ isRedelivered }) => !isRedelivered).map(({ body }) => body),
      [],
    );
  });
}

const REJECTED_TO_DEAD = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'dead' };

/** Begins with an empty source on node a, whose target is on the stopped node c. */
async function withStoppedTarget(plan: typeof QUORUM, policy = {}): Promise<Backlog> {
  const life = await Backlog.begin({ ...plan, policy: { ...plan.policy, ...REJECTED_TO_DEAD, ...policy } }, 0, 5);
  await life.declare({ ...deadPlan(), type: 'classic', policy: null }, life.nodes[2]!);
  life.nodes[2]!.kill();
  await life.world.live(3000);
  return life;
}

async function rejectAll(life: Backlog, count: number): Promise<Reader> {
  const worker = life.reader(life.nodes[1]!).consume(500);
  await life.until(() => {
    worker.settleAll(SettleOutcome.reject);
    return worker.deliveries.length === count;
  });
  await life.world.live(500);
  return worker;
}

for (const [name, plan, deliveryMode] of [
  ['a queue with one copy', SINGLE, 2],
  ['a mirrored queue with transient messages', MIRRORED, 1],
] as const) {
  test(`the jobs that workers reject in ${name} wait for the node of their target, and arrive in order`, async () => {
    const life = await withStoppedTarget(plan);
    life.publish(5000, life.leader, 0, deliveryMode);
    await rejectAll(life, 5000);
    await life.start();
    const { bodies, marked } = await life.read(life.nodes[1]!, 5000, 'dead');
    assert.deepEqual([bodies, marked], [Array.from({ length: 5000 }, (_, i) => `${i}`), []]);
  });
}

test('a group goes on while its dead letters wait, and the next leader does not deliver them again', async () => {
  const life = await withStoppedTarget(MIRRORED, { 'message-group-by': 'routing-key' });
  await life.fill(20);
  const worker = await rejectAll(life, 20);
  life.leader.kill();
  await life.world.live(3000);
  life.publish(1, life.nodes[1]!);
  await life.start();
  await assertArrived(life, 20);
  assert.deepEqual(worker.bodies.slice(20), ['20']);
});

for (const [name, plan, count] of [
  ['the only rejected job of a classic queue', SINGLE, 1],
  ['the first rejected job of a quorum queue', QUORUM, 20],
] as const) {
  test(`${name} is still a dead letter after a restart, although it had left for its stopped target`, async () => {
    const life = await withStoppedTarget(plan);
    await life.fill(count);
    const worker = await rejectAll(life, count);
    worker.close();
    await life.world.live(1000);
    life.leader.kill();
    await life.world.live(3000);
    await life.start();
    await assertArrived(life, count);
  });
}

/** Deletes the target, which is down, and declares it again on node b a while later. */
async function replaceTarget(life: Backlog): Promise<void> {
  const { id } = life.world.definitionOf('dead')!;
  life.world.submit({ type: 'delete-queue', vhost: '/', name: 'dead', id });
  await life.world.live(5000);
  await life.declare({ ...SINGLE, name: 'dead' }, life.nodes[1]!);
}

for (const [name, policy] of [
  ['expired messages', { 'message-ttl': 0 }],
  ['the messages that reject-publish-dlx has refused', { 'max-length': 0, overflow: 'reject-publish-dlx' }],
] as const) {
  test(`${name} outlast the deletion of their stopped target, and reach the next queue of its name`, async () => {
    const life = await withStoppedTarget(SINGLE, policy);
    await life.fill(200);
    await life.world.live(1000);
    await replaceTarget(life);
    const { bodies } = await life.read(life.nodes[1]!, 200, 'dead');
    assert.deepEqual(
      bodies,
      Array.from({ length: 200 }, (_, i) => `${i}`),
    );
  });
}

test('the dead letters of a new leader do not overtake those that it has found waiting', async () => {
  const life = await withStoppedTarget(QUORUM, { 'message-ttl': 0 });
  await life.fill(1500);
  await life.world.live(1000);
  life.leader.kill();
  await life.world.live(5000);
  await life.fill(500);
  await life.start();
  const { bodies } = await life.read(life.nodes[1]!, 2000, 'dead');
  assert.equal(
    bodies.findIndex((body, i) => body !== `${i}`),
    -1,
  );
});

test('waiting dead letters outlast a cleared policy, the deletion of their target and a failover', async () => {
  const life = await withStoppedTarget(QUORUM, { 'message-ttl': 0 });
  await life.fill(50);
  await life.world.live(1000);
  life.world.setPolicy({ ...QUORUM, policy: { 'delivery-limit': 5 } });
  await replaceTarget(life);
  life.leader.kill();
  await life.world.live(5000);
  assert.equal(life.reader(life.leader).queue.status().strandedLetters, 50);
  life.world.setPolicy({ ...QUORUM, policy: REJECTED_TO_DEAD });
  await assertArrived(life, 50);
});

test('the jobs that an ordered queue drops at its limit stay dead if its node is killed', async () => {
  const life = await withStoppedTarget(SINGLE, { 'message-group-by': 'routing-key', 'max-length': 10 });
  life.publish(100);
  await life.world.live(50);
  const worker = life.reader(life.nodes[1]!).consume(1);
  await life.until(() => {
    worker.settleAll();
    return worker.bodies.includes('99');
  });
  worker.settleAll();
  await life.world.live(100);
  life.leader.kill();
  await life.world.live(3000);
  await life.start();
  await assertArrived(life, 90);
  assert.deepEqual(
    worker.bodies,
    Array.from({ length: 10 }, (_, i) => `${90 + i}`),
  );
});

const KEPT = { 'dead-letter-strategy': 'at-least-once', overflow: 'reject-publish', 'dead-letter-exchange': '' };

for (const [limit, failing] of [
  [{ 'max-length': 5 }, 'jobs'],
  [{ 'max-length-bytes': 50 }, 'dead'],
] as const) {
  test(`a retry loop on two nodes that is full by ${Object.keys(limit)} turns, also after a failover of '${failing}'`, async () => {
    const policy = { ...KEPT, ...limit, 'delivery-limit': -1, 'dead-letter-routing-key': 'dead' };
    const life = await Backlog.begin({ ...QUORUM, policy }, 0, 3, false);
    const [a, b, c] = life.nodes as [SimNode, SimNode, SimNode];
    const back = { ...policy, 'dead-letter-routing-key': 'jobs', 'message-ttl': 200 };
    await life.declare({ ...QUORUM, name: 'dead', policy: back }, b);
    const worker = life.reader(c).consume(3);
    const publish = life.publisher(c, 0, 2, 'jobs', 10);
    const work = async (outcome: SettleOutcome, steps: number): Promise<string[]> => {
      const { length } = worker.deliveries;
      for (let step = 0; step < steps; step++) {
        if (outcome === SettleOutcome.reject) publish(1);
        worker.settleAll(outcome);
        await life.world.live(50);
      }
      return worker.bodies.slice(length);
    };
    const failed = new Set(await work(SettleOutcome.reject, 60));
    assert.ok(failed.size >= 10 && failed.size <= 20, `${failed.size} jobs have entered`);
    (failing === 'jobs' ? a : b).kill();
    await work(SettleOutcome.reject, 60);
    assert.ok((await work(SettleOutcome.reject, 40)).length >= 5, 'the loop turns');
    worker.settleAll(SettleOutcome.reject);
    const done = await work(SettleOutcome.accept, 100);
    assert.deepEqual([...failed.difference(new Set(done))], []);
  });
}

test('a full target serves the letters of another node first, and keeps no room for a source whose node has died', async () => {
  const policy = { ...KEPT, 'dead-letter-routing-key': 'dead', 'message-ttl': 0 };
  const life = await Backlog.begin({ ...SINGLE, policy }, 0, 3, false);
  const [a, b, c] = life.nodes as [SimNode, SimNode, SimNode];
  await life.declare({ ...SINGLE, name: 'dead', policy: { 'max-length': 2, overflow: 'reject-publish' } }, b);
  await life.fill(40);
  const [worker, publish] = [life.reader(c, 'dead').consume(1), life.publisher(b, 0, 2, 'dead')];
  const work = async (steps: number): Promise<number[]> => {
    for (let step = 0; step < steps; step++) {
      worker.settleAll();
      for (let i = 0; i < 5; i++) {
        publish(1);
        await life.world.live(10);
      }
    }
    return worker.bodies.map(Number);
  };
  assert.deepEqual(
    (await work(20)).slice(0, 20),
    Array.from({ length: 20 }, (_, i) => i),
  );
  a.kill();
  assert.ok((await work(70)).at(-1)! >= 40);
});

test('8,000 letters for 150 queues whose node restarts are read about once', async () => {
  const life = new Backlog(3, false);
  await life.start();
  const [a, b] = life.nodes as [SimNode, SimNode];
  const { world } = life;
  await life.declare({ ...SINGLE, policy: { 'dead-letter-exchange': '', 'message-ttl': 0 } }, a);
  const names = Array.from({ length: 150 }, (_, i) => `${i}`);
  for (const name of names) void world.declare({ ...SINGLE, name }, life.connect(b));
  world.submit({ type: 'declare-binding', binding: binding({ source: 'amq.fanout', destination: SINGLE.name }) });
  await life.until(() => names.every((name) => world.definitionOf(name) !== null));
  await world.live(500);
  b.kill();
  await world.live(3000);
  const publisher = life.connect(a).session.createPublisher({ onPublishDone() {}, onPublisherFlow() {} }, 1);
  for (let i = 0; i < 8000; i++) {
    const route = publisher.route('amq.fanout', `${i % 150}`) as Route;
    publisher.publish(route, message('amq.fanout', `${i % 150}`, { deliveryMode: 2 }), i + 1);
    if (i % 150 === 0) await world.live(20);
  }
  await world.live(3000);
  const source = life.reader(a).queue;
  const { deadLetters, inMemory } = source.status();
  assert.ok(deadLetters === 8000 && inMemory < 4000, `${inMemory} of ${deadLetters} letters are in memory`);
  const { diskReads } = source.counters;
  await life.start();
  await life.until(() => source.status().unsettled === 0);
  const reads = source.counters.diskReads - diskReads;
  assert.ok(reads <= 2 * 8000, `${reads} reads`);
});

/** Returns the count of a declaration through a node that does not lead the source. */
async function declaredBy(life: Backlog): Promise<number> {
  const { replies } = life.reader(life.others.find(({ isRunning }) => isRunning)!).count();
  await life.until(() => replies.length > 0);
  return replies[0]!.type === 'counts' ? declaredCount(replies[0]!.counts) : assert.fail(replies[0]!.type);
}

const FULL_DEAD = { ...QUORUM, name: 'dead', policy: { 'max-length': 0, overflow: 'reject-publish' } };

for (const [lack, plan, event] of [
  ['a route', QUORUM, 'a failover'],
  ['a route', MIRRORED, 'a power loss of all nodes'],
  ['room on another node', MIRRORED, 'a failover'],
  ['room on another node', QUORUM, 'a power loss of all nodes'],
] as const) {
  test(`without a strategy, rejected jobs that lack ${lack} stay unseen and bounded after ${event}, and then arrive`, async () => {
    const policy = { ...plan.policy, ...REJECTED_TO_DEAD, 'max-length': 20 };
    const life = await Backlog.begin({ ...plan, policy }, 1, 3, false);
    if (lack !== 'a route') await life.declare(FULL_DEAD, life.nodes[1]!);
    const slow = await life.read(life.nodes[2]!, 1); // its job returns in front of the letters
    slow.cancel();
    await life.world.live(100);
    await life.fill(20);
    (await rejectAll(life, 20)).close();
    await life.fill(5);
    (await rejectAll(life, 5)).close();
    slow.close();
    await life.fill(19);
    await life.world.live(2000);
    await events[event]!(life);
    await life.start();
    await life.world.live(1000);
    assert.equal(await declaredBy(life), 20);
    const { strandedLetters, deadLettersWaitedMs } = life.reader(life.leader).queue.status();
    assert.ok(strandedLetters === 20 && deadLettersWaitedMs! >= 7000, `${strandedLetters}, ${deadLettersWaitedMs} ms`);
    if (lack === 'a route') await life.declare(deadPlan(), life.nodes[1]!);
    else life.world.setPolicy({ ...FULL_DEAD, policy: { 'max-length': 100 } });
    const { bodies } = await life.read(life.nodes[2]!, 20, 'dead');
    assert.deepEqual(
      bodies,
      Array.from({ length: 20 }, (_, i) => `${i + 1}`),
    );
  });
}

test('a new leader neither counts the stranded letters that it has not read yet, nor drops a job for them', async () => {
  const life = await Backlog.begin({ ...QUORUM, policy: { ...REJECTED_TO_DEAD, 'max-length': 200 } }, 1, 3, false);
  const slow = (await life.read(life.leader, 1)).cancel(); // its job returns in front of the letters
  await life.world.live(100);
  life.publish(200, life.leader, 0, 2, 'jobs', 30_000);
  (await rejectAll(life, 200)).close();
  await life.fill(199);
  life.leader.kill();
  assert.deepEqual([slow.bodies, await declaredBy(life)], [['0'], 200]);
  assert.equal((await life.read(life.leader, 1)).bodies[0], '0');
});
