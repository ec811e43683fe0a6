/** What an operator sees of waiting messages, and how retry_delayed ends the wait, on a real node. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { controlOf } from '../cli/support/real-node.ts';
import {
  addUser,
  drainTexts,
  fill,
  numbers,
  peekAll,
  startWithChannel,
} from '../plugins/management/messages/support.ts';
import { getOne } from '../plugins/prometheus/support/metrics-node.ts';
import { scrape } from '../plugins/prometheus/support/scrape.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

const HOUR_MS = 3_600_000;
const RETRY = { 'x-delayed-retry-type': 'all', 'x-delayed-retry-min': HOUR_MS };
const QUEUE = '/api/queues/%2F/q';
const AGE = 'warren_queue_oldest_message_age_seconds';

async function start(context: TestContext, dataDir = temporaryFolder('retry')) {
  const config = { 'prometheus.tcp.port': 0, 'prometheus.tcp.ip': '127.0.0.1' };
  const started = await startWithChannel(context, { dataDir, admin: true, config });
  const { node, api } = started;
  return {
    ...started,
    dataDir,
    control: controlOf(node.ports.admin, join(dataDir, '.erlang.cookie')),
    shows: (expected: object) =>
      eventually(expected, () => api.ok('GET', `${QUEUE}?columns=${Object.keys(expected).join()}`)),
  };
}

test('a peek shows due times, counts and blocked messages, and a retry keeps the order of a group', async (context) => {
  const { api, node, channel, control, shows } = await start(context);
  await channel.assertQueue('q', { arguments: { ...RETRY, 'x-message-group-by': 'routing-key' } });
  await fill(channel, 'q', numbers(1));
  const firstAtMs = performance.now();
  const beforeMs = Date.now();
  channel.nack(await getOne(channel, 'q'));
  await fill(channel, 'q', ['1']);
  assert.equal(await channel.get('q'), false);
  await fill(channel, 'q', ['2']);
  const items = await peekAll(api, 'q');
  const returnedAtMs = items[0].due_at - HOUR_MS;
  assert.ok(returnedAtMs > beforeMs - 1000 && returnedAtMs < Date.now() + 1000, String(returnedAtMs));
  assert.deepEqual(
    items.map(({ due_at, delivery_count, blocked }) => [due_at !== null, delivery_count, blocked]),
    [
      [true, 1, false],
      [false, 0, true],
      [false, 0, false],
    ],
  );
  const table = /\tdelivery_count\tdue_at\tblocked\tunacknowledged\n.*\t0\t1\t\d{4}-.*Z\tfalse\t\n.*\t1\t0\t\ttrue\t\n/;
  assert.match((await control('peek_messages q')).out, table);
  const ageMin = Math.floor(performance.now() - firstAtMs - 2) / 1000;
  const age = (await scrape(node, '/metrics/per-object')).sum(AGE);
  assert.ok(age !== null && age > 0 && age >= ageMin && age < 60, String(age));

  assert.match((await control('retry_delayed q')).out, /^Retrying .*\n.*released.*\s1\b/s);
  await shows({ messages_delayed: 0, messages_ready: 3 });
  assert.deepEqual(await drainTexts(channel, 'q'), numbers(3));
  assert.equal((await scrape(node, '/metrics')).sum(AGE), 0);
});

test('a retry needs the configure permission and no other, and refuses streams', async (context) => {
  const { api, channel, control } = await start(context);
  await channel.assertQueue('q');
  await channel.assertQueue('s', { arguments: { 'x-queue-type': 'stream' } });
  const user = await addUser(api, 'ann', '.*', '.*');
  const statuses = async (queue: string, client = user) => [
    (await client.request('POST', `/api/queues/%2F/${queue}/retry-delayed`)).status,
    (await client.request('POST', '/api/operations/retry_delayed/%2F', { queue })).status,
  ];
  assert.deepEqual(await statuses('q'), [401, 401]);
  await api.ok('PUT', '/api/permissions/%2F/ann', { configure: '^q$', read: '', write: '' });
  assert.deepEqual(await statuses('q'), [200, 200]);
  assert.deepEqual(await statuses('none', api), [404, 404]);
  assert.deepEqual(await statuses('s', api), [400, 400]);
  assert.match((await control('retry_delayed none')).err, /no queue 'none'/);
});

test('a retry releases recovered messages, and survives a restart', async (context) => {
  const first = await start(context);
  await first.channel.assertQueue('q', { arguments: { ...RETRY, 'x-queue-type': 'quorum' } });
  await fill(first.channel, 'q', numbers(3000));
  await first.channel.consume('q', (message) => message && first.channel.nack(message));
  await first.shows({ messages_delayed: 3000 });
  await first.node.stop();

  const second = await start(context, first.dataDir);
  assert.deepEqual(await second.api.ok('POST', `${QUEUE}/retry-delayed`), { released: 3000 });
  await second.node.stop();

  const third = await start(context, first.dataDir);
  assert.deepEqual(await third.api.ok('POST', `${QUEUE}/retry-delayed`), { released: 0 });
  assert.deepEqual(await drainTexts(third.channel, 'q'), numbers(3000));
});

test('a quorum queue counts its ready messages by priority, and the returned ones apart', async (context) => {
  const { api, channel, shows } = await start(context);
  await api.ok('PUT', '/api/global-parameters/quorum_queue_behaviour', { value: '4.3' });
  await channel.assertQueue('q', { arguments: { 'x-queue-type': 'quorum' } });
  await channel.assertQueue('classic');
  await shows({ messages_by_priority: {}, messages_ready_returned: 0 });
  const priorities = [9, 9, 0, undefined, 4];
  await fill(channel, 'q', numbers(5), (i) => (priorities[i] === undefined ? {} : { priority: priorities[i] }));
  channel.nack(await getOne(channel, 'q'));
  const expected = { messages_ready: 5, messages_by_priority: { 0: 1, 4: 2, 9: 1 }, messages_ready_returned: 1 };
  await shows(expected);
  const [classic, quorum] = await api.ok('GET', '/api/queues');
  assert.deepEqual(quorum, { ...quorum, ...expected });
  assert.ok(!('messages_by_priority' in classic || 'messages_ready_returned' in classic));
});

test('the list of groups has the largest ones, also from disk, and needs the read permission', async (context) => {
  const { api, channel, control } = await start(context);
  await channel.assertQueue('q', { arguments: { 'x-message-group-by': 'header:customer' } });
  const customerOf = (i: number) => (i < 30_000 ? 'big' : i < 30_002 ? '\x1bsmall' : undefined);
  await fill(channel, 'q', numbers(30_003), (i) => ({ headers: { customer: customerOf(i) } }));
  const LIST = '/api/operations/list_message_groups/%2F?queue=q';
  const rows = async (query = '') =>
    (await api.ok('GET', LIST + query)).map((row: Record<string, number>) => [
      row['key'],
      row['waiting'],
      row['running'],
      row['oldest_ms'] !== null,
    ]);
  assert.deepEqual(await rows(), [[null, 30_003, 0, false]]);
  await api.ok('PUT', '/api/policies/%2F/fair', { pattern: '^q$', definition: { 'message-group-order': 'fair' } });
  await getOne(channel, 'q');
  await eventually(
    [
      ['big', 29_999, 1, true],
      ['\x1bsmall', 2, 0, true],
      ['', 1, 0, true],
    ],
    rows,
  );
  assert.equal((await rows('&limit=1')).length, 1);
  assert.match(
    (await control('list_message_groups q')).out,
    /key\twaiting\trunning\toldest_ms\trunning_ms\tsettings\nbig\t29999\t1\t\d+\t\d+\t\n\\033small\t/,
  );
  assert.equal((await (await addUser(api, 'ann', '', '')).request('GET', LIST)).status, 401);
  assert.equal((await api.request('GET', `${LIST}none`)).status, 404);
  assert.deepEqual(await channel.purgeQueue('q'), { messageCount: 30_002 });
  assert.deepEqual(await rows(), [['big', 0, 1, false]]);
});

for (const concurrency of [1, 2]) {
  test(`with a concurrency of ${concurrency}, the list of groups counts a job that waits for its retry as waiting`, async (context) => {
    const { api, channel } = await start(context);
    const retry = { 'x-delayed-retry-type': 'all', 'x-delayed-retry-min': 3_600_000 };
    const groups = { 'x-message-group-by': 'header:customer', 'x-message-group-concurrency': concurrency };
    await channel.assertQueue('q', { arguments: { ...retry, ...groups } });
    await fill(channel, 'q', numbers(1), () => ({ headers: { customer: 'ann' } }));
    const list = () => api.ok('GET', '/api/operations/list_message_groups/%2F?queue=q');
    const rows = async () =>
      (await list()).map((row: Record<string, number>) => [
        row['key'],
        row['waiting'],
        row['running'],
        row['oldest_ms'] !== null,
      ]);
    channel.reject(await getOne(channel, 'q'));
    await eventually([['ann', 1, 0, true]], rows);
    await api.ok('POST', '/api/queues/%2F/q/retry-delayed');
    const job = await getOne(channel, 'q');
    assert.deepEqual(await rows(), [['ann', 0, 1, false]]);
    channel.ack(job);
    await eventually([], rows);
  });
}
