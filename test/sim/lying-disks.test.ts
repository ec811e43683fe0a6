/**
 * Lives in which all nodes lose power, and one disk loses writes that it had reported as synced. Its replicas return
 * without their last messages. Time is simulated.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Placement } from '../../cluster/metadata/commands.ts';
import { ReplicationWorld } from './support/replication-world.ts';
import type { SimNode } from './support/sim-node.ts';
import { statesOf } from './support/sim-replicas.ts';

const MESSAGES = 40;

interface Lost {
  readonly world: ReplicationWorld;
  readonly nodes: readonly SimNode[];
  /** The node whose disk has only the first ten messages. */
  readonly incomplete: SimNode;
}

/** Creates queue q with replicas on `copies` of three nodes and ten confirmed messages. */
function withTenMessages(seed: number, copies: number, changes: Partial<Placement> = {}) {
  const world = new ReplicationWorld(seed);
  const nodes = ['a@h', 'b@h', 'c@h'].map((name) => world.addNode(name));
  for (const node of nodes) world.start(node, nodes);
  world.runUntil(() => world.isAtRest(nodes), 10_000, 'founding');
  world.setPolicy(nodes[0]!, { 'ha-mode': 'exactly', 'ha-params': copies });
  world.run(200);
  world.declare('q', nodes.slice(0, copies), changes);
  world.runUntil(() => world.leadershipOf('q') !== null, 50, 'the leader');
  publish(world, 10);
  return { world, nodes };
}

function publish(world: ReplicationWorld, count: number): void {
  const { leader } = world.leadershipOf('q')!;
  for (let i = 0; i < count; i++) leader.publish(true, 0, 0, Buffer.from(`${i}`));
  world.runUntil(() => leader.watermark === leader.replica.last, 5000, 'the commit');
  world.run(200);
}

/** Like `withTenMessages`, but the queue has 40 confirmed messages, and all nodes are down. */
function powerLoss(seed: number, copies: number, changes: Partial<Placement> = {}): Lost {
  const { world, nodes } = withTenMessages(seed, copies, changes);
  const incomplete = world.random.pick(nodes.slice(0, copies));
  const earlier = world.replicationOf(incomplete)!.store.copyDurable();
  publish(world, MESSAGES - 10);
  for (const node of nodes) node.losePower();
  world.loseWrites(incomplete, earlier);
  return { world, nodes, incomplete };
}

const liveAt = (world: ReplicationWorld, node: SimNode): number =>
  world.replicationOf(node)!.store.logs.get(world.idOf('q'))?.now.messages.size ?? 0;

test('after a power failure of all nodes, the most complete replica leads, whichever node starts first', () => {
  for (let seed = 1; seed <= 30; seed++) {
    const { world, nodes, incomplete } = powerLoss(seed, 3);
    const others = nodes.filter((node) => node !== incomplete);
    // The incomplete replica has the best chance to become leader if it starts first and another node starts late.
    const order = world.random.oneIn(2) ? [incomplete, ...others] : [...others, incomplete];
    for (const node of order) {
      world.start(node, nodes);
      world.run(world.random.below(3000));
    }
    world.runUntil(() => world.leadershipOf('q') !== null, 10_000, `the leader, seed ${seed}`);
    assert.equal(world.leadershipOf('q')!.log.now.messages.size, MESSAGES, `seed ${seed}`);
    world.runUntil(() => nodes.every((node) => liveAt(world, node) === MESSAGES), 5000, `all copies, seed ${seed}`);
  }
});

test('if a queue gets a leader without its only complete replica, that replica keeps the messages until an operator decides', () => {
  const { world, nodes, incomplete } = powerLoss(1, 2, { minInSync: 1 });
  const complete = nodes.find((node, i) => i < 2 && node !== incomplete)!;
  for (const node of nodes) if (node !== complete) world.start(node, nodes);
  world.runUntil(() => world.leadershipOf('q') !== null, 15_000, 'a leader without the other member');
  assert.equal(liveAt(world, incomplete), 10);
  const { leader } = world.leadershipOf('q')!;
  const position = leader.publish(true, 0, 0, Buffer.from('since'));
  world.runUntil(() => leader.watermark === position, 5000, 'the commit');

  world.start(complete, nodes);
  const disputes = () => world.replicationOf(complete)?.driver.disputes;
  world.runUntil(() => disputes()?.list().length === 1, 10_000, 'the dispute');
  assert.equal(disputes()!.list()[0]!.messageCount, MESSAGES - 10);
  world.run(5000);
  assert.equal(liveAt(world, complete), MESSAGES);

  disputes()!.discard(world.idOf('q'));
  world.runUntil(() => disputes()!.list().length === 0, 5000, 'the end of the dispute');
  world.runUntil(() => liveAt(world, complete) === 11, 5000, 'the copy');
});

for (const isThirdAway of [false, true]) {
  const when = isThirdAway ? 'only one other node has its later messages' : 'both other nodes have its later messages';
  test(`a node with a snapshot of its running disk recovers after a change of the metadata's leader, if ${when}`, () => {
    for (let seed = 1; seed <= 20; seed++) {
      const { world, nodes } = withTenMessages(seed, 3);
      const third = nodes[2]!;
      const restored = world.random.pick(nodes.slice(0, 2)); // the leader of the queue, or a follower
      const snapshot = restored.copyDisk();
      const logs = world.replicationOf(restored)!.store.copyDurable();
      if (isThirdAway) third.kill();
      publish(world, MESSAGES - 10);
      for (const node of nodes) node.kill();
      restored.putBack(snapshot);
      for (const [queueId, state] of logs) statesOf(restored.disk).set(queueId, state);
      for (const node of nodes) world.start(node, nodes);
      world.runUntil(() => world.isAtRest(nodes), 10_000, `all three nodes serve, seed ${seed}`);
      const isComplete = (): boolean => nodes.every((node) => liveAt(world, node) === MESSAGES);
      world.runUntil(() => isComplete() && world.leadershipOf('q') !== null, 10_000, `all copies, seed ${seed}`);
    }
  });
}
