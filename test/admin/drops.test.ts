/** The traces of dropped messages, the warnings that precede them, and the delivery count of a dead letter. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { Preview } from '../../node/admin/previews/preview.ts';
import { Holds } from '../../node/broker/dead-letter/holds.ts';
import { fill, numbers, startWithChannel } from '../plugins/management/messages/support.ts';
import { getOne } from '../plugins/prometheus/support/metrics-node.ts';
import { scrape } from '../plugins/prometheus/support/scrape.ts';
import { eventually } from '../support/wait-for.ts';
import { findingsOf, outline } from './explain/support.ts';

const RETRY = { 'delayed-retry-type': 'all', 'delayed-retry-min': 1 };

async function start(context: TestContext) {
  const config = { 'prometheus.tcp.port': 0, 'prometheus.tcp.ip': '127.0.0.1' };
  const started = await startWithChannel(context, { config });
  const { api, channel, node } = started;
  const setPolicy = (name: string, definition: object) =>
    api.ok('PUT', `/api/policies/%2F/${name}`, { pattern: `^${name}$`, definition });
  return {
    ...started,
    setPolicy,
    declare: async (name: string, definition: object, type = 'quorum') => {
      if (Object.keys(definition).length > 0) await setPolicy(name, definition);
      await channel.assertQueue(name, { arguments: { 'x-queue-type': type } });
    },
    take: async (queue: string) => {
      await eventually(true, async () => (await channel.checkQueue(queue)).messageCount > 0);
      return getOne(channel, queue);
    },
    finding: async (queue: string, code: string) =>
      (await findingsOf(api, `queue/%2F/${queue}`)).find((it) => it.code === code),
    metric: async (name: string, path = '/metrics') =>
      (await scrape(node, path)).sum(`warren_queue_dropped_${name}_total`),
    preview: (definition: object, pattern = 'q'): Promise<Preview> =>
      api.ok('GET', `/api/preview/policies/%2F/p?pattern=${pattern}&definition=${JSON.stringify(definition)}`),
  };
}

test('each drop has a counter, a metric and a finding, and the totals add up', async (context) => {
  const { api, channel, declare, take, finding, metric } = await start(context);
  const nack = (requeue: boolean) => async (queue: string) => {
    for (let i = 0; i < 3; i++) channel.nack(await take(queue), false, requeue);
  };
  const wait = async () => {};
  for (const [name, definition, act, severity] of [
    ['delivery_limit', { 'delivery-limit': 0 }, nack(true), 'warning'],
    ['rejected', RETRY, nack(false), 'warning'],
    ['expired', { 'message-ttl': 1 }, wait, 'note'],
    ['maxlen', { 'max-length': 0 }, wait, 'note'],
    ['refused', { 'max-length': 0, overflow: 'reject-publish' }, wait, 'note'],
    ['purged', {}, (queue: string) => channel.purgeQueue(queue), 'note'],
    [
      'removed',
      {},
      (queue: string) => api.ok('POST', `/api/queues/%2F/${queue}/messages/delete`, { count: 3 }),
      'note',
    ],
  ] as const) {
    await context.test(name, async () => {
      await declare(name, definition, name === 'delivery_limit' ? 'quorum' : 'classic');
      for (let i = 0; i < 3; i++) await new Promise((done) => channel.sendToQueue(name, Buffer.alloc(1), {}, done));
      await act(name);
      await eventually([[name, 3]], async () => {
        const { drops } = await api.ok('GET', `/api/queues/%2F/${name}?columns=drops`);
        return Object.entries(drops).filter(([, total]) => total !== 0);
      });
      assert.deepEqual([await metric(name), await metric(name, '/metrics/per-object')], [3, 3]);
      assert.equal((await finding(name, `dropped-${name.replace('_', '-')}`))?.severity, severity);
      const totals = (await finding(name, 'totals'))!;
      assert.equal(totals.sentence, '3 messages arrived since the leader started: 0 ready, 0 unacknowledged.');
      assert.match(totals.evidence.join(), /^0 acknowledged,3 dropped: [^,]+$/);
    });
  }
  assert.match((await finding('rejected', 'dropped-rejected'))!.advice, /delayed-retry-rejected/);
  assert.deepEqual((await outline(api)).filter((line) => line.startsWith('dropped')).sort(), [
    'dropped-delivery-limit delivery_limit',
    'dropped-rejected rejected',
  ]);
});

test('a dead letter is no drop, unless it reaches no queue', async (context) => {
  const { channel, declare, take, finding, metric } = await start(context);
  await declare('q', { 'dead-letter-exchange': 'amq.direct' });
  await channel.bindQueue('q', 'amq.direct', 'other');
  await fill(channel, 'q', numbers(2));
  channel.reject(await take('q'), false);
  const evidence = ['0 acknowledged', '1 dead-lettered, 1 of them to no queue'];
  await eventually(evidence, async () => (await finding('q', 'totals'))?.evidence);
  assert.deepEqual([await metric('rejected'), (await finding('q', 'dead-letters-lost'))?.severity], [0, 'warning']);
});

test('letters that have waited for an hour are named with both remedies, and a deletion counts them', async (context) => {
  const { api, node, channel, declare, take, finding, setPolicy, preview } = await start(context);
  const full = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'full' };
  const dropping = { ...full, 'dead-letter-strategy': 'at-most-once' };
  const row = () => api.ok('GET', '/api/queues/%2F/q?columns=messages,messages_dlx,total_dead_letters_lost');
  await declare('full', { 'max-length': 0, overflow: 'reject-publish' }, 'classic');
  await declare('q', full);
  await fill(channel, 'q', numbers(1));
  channel.reject(await take('q'), false);
  await eventually({ messages: 0, messages_dlx: 1, total_dead_letters_lost: 0 }, row);
  assert.equal((await finding('q', 'dead-letters-held'))?.severity, 'note');

  context.mock.getter(Holds.prototype, 'waitedMs', () => 3_600_000);
  const [{ severity, sentence, advice } = assert.fail()] = await findingsOf(api, 'cluster');
  assert.deepEqual(
    [severity, sentence],
    ['problem', "Dead letters have waited 1 hour for queue 'full' in vhost '/' (too small)."],
  );
  assert.match(advice, /raise the length limit of that queue.*"dead-letter-strategy": "at-most-once"/);
  assert.equal((await scrape(node, '/metrics')).sum('warren_queue_dead_letters_wait_seconds'), 3600);
  assert.equal((await api.ok('GET', '/api/preview/queues/%2F/q?delete=true&if-empty=true')).dropped_messages, 1);
  assert.match(JSON.stringify(await preview(dropping, 'q&priority=1')), /includes those of the 1 waiting/);

  await setPolicy('q', dropping);
  await eventually({ messages: 0, messages_dlx: 0, total_dead_letters_lost: 1 }, row);
});

test('the messages of a deleted or expired queue are counted for the node', async (context) => {
  const { channel, declare, setPolicy, take, metric } = await start(context);
  for (const name of ['deleted', 'unused']) {
    await declare(name, {});
    await fill(channel, name, numbers(name.length));
  }
  await take('deleted');
  await channel.deleteQueue('deleted');
  await setPolicy('unused', { expires: 1 });
  await eventually([7, 6], async () => [await metric('queue_deleted'), await metric('queue_expired')]);
});

test('a delivery limit without dead letters gets a warning in the dry run, in an import and from explain', async (context) => {
  const { api, setPolicy, preview } = await start(context);
  for (const [definition, isLossy] of [
    [{ 'delivery-limit': 0 }, true],
    [{ 'delivery-limit': -1 }, false],
    [{ 'delivery-limit': 3, 'dead-letter-exchange': '' }, false],
  ] as const) {
    const policies = [{ vhost: '/', name: 'p', pattern: 'q', 'apply-to': 'queues', priority: 0, definition }];
    const answers = [
      await preview(definition),
      await api.ok('POST', '/api/definitions?dry_run=true', { policies }),
      await setPolicy('p', definition).then(() => findingsOf(api, 'policy/%2F/p')),
    ];
    const warned = answers.map((it) => JSON.stringify(it).includes('delivery-limit without dead-letter-exchange'));
    assert.deepEqual(warned, [isLossy, isLossy, isLossy]);
  }
});

test('the dry runs of a policy and of an import, and explain, warn if the place for dead letters does not exist', async (context) => {
  const { api, setPolicy, preview } = await start(context);
  const missingIn = (answer: unknown) => /until you declare the (\w+ '\w+')/.exec(JSON.stringify(answer))?.[1];
  const queues = [{ vhost: '/', name: 'dead', durable: true, auto_delete: false, arguments: {} }];
  for (const [exchange, expected, expectedWithQueue] of [
    ['', "queue 'dead'", undefined],
    ['missing', "exchange 'missing'", "exchange 'missing'"],
    ['amq.direct', undefined, undefined],
  ]) {
    const definition = { 'delivery-limit': 3, 'dead-letter-exchange': exchange, 'dead-letter-routing-key': 'dead' };
    const policies = [{ vhost: '/', name: 'p', pattern: 'q', 'apply-to': 'queues', priority: 0, definition }];
    const answers = [
      await preview(definition),
      await api.ok('POST', '/api/definitions?dry_run=true', { policies }),
      await setPolicy('p', definition).then(() => findingsOf(api, 'policy/%2F/p')),
      await api.ok('POST', '/api/definitions?dry_run=true', { policies, queues }),
    ];
    assert.deepEqual(answers.map(missingIn), [expected, expected, expected, expectedWithQueue]);
  }
});
