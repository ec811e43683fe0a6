/**
 * `warrenctl decommission` takes a node out of a real cluster, and no message is lost. One cluster goes through a refusal, an
 * interruption, a change of mind, and the departure.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { GrpcLink } from '../../node/cli/grpc-link.ts';
import { controlOf } from '../cli/support/real-node.ts';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, type LocalNode, publish } from './support/local-cluster.ts';

const QUEUES = [
  ['only.here', {}],
  ['two.copies', {}],
  ['three.copies', { 'x-queue-type': 'quorum' }],
  ['stream', { 'x-queue-type': 'stream' }],
  ['single.stream', { 'x-queue-type': 'stream', 'x-initial-cluster-size': 1 }],
] as const;

const statusOf = async (node: LocalNode) => JSON.parse(await control(node, 'cluster_status', '--formatter', 'json'));

test('a decommissioned node hands over single copies, replicas and streams, also after an interruption', async (t) => {
  const cluster = new LocalCluster(t);
  const [first, second, third] = (await cluster.start()) as [LocalNode, LocalNode, LocalNode];
  const onThird = controlOf(third.ports.admin, third.cookieFile);
  const maintenance = async () => (await statusOf(first)).maintenance_status[third.nodeName];
  await control(first, 'set_policy', 'ha-two', '^two\\.', '{"ha-mode":"exactly","ha-params":2}');
  const { channel } = await clientOf(t, third);
  // This is more data than the leader keeps in memory for new replicas.
  const texts = bodies(300).map((text) => text.padEnd(8192, '.'));
  for (const [name, table] of QUEUES) {
    await channel.assertQueue(name, { durable: true, arguments: table });
    await publish(channel, name, texts);
  }
  await channel.assertQueue('replies', { exclusive: true });

  await t.test('the dry run names the queues and changes nothing', async () => {
    const { code, out } = await onThird('decommission --dry-run');
    assert.equal(code, 0);
    assert.match(out, /^Moves the only copy of queues 'only.here' in vhost '\/', 'single.stream' in vhost '\/' to/m);
    assert.match(out, /^Moves a replica of queue 'two.copies' /m);
    assert.match(out, /^Removes a replica of queues 'three.copies' in vhost '\/', 'stream' /m);
    assert.match(out, /^Deletes queue 'replies' /m);
    assert.equal(await maintenance(), 'not under maintenance');
  });

  await t.test('it refuses while another member is down', async () => {
    await cluster.end(second, 'SIGTERM');
    await eventually(69, async () => (await onThird('decommission --dry-run')).code);
    const { code, err } = await onThird('decommission');
    assert.equal(code, 69);
    assert.match(err, /nothing was changed: all other members must answer\. Start 'warren2@localhost'/);
    assert.equal(await maintenance(), 'not under maintenance');
    await cluster.restarted(second);
    await eventually(0, async () => (await onThird('decommission --dry-run')).code);
  });

  await t.test('an interrupted command leaves a member that serves, and revive keeps it', async () => {
    const address = `127.0.0.1:${third.ports.admin}`;
    const link = await GrpcLink.open({ address, cookie: cookieOf(third), timeoutMs: 60_000 });
    assert.equal((await link.call('Decommission', {}))['hasLeft'], false);
    link.close();
    await eventually('under maintenance', maintenance);
    await publish(channel, 'replies', ['still served']);
    assert.equal((await onThird('revive')).code, 0);
    await eventually('not under maintenance', maintenance);
    // The other queues may have moved by now.
    await channel.assertQueue('declared.late');
    await publish(channel, 'declared.late', texts);
  });

  await t.test('the node leaves while a client of another node publishes', async () => {
    const { channel: other } = await clientOf(t, first);
    const names = [...QUEUES.map(([name]) => name), 'declared.late'];
    let hasEnded = false;
    const listeners: { protocol: string; port: number }[] = (await statusOf(first)).listeners[third.nodeName];
    // Another host reaches the node through the port of the cluster, which closes during the departure.
    const fromAfar = controlOf(listeners.find(({ protocol }) => protocol === 'clustering')!.port, third.cookieFile);
    const leaving = fromAfar('decommission').finally(() => {
      hasEnded = true;
    });
    while (!hasEnded) {
      texts.push(`later ${texts.length}`);
      for (const name of names) await publish(other, name, texts.slice(-1));
    }
    const { code, out, err } = await leaving;
    assert.deepEqual([code, err], [0, '']);
    assert.match(out, /^Moves the only copy of .*'declared.late'/m);
    assert.match(out, /^warren3@localhost has left the cluster/m);
    await eventually([first.nodeName, second.nodeName], async () => (await statusOf(first)).disk_nodes.sort());
    await other.prefetch(texts.length);
    for (const name of names) {
      const taken: string[] = [];
      const options = name.endsWith('stream') ? { arguments: { 'x-stream-offset': 'first' } } : {};
      await other.consume(name, (message) => taken.push(String(message?.content)), options);
      await eventually(texts.length, () => taken.length);
      assert.deepEqual(taken, texts, name);
    }
  });

  await t.test('a repeated command succeeds', async () => {
    const { code, out } = await onThird('decommission --formatter json');
    assert.deepEqual([code, JSON.parse(out)], [0, { node: third.nodeName, has_left: true, effects: [] }]);
  });
});

function cookieOf({ cookieFile }: LocalNode): string {
  return readFileSync(cookieFile, 'utf8').trim();
}
