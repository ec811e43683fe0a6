/**
 * A queue with two copies on three real nodes keeps its second copy when the mirror is paused or slow. The client is on
 * the node without a replica.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, type LocalNode, publish } from './support/local-cluster.ts';
import { placesOf } from './support/places.ts';

const TWO = { 'ha-mode': 'exactly', 'ha-params': 2, 'ha-promote-on-failure': 'always' };

/** Declares the queue `q` on the first node, and returns the nodes by their roles. */
async function declare(t: TestContext, nodes: readonly LocalNode[], policy: object) {
  const leader = nodes[0]!;
  await control(leader, 'set_policy', 'two', '^q$', JSON.stringify(policy));
  await (await clientOf(t, leader)).channel.assertQueue('q');
  const [mirror, third] = (await placesOf(leader, 'q')).includes('warren2') ? [1, 2] : [2, 1];
  const { channel } = await clientOf(t, nodes[third]!);
  await publish(channel, 'q', bodies(20));
  return { leader, mirror: nodes[mirror]!, third: nodes[third]!, channel };
}

async function findingsOf(node: LocalNode, ...object: readonly string[]): Promise<readonly string[]> {
  const text = await control(node, 'explain', ...object, '--formatter', 'json').catch((error) => error.stdout);
  return JSON.parse(text).findings.map(({ code }: { code: string }) => code);
}

test('a pause of the mirror and a kill of the leader lose no confirmed message', async (t) => {
  let paused: LocalNode | null = null;
  t.after(() => paused && process.kill(paused.pid, 'SIGCONT')); // before the nodes stop
  const nodes = await new LocalCluster(t).start();
  const { leader, mirror, channel } = await declare(t, nodes, TWO);
  paused = mirror;
  process.kill(mirror.pid, 'SIGSTOP');
  let isConfirmed = false;
  const confirms = publish(channel, 'q', bodies(180)).then(() => {
    isConfirmed = true;
  });
  await eventually(true, async () => (await findingsOf(leader, 'queue', 'q')).includes('minority'));
  assert.equal(isConfirmed, false);

  await confirms;
  const isReplica = async () => (await control(leader, 'list_queues', 'replicas')).includes(mirror.nodeName);
  await eventually(false, isReplica); // the third node has replaced it
  process.kill(leader.pid, 'SIGKILL');
  process.kill(mirror.pid, 'SIGCONT');
  await publish(channel, 'q', ['alone']);
  assert.equal((await channel.checkQueue('q')).messageCount, 201);
});

test('a warning says that only one copy counts when the other node has ended', async (t) => {
  const nodes = await new LocalCluster(t).start();
  const policy = { 'ha-mode': 'nodes', 'ha-params': nodes.slice(0, 2).map(({ nodeName }) => nodeName) };
  const { leader, mirror, channel } = await declare(t, nodes, policy);
  process.kill(leader.pid, 'SIGKILL');
  await publish(channel, 'q', ['alone']);
  await eventually(true, async () => (await control(mirror, 'status')).includes('only the copy on this node counts'));
  assert.ok((await findingsOf(mirror, 'queue', 'q')).includes('one-copy'));
});

for (const [title, keys, isInSync] of [
  ['stays in sync', {}, true],
  ['that ha-min-in-sync 1 has evicted is taken back', { 'ha-min-in-sync': 1 }, false],
] as const) {
  test(`a mirror with a slow disk ${title}, and takes over when the leader stops`, async (t) => {
    let nodes: readonly LocalNode[] = [];
    t.after(() => nodes.map(({ pid }) => disks?.heal(pid))); // before the nodes stop
    const cluster = new LocalCluster(t);
    const disks = cluster.useSlowDisks();
    if (disks === null) return t.skip('needs a C compiler');
    const settings = ['node_timeout=10000', 'slow_node_delay=200', 'sick_node_probation=600000'];
    nodes = await cluster.start(...settings.map((setting) => `--set=cluster.${setting}`));
    const { leader, mirror, third, channel } = await declare(t, nodes, { ...TWO, ...keys });
    let count = 20;
    disks.slow(mirror.pid, 600);
    await eventually(true, async () => {
      await publish(channel, 'q', [`${count++}`]);
      return (await findingsOf(leader, 'cluster')).includes('slow-disk');
    });
    disks.heal(mirror.pid);
    await eventually(isInSync, async () => (await placesOf(leader, 'q')).endsWith('running'));

    process.kill(leader.pid, 'SIGTERM');
    const successor = mirror.nodeName.split('@')[0]!;
    await eventually(true, async () => {
      await publish(channel, 'q', [`${count++}`]); // fails after a nack
      return (await placesOf(third, 'q')).startsWith(successor);
    });
    assert.equal((await channel.checkQueue('q')).messageCount, count);
    assert.equal((await findingsOf(third, 'queue', 'q')).includes('messages-lost'), false);
  });
}
