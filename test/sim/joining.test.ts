/**
 * Nodes that were alone and are told to join a cluster (join_cluster), and a node that continues without the
 * others (force_boot). In every order, and with a lost disk, there is never a second cluster. Time is
 * simulated.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rowKey } from '../../cluster/metadata/definitions.ts';
import { forceBoot } from '../../cluster/raft-driver/forced-boot.ts';
import { declareQueue } from '../cluster/builders.ts';
import { SimRaftStore } from '../cluster/sim-raft-store.ts';
import { MetadataWorld, TOLD } from './support/metadata-world.ts';
import type { SimNode } from './support/sim-node.ts';

const NAMES = ['a@h', 'b@h', 'c@h', 'd@h', 'e@h'];

function ordersOf<T>(items: readonly T[]): readonly (readonly T[])[] {
  if (items.length < 2) return [items];
  return items.flatMap((item, i) => ordersOf(items.toSpliced(i, 1)).map((rest) => [item, ...rest]));
}

/** The first node founds a cluster, the others are told to join it. */
function joined(world: MetadataWorld, count: number): readonly SimNode[] {
  const nodes = NAMES.slice(0, count).map((name) => world.addNode(name));
  const [first, ...others] = nodes as [SimNode, ...SimNode[]];
  world.start(first, []);
  for (const node of others) world.start(node, [first], TOLD);
  world.runUntil(() => world.isAtRest(nodes), 20_000, `a cluster of ${count}`);
  return nodes;
}

function declare(world: MetadataWorld, node: SimNode, name: string): void {
  let isDone = false;
  const done = (): void => {
    isDone = true;
  };
  world.partOf(node)!.member.metadata.submit(declareQueue({ name }), true, {
    resolve: done,
    reject: (error) => assert.fail(error.message),
  });
  world.runUntil(() => isDone, 5000, `declaring ${name}`);
}

function hasQueue(world: MetadataWorld, node: SimNode, name: string): boolean {
  return world.partOf(node)!.member.metadata.view.get('queues', rowKey('/', name)) !== null;
}

/** Changes the disk of a stopped node as `warrenctl force_boot` does. */
function force(world: MetadataWorld, node: SimNode): string {
  const commits: (() => void)[] = [];
  let result = '';
  forceBoot(new SimRaftStore(node.disk, (commit) => commits.push(commit)), node.nodeId, 'forced', (what) => {
    result = what;
  });
  for (let commit = commits.shift(); commit !== undefined; commit = commits.shift()) commit();
  world.clusterIds.clear();
  return result;
}

test('nodes that were told to join start in every order, and wait if the cluster does not exist yet', () => {
  for (const count of [1, 3, 5]) {
    const orders = ordersOf([...NAMES.slice(0, count).keys()]);
    for (let i = 0; i < orders.length; i += count === 5 ? 7 : 1) {
      const world = new MetadataWorld(i + 1);
      const nodes = NAMES.slice(0, count).map((name) => world.addNode(name));
      const founder = nodes[0]!;
      for (const place of orders[i]!) {
        const node = nodes[place]!;
        world.start(node, node === founder ? [] : [founder], node === founder ? 0 : TOLD);
        world.run(world.random.below(400));
      }
      world.runUntil(() => world.isAtRest(nodes), 30_000, `order ${orders[i]!.join()}`);
      assert.equal(world.clusterIds.size, 1);
    }
  }
});

test('the cluster keeps its identity when each node in turn loses its disk and joins again', () => {
  for (const count of [3, 5]) {
    const world = new MetadataWorld(count);
    const nodes = joined(world, count);
    for (const [i, node] of nodes.entries()) {
      declare(world, node, `before ${i}`);
      node.kill();
      node.loseDisk();
      world.run(world.random.below(3000));
      world.start(node, [nodes[(i + 1) % count]!], TOLD);
      world.runUntil(() => world.isAtRest(nodes), 30_000, `${node.name} joining again`);
      assert.ok(hasQueue(world, node, `before ${i}`));
    }
    assert.equal(world.clusterIds.size, 1);
  }
});

test('a node that was told to join founds no cluster, however long it waits', () => {
  const world = new MetadataWorld(1);
  const [a, b] = NAMES.slice(0, 2).map((name) => world.addNode(name)) as [SimNode, SimNode];
  world.start(a, [b], TOLD);
  world.start(b, [a], TOLD);
  world.run(60_000);
  assert.equal(world.clusterIds.size, 0);
  assert.match(world.lastWaiting, /^this node was told to join the cluster of [ab]@h: waiting for it$/);
});

test('empty nodes that have heard of a cluster from an empty node found none when that node is gone too', () => {
  const world = new MetadataWorld(1);
  const nodes = joined(world, 5);
  const [survivor, messenger, ...others] = nodes as [SimNode, SimNode, ...SimNode[]];
  for (const node of [messenger, ...others]) {
    node.kill();
    node.loseDisk();
  }
  world.start(messenger, nodes);
  world.run(1000);
  survivor.kill();
  for (const node of others) world.start(node, nodes);
  world.run(1000);
  messenger.kill();
  world.run(20_000);
  assert.equal(world.clusterIds.size, 1);
  assert.match(world.lastWaiting, /^[b-e]@h has reported that a cluster exists/);
});

test('if one of two nodes is lost, the other continues after force_boot and has all confirmed changes', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const world = new MetadataWorld(seed);
    const [a, b] = joined(world, 2) as [SimNode, SimNode];
    declare(world, b, 'kept');
    b.kill();
    // Without b, this change cannot be committed. It exists only in the log of a.
    world.partOf(a)!.member.metadata.submit(declareQueue({ name: 'open' }), false, { resolve() {}, reject() {} });
    world.run(world.random.below(3000));
    a.kill();
    assert.equal(force(world, a), 'forced');
    world.start(a, [b]);
    world.runUntil(() => world.isAtRest([a]), 10_000, 'a cluster of one');
    assert.ok(hasQueue(world, a, 'kept'));

    world.start(b, [a]);
    declare(world, a, 'later');
    world.run(10_000);
    assert.equal(world.partOf(b)!.isServing, false, 'the disk of the former cluster is not admitted');
    assert.ok(world.isAtRest([a]));

    b.kill();
    b.loseDisk();
    world.start(b, [a], TOLD);
    world.runUntil(() => world.isAtRest([a, b]), 10_000, 'joining with an empty disk');
    assert.deepEqual([...world.clusterIds], ['forced']);
    assert.equal(world.partOf(b)!.member.clusterId, 'forced');
    assert.ok(hasQueue(world, b, 'kept') && hasQueue(world, b, 'later'));
  }
});

test('one of five nodes continues after force_boot, and an unfinished membership change has no effect', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const world = new MetadataWorld(seed);
    const nodes = joined(world, 4);
    const late = world.addNode('late@h');
    world.start(late, [nodes[0]!], TOLD);
    world.run(world.random.below(300)); // a random moment between the join request of `late` and its first vote
    const survivor = nodes[1]!;
    for (const node of [...nodes, late]) node.kill();
    assert.equal(force(world, survivor), 'forced');
    world.start(survivor, []);
    world.runUntil(() => world.isAtRest([survivor]), 10_000, 'a cluster of one');
    declare(world, survivor, 'q');
  }
});

test('force_boot has no effect on a node that is not waiting for other nodes', () => {
  const world = new MetadataWorld(1);
  const [a] = joined(world, 1) as [SimNode];
  a.kill();
  assert.equal(force(world, a), 'alone');
  assert.equal(force(world, world.addNode('empty@h')), 'no-cluster');
});

test('nodes that discover each other gradually create one cluster, and only after all nodes are known', () => {
  for (let seed = 1; seed <= 30; seed++) {
    const world = new MetadataWorld(seed);
    const nodes = NAMES.map((name) => world.addNode(name));
    for (const node of nodes) world.start(node, [], nodes.length);
    world.run(5000);
    // Simulates a name service: each node discovers its peers in several steps, at different times.
    for (const node of nodes) {
      for (const count of [2, 4, 5]) {
        const known = nodes.toSorted(() => world.random.below(3) - 1).slice(0, count);
        const names = known.map(({ name }) => name);
        world.events.after(count * 3000 + world.random.below(3000), () => {
          world.partOf(node)?.member.setFounders({ names, needsAll: false, obstacle: null });
        });
      }
    }
    world.run(2000);
    assert.equal(world.clusterIds.size, 0);
    world.runUntil(() => world.isAtRest(nodes), 30_000, `seed ${seed}`);
    assert.equal(world.clusterIds.size, 1);
  }
});
