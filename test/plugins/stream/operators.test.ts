/** The routes, commands and metrics of the stream protocol. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Key } from '../../../proto/stream/frames.ts';
import { eventually } from '../../support/wait-for.ts';
import { scrape } from '../prometheus/support/scrape.ts';
import { FIRST, RawStreamClient, u8, u64 } from './raw-client.ts';
import { startStreamNode } from './support.ts';

const { node, api, port, control } = await startStreamNode(
  { after },
  { 'prometheus.tcp.ip': '127.0.0.1', 'prometheus.tcp.port': 0 },
);
const client = await RawStreamClient.connect(port);
await client.createWithPublisher('events', 3, 'writer');
await client.publish(3, 10, ['a', 'b']);
await client.publish(3, 12, ['c']);
await client.subscribe(5, 'events', FIRST, 1, { 'single-active-consumer': 'true', name: 'billing' });
(await client.update()).answer(FIRST);
await client.delivery();
const name = `127.0.0.1:${client.socket.localPort} -> 127.0.0.1:${port}`;
const own = `/api/stream/connections/%2F/${encodeURIComponent(name)}`;
const json = async (line: string) => JSON.parse((await control(`${line} --formatter json`)).out);

/** Checks that a list has one row, with these fields. */
function assertRow(rows: readonly Record<string, unknown>[], expected: object): void {
  assert.deepEqual(rows, [{ ...rows[0], ...expected }]);
}

test('the routes list connections, publishers, consumers and tracking', async () => {
  const queue = { name: 'events', vhost: '/' };
  for (const path of ['/api/stream/publishers', '/api/stream/publishers/%2F/events', `${own}/publishers`]) {
    assertRow(await api.ok('GET', path), {
      queue,
      publisher_id: 3,
      reference: 'writer',
      published: 3,
      confirmed: 3,
      errored: 0,
    });
  }
  for (const path of ['/api/stream/consumers', '/api/stream/consumers/%2F', `${own}/consumers`]) {
    const progress = { offset: 1, offset_lag: 1, credits: 0, consumed: 2 };
    assertRow(await api.ok('GET', path), { queue, subscription_id: 5, ...progress, activity_status: 'single_active' });
  }
  assert.deepEqual(await api.ok('GET', '/api/stream/publishers/%2F/other'), []);
  const connection = { name, protocol: 'stream', client_properties: { product: 'raw client' } };
  for (const path of ['/api/stream/connections', '/api/connections']) assertRow(await api.ok('GET', path), connection);
  assertRow(await api.ok('GET', '/api/consumers'), { consumer_tag: 'stream.subid-5' });
  client.send(Key.storeOffset, 'billing', 'events', u64(1));
  client.send(Key.storeOffset, 'huge', 'events', u64(2n ** 64n - 1n));
  const tracking = { offsets: { billing: 1, huge: '18446744073709551615' }, writers: { writer: 12 } };
  await eventually(tracking, () => api.ok('GET', '/api/stream/%2F/events/tracking'));
});

test('users see only their own clients, and need permissions for streams', async () => {
  await api.ok('PUT', '/api/users/viewer', { password: 'secret', tags: 'management' });
  await api.ok('PUT', '/api/permissions/%2F/viewer', { configure: '', write: '', read: '' });
  const viewer = api.as('viewer', 'secret');
  for (const kind of ['connections', 'publishers', 'consumers'])
    assert.deepEqual(await viewer.ok('GET', `/api/stream/${kind}`), []);
  for (const [method, path] of [
    ['GET', `${own}/consumers`],
    ['DELETE', own],
    ['GET', '/api/stream/%2F/events/tracking'],
    ['PUT', '/api/stream/super-streams/%2F/refused'],
    ['DELETE', '/api/stream/super-streams/%2F/refused'],
  ] as const) {
    assert.equal((await viewer.request(method, path, method === 'PUT' ? {} : undefined)).status, 401, path);
  }
});

test('the commands list connections, publishers, consumers and groups', async () => {
  assertRow(await json('list_stream_connections conn_name subscriptions'), { conn_name: name, subscriptions: 1 });
  assertRow(await json('list_stream_publishers'), { stream: 'events', reference: 'writer', messages_confirmed: 3 });
  assertRow(await json('list_stream_consumers'), { stream: 'events', messages_consumed: 2, offset_lag: 1 });
  assertRow(await json('list_stream_consumer_groups'), { reference: 'billing', partition_index: -1, consumers: 1 });
  assert.match(
    (await control('list_stream_group_consumers --stream events --reference none')).err,
    /has no group 'none'/,
  );
});

test('a command or a route creates and deletes a super stream', async () => {
  const partitions = async (superStream: string) => (await client.ok(Key.partitions, superStream)).strings();
  const limits = '--max-length-bytes 2gb --max-age PT10M30S';
  await control(`add_super_stream invoices --binding-keys us,eu ${limits} --stream-initial-offset 77`);
  assert.deepEqual(await partitions('invoices'), ['invoices-us', 'invoices-eu']);
  const expected = {
    'x-queue-type': 'stream',
    'x-max-length-bytes': 2e9,
    'x-max-age': '630s',
    'x-stream-initial-offset': 77,
  };
  assert.deepEqual((await api.ok('GET', '/api/queues/%2F/invoices-eu')).arguments, expected);
  assert.match((await control('add_super_stream invoices')).err, /already exists/);
  assert.match((await control('add_super_stream a --max-length-bytes much')).err, /expected a size/);
  const path = '/api/stream/super-streams/%2F/logs';
  for (const body of [{ partitions: 1e9 }, { partitions: 2, 'binding-keys': 'a' }, { arguments: { 'x-max-age': 1 } }]) {
    assert.equal((await api.request('PUT', path, body)).status, 400);
  }
  await api.ok('PUT', path, { partitions: 11 });
  assert.deepEqual(
    await partitions('logs'),
    Array.from({ length: 11 }, (_, i) => `logs-${i}`),
  );
  await api.ok('DELETE', path);
  await control('delete_super_stream invoices');
  assert.deepEqual(await api.ok('GET', '/api/queues?columns=name'), [{ name: 'events' }]);
  assert.equal((await api.request('DELETE', path)).status, 404);
});

test('metrics count messages, consumers and errors under the protocol stream', async () => {
  await client.code(Key.unsubscribe, u8(99));
  const metrics = await scrape(node);
  for (const [metric, value] of Object.entries({
    messages_received_total: 3,
    messages_confirmed_total: 3,
    publishers: 1,
    consumers: 1,
    stream_error_subscription_id_does_not_exist_total: 1,
    stream_error_frame_too_large_total: 0,
  })) {
    const series = metrics.select(`rabbitmq_global_${metric}`).find(({ labels }) => labels['protocol'] === 'stream');
    assert.equal(series?.value, value, metric);
  }
});

test('a list that takes several pages has each connection once', async () => {
  const padded = await Promise.all(Array.from({ length: 12 }, () => RawStreamClient.connect(port)));
  for (const each of padded) await each.subscribe(0, 'events', FIRST, 0, { padding: 'x'.repeat(30_000) });
  const names = (await api.ok('GET', '/api/stream/connections')).map((row: { name: string }) => row.name);
  assert.deepEqual([names.length, new Set(names).size], [13, 13]);
});

test('the route closes a connection', async () => {
  await api.ok('DELETE', own);
  await client.closed();
  assert.equal((await api.request('GET', own)).status, 404);
});
