/** Three real nodes whose volumes are replaced: what clients get, and what operators see and can do. */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Finding } from '../../node/admin/explain/finding.ts';
import { eventually } from '../support/wait-for.ts';
import {
  bodies,
  clientOf,
  control,
  LocalCluster,
  type LocalNode,
  PATIENT_CLUSTER,
  publish,
} from './support/local-cluster.ts';

/** More data than a leader keeps in memory for new replicas. */
const BACKLOG = bodies(200).map((text) => text.padEnd(8192, '.'));

async function replaceVolume(cluster: LocalCluster, node: LocalNode): Promise<LocalNode> {
  process.kill(node.pid, 'SIGKILL');
  const isReaped = (): boolean => {
    try {
      return !process.kill(node.pid, 0);
    } catch {
      return true;
    }
  };
  await eventually(true, isReaped);
  rmSync(join(cluster.folder, 'data', node.nodeName.split('@')[0]!), { recursive: true });
  const again = await cluster.restarted(node);
  await eventually(true, async () => (await control(again, 'metadata_store_status')).includes('\tvoter'));
  return again;
}

/** Returns the findings of `explain` for a subject. */
async function findingsOf(node: LocalNode, path: string): Promise<readonly Finding[]> {
  const headers = { authorization: `Basic ${btoa('guest:guest')}` };
  const response = await fetch(`http://127.0.0.1:${node.ports.management}/api/explain/${path}`, { headers });
  return ((await response.json()) as { findings: Finding[] }).findings;
}

test('replaced volumes lose no backlog by default, and a loss with manual sync is announced and kept', async (context) => {
  const cluster = new LocalCluster(context);
  const nodes = [...(await cluster.start(...PATIENT_CLUSTER))];
  const manual = { 'ha-mode': 'all', 'ha-sync-mode': 'manual', 'ha-min-in-sync': 1 };
  await control(nodes[0]!, 'set_policy', 'auto', '^auto$', '{"ha-mode":"all"}');
  await control(nodes[0]!, 'set_policy', 'manual', '^manual$', JSON.stringify(manual));
  const { channel } = await clientOf(context, nodes[0]!);
  const types = { auto: 'classic', manual: 'classic', quorum: 'quorum', stream: 'stream' };
  for (const [queue, type] of Object.entries(types)) {
    await channel.assertQueue(queue, { durable: true, arguments: { 'x-queue-type': type } });
    await publish(channel, queue, BACKLOG);
  }
  const completeCounts = async (node: LocalNode): Promise<string> => {
    const rows = JSON.parse(await control(node, 'list_queues', 'name', 'replicas', '--formatter', 'json'));
    const countOf = (row: { replicas: { in_sync: boolean }[] | null }) => row.replicas?.filter((r) => r.in_sync).length;
    return rows
      .map((row: never) => `${row['name']} ${countOf(row)}`)
      .sort()
      .join();
  };
  for (const place of [2, 1]) {
    nodes[place] = await replaceVolume(cluster, nodes[place]!);
    await eventually(`auto 3,manual ${place},quorum 3,stream 3`, () => completeCounts(nodes[0]!));
  }
  const [first, second] = nodes as [LocalNode, LocalNode];
  const firstSentence = async () => (await findingsOf(first, 'cluster'))[0]?.sentence.split(':')[0];
  await eventually(`${second.nodeName} has lost its data and has returned with an empty disk`, firstSentence);
  const metrics = async () => (await fetch(`http://127.0.0.1:${second.ports.prometheus}/metrics`)).text();
  const fault = /^warren_node_fault\{node="warren3@localhost",cause="lost-disk"\} 1$/m;
  await eventually(true, async () => fault.test(await metrics())); // a new member updates its warnings periodically
  await assert.rejects(control(first, '-t', '4', 'pre_stop'), /last complete copy of queue 'manual' in vhost '\/'/);

  nodes[0] = await replaceVolume(cluster, first);
  const counts = async () => (await control(second, 'list_queues', '-s', 'name', 'messages')).trim().split('\n').sort();
  await eventually('auto\t200,manual\t0,quorum\t200,stream\t200', async () => (await counts()).join());
  const hasLoss = async (path: string) => (await findingsOf(second, path)).some(({ code }) => code === 'messages-lost');
  assert.deepEqual(await Promise.all(['cluster', 'queue/%2F/manual', 'queue/%2F/auto'].map(hasLoss)), [
    true,
    true,
    false,
  ]);
  assert.match(await control(second, 'dismiss_message_loss'), /^manual$/m);
  assert.equal(await hasLoss('cluster'), false);

  // Each queue is made to depend on the third node, which then fails. The commands of `explain` let it confirm again.
  await eventually('auto 3,manual 3,quorum 3,stream 3', () => completeCounts(second));
  await control(second, 'set_policy', 'auto', '^auto$', '{"ha-mode":"all","ha-min-in-sync":3}');
  await control(second, 'delete_member', 'quorum', first.nodeName);
  await control(second, 'delete_replica', 'stream', first.nodeName);
  const client = await clientOf(context, second);
  await client.channel.assertQueue('healing', { durable: true, arguments: { 'x-queue-type': 'stream' } });
  await publish(client.channel, 'healing', BACKLOG);
  await control(second, 'delete_replica', 'healing', first.nodeName);
  await control(nodes[2]!, 'stop_app');
  for (const queue of ['auto', 'quorum', 'stream']) {
    const minority = async () =>
      (await findingsOf(second, `queue/%2F/${queue}`)).find(({ code }) => code === 'minority');
    await eventually(true, async () => (await minority()) !== undefined);
    const confirmed = publish(client.channel, queue, ['forced']);
    const words = (await minority())!.advice.split('warrenctl ')[1]!.split(' ');
    await control(second, ...words.map((word) => word.replaceAll("'", '')));
    await confirmed;
  }

  // A stream that loses one of its two copies confirms again when a new replica is complete.
  const healed = publish(client.channel, 'healing', ['waiting']);
  await control(second, 'forget_cluster_node', nodes[2]!.nodeName);
  await healed;
  assert.match(await completeCounts(second), /healing 2/);
});
