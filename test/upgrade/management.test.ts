/** During an upgrade, the HTTP API of a new member shows the objects on members of the first release. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { publish } from '../clustered/support/local-cluster.ts';
import { amqpClient, eventually } from '../management/objects/support.ts';
import { ApiClient } from '../management/support/api.ts';
import { placesOf, UpgradedNode } from './node.ts';
import { oldRelease } from './old-release.ts';

test('objects on a member of the first release are listed without rates, and the member is named', async (context) => {
  const program = oldRelease(context);
  const folder = mkdtempSync(join(tmpdir(), 'warren-upgrade-'));
  writeFileSync(join(folder, 'cookie'), `upgrade ${Math.random()}\n`, { mode: 0o600 });
  const places = await placesOf(2);
  const [old, upgraded] = places.map((place) => new UpgradedNode(place, places, folder));
  assert.ok(old !== undefined && upgraded !== undefined);
  context.after(async () => {
    await Promise.all([old.stop(), upgraded.stop()]);
    rmSync(folder, { recursive: true, force: true });
  });
  await Promise.all([old.start(program), upgraded.start(program)]);
  await upgraded.stop();
  await upgraded.start(null, { 'management.tcp.port': '0', 'prometheus.tcp.port': '0' });
  const api = new ApiClient(upgraded.ready.ports.management);
  const node = old.place.name;
  await amqpClient(old.place.amqp, '/');
  const { channel } = await amqpClient(old.place.amqp, '/');
  await channel.assertQueue('q');
  await publish(channel, 'q', ['1', '2']);
  await channel.consume('q', () => {});

  const path = '/api/queues/%2F/q?columns=state,messages,message_stats,consumer_details.channel_details.node';
  await eventually(async () => (await api.request('GET', path)).json, {
    state: 'running',
    messages: 2,
    consumer_details: [{ channel_details: { node } }],
    silent_nodes: [node],
  });
  assert.deepEqual((await api.ok('GET', '/api/overview')).silent_nodes, [node]);
  assert.equal((await api.ok('GET', `/api/nodes/${node}`)).running, true);
  const [consumer] = await api.ok('GET', '/api/consumers');
  const connection = `/api/connections/${encodeURIComponent(consumer.channel_details.connection_name)}`;
  assert.deepEqual(await api.ok('GET', `${connection}/channels?columns=consumer_count`), [{ consumer_count: 1 }]);
  const { status, json } = await api.request('DELETE', connection);
  assert.deepEqual([status, json.reason.includes(node)], [503, true]);
});
