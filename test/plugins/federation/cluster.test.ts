/** Federation with three real nodes as the downstream, and its commands. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bodies, control, LocalCluster, type LocalNode, publish } from '../../clustered/support/local-cluster.ts';
import { eventually, waitFor } from '../../support/wait-for.ts';
import { ApiClient } from '../management/support/api.ts';
import { findingOf } from './left-queues.ts';
import { Site, startBroker } from './support.ts';

const ask = async (node: LocalNode, ...words: string[]) =>
  JSON.parse(await control(node, ...words, '--formatter=json'));

test('the backlog of a link survives the death of its node, a disabled plugin, and a restart', async (context) => {
  const up = await Site.open(context, await startBroker(context, 'east'), 'v');
  const siteOf = ({ ports }: LocalNode) =>
    Site.open(context, { api: new ApiClient(ports.management), amqpUrl: `amqp://127.0.0.1:${ports.amqp}` }, 'v');
  const cluster = new LocalCluster(context);
  const nodes = await cluster.start();
  for (const node of nodes) await control(node, 'plugins', 'enable', 'rabbitmq_federation');
  const first = await siteOf(nodes[0]!);
  for (const queue of ['q', 'jobs'])
    await first.channel.assertQueue(queue, { arguments: { 'x-queue-type': 'quorum' } });
  await first.channel.bindQueue('q', 'news', '#');
  await first.follow(up, { 'prefetch-count': 50 });
  const [{ node: name, id }] = await ask(nodes[0]!, 'federation_status');
  const other = nodes.find(({ nodeName }) => nodeName !== name)!;
  const down = await siteOf(other);

  const keys = bodies(3000);
  const received = new Set<string>();
  await down.channel.consume('q', (message) => message && received.add(String(message.content)), { noAck: true });
  await up.publish(keys.slice(0, 2000));
  process.kill(nodes.find(({ nodeName }) => nodeName === name)!.pid, 'SIGKILL');
  await up.publish(keys.slice(2000));
  await waitFor(() => received.size === keys.length);
  await eventually([], () => ask(other, 'federation_status', '--only-down'));
  await control(other, 'restart_federation_link', id);
  await assert.rejects(control(other, 'restart_federation_link', '0'), /Link with the given ID was not found/);
  await down.untilLinks([['running']], 'status');

  const [queue = ''] = await up.leftovers();
  const living = nodes.filter(({ nodeName }) => nodeName !== name);
  for (const node of living) await control(node, 'plugins', 'disable', 'rabbitmq_federation');
  await eventually(0, async () => (await up.channel.checkQueue(queue)).consumerCount);
  await up.publish(['disabled']);
  for (const node of living) await control(node, 'plugins', 'enable', 'rabbitmq_federation');
  await waitFor(() => received.has('disabled'));

  await cluster.stop();
  await up.publish(['late']);
  const again = await Promise.all((await cluster.start()).map(siteOf));
  await again[0]!.channel.consume('q', (message) => message && received.add(String(message.content)), { noAck: true });
  await waitFor(() => received.has('late'));

  // The link of a queue sees consumers on every node.
  await again[0]!.setPolicy({ 'federation-upstream': 'up' }, '^jobs$');
  await again[0]!.untilLinks([['jobs', 'running']], 'queue', 'status');
  for (const site of again) {
    await publish(up.channel, 'jobs', [site.uri]);
    await site.expect('jobs', [site.uri]);
    await eventually(0, async () => (await up.channel.checkQueue('jobs')).consumerCount);
  }

  // The exchange has lost its link. Another node continues to watch the queue, and the link finds it again.
  await up.publish(['absent']);
  await findingOf(again[0]!, /1 message/);
  const tasks: Record<string, string>[] = await again[0]!.api.ok('GET', '/api/tasks/v');
  const watcher = cluster.nodes.findIndex(
    ({ nodeName }) => nodeName === tasks.find(({ kind }) => kind === 'link-queue')!['node'],
  );
  await cluster.end(cluster.nodes[watcher]!, 'SIGKILL');
  const survivor = again.at(watcher - 1)!;
  await up.publish(['failed over']);
  await findingOf(survivor, /2 messages/);
  await survivor.channel.consume('q', (message) => message && received.add(String(message.content)), { noAck: true });
  await survivor.setPolicy({ 'federation-upstream': 'up' });
  await waitFor(() => received.has('absent') && received.has('failed over'));
});
