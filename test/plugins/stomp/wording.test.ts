/** The texts of errors, the order of headers and the form of message ids, which clients of RabbitMQ depend on. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { type Frame, type Headers, RawStompClient } from '../../support/stomp/client.ts';
import { startStompNode } from '../../support/stomp/node.ts';

const { api, port } = await startStompNode({ after });

const TYPES = '/temp-queue, /exchange, /topic, /queue, /amq/queue, /reply-queue/';
const errors: readonly (readonly [command: string, Headers, body: string])[] = [
  ['SEND', { destination: '/exchange/missing' }, "NOT_FOUND - no exchange 'missing' in vhost '/'"],
  ['SUBSCRIBE', { id: 1, destination: '/amq/queue/missing' }, "NOT_FOUND - no queue 'missing' in vhost '/'"],
  ['WRONG', {}, 'Could not interpret command "WRONG"\n'],
  ['SEND', {}, `"SEND" must include a 'destination' header\n`],
  ['SEND', { destination: '/x/y' }, `'/x/y' is not a valid destination.\nValid destination types are: ${TYPES}.\n`],
  ['SEND', { destination: '/queue/a/b' }, "'/a/b' is not a valid queue destination\n"],
  ['SEND', { destination: '/amq/queue' }, "'' is not a valid amqqueue destination\n"],
  ['SEND', { destination: '/exchange//k' }, "'//k' is not a valid exchange destination\n"],
  ['SEND', { destination: '' }, 'Destination cannot be blank'],
  ['SUBSCRIBE', { destination: '/temp-queue/a' }, "'/temp-queue/a' is not a valid destination for 'SUBSCRIBE'\n"],
  ['SEND', { destination: '/topic/a', 'message-id': 1 }, "'message-id' is not allowed on 'SEND'.\n"],
  ['SUBSCRIBE', { destination: '/topic/a', durable: true }, "Header 'id' is required for durable subscriptions"],
  ['UNSUBSCRIBE', {}, "UNSUBSCRIBE must include a 'destination' or 'id' header"],
  [
    'UNSUBSCRIBE',
    { id: 7 },
    `UNSUBSCRIBE must refer to an existing subscription.\nSubscription to "id='7'" not found.\n`,
  ],
  ['ACK', {}, '"ACK" must include the "id" header\n'],
  ['NACK', { id: 'x' }, '"NACK" must include a valid "id" header\n'],
  ['ACK', { id: 'T_1@@s@@1' }, 'Message with id "T_1@@s@@1" has no subscription'],
  ['COMMIT', {}, `"COMMIT" must include a 'transaction' header\n`],
  ['ABORT', { transaction: 't' }, 'Invalid transaction identifier: "t"\n'],
];
for (const [command, headers, body] of errors) {
  test(`${command} ${JSON.stringify(headers)} is refused with the text of RabbitMQ`, async () => {
    const client = await RawStompClient.connect(port);
    client.send(command, headers);
    assert.equal(String((await client.next('ERROR')).body), body);
    client.destroy();
  });
}

const namesOf = ({ lines }: Frame): string => lines.map((line) => line.split(':')[0]).join(' ');

async function answerTo(command: string, headers: Headers, answer: string) {
  const client = await RawStompClient.open(port);
  client.send(command, headers);
  const frame = await client.next(answer);
  client.destroy();
  return frame;
}

test('a login is refused with the texts of RabbitMQ', async () => {
  await api.ok('PUT', '/api/users/outsider', { password: 'pw', tags: '' });
  for (const [command, headers, body] of [
    ['SEND', {}, 'You must log in using CONNECT first'],
    ['CONNECT', { login: 'outsider', passcode: 'pw' }, "Virtual host '/' access denied"],
    ['CONNECT', { login: 'outsider', passcode: 'wrong' }, "Access refused for user 'outsider'"],
    ['CONNECT', { 'accept-version': '9.9' }, 'Supported versions are 1.0,1.1,1.2\n'],
  ] as const) {
    assert.equal(String((await answerTo(command, headers, 'ERROR')).body), body);
  }
});

test('CONNECTED and MESSAGE have their headers in the order of RabbitMQ', async () => {
  const connected = await answerTo('CONNECT', {}, 'CONNECTED');
  assert.equal(namesOf(connected), 'server session heart-beat version');
  const client = await RawStompClient.connect(port);
  await client.request('SUBSCRIBE', { id: 'a\\cb', destination: '/topic/order', ack: 'client' });
  const properties = { 'content-type': 't', 'reply-to': '/queue/r', persistent: true, type: 't', priority: 1 };
  client.send('SEND', { destination: '/topic/order', ...properties, own: 1 }, 'x');
  const message = await client.next('MESSAGE');
  const { headers } = message;
  assert.equal(
    namesOf(message),
    'subscription destination message-id redelivered ack own type reply-to priority persistent content-type content-length',
  );
  assert.match(headers['message-id']!, /^T_a\\cb@@session-[\w-]+@@1$/);
  await client.request('ACK', { id: headers['ack']! });
  await client.request('DISCONNECT');
});

test('an ACK names its own message if the id of a subscription is used again', async () => {
  const client = await RawStompClient.connect(port);
  const ids: string[] = [];
  for (const queue of ['first', 'second', 'third']) {
    await client.request('SUBSCRIBE', { id: 'same', destination: `/queue/${queue}`, ack: 'client' });
    client.send('SEND', { destination: `/queue/${queue}` }, queue);
    ids.push((await client.next('MESSAGE')).headers['ack']!);
    await client.request('UNSUBSCRIBE', { id: 'same' });
  }
  await client.request('ACK', { id: ids[1]! });
  await client.request('ACK', { id: ids[0]! });
  client.send('ACK', { id: ids[0]! });
  await client.next('ERROR');
  await client.request('DISCONNECT');
  const other = await RawStompClient.connect(port);
  for (const id of ['first', 'second', 'third']) await other.request('SUBSCRIBE', { id, destination: `/queue/${id}` });
  assert.deepEqual(await other.bodies(1), ['third']);
  await other.request('DISCONNECT');
});
