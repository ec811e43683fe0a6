/**
 * Goal: two healthy nodes serve without a sick one, and say what is wrong. Method: the node that leads a quorum queue,
 * a mirrored queue and a stream gets a slow, a full or a hanging disk, while a client publishes through another node.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { eventually } from '../support/wait-for.ts';
import { clientOf, control, LocalCluster, type LocalNode, publish } from './support/local-cluster.ts';

const SETTINGS = ['node_timeout=10000', 'replica_lag_max=10000', 'slow_node_delay=400', 'sick_node_probation=100'];
const QUEUES = ['classic', 'quorum', 'stream'];

interface Row {
  readonly name: string;
  readonly replicas: readonly { readonly node: string; readonly in_sync: boolean }[];
}

test('a node with a slow, full or hanging disk gives up its queues, is named, and returns by itself', async (t) => {
  let nodes: readonly LocalNode[] = [];
  t.after(() => nodes.map(({ pid }) => disks?.heal(pid))); // before the nodes stop
  const cluster = new LocalCluster(t);
  const disks = cluster.useSlowDisks();
  if (disks === null) return t.skip('needs a C compiler');
  nodes = await cluster.start(...SETTINGS.map((setting) => `--set=cluster.${setting}`));
  await control(nodes[0]!, 'set_policy', 'all', 'classic', '{"ha-mode":"all"}');

  const sicknesses: Readonly<Record<string, (node: LocalNode) => Promise<() => unknown>>> = {
    'slow-disk': async ({ pid }) => {
      disks.slow(pid, 1000);
      return () => disks.heal(pid);
    },
    'full-disk': async (node) => {
      await control(node, 'set_disk_free_limit', '1000000GB');
      return () => control(node, 'set_disk_free_limit', '50MB');
    },
    'stalled-disk': async (node) => {
      const closed = once((await clientOf(t, node)).model, 'close');
      disks.hang(node.pid);
      return async () => {
        assert.match(String(await closed), /320.*the disk of this node hangs/);
        await assert.rejects(control(node, 'check_port_connectivity'), /amqp/);
        disks.heal(node.pid);
      };
    },
  };
  for (const [i, [cause, infect]] of Object.entries(sicknesses).entries()) {
    const [sick, healthy] = [nodes[i]!, nodes[(i + 1) % 3]!];
    const names = QUEUES.map((type) => `${type} ${cause}`);
    const leader = await clientOf(t, sick);
    for (const [k, name] of names.entries()) {
      await leader.channel.assertQueue(name, { arguments: { 'x-queue-type': QUEUES[k] } });
    }
    const { channel } = await clientOf(t, healthy);
    let rounds = 0;
    const publishRound = async (): Promise<void> => {
      await Promise.all(names.map((name) => publish(channel, name, [`${rounds}`])));
      rounds++;
    };
    /** Publishes to each queue, and returns whether the sick node is in sync, as every leader is. */
    const takesPart = async (): Promise<boolean[]> => {
      await publishRound();
      const rows: Row[] = JSON.parse(await control(healthy, 'list_queues', 'name', 'replicas', '--formatter', 'json'));
      const replicas = names.flatMap((name) => rows.find((row) => row.name === name)!.replicas);
      return replicas.filter(({ node }) => node === sick.nodeName).map((replica) => replica.in_sync);
    };
    await eventually([true, true, true], takesPart);

    const heal = await infect(sick);
    await eventually([false, false, false], takesPart);
    // Each attempt publishes, because a disk that has nothing to write is not slow.
    await eventually([cause, sick.nodeName], async () => {
      await publishRound();
      const text = await control(healthy, 'explain', 'cluster', '--formatter', 'json').catch((error) => error.stdout);
      const [first] = JSON.parse(text).findings;
      return [first?.code, first?.object?.name];
    });
    await eventually(true, async () => {
      await publishRound();
      const metrics = await (await fetch(`http://127.0.0.1:${healthy.ports.prometheus}/metrics`)).text();
      return metrics.includes(`\nwarren_node_fault{node="${sick.nodeName}",cause="${cause}"} 1\n`);
    });

    await heal();
    await eventually([true, true, true], takesPart);
    const returned = await clientOf(t, sick);
    for (const name of names.slice(0, 2)) assert.equal((await returned.channel.checkQueue(name)).messageCount, rounds);
  }
});
