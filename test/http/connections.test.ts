/** Slow, idle and numerous HTTP clients, and responses that fail. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { descriptorLimits } from '../../cluster/transport/peer/descriptors.ts';
import { FIRST_REQUEST_MS, LINGER_MS, PIPELINED_MAX } from '../../node/http/connection.ts';
import { HttpRoom } from '../../node/http/room.ts';
import { type Answer, json } from '../../node/http/route.ts';
import { soonerThan, waitFor } from '../support/wait-for.ts';
import { CONNECTIONS_MAX, GET, put, startServer } from './support.ts';

function text(pieces: AsyncIterable<string>): Answer {
  return { status: 200, body: { type: 'text', contentType: 'text/plain', pieces } };
}

test('refused uploads, unfinished headers and idle connections are closed after their time limits', async (t) => {
  const { send, timers } = await startServer(t, { idleMs: 600_000 });
  const slow = await send('GET /test HTTP/1.1\r\n');
  const refused = await (await send(put('content-length: 999999999'))).receives(/ 413 /);
  const idle = await (await send(GET)).receives(/"ok"/);
  timers.advance(LINGER_MS);
  await refused.closed;
  timers.advance(FIRST_REQUEST_MS - LINGER_MS);
  await slow.closed;
  timers.advance(600_000 - FIRST_REQUEST_MS - 1);
  idle.socket.write(GET);
  await idle.receives(/"ok".*"ok"/s);
  timers.advance(600_000);
  await idle.closed;
});

test('at the limit, a new connection replaces an idle one, but never one with a request in progress', async (t) => {
  const { send } = await startServer(t);
  const idle = await send('');
  const busy = [];
  for (let i = 0; i < CONNECTIONS_MAX; i++) {
    busy.push(await (await send(put('content-length: 2', 'expect: 100-continue'))).receives(/100 Continue/));
  }
  await idle.closed;
  await (await send('')).closed;
  for (const client of busy) {
    client.socket.write('{}');
    await client.receives(/ 200 /);
  }
});

test('HTTP has a higher descriptor limit than AMQP, but leaves descriptors for links and files', () => {
  const limits = descriptorLimits(1024);
  for (const [descriptor, hasIdle, isAccepted] of [
    [limits.clients, false, true],
    [limits.links - 1, false, false],
    [limits.links - 1, true, true],
    [limits.links, true, false],
  ] as const) {
    assert.equal(new HttpRoom(limits, () => hasIdle).enter(descriptor), isAccepted);
  }
});

test('pipelined requests are answered up to the limit, and more close the connection', async (t) => {
  const { send } = await startServer(t);
  await (await send(GET.repeat(PIPELINED_MAX))).receives(new RegExp(`("ok"[^"]*){${PIPELINED_MAX}}`));
  const busy = await startServer(t, {}, () => new Promise(() => {}));
  await (await busy.send(GET.repeat(PIPELINED_MAX + 1))).closed;
});

test('max_keepalive announces the end of the connection', async (t) => {
  const { send } = await startServer(t, { requestsMax: 2 });
  await (await send(GET + GET)).receives(/connection: keep-alive.*connection: close/is);
});

test('the response to a client that does not read is abandoned', async (t) => {
  let isAbandoned = false;
  async function* endless(): AsyncIterable<string> {
    try {
      for (;;) yield 'x'.repeat(65_536);
    } finally {
      isAbandoned = true;
    }
  }
  const { send, faults } = await startServer(t, { inactivityMs: 20 }, () => text(endless()));
  (await send(GET)).socket.pause();
  const abandoned = waitFor(() => isAbandoned);
  await soonerThan(60_000, abandoned);
  assert.deepEqual(faults, []);
});

for (const encoding of ['identity', 'gzip']) {
  test(`${encoding}: a stream that fails before its first byte is answered with 500`, async (t) => {
    const failing = { [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(new Error('broken')) }) };
    const { api, faults } = await startServer(t, {}, () => text(failing));
    const { status, json } = await api.request('GET', '/test', undefined, { 'accept-encoding': encoding });
    assert.deepEqual([status, json.error, faults.length], [500, 'internal_error', 1]);
  });
}

test('a stream that fails later is logged, and the response stays incomplete', async (t) => {
  let isReceived = false;
  async function* failing(): AsyncIterable<string> {
    yield 'first';
    await waitFor(() => isReceived);
    throw new Error('broken');
  }
  const { send, faults } = await startServer(t, {}, () => text(failing()));
  const client = await (await send(GET)).receives(/first/);
  isReceived = true;
  await client.closed;
  assert.match(client.text, /first\r\n$/);
  assert.equal(faults.length, 1);
});

test('a line break in a header of a route does not split the response', async (t) => {
  const { api } = await startServer(t, {}, () => ({ ...json('ok'), headers: { location: 'a\r\nx-added: 1' } }));
  const { status, headers } = await api.request('GET', '/test');
  assert.deepEqual([status, headers.get('x-added')], [500, null]);
});

test('a response is compressed if both the client and the settings allow it', async (t) => {
  for (const [isCompressed, accepted, expected] of [
    [true, 'br, gzip;q=0.5', 'gzip'],
    [true, 'gzip;q=0, br', null],
    [false, 'gzip', null],
  ] as const) {
    const { api } = await startServer(t, { isCompressed }, () => json('x'.repeat(2000)));
    const response = await api.request('GET', '/test', undefined, { 'accept-encoding': accepted });
    assert.deepEqual([response.headers.get('content-encoding'), response.json.length], [expected, 2000]);
  }
});
