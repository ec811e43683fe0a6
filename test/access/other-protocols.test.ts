/** A client cannot avoid a rule of AMQP by using another protocol or another connection. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { ReasonCode } from '../../proto/mqtt/errors.ts';
import { amqpClient } from '../plugins/management/objects/support.ts';
import { disconnectReason, startLoggedNode } from '../plugins/mqtt/support/logged-node.ts';

const { api, node, connect } = await startLoggedNode({ after });

test('setting, deleting and reading a retained message need the permission for its topic', async () => {
  await api.ok('PUT', '/api/users/lamp', { password: 'secret', tags: '' });
  await api.ok('PUT', '/api/permissions/%2F/lamp', { configure: '.*', write: '.*', read: '.*' });
  await api.ok('PUT', '/api/topic-permissions/%2F/lamp', { exchange: 'amq.topic', write: '^lamp', read: '^lamp' });
  const lamp = { username: 'lamp', password: Buffer.from('secret') };
  const owner = await connect();
  await owner.publish('door', 'closed', { qos: 1, retain: true });
  for (const payload of ['open', '']) {
    const client = await connect(lamp);
    await client.publish('door', payload, { retain: true });
    assert.equal(await disconnectReason(client), ReasonCode.notAuthorized);
  }
  await owner.subscribe('door');
  assert.equal(String((await owner.receive()).payload), 'closed');

  const reader = await connect(lamp);
  await reader.publish('lamp', 'on', { qos: 1, retain: true });
  assert.deepEqual([await reader.subscribe('door'), await reader.subscribe('lamp')], [ReasonCode.notAuthorized, 0]);
  assert.equal((await reader.receive()).topic, 'lamp');
});

test('a server that has seen a direct reply address cannot consume from it', async () => {
  const { channel: requester } = await amqpClient(node.ports.amqp, '/');
  await requester.assertQueue('requests');
  await requester.consume('amq.rabbitmq.reply-to', () => {}, { noAck: true });
  requester.sendToQueue('requests', Buffer.alloc(0), { replyTo: 'amq.rabbitmq.reply-to' });
  await requester.waitForConfirms();
  const { channel: server } = await amqpClient(node.ports.amqp, '/');
  const request = await server.get('requests', { noAck: true });
  assert.ok(request !== false);
  server.on('error', () => {});
  await assert.rejects(
    server.consume(request.properties.replyTo, () => {}, { noAck: true }),
    /404/,
  );
});
