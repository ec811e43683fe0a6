/** The protocol of a third party on a node that does not lead the queue. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { test } from 'node:test';
import { LineClient } from '../plugin-host/line-client.ts';
import { writeFiles } from '../plugin-host/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import {
  clientOf,
  control,
  LocalCluster,
  type LocalNode,
  PATIENT_CLUSTER,
  publish,
  take,
} from './support/local-cluster.ts';

const QUORUM = { arguments: { 'x-queue-type': 'quorum', 'x-queue-leader-locator': 'client-local' } };

function lineFlags(): readonly string[] {
  const directory = writeFiles({
    'line.js': stripTypeScriptTypes(readFileSync(new URL('../plugin-host/line-plugin.ts', import.meta.url), 'utf8')),
  });
  return [`--set=warren.plugins_dir=${directory}`, '--set=plugins.line.listeners.tcp.default=127.0.0.1:0'];
}

/** Returns the port of the plugin. */
async function enableLine(node: LocalNode): Promise<number> {
  await control(node, 'plugins', 'enable', 'line');
  return Number(/port: (\d+), protocol: line\b/.exec(await control(node, 'listeners'))?.[1]);
}

test('a client of a plugin uses a quorum queue of another node, which gets unsettled messages back', async (t) => {
  const [leader, other] = await new LocalCluster(t).start(...PATIENT_CLUSTER, ...lineFlags());
  const { channel } = await clientOf(t, leader!);
  await channel.assertQueue('q', QUORUM);
  assert.equal((await control(leader!, '-s', 'list_queues', 'leader')).trim(), leader!.nodeName);

  const client = await LineClient.loggedIn(t, await enableLine(other!));
  for (const body of ['a', 'b', 'c']) assert.equal(await client.ask(`PUB  q ${body}`), 'OK confirmed');
  assert.deepEqual([await client.ask('SUB q 1'), await client.next()], ['OK', 'MSG 1 a']);
  assert.deepEqual([await client.ask('accept 1'), await client.next()], ['OK', 'MSG 2 b']);
  assert.match(await control(leader!, 'list_connections', 'protocol'), /^line$/m);

  await control(other!, 'plugins', 'disable', 'line');
  assert.equal(await client.next(), 'BYE plugin line has stopped');
  assert.deepEqual((await take(channel, 'q', 2)).toSorted(), [
    ['b', true],
    ['c', false],
  ]);
});

test('a client of a plugin stays connected and loses nothing when the leader is killed', async (t) => {
  const [leader, other] = await new LocalCluster(t).start(...lineFlags());
  const { channel } = await clientOf(t, leader!);
  await channel.assertQueue('q', QUORUM);
  const api = new ApiClient(other!.ports.management);
  await eventually(3, async () => (await api.request('GET', '/api/queues/%2F/q')).json.online?.length);
  await publish(channel, 'q', ['a', 'b']);
  const port = await enableLine(other!);
  const [consumer, publisher] = [await LineClient.loggedIn(t, port), await LineClient.loggedIn(t, port)];
  assert.deepEqual([await consumer.ask('SUB q 1'), await consumer.next()], ['OK', 'MSG 1 a']);

  process.kill(leader!.pid, 'SIGKILL');
  assert.equal(await publisher.ask('PUB  q c'), 'OK confirmed');
  // The consumer still holds the delivery of the former leader. A quorum queue requeues at its end.
  assert.deepEqual([await consumer.ask('requeue 1'), await consumer.next()], ['OK', 'MSG 2 b']);
  assert.deepEqual([await consumer.ask('accept 2'), await consumer.next()], ['OK', 'MSG 3 c']);
  assert.deepEqual([await consumer.ask('accept 3'), await consumer.next()], ['OK', 'MSG 4 a']);
});
