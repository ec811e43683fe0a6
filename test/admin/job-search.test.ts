/** An operator finds one job or one customer in a work queue, and sees how many jobs could start. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { controlOf } from '../cli/support/real-node.ts';
import { run } from '../cli/support/run-line.ts';
import { download, fill, numbers, startWithChannel } from '../plugins/management/messages/support.ts';
import { scrape } from '../plugins/prometheus/support/scrape.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

const QUEUE = '/api/queues/%2F/q';
const FAIR = { 'message-group-by': 'group-id', 'message-group-order': 'fair' };

async function start(context: TestContext, definition: object) {
  const dataDir = temporaryFolder('job-search');
  const config = { 'prometheus.tcp.port': 0, 'prometheus.tcp.ip': '127.0.0.1', 'warren.queue_window_bytes': 100_000 };
  const started = await startWithChannel(context, { dataDir, admin: true, config });
  const { api, channel, node } = started;
  const setPolicy = (keys: object) => api.ok('PUT', '/api/policies/%2F/p', { pattern: '^q$', definition: keys });
  await setPolicy(definition);
  await channel.assertQueue('q');
  const send = (appId: string, count: number, bytes = 1) =>
    fill(channel, 'q', Array(count).fill('x'.repeat(bytes)), (i) => ({
      persistent: true,
      appId,
      messageId: `${appId}-${i}`,
      correlationId: `order ${i}`,
    }));
  const work = async (prefetch: number): Promise<void> => {
    await channel.prefetch(prefetch);
    await channel.consume('q', () => {}, { consumerTag: 'worker' });
    await eventually(prefetch, async () => (await api.ok('GET', QUEUE)).messages_unacknowledged);
  };
  return { ...started, setPolicy, send, work, control: controlOf(node.ports.admin, join(dataDir, '.erlang.cookie')) };
}

test('a search finds a running job with its worker, also if its content has left memory', async (context) => {
  const { api, send, work, control } = await start(context, FAIR);
  await send('acme', 100, 10_000);
  await work(60);
  await eventually(true, async () => (await api.ok('GET', QUEUE)).messages_ram < 40);
  const found = async (query: string) => {
    const items = [];
    for (let cursor = ''; ;) {
      const page = await api.ok('GET', `${QUEUE}/messages?${query}${cursor}`);
      items.push(...page.items);
      if (page.next === null) return items;
      cursor = `&cursor=${page.next}`;
    }
  };
  const [running, ...others] = await found('message_id=acme-0');
  assert.deepEqual([running.payload_bytes, running.unacknowledged.consumer_tag, others], [10_000, 'worker', []]);
  assert.match(running.unacknowledged.connection, /127\.0\.0\.1/);
  assert.ok(running.unacknowledged.held_ms >= 0);
  assert.equal(String(await download(api, 'q', running.id)), 'x'.repeat(10_000));
  const all = await found('group=acme&count=7');
  assert.deepEqual(
    all.map(({ properties }) => properties.message_id),
    numbers(100).map((_, i) => `acme-${i}`),
  );
  assert.equal(all.filter((job) => 'unacknowledged' in job).length, 60);
  assert.equal((await found('group=acme&offset=58&count=1000')).length, 42);
  assert.equal((await found('count=1000')).length, 40, 'without a condition, a peek has the order of delivery');
  assert.deepEqual(await found('message_id=finished'), []);
  assert.match((await control('peek_messages q --message-id acme-3 --truncate 1')).out, /"consumer_tag":"worker"/);
});

test('warrenctl does not send a search to a node that would take it for a header', async () => {
  for (const command of ['peek_messages', 'delete_messages']) {
    const { code, out, err } = await run([command, 'q', '--message-id', '7']); // the fake node lacks the flag
    assert.deepEqual([code, out], [69, '']);
    assert.match(err, /cannot search.*feature flag job_search/);
  }
});

test('the body of a running job above 1 MiB is refused, and not cut off', async (context) => {
  const { api, send, work } = await start(context, FAIR);
  await send('acme', 1, 2 ** 20 + 1);
  await work(1);
  const { items } = await api.ok('GET', `${QUEUE}/messages?group=acme`);
  assert.equal((await api.request('GET', `${QUEUE}/messages/${items[0].id}/body`)).status, 404);
});

test('a deletion selects by group and ids, and leaves running jobs alone', async (context) => {
  const { api, send, work, control } = await start(context, FAIR);
  await send('acme', 5);
  await send('other', 5);
  await work(2);
  const removed = async (filter: object) => (await api.ok('POST', `${QUEUE}/messages/delete`, { filter })).removed;
  assert.equal(await removed({ correlation_id: 'order 4' }), 2);
  assert.equal(await removed({ message_id: 'other-3' }), 1);
  assert.equal(await removed({ group: 'acm' }), 0);
  assert.match((await control('delete_messages q --group acme')).out, /\t3\n$/);
  assert.equal((await api.ok('GET', QUEUE)).messages, 4);
});

test('an empty id deletes nothing, and no header of a job stands for its group or id', async (context) => {
  const { api, channel } = await start(context, FAIR);
  await fill(channel, 'q', ['job'], () => ({ appId: 'acme', headers: { ':group': 'other', ':message_id': '7' } }));
  const removed = async (filter: object) => (await api.ok('POST', `${QUEUE}/messages/delete`, { filter })).removed;
  for (const filter of [{ message_id: '' }, { correlation_id: '' }, { group: 'other' }, { message_id: '7' }])
    assert.equal(await removed(filter), 0, JSON.stringify(filter));
  assert.equal(await removed({ group: 'acme' }), 1);
});

test('groups are sorted by their size, their oldest waiting job or their oldest running one', async (context) => {
  const { api, send, work } = await start(context, FAIR);
  await send('running', 1);
  await work(1);
  await send('old', 2);
  await send('large', 9);
  const keys = async (sort: string) =>
    (await api.ok('GET', `/api/operations/list_message_groups/%2F?queue=q&sort=${sort}`)).map(
      ({ key }: { key: string }) => key,
    );
  await eventually(['large', 'old', 'running'], () => keys('size'));
  assert.deepEqual([await keys('oldest-waiting'), await keys('oldest-running')], [['old', 'large'], ['running']]);
  await assert.rejects(keys('age'), /sort: expected one of/);
  await api.ok('POST', '/api/operations/pause_message_group/%2F', { queue: 'q', key: 'large' });
  const [, paused] = await api.ok('GET', '/api/operations/list_message_groups/%2F?queue=q&sort=oldest-running');
  assert.deepEqual([paused.key, paused.waiting], ['large', 9]);
});

test('the jobs that could start now respect every limit, and an import does not hide the wait of others', async (context) => {
  const { api, node, send, work, setPolicy } = await start(context, FAIR);
  const metric = async (name: string) => (await scrape(node, '/metrics/per-object')).sum(`warren_queue_${name}`);
  await send('import', 200);
  await work(1);
  assert.equal(await metric('small_group_wait_seconds'), null);
  await send('small', 2);
  for (const [keys, count] of [
    [{}, 201],
    [{ 'message-group-concurrency': 5 }, 6],
    [{ 'message-group-concurrency': 5, 'max-unacked': 3 }, 2],
    [{ 'message-group-rate': 1 }, 2],
    [{ 'delivery-rate': 100 }, 1],
  ] as const) {
    await setPolicy({ ...FAIR, ...keys });
    await eventually(count, async () => (await api.ok('GET', QUEUE)).messages_startable);
    await eventually(count, () => metric('messages_startable'));
  }
  await api.ok('POST', `${QUEUE}/get`, { count: 1, ackmode: 'ack_requeue_false', encoding: 'auto' });
  await eventually(true, async () => (await metric('small_group_wait_seconds')) !== null);
  await api.ok('PUT', `${QUEUE}/pause`);
  await eventually(0, () => metric('messages_startable'));
});

for (const order of ['fair', undefined]) {
  test(`a standstill begins with the first job outside a paused group: order ${order ?? 'by default'}`, async (context) => {
    const { node, send, control } = await start(context, { ...FAIR, 'message-group-order': order });
    const ages = async () => {
      const metrics = await scrape(node, '/metrics/per-object');
      return ['oldest_message_age', 'standstill'].map((name) => metrics.sum(`warren_queue_${name}_seconds`)!);
    };
    await control('pause_message_group q acme');
    await send('acme', 3);
    await eventually(true, async () => (await ages())[0]! > 0.1);
    await send('other', 1);
    await eventually(true, async () => (await ages())[1]! > 0);
    const [oldest, standstill] = await ages();
    assert.ok(oldest! - standstill! > 0.05, `${standstill} of ${oldest} seconds`);
  });
}

test('a queue without consumers stands still if a job may be hidden in the backlog of a paused group', async (context) => {
  const { node, send, control } = await start(context, { 'message-group-by': 'group-id' });
  await control('pause_message_group q acme');
  await send('acme', 1500);
  await send('other', 1);
  await send('acme', 1500);
  const standstill = async () => (await scrape(node, '/metrics/per-object')).sum('warren_queue_standstill_seconds')!;
  await eventually(true, async () => (await standstill()) > 0);
});

test('a queue without consumers does not stand still while all its jobs are in a paused group', async (context) => {
  const { api, node, send, control } = await start(context, { 'message-group-by': 'group-id' });
  const isAbove0 = async (name: string) => (await scrape(node, '/metrics/per-object')).sum(`warren_queue_${name}`)! > 0;
  const isStill = () => isAbove0('standstill_seconds');
  await control('pause_message_group q acme');
  await send('acme', 3);
  await eventually(true, () => isAbove0('oldest_message_age_seconds'));
  assert.equal(await isStill(), false);
  assert.doesNotMatch((await control('explain queue q')).out, /Start the application/);
  assert.notEqual((await api.ok('GET', QUEUE)).condition, 'no consumers');
  await control('resume_message_group q acme');
  await eventually(true, isStill);
  assert.match((await control('explain queue q')).out, /Start the application/);
});
