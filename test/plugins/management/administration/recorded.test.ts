/** Compares the responses of the administration routes with those of RabbitMQ. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { startApiNode } from '../support/api.ts';
import { apiRoutes } from '../support/api-routes.ts';
import { assertShape } from '../support/shapes.ts';
import { RECORDED } from './recorded.ts';
import { SAMPLE_DEFINITIONS, samplePath } from './sample-definitions.ts';

test('responses have the keys and types of RabbitMQ, and a virtual host counts its messages', async (t) => {
  const { api, amqpUrl } = await startApiNode(t);
  await api.ok('POST', '/api/definitions', SAMPLE_DEFINITIONS);
  const connection = await connect(`${amqpUrl}/team`);
  connection.on('error', () => {});
  const channel = await connection.createConfirmChannel();
  for (let i = 0; i < 3; i++) channel.publish('x', 'k', Buffer.from('m'));
  await channel.waitForConfirms();
  await channel.get('q');

  const {
    messages_ready: ready,
    messages_unacknowledged: unacked,
    message_stats: stats,
  } = await api.ok('GET', '/api/vhosts/team');
  assert.deepEqual([ready, unacked, stats.publish, stats.get], [2, 1, 3, 1]);
  for (const { paths, shape } of RECORDED) {
    for (const [path, tag, body] of paths) {
      assert.equal(apiRoutes.find((route) => route.method === 'GET' && route.path === path)?.tag, tag, path);
      const response = await api.ok('GET', samplePath(path));
      assert.equal(Array.isArray(response), body === 'array', path);
      assertShape(response, shape, path);
    }
  }
  await connection.close();
});
