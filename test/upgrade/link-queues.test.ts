/**
 * Goal: links of the previous release keep their waiting messages through a rolling upgrade, a rollback, and a new cluster
 * name after the upgrade. Method: two real nodes. The upstream gets a message while their links are down.
 *
 * Links of this release also look after their queues on an upstream of the last release.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientOf } from '../clustered/support/local-cluster.ts';
import { leftQueueTests } from '../plugins/federation/left-queues.ts';
import { NEWS, Site, startBroker } from '../plugins/federation/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { HOLD, startOldCluster } from './node.ts';
import { OLDEST_LINKED_RELEASE, oldRelease, PREVIOUS_RELEASE } from './old-release.ts';

test('the queues of links keep their names and messages in every step of an upgrade', async (t) => {
  const old = oldRelease(OLDEST_LINKED_RELEASE);
  const up = await Site.open(t, await startBroker(t, 'far'), 'v');
  const nodes = await startOldCluster(t, 2, old, HOLD);
  const [a, b] = nodes as [(typeof nodes)[0], (typeof nodes)[0]];
  for (const node of nodes) await node.control('plugins', 'enable', 'rabbitmq_shovel', 'rabbitmq_federation');
  const { channel } = await clientOf(t, a.ready);
  await channel.assertExchange(NEWS, 'topic');
  for (const queue of ['federated', 'shovelled']) await channel.assertQueue(queue);
  await channel.bindQueue('federated', NEWS, '#');
  const source = { 'src-uri': up.uri, 'src-exchange': NEWS, 'src-exchange-key': '#' };
  const shovel = { ...source, 'dest-uri': 'amqp://', 'dest-queue': 'shovelled' };
  await a.control('set_parameter', 'shovel', 's', JSON.stringify(shovel));
  await a.control('set_parameter', 'federation-upstream', 'up', JSON.stringify({ uri: up.uri }));
  await a.control('set_policy', 'federate', `^${NEWS}$`, '{"federation-upstream": "up"}');
  const queues = async (): Promise<string[]> =>
    (await up.api.ok('GET', '/api/queues/v')).map((it: Record<string, unknown>) => `${it.name}: ${it.consumers}`);
  await eventually(2, async () => (await queues()).filter((it) => it.endsWith(': 1')).length);
  await up.untilBound(['#']);
  const consumed = await queues();

  const sent: string[] = [];
  /** Two nodes have no majority while one is down, so no link runs. */
  const restart = async (node: typeof a, program: string | null): Promise<void> => {
    await node.stop();
    sent.push(String(sent.length));
    await up.publish(sent.slice(-1));
    await node.start(program, HOLD);
    await eventually(consumed, queues);
  };
  for (const program of [null, old, null]) for (const node of nodes) await restart(node, program);
  await a.control('enable_feature_flag', 'all');
  await a.control('set_cluster_name', 'renamed');
  await restart(b, null);

  // The new release has recorded the queues that the old one has declared.
  await a.control('clear_policy', 'federate');
  await a.control('clear_parameter', 'shovel', 's');
  await eventually(2, async () => (await b.control('list_tasks')).match(/\blink-queue\b/g)?.length);
  sent.push(String(sent.length));
  await up.publish(sent.slice(-1));
  await a.control('set_parameter', 'shovel', 's', JSON.stringify(shovel));
  await a.control('set_policy', 'federate', `^${NEWS}$`, '{"federation-upstream": "up"}');

  const { channel: reading } = await clientOf(t, a.ready);
  for (const queue of ['federated', 'shovelled']) {
    const seen = new Set<string>();
    await reading.consume(queue, (message) => seen.add(String(message?.content)), { noAck: true });
    await eventually(sent, () => [...seen].sort());
  }
  assert.deepEqual(await queues(), consumed);
});

test('the queue that a link leaves on the last release', { concurrency: true }, async (suite) => {
  const [old] = await startOldCluster(suite, 1, oldRelease(PREVIOUS_RELEASE), { 'management.tcp.port': '0' });
  const { management, amqp } = old!.ready.ports;
  const far = { api: new ApiClient(management), amqpUrl: `amqp://127.0.0.1:${amqp}` };
  await Promise.all(
    leftQueueTests(far, await startBroker(suite, 'near')).map(([title, run]) => suite.test(title, run)),
  );
});
