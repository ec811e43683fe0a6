/** Replication frames at and beyond their limits. A queue's trouble must not reach the links or other queues. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMMITTED_EPOCHS_MAX } from '../../cluster/replication/replica.ts';
import { decodeHead, ReplicationKind } from '../../proto/peer/replication-frames.ts';
import { ReplicationWorld } from './support/replication-world.ts';
import type { SimNode } from './support/sim-node.ts';

function cluster() {
  const world = new ReplicationWorld(1);
  const nodes = ['a@h', 'b@h', 'c@h'].map((name) => world.addNode(name)) as [SimNode, SimNode, SimNode];
  for (const node of nodes) world.start(node, nodes);
  world.runUntil(() => world.isAtRest(nodes), 10_000, 'founding');
  world.setPolicy(nodes[0], { 'ha-mode': 'all' });
  world.run(200);
  const lead = (name: string) => {
    world.declare(name, nodes);
    world.runUntil(() => world.leadershipOf(name) !== null, 500, 'the leader');
  };
  const publish = (name: string) => world.leadershipOf(name)!.leader.publish(true, 0, 0, Buffer.from('message'));
  const commit = (name: string, position = publish(name)) =>
    world.runUntil(() => world.leadershipOf(name)!.watermark >= position, 3000, `a commit of ${name}`);
  const logOf = (node: SimNode, name: string) => world.replicationOf(node)!.store.logs.get(world.idOf(name))!.now;
  return { world, nodes, lead, publish, commit, logOf };
}

for (const kind of ['join', 'cut', 'batch', 'stored'] as const) {
  test(`while each ${kind} of a queue is malformed, its follower retries with pauses, and other queues commit`, () => {
    const { world, nodes, lead, publish, commit, logOf } = cluster();
    const warnings: string[] = [];
    world.onMalformed = (text) => warnings.push(text);
    lead('good');
    let damagedCount = 0;
    let isDamaging = true;
    for (const { network } of nodes) {
      const handler = network!.handlers.get(ReplicationKind[kind])!;
      network!.handlers.set(ReplicationKind[kind], {
        onFrame(nodeId, link, frame, rest) {
          const isOfC = nodeId === nodes[2].nodeId || network!.machine === nodes[2];
          const isDamaged = isDamaging && isOfC && decodeHead(frame as Buffer).queueId !== world.idOf('good');
          if (isDamaged) damagedCount++;
          handler.onFrame(nodeId, link, isDamaged ? frame.subarray(0, -1) : frame, rest);
        },
      });
    }
    const { linkCount } = world.network;
    lead('bad');
    const position = publish('bad');
    for (let second = 0; second < 10; second++) {
      commit('good');
      world.run(1000);
    }
    commit('bad', position); // without the follower
    assert.ok(damagedCount > 5 && damagedCount < 30, `${damagedCount} frames`);
    assert.ok(warnings.length > 0 && warnings.length < 6, `${warnings.length} warnings`);
    assert.match(warnings[0]!, /^queue 'bad' in vhost '\/': node '[ac]@h' has sent a malformed frame \(.+\)/);
    const inSyncCounts = () => ['good', 'bad'].map((name) => world.queueOf(name)!.replication!.inSync.length);
    assert.deepEqual([inSyncCounts(), world.network.linkCount], [[3, 2], linkCount]);
    isDamaging = false;
    world.runUntil(() => `${inSyncCounts()}` === '3,3', 3000, 'the return of the follower');
    assert.equal(logOf(nodes[2], 'bad').messages.size, 1);
  });
}

test('followers join when the ids of their feeds wrap', () => {
  const { world, nodes, lead, commit } = cluster();
  for (const node of nodes) Object.assign(world.replicationOf(node)!.driver, { lastFeedId: 2 ** 32 - 2 });
  for (const name of ['p', 'q', 'r']) {
    lead(name);
    commit(name);
    assert.equal(world.queueOf(name)!.replication!.inSync.length, 3);
  }
});

test('rule epoch-history: an old message does not keep all later epochs, and a replica that has missed them catches up', () => {
  const { world, nodes, lead, commit, logOf } = cluster();
  const [a, b, c] = nodes;
  lead('q');
  commit('q');
  c.kill();
  world.run(1000);
  const count = COMMITTED_EPOCHS_MAX + 20;
  for (let i = 0; i < count; i++) {
    const { part, leader } = world.leadershipOf('q')!;
    const to = part.process.machine === a ? b : a;
    part.driver.moveLeaders([{ queueId: world.idOf('q'), from: part.process.nodeId, to: to.nodeId }]);
    world.runUntil(() => (world.leadershipOf('q')?.leader.epoch ?? 0) > leader.epoch, 3000, `move ${i}`);
    commit('q');
  }
  world.start(c, nodes);
  world.runUntil(() => world.queueOf('q')!.replication!.inSync.length === 3, 10_000, 'the return of the replica');
  for (const node of nodes) {
    const { history, messages } = logOf(node, 'q');
    assert.ok(history.length <= COMMITTED_EPOCHS_MAX + 1, `${history.length} epochs`);
    assert.equal(messages.size, count + 1);
  }
});
