/** A negative limit restricts nothing and is read back as it was set. Otherwise, Ansible would set it at every run. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { startApiNode } from '../support/api.ts';

test('a negative limit is listed and exported until it is deleted, and refuses nothing', async (context) => {
  const { api, amqpUrl } = await startApiNode(context);
  const paths = [
    'vhost-limits/%2F/max-connections',
    'vhost-limits/%2F/max-queues',
    'user-limits/guest/max-connections',
    'user-limits/guest/max-channels',
  ];
  const listed = async () => [
    ...(await api.ok('GET', '/api/vhost-limits')),
    ...(await api.ok('GET', '/api/user-limits')),
  ];
  const expected = [
    { vhost: '/', value: { 'max-connections': -1, 'max-queues': -2 } },
    { user: 'guest', value: { 'max-connections': -3, 'max-channels': -4 } },
  ];
  for (const [i, path] of paths.entries()) await api.ok('PUT', `/api/${path}`, { value: -1 - i });
  assert.deepEqual(await listed(), expected);
  const connection = await connect(amqpUrl);
  await (await connection.createChannel()).assertQueue('q');
  await connection.close();

  const definitions = await api.ok('GET', '/api/definitions');
  for (const path of paths) await api.ok('DELETE', `/api/${path}`);
  assert.deepEqual(await listed(), []);
  await api.ok('POST', '/api/definitions', definitions);
  assert.deepEqual(await listed(), expected);
});
