/** The keys of queues that RabbitMQ does not have, and that a request must name in `columns`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { amqpClient, startWithUsers } from './support.ts';

test('additional keys of queues', async (context) => {
  const { api, node } = await startWithUsers(context);
  const { channel } = await amqpClient(node.ports.amqp, 'v');
  const read = async (queue: string, key: string) =>
    (await api.ok('GET', `/api/queues/v/${queue}?columns=${key}`))[key];
  const publish = (queue: string, count: number, priority = 0) => {
    for (let i = 0; i < count; i++) channel.sendToQueue(queue, Buffer.from('body'), { priority });
    return channel.waitForConfirms();
  };

  await context.test('oldest_ready_ms is the age of the oldest message of any priority', async () => {
    await channel.assertQueue('aged', { maxPriority: 5 });
    assert.equal(await read('aged', 'oldest_ready_ms'), undefined);
    const startMs = performance.now();
    await publish('aged', 1);
    while ((await read('aged', 'oldest_ready_ms')) < 200) assert.ok(performance.now() - startMs < 30_000);
    await publish('aged', 1, 5);
    const ageMs = await read('aged', 'oldest_ready_ms');
    assert.ok(ageMs >= 200 && ageMs < performance.now() - startMs + 1000, String(ageMs));
    assert.ok(!('oldest_ready_ms' in (await api.ok('GET', '/api/queues/v/aged'))));
  });

  await context.test('condition names the most serious problem', async () => {
    for (const [name, table, count, expected] of [
      ['a', { 'x-max-length': 10 }, 0, undefined],
      ['b', { 'x-max-length': 10 }, 8, 'no consumers'],
      ['c', { 'x-max-length': 10 }, 9, 'nearly full'],
      ['d', { 'x-max-length': 10 }, 11, 'full'],
      ['e', { 'x-max-length-bytes': 8 }, 2, 'full'],
      ['expiring', { 'x-message-ttl': 900_000 }, 1, 'no consumers'],
      ['delaying', { 'x-message-ttl': 900_000, 'x-dead-letter-exchange': '' }, 1, undefined],
    ] as const) {
      await channel.assertQueue(name, { arguments: table });
      await publish(name, count);
      assert.equal(await read(name, 'condition'), expected, name);
    }
  });

  await context.test(
    'the lists of policies count the queues to which each one applies, after every change',
    async () => {
      const counts = async (base: string) =>
        (await api.ok('GET', `/api/${base}/v?columns=name,queue_count`)).map(Object.values).join(' ');
      const put = (path: string, pattern: string, priority = 0) =>
        api.ok('PUT', `/api/${path}`, { pattern, priority, definition: { 'max-length': 9 } });
      for (const name of ['counted.1', 'counted.2']) await channel.assertQueue(name);
      await put('policies/v/broad', '^counted');
      await put('operator-policies/v/cap', '^counted');
      assert.deepEqual([await counts('policies'), await counts('operator-policies')], ['broad,2', 'cap,2']);
      await put('policies/v/narrow', '^counted.1', 1);
      assert.equal(await counts('policies'), 'broad,1 narrow,1');
      await channel.deleteQueue('counted.2');
      assert.equal(await counts('policies'), 'broad,0 narrow,1');
      assert.ok(!('queue_count' in (await api.ok('GET', '/api/policies'))[0]));
    },
  );

  await context.test('effective_settings has the value that applies, its source, and the other values', async () => {
    await channel.assertQueue('set', { arguments: { 'x-max-length': 30, 'x-overflow': 'drop-head', expires: 1 } });
    const definition = { 'max-length': 20, overflow: 'reject-publish', expires: 900_000 };
    await api.ok('PUT', '/api/policies/v/p', { pattern: '^set$', definition });
    await api.ok('PUT', '/api/operator-policies/v/o', { pattern: '^set$', definition: { 'max-length': 10 } });
    const declared = (value: unknown) => ({ value, source: 'declared', policy: null });
    const policy = (value: unknown) => ({ value, source: 'policy', policy: 'p' });
    assert.deepEqual(
      new Set(await read('set', 'effective_settings')),
      new Set([
        {
          name: 'max-length',
          value: 10,
          source: 'operator_policy',
          policy: 'o',
          overridden: [declared(30), policy(20)],
        },
        { name: 'overflow', ...declared('drop-head'), overridden: [policy('reject-publish')] },
        { name: 'expires', ...policy(900_000), overridden: [] },
        { name: 'expires', ...declared(1), overridden: [], no_effect: 'it is not a known argument' },
      ]),
    );
  });
});
