/** The global parameter `quorum_queue_behaviour`, as operators and the clients of each protocol see it. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, type TestContext, test } from 'node:test';
import { connect, type Message } from 'amqplib';
import { pairsOf, typed } from '../../proto/amqp10/values.ts';
import { list, Peer } from '../plugins/amqp10/wire/peer.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { startStompNode } from '../support/stomp/node.ts';
import { eventually, waitFor } from '../support/wait-for.ts';

const NAME = 'quorum_queue_behaviour';
const PATH = `/api/global-parameters/${NAME}`;
const node = await startStompNode({ after });
const { api } = node;
let queueCount = 0;

/** Declares a quorum queue with the message `a`, and then sets the parameter. */
async function prepare(t: TestContext, value: string, table = {}) {
  const connection = await connect(node.amqpUrl);
  t.after(() => connection.close());
  const channel = await connection.createConfirmChannel();
  const { queue } = await channel.assertQueue(`q${++queueCount}`, {
    arguments: { 'x-queue-type': 'quorum', ...table },
  });
  channel.sendToQueue(queue, Buffer.from('a'));
  await channel.waitForConfirms();
  await api.ok('PUT', PATH, { value });
  return { channel, queue };
}

const countsOf = (headers: Readonly<Record<string, unknown>> = {}) =>
  `${headers['x-delivery-count'] ?? '-'}/${headers['x-acquired-count'] ?? '-'}`;

test('the parameter is checked when it is set and imported, and is exported', async () => {
  const refused = await api.request('PUT', PATH, { value: '4.1' });
  assert.match(refused.json.reason, /quorum_queue_behaviour: expected "3.13", "4.0", "4.3" or "4.4"/);
  const imported = (value: string) =>
    api.request('POST', '/api/definitions', { global_parameters: [{ name: NAME, value }] });
  assert.match((await imported('4')).json.reason, /expected "3.13"/);
  await api.ok('PUT', PATH, { value: 4 }); // as from `set_global_parameter quorum_queue_behaviour 4.0`
  assert.equal((await imported('4.3')).status, 204);
  const { global_parameters: exported } = await api.ok('GET', '/api/definitions');
  assert.deepEqual(exported.at(-1), { name: NAME, value: '4.3' });
});

test('each protocol shows the returns and the failures as the behaviour asks', async (t) => {
  for (const [value, first, third] of [
    ['3.13', '-/-', '2/-'],
    ['4.0', '-/-', '2/-'],
    ['4.3', '-/-', '1/2'],
  ] as const) {
    const { channel, queue } = await prepare(t, value);
    const get = async () => (await channel.get(queue)) as Message;
    const message = await get();
    assert.equal(countsOf(message.properties.headers), first);
    channel.nack(message);
    channel.reject(await get(), true);
    const client = await RawStompClient.connect(node.port);
    t.after(() => client.destroy());
    client.send('SUBSCRIBE', { destination: `/amq/queue/${queue}`, id: 0, ack: 'client' });
    const { headers } = await client.next('MESSAGE');
    assert.equal(countsOf(headers), third);
    await client.request('DISCONNECT');
    await eventually(1, async () => (await channel.checkQueue(queue)).messageCount);
    const request = { count: 1, ackmode: 'ack_requeue_false', encoding: 'auto' };
    const [{ properties }] = await api.ok('POST', `/api/queues/%2F/${queue}/get`, request);
    assert.equal(countsOf(properties.headers), value === '4.3' ? '2/3' : '3/-');
  }
});

test('a running queue takes its priorities from the parameter, until that is cleared', async (t) => {
  const { channel, queue } = await prepare(t, '4.3');
  const send = (body: string, priority: number) => channel.sendToQueue(queue, Buffer.from(body), { priority });
  const next = async () => String(((await channel.get(queue, { noAck: true })) as Message).content);
  send('low', 0);
  send('high', 9);
  assert.equal(await next(), 'high');
  await api.ok('DELETE', PATH);
  send('late', 9);
  assert.deepEqual([await next(), await next(), await next()], ['a', 'low', 'late']);
});

test('with 4.3, a timeout cancels a consumer of AMQP 0-9-1, and its late ack has no effect', async (t) => {
  const { channel, queue } = await prepare(t, '4.3');
  const received: (Message | null)[] = [];
  await channel.consume(queue, (message) => received.push(message), { arguments: { 'x-consumer-timeout': 5 } });
  await waitFor(() => received.at(-1) === null);
  channel.ack(received[0]!);
  assert.deepEqual(await channel.checkQueue(queue), { queue, messageCount: 1, consumerCount: 0 });
  assert.equal(countsOf(((await channel.get(queue)) as Message).properties.headers), '-/1');
});

test('with 4.0, a timeout closes the channel', async (t) => {
  const { channel, queue } = await prepare(t, '4.0');
  const failed = once(channel, 'error');
  await channel.consume(queue, () => {}, { arguments: { 'x-consumer-timeout': 5 } });
  assert.match(String(await failed), /406.*Timeout value used: 5 ms/);
});

test('a timeout that a policy adds applies to messages that a consumer or basic.get holds already', async (t) => {
  for (const isGet of [false, true]) {
    const { channel, queue } = await prepare(t, '4.0');
    const failed = once(channel, 'error');
    await (isGet ? channel.get(queue) : new Promise((resolve) => void channel.consume(queue, resolve)));
    await api.ok('PUT', '/api/policies/%2F/added', { pattern: `^${queue}$`, definition: { 'consumer-timeout': 5 } });
    assert.match(String(await failed), /406.*Timeout value used: 5 ms/);
  }
});

test('a negative timeout of a consumer is refused', async (t) => {
  const { channel, queue } = await prepare(t, '3.13');
  channel.on('error', () => {});
  const consuming = channel.consume(queue, () => {}, { arguments: { 'x-consumer-timeout': -1 } });
  await assert.rejects(consuming, /invalid arg 'x-consumer-timeout'.*value_negative/);
});

test('with 4.3, a timeout ends a subscription of STOMP, and its connection accepts the late ACK', async (t) => {
  const { channel, queue } = await prepare(t, '4.3', { 'x-consumer-timeout': 5 });
  const client = await RawStompClient.connect(node.port);
  t.after(() => client.destroy());
  client.send('SUBSCRIBE', { destination: `/amq/queue/${queue}`, id: 0, ack: 'client' });
  const { headers } = await client.next('MESSAGE');
  assert.match(await client.error(), /^Server cancelled subscription.*within 5 ms/s);
  await client.request('ACK', { id: headers['ack']! });
  assert.deepEqual(await channel.checkQueue(queue), { queue, messageCount: 1, consumerCount: 0 });
  client.send('SUBSCRIBE', { destination: `/amq/queue/${queue}`, id: 0 });
  assert.equal(countsOf((await client.next('MESSAGE')).headers), '-/1');
});

test('with 4.3, a timeout ends a link of AMQP 1.0, and its session accepts the late outcome', async (t) => {
  const { channel, queue } = await prepare(t, '4.3');
  const properties = pairsOf('symbol', { 'rabbitmq:consumer-timeout': typed('uint', 5) });
  const peer = await (await Peer.begin(node.node.ports.amqp!)).receiver(queue, { properties });
  t.after(() => peer.socket.destroy());
  peer.credit(0, 1);
  await peer.letters(1);
  assert.match(await peer.error('detach'), /within 5 ms/);
  peer.send(list('disposition', true, 0, 0, true, list('accepted')));
  peer.send(list('detach', 1, true));
  await eventually(1, async () => (await channel.checkQueue(queue)).messageCount);
  (await peer.receiver(queue)).credit(0, 1);
  const { payload } = await peer.next('transfer');
  assert.deepEqual([payload.includes('x-acquired-count'), payload.includes('x-delivery-count')], [true, false]);
});
