/** Streams over STOMP: declaration, offsets, filters and stored offsets. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { type Headers, RawStompClient } from '../../support/stomp/client.ts';
import { startStompNode } from '../../support/stomp/node.ts';

const { api, port } = await startStompNode({ after });
const publisher = await RawStompClient.connect(port);
const FIRST = { 'x-stream-offset': 'first' };

/** Publishes each letter in a chunk of its own. A vowel has itself as its filter value. */
async function publish(stream: string, letters: string): Promise<void> {
  for (const letter of letters) {
    const value = 'aeiou'.includes(letter) && { 'x-stream-filter-value': letter };
    await publisher.request('SEND', { destination: `/queue/${stream}`, 'x-queue-type': 'stream', ...value }, letter);
  }
}

async function subscribe(stream: string, headers: Headers): Promise<RawStompClient> {
  const client = await RawStompClient.connect(port);
  await client.request('SUBSCRIBE', { destination: `/amq/queue/${stream}`, id: 'reader', ...headers });
  return client;
}

test('SUBSCRIBE declares a stream with its arguments, which other queues ignore', async () => {
  const args = { 'x-max-age': '1h', 'x-stream-max-segment-size-bytes': 1_000_000, 'x-stream-filter-size-bytes': 32 };
  const topic = { destination: '/topic/logs', durable: true, 'auto-delete': false, 'x-queue-name': 'logs' };
  const client = await subscribe('', {
    ...topic,
    ...args,
    'x-queue-type': 'stream',
    ack: 'client',
    'prefetch-count': 1,
  });
  assert.deepEqual((await api.ok('GET', '/api/queues/%2F/logs')).arguments, { ...args, 'x-queue-type': 'stream' });
  await publisher.request('SEND', { destination: '/topic/logs', own: 'header' }, 'a');
  const { headers } = await client.next('MESSAGE');
  assert.deepEqual(
    [headers['destination'], headers['own'], headers['x-stream-offset']],
    ['/topic/logs', 'header', '0'],
  );
  await subscribe('', { destination: '/queue/classic', ...args, 'x-stream-offset': 'invalid' });
  assert.equal((await api.ok('GET', '/api/queues/%2F/classic')).arguments['x-max-age'], undefined);
});

test('a subscription begins at its offset, and gets only the messages of its filter', async () => {
  await publish('letters', 'abcde');
  const seconds = Math.floor(Date.now() / 1000);
  const cases: [Headers, string][] = [
    [{}, ''],
    [FIRST, 'abcde'],
    [{ 'x-stream-offset': 'last' }, 'e'],
    [{ 'x-stream-offset': 'next' }, ''],
    [{ 'x-stream-offset': 'offset=3' }, 'de'],
    [{ 'x-stream-offset': `timestamp=${seconds - 3600}` }, 'abcde'],
    [{ 'x-stream-offset': `timestamp=${seconds + 3600}` }, ''],
    [{ 'x-stream-offset': '1h' }, 'abcde'],
    [{ ...FIRST, 'x-stream-filter': 'a,u' }, 'a'],
    [{ ...FIRST, 'x-stream-filter': 'u', 'x-stream-match-unfiltered': true }, 'bcd'],
  ];
  const clients = await Promise.all(cases.map(([headers]) => subscribe('letters', headers)));
  await publish('letters', 'u');
  for (const [index, [headers, letters]] of cases.entries()) {
    assert.equal((await clients[index]!.bodies(letters.length + 1)).join(''), `${letters}u`, JSON.stringify(headers));
  }
});

test('an invalid header of a subscription to a stream is refused', async () => {
  await publish('refusing', 'a');
  const client = await RawStompClient.connect(port);
  for (const [name, value] of [
    ['x-stream-offset', 'offset=x'],
    ['x-stream-offset', '5'],
    ['x-stream-match-unfiltered', 'yes'],
  ] as const) {
    client.send('SUBSCRIBE', { destination: '/amq/queue/refusing', id: 1, [name]: value });
    assert.match(await client.error(), new RegExp(`^Invalid header: .*${name}.*expected`));
  }
});

test('a subscription with a stored offset continues after the acknowledged messages', async () => {
  await publish('tracked', 'abc');
  const terms = { ...FIRST, 'x-stream-automatic-offset-tracking': true, ack: 'client' };
  const client = await subscribe('tracked', terms);
  await client.next('MESSAGE');
  await client.request('ACK', { id: (await client.next('MESSAGE')).headers['ack']! });
  await client.request('DISCONNECT');
  await client.closed();
  assert.deepEqual(await (await subscribe('tracked', terms)).bodies(1), ['c']);
  assert.deepEqual(await (await subscribe('tracked', { ...terms, id: 'other' })).bodies(1), ['a']);
});
