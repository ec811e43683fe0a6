/**
 * Goal: a cluster whose majority has slow disks is slow, but it starts, changes definitions and fails over.
 *
 * Method: each sync of these disks takes longer than the election time-out. A sync is two operations of a simulated disk.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CommandReply } from '../../cluster/metadata/commands.ts';
import { policy } from '../cluster/builders.ts';
import { Backlog, MIRRORED, QUORUM } from './support/sim-backlog.ts';
import type { SimNode } from './support/sim-node.ts';

/** The size of the cluster, and its slow nodes. Node 0 is the controller, and leads the queue. */
const CLUSTERS: readonly (readonly [number, readonly number[]])[] = [
  [3, [0, 1, 2]],
  [3, [1, 2]],
  [3, [0, 1]],
  [3, [0, 2]],
  [5, [2, 3, 4]],
  [5, [0, 3, 4]],
];

const termOf = ({ world }: Backlog): number =>
  Math.max(...world.serving.map(({ member }) => member.metadata.status!.term));

async function change({ world }: Backlog, node: SimNode, withinMs: number): Promise<void> {
  const name = `policy-of-${node.name}`;
  const { metadata } = world.partOf(node)!.member;
  let isAnswered = false;
  const resolve = ({ type }: CommandReply): void => {
    isAnswered = type !== 'refused';
  };
  const command = { type: 'put-policy', policy: policy({ name, pattern: name }), isOperator: false } as const;
  metadata.submit(command, true, { resolve, reject: (error) => world.fail(error) });
  await world.liveUntil(() => isAnswered, withinMs, name);
}

for (const syncMs of [1200, 3600]) {
  for (const [size, slow] of CLUSTERS) {
    const disks = `with syncs of ${syncMs} ms on nodes ${slow.join(', ')} of ${size}`;
    const begin = async (): Promise<Backlog> => {
      const life = await Backlog.begin(QUORUM, 1, size, false);
      assert.equal(life.world.controller, life.nodes[0]);
      for (const index of slow) life.nodes[index]!.diskDelayMinMs = syncMs / 2;
      return life;
    };

    test(`${disks}, each node changes definitions without an election`, async () => {
      const life = await begin();
      const term = termOf(life);
      for (const [index, node] of life.nodes.entries()) {
        await change(life, node, 3 * syncMs);
        await life.world.live(index * 3000);
      }
      assert.equal(termOf(life), term);
    });

    for (const fault of ['kill', 'pause'] as const) {
      test(`${disks}, a queue fails over after a ${fault} of the controller`, async () => {
        const life = await begin();
        const { leader, others, world } = life;
        leader[fault]();
        await world.liveUntil(() => others.includes(life.leader), 3000 + 7 * syncMs, 'the failover');
        life.publish(1);
        assert.deepEqual((await life.read(life.leader, 2)).bodies, ['0', '1']);
      });
    }
  }

  test(`a cluster starts again with syncs of ${syncMs} ms`, async () => {
    const life = await Backlog.begin(QUORUM, 1, 3, false);
    for (const node of life.nodes) {
      node.kill();
      node.diskDelayMinMs = syncMs / 2;
    }
    await life.start();
    assert.deepEqual((await life.read(life.nodes[0]!, 1)).bodies, ['0']);
  });
}

test('a change waits for an election that takes many seconds', async () => {
  const life = await Backlog.begin(QUORUM, 1, 3, false);
  const { leader, others, world } = life;
  others[1]!.diskDelayMinMs = 3000;
  leader.kill();
  await world.live(500);
  await change(life, others[0]!, 29_000);
});

for (const killMs of [900, 1500, 2700]) {
  test(`two members that are syncing need one election if the controller dies after ${killMs} ms`, async () => {
    const life = await Backlog.begin(QUORUM, 1, 3, false);
    const { leader, others, world } = life;
    const term = termOf(life);
    others[0]!.diskDelayMinMs = 600;
    others[1]!.diskDelayMinMs = 500;
    for (let ms = 0; ms < killMs; ms += 400) world.after(ms, () => world.setPolicy({ ...MIRRORED, name: `${ms}` }));
    await world.live(killMs);
    leader.kill();
    await life.until(() => others.includes(life.leader));
    assert.equal(termOf(life), term + 1);
  });
}

test('a controller whose disk alone hangs is replaced within the usual time', async () => {
  const life = await Backlog.begin(QUORUM, 1, 3, false);
  life.world.controller!.diskDelayMinMs = 60_000;
  await change(life, life.nodes[1]!, 2000);
});

test('a long sync of the past does not delay a failover', async () => {
  const life = await Backlog.begin(QUORUM, 1, 3, false);
  const { leader, others, world } = life;
  for (const node of others) node.diskDelayMinMs = 1800;
  world.after(100, () => {
    for (const node of others) node.diskDelayMinMs = 0;
  });
  await change(life, leader, 3000);
  await world.live(200);
  leader.pause();
  await world.liveUntil(() => others.includes(life.leader), 2700, 'the failover');
});
