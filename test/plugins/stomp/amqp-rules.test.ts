/** A client cannot avoid a rule of AMQP by using STOMP. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { type Headers, RawStompClient } from '../../support/stomp/client.ts';
import { startStompNode } from '../../support/stomp/node.ts';
import { amqpClient } from '../management/objects/support.ts';

const { node } = await startStompNode({ after });

async function stompError(command: string, headers: Headers): Promise<string> {
  const client = await RawStompClient.connect(node.ports.stomp!);
  client.send(command, headers);
  return client.error();
}

test('a STOMP client cannot publish with the user-id of another user', async () => {
  const client = await RawStompClient.connect(node.ports.stomp!);
  await client.request('SEND', { destination: '/queue/signed', 'user-id': 'guest' });
  assert.match(await stompError('SEND', { destination: '/queue/signed', 'user-id': 'admin' }), /user_id property/);
  const { channel } = await amqpClient(node.ports.amqp, '/');
  assert.equal((await channel.checkQueue('signed')).messageCount, 1);
});

test('a STOMP client cannot subscribe to the exclusive queue of another connection', async () => {
  const { channel } = await amqpClient(node.ports.amqp, '/');
  await channel.assertQueue('private', { exclusive: true });
  for (const destination of ['/queue/private', '/amq/queue/private']) {
    assert.match(await stompError('SUBSCRIBE', { destination, id: 0 }), /^resource_locked/);
  }
});

test('a STOMP client that has seen a direct reply address cannot consume from it', async () => {
  const { channel: requester } = await amqpClient(node.ports.amqp, '/');
  await requester.assertQueue('requests');
  await requester.consume('amq.rabbitmq.reply-to', () => {}, { noAck: true });
  requester.sendToQueue('requests', Buffer.alloc(0), { replyTo: 'amq.rabbitmq.reply-to' });
  await requester.waitForConfirms();
  const { channel: server } = await amqpClient(node.ports.amqp, '/');
  const request = await server.get('requests', { noAck: true });
  assert.ok(request !== false);
  const destination = `/amq/queue/${encodeURIComponent(request.properties.replyTo)}`;
  assert.match(await stompError('SUBSCRIBE', { destination, id: 0 }), /^not_found/);
});
