/** Event streams, long polls and acknowledgements on one node. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { connect } from 'node:net';
import { json } from 'node:stream/consumers';
import { after, test } from 'node:test';
import type { Operable } from '../../../node/wiring/node-options.ts';
import { eventually, soonerThan } from '../../support/wait-for.ts';
import { bodyOf, type ConsumeClient, EventStream, type HttpMessage, seen } from './support/client.ts';
import { startConsumeNode } from './support/node.ts';

let parts: Operable['parts'];
const testing = { onOperable: (found: Operable) => void (parts = found.parts) };
const { api, channel, queueWith, httpConnections } = await startConsumeNode({ after }, { testing });
const MEGABYTE = 'm'.repeat(1024 * 1024);

/** Sends requests without waiting for their responses, and reads nothing. */
function sendRaw(client: ConsumeClient, ...accepts: readonly string[]) {
  const socket = connect(api.port, '127.0.0.1').pause();
  const start = `GET ${client.path} HTTP/1.1\r\nhost: x\r\nauthorization: ${client.authorization}`;
  socket.write(accepts.map((accept) => `${start}\r\naccept: ${accept}\r\n\r\n`).join(''));
  return socket;
}

test('a stream gets messages in order, and no more unacknowledged ones than its prefetch', async () => {
  const queue = await queueWith(['a', 'b', 'c']);
  const stream = await queue.client.stream({ prefetch: 2 });
  const first = await stream.take(2);
  assert.deepEqual(seen(first), ['a', 'b']);
  await queue.has(1, 2, 1);
  assert.equal((await queue.client.ack(...first)).status, 204);
  await queue.publish('d');
  assert.deepEqual(seen(await stream.take(2)), ['c', 'd']);
  stream.close();
  await queue.has(2, 0, 0);
  assert.deepEqual(seen(await queue.client.poll({ count: 5 })), ['c!', 'd!']);
});

test('a stream is not compressed, and tells proxies not to buffer it', async () => {
  const { client } = await queueWith(['a']);
  const stream = await client.stream({}, { 'accept-encoding': 'gzip' });
  assert.equal((await stream.next()).payload, 'a');
  const names = ['content-type', 'content-encoding', 'cache-control', 'x-accel-buffering'];
  assert.deepEqual(
    names.map((name) => stream.response.headers[name]),
    ['text/event-stream; charset=utf-8', undefined, 'no-store, no-transform', 'no'],
  );
  stream.close();
});

test('a poll waits for the first message, takes at most its count, and holds them until they are settled', async () => {
  const queue = await queueWith();
  assert.deepEqual(await queue.client.poll({ wait: 0.01 }), []);
  const waiting = queue.client.poll();
  await queue.has(0, 0, 1);
  await queue.publish('a', 'b', 'c', 'd');
  const [first] = await waiting;
  const others = await queue.client.poll({ count: 2, wait: 0 });
  assert.deepEqual(seen([first!, ...others]), ['a', 'b', 'c']);
  await queue.has(1, 3, 0);
  await api.ok('POST', `${queue.client.path}/ack`, { token: first!.token });
  assert.equal((await queue.client.ack(...others)).status, 204);
  await queue.has(1, 0, 0);
  assert.deepEqual(seen(await queue.client.poll()), ['d']);
});

test('a message has the same fields as in the get route of the API, for any body', async () => {
  const queue = await queueWith();
  const bodies = ['', 'a\n\ndata: b\r\u2028"', '\ufeffü', 'ü€'.repeat(100_000)].map((text) => Buffer.from(text));
  bodies.push(Buffer.from([0xff, 0]), randomBytes(300_000));
  const properties = { contentType: 'a/b', priority: 3, headers: { n: 1, nested: { list: ['x\n', true] } } };
  for (const body of bodies) channel.sendToQueue(queue.name, body, properties);
  await channel.waitForConfirms();
  for (const encoding of ['auto', 'base64']) {
    const request = { count: bodies.length, ackmode: 'ack_requeue_true', encoding };
    const got = await api.ok('POST', `/api/queues/%2F/${queue.name}/get`, request);
    const expected = got.map(({ message_count: _, ...fields }: Record<string, unknown>) => ({
      ...fields,
      redelivered: true,
    }));
    const stream = await queue.client.stream({ encoding });
    const streamed = await stream.take(bodies.length);
    stream.close();
    await queue.has(bodies.length, 0, 0);
    const polled = await queue.client.poll({ encoding, count: bodies.length });
    await queue.client.nack(true, ...polled);
    for (const messages of [streamed, polled]) {
      assert.deepEqual(
        messages.map(({ token: _, ...fields }) => fields),
        expected,
      );
      assert.deepEqual(messages.map(bodyOf), bodies);
    }
  }
});

test('nack requeues a message or dead-letters it, and a quorum queue counts the deliveries', async () => {
  const dead = await queueWith();
  const declared = { deadLetterExchange: '', deadLetterRoutingKey: dead.name, arguments: { 'x-queue-type': 'quorum' } };
  const { client } = await queueWith(['a'], declared);
  const [first] = await client.poll();
  await api.ok('POST', `${client.path}/nack`, { token: first!.token });
  const [second] = await client.poll();
  assert.deepEqual([second!.redelivered, second!.properties['headers']], [true, { 'x-delivery-count': 1 }]);
  assert.equal((await client.nack(false, second!)).status, 204);
  assert.deepEqual(seen(await dead.client.poll()), ['a']);
});

test('a message that times out is requeued, and its former token cannot settle the next delivery', async () => {
  const queue = await queueWith(['a']);
  const stream = await queue.client.stream({ ack_timeout: 1 });
  const [first, second] = await soonerThan(60_000, stream.take(2));
  assert.deepEqual(seen([first!, second!]), ['a', 'a!']);
  assert.equal((await queue.client.ack(first!)).status, 410);
  stream.close();
  await queue.has(1, 0, 0);

  const polled = await queue.client.poll({ ack_timeout: 0.2 });
  await soonerThan(60_000, queue.has(1, 0, 0));
  assert.equal((await queue.client.ack(...polled)).status, 410);
});

test('warren.http_consume.ack_timeout applies if the request names no time', async (t) => {
  const impatient = await startConsumeNode(t, { config: { 'warren.http_consume.ack_timeout': 200 } });
  const queue = await impatient.queueWith(['a']);
  assert.deepEqual(seen(await queue.client.poll()), ['a']);
  await soonerThan(60_000, queue.has(1, 0, 0));
});

test('a stream keeps its messages longer when the consumer timeout of a policy is removed', async () => {
  const [queue, pacer] = [await queueWith(), await queueWith(['p'])];
  const path = '/api/policies/%2F/short';
  await api.ok('PUT', path, { pattern: `^${queue.name}$`, definition: { 'consumer-timeout': 50 } });
  const stream = await queue.client.stream();
  await api.ok('DELETE', path);
  await queue.publish('a');
  const held = await stream.next();
  await pacer.client.poll({ ack_timeout: 0.2 });
  await pacer.has(1, 0, 0);
  assert.equal((await queue.client.ack(held)).status, 204);
  stream.close();
});

test('a batch settles its valid tokens and reports the invalid ones', async () => {
  const queue = await queueWith(['a', 'b']);
  const [a, b] = await queue.client.poll({ count: 2 });
  assert.equal((await queue.client.ack(a!, a!)).status, 204);
  const { status, json } = await queue.client.ack(a!, b!);
  assert.deepEqual([status, json.gone, json.unconfirmed], [410, [a!.token], []]);
  await queue.has(0, 0, 0);
});

test('a client that does not read pauses its queue, and gets the rest when it reads again', async () => {
  const queue = await queueWith(Array.from({ length: 40 }, () => MEGABYTE));
  const response = await queue.client.open({ prefetch: 40, ack_timeout: 600 });
  const pendingBytes = async () => Math.max(...(await httpConnections()).map((row: { send_pend: 0 }) => row.send_pend));
  await eventually(true, async () => (await pendingBytes()) > MEGABYTE.length);
  assert.ok((await pendingBytes()) < 3 * MEGABYTE.length);
  assert.ok((await channel.checkQueue(queue.name)).messageCount > 10);
  const stream = new EventStream(response);
  assert.equal((await stream.take(40)).length, 40);
  stream.close();
});

test('a large message counts for its vhost until the response of a poll has taken it', async () => {
  const large = MEGABYTE.repeat(20);
  const queue = await queueWith([large, 'a']);
  const response = await queue.client.open({ count: 2, ack_timeout: 600 }, { accept: 'application/json' });
  assert.equal(parts.broker.budgets.lent.bytes, large.length);
  const messages = (await json(response)) as HttpMessage[];
  assert.deepEqual(
    [messages.length, messages[0]!.payload.length, parts.broker.budgets.lent.bytes],
    [1, large.length, 0],
  );
  await queue.has(1, 1, 0);
  assert.equal((await queue.client.ack(...messages)).status, 204);
});

test('a stream ends if its client does not read a message within the time-out', async () => {
  const queue = await queueWith(Array.from({ length: 20 }, () => MEGABYTE));
  const response = await queue.client.open({ prefetch: 20, ack_timeout: 0.2 });
  await queue.has(20, 0, 0);
  const reason = 'the client did not read a message within 200 ms (ack_timeout)';
  assert.deepEqual(await new EventStream(response).ended(), { error: 'unavailable', reason });
});

test('aborted requests hold no message: waiting, half sent, or pipelined behind another one', async () => {
  const empty = await queueWith();
  const waiting = sendRaw(empty.client, 'application/json');
  await empty.has(0, 0, 1);
  waiting.destroy();
  await empty.has(0, 0, 0);

  const queue = await queueWith([MEGABYTE.repeat(20)]);
  const halfSent = await queue.client.open({ ack_timeout: 600 }, { accept: 'application/json' });
  halfSent.destroy();
  await queue.has(1, 0, 0);

  const pipelined = sendRaw(empty.client, 'text/event-stream', 'text/event-stream', 'application/json');
  await empty.has(0, 0, 3);
  await empty.publish('a', 'b', 'c');
  await empty.has(0, 3, 2);
  pipelined.destroy();
  await empty.has(3, 0, 0);
});

test('a stream that reconnects ends the previous stream and gets its unacknowledged messages', async () => {
  const queue = await queueWith(['a']);
  const former = await queue.client.stream();
  await former.next();
  const stream = await queue.client.stream({}, { 'last-event-id': former.lastEventId });
  assert.deepEqual(seen(await stream.take(1)), ['a!']);
  assert.deepEqual(await former.ended(), { error: 'unavailable', reason: 'the client has opened a new stream' });
  stream.close();
});

test('the deletion of a queue ends its streams and polls with a reason', async () => {
  const queue = await queueWith();
  const stream = await queue.client.stream();
  const poll = queue.client.tryPoll({ wait: 60 });
  await queue.has(0, 0, 2);
  await channel.deleteQueue(queue.name);
  const expected = { error: 'not_found', reason: `queue '${queue.name}' in vhost '/' was deleted` };
  assert.deepEqual(await stream.ended(), expected);
  assert.deepEqual([(await poll).status, (await poll).json], [404, expected]);
  assert.equal((await queue.client.open({}, { 'last-event-id': stream.lastEventId })).statusCode, 404);
});

test('invalid requests get an explanation and take no message', async () => {
  const queue = await queueWith(['a', 'b'], { arguments: { 'x-consumer-timeout': 600_000 } });
  const { client } = queue;
  const [message] = await client.poll();
  const token = message!.token;
  const events = { accept: 'text/event-stream' };
  const queries = [
    [{ count: 0 }, {}, 'count: expected an integer above 0'],
    [{ count: '1e3' }, {}, 'count: expected an integer above 0'],
    [{ count: 1001 }, {}, 'count: expected at most 1000 (warren.http_consume.max_unacked)'],
    [{ prefetch: 1001 }, events, 'prefetch: expected at most 1000 (warren.http_consume.max_unacked)'],
    [{ prefetch: 1 }, {}, 'prefetch: expected only for an event stream (Accept: text/event-stream)'],
    [{ wait: 1 }, events, 'wait: expected only for a long poll'],
    [{ wait: -1 }, {}, 'wait: expected seconds, such as 30 or 0.5'],
    [{ wait: 301 }, {}, 'wait: expected at most 300 seconds'],
    [{ ack_timeout: 0 }, {}, 'ack_timeout: expected more than 0 seconds'],
    [{ ack_timeout: 601 }, {}, 'ack_timeout: expected at most 600 seconds (consumer timeout)'],
    [{ encoding: 'hex' }, {}, 'Unsupported encoding. Please use auto or base64.'],
  ] as const;
  for (const [query, headers, reason] of queries) {
    const { status, json } = await client.tryPoll(query, headers);
    assert.deepEqual([status, json], [400, { error: 'bad_request', reason }]);
  }
  const bodies = [
    [{}, 'expected either token or tokens'],
    [{ token, tokens: [token] }, 'expected either token or tokens'],
    [{ token: 1 }, 'token: expected a string'],
    [{ tokens: token }, 'tokens: expected a list of strings'],
    [{ tokens: [token, `${token}x`] }, 'token 2 is malformed: expected the field token of a message'],
    [{ tokens: Array.from({ length: 1001 }, () => token) }, 'tokens: expected at most 1000'],
    [{ token, requeue: 'no' }, 'requeue: expected true or false'],
  ] as const;
  for (const [body, reason] of bodies) {
    const { status, json } = await api.request('POST', `${client.path}/nack`, body);
    assert.deepEqual([status, json], [400, { error: 'bad_request', reason }]);
  }
  const head = await api.request('HEAD', client.path);
  assert.deepEqual([head.status, head.headers.get('allow')], [405, 'GET, OPTIONS']);
  await queue.has(1, 1, 0);
});

test('a queue of the type stream is refused', async () => {
  const { client } = await queueWith([], { durable: true, arguments: { 'x-queue-type': 'stream' } });
  const { status, json } = await client.tryPoll();
  assert.equal(status, 400);
  assert.match(json.reason, /is a stream, expected a classic or quorum queue/);
});

test('an exclusive queue is refused, and an auto-delete queue is refused for polls only', async () => {
  assert.equal((await (await queueWith([], { exclusive: true })).client.tryPoll()).status, 409);
  const { client } = await queueWith(['a'], { autoDelete: true });
  assert.match((await client.tryPoll()).json.reason, /is auto-delete, so the first poll would delete it/);
  const stream = await client.stream();
  assert.equal((await stream.next()).payload, 'a');
  stream.close();
  await eventually(404, async () => (await client.tryPoll()).status);
});
