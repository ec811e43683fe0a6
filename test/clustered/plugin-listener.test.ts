/** The protocol of a third party on a node that does not lead the queue. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { LineClient } from '../plugin-host/line-client.ts';
import { writeFiles } from '../plugin-host/support.ts';
import { clientOf, control, LocalCluster, PATIENT_CLUSTER, take } from './support/local-cluster.ts';

test('a client of a plugin uses a quorum queue of another node, which gets unsettled messages back', async (t) => {
  const directory = writeFiles({
    'line.js': readFileSync(new URL('../plugin-host/line-plugin.js', import.meta.url), 'utf8'),
  });
  const settings = [`warren.plugins_dir=${directory}`, 'plugins.line.listeners.tcp.default=127.0.0.1:0'];
  const [leader, other] = await new LocalCluster(t).start(...PATIENT_CLUSTER, ...settings.map((one) => `--set=${one}`));
  const { channel } = await clientOf(t, leader!);
  await channel.assertQueue('q', { arguments: { 'x-queue-type': 'quorum', 'x-queue-leader-locator': 'client-local' } });
  assert.equal((await control(leader!, '-s', 'list_queues', 'leader')).trim(), leader!.nodeName);

  await control(other!, 'plugins', 'enable', 'line');
  const port = Number(/port: (\d+), protocol: line\b/.exec(await control(other!, 'listeners'))?.[1]);
  const client = await LineClient.loggedIn(t, port);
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
