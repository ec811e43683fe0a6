/**
 * Each operation of an operator, on a queue that has a message in each list that a client can hold still. Between the preview
 * and the operation, messages change their lists, later ones arrive, and the leader may fail. `checkAccounts` compares the
 * short-lived lists with their table in every test.
 */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { GetMessage } from 'amqplib';
import { eventually } from '../../../support/wait-for.ts';
import type { Scene } from './promises.ts';
import { fill, type Json, peekAll, peekTexts, transfer } from './support.ts';

const HOUR_MS = 3_600_000;
/** Usually enough for the previews. The results are the same if they take longer. */
const DUE_MS = 2500;
const ARGUMENTS = {
  'x-delayed-retry-type': 'all',
  'x-delayed-retry-min': HOUR_MS,
  'x-dead-letter-exchange': 'missing',
};
const MARKED = ['due', 'ready', 'retry', 'returned', 'scheduled'];
const LATER = ['later', 'later due', 'later scheduled'];
/** Each has a queue of its name. `convert` is a classic queue of transient messages, which gets mirrors before the failure. */
const OPERATIONS = ['purge', 'delete', 'move', 'copy', 'remove', 'convert'] as const;

interface Leader {
  readonly node: string;
  fail(): Promise<unknown>;
  /** Returns the bodies in a backup of all queues. */
  backUp(): Promise<string[]>;
}

export async function testLists(
  context: TestContext,
  { api, channel }: Pick<Scene, 'api' | 'channel'>,
  leader: Leader | null = null,
): Promise<void> {
  const path = (queue: string) => `queues/%2F/${queue}`;
  const texts = async (queue: string) => (await peekTexts(api, queue)).sort();
  const schedule = (queue: string, text: string, atMs: number) =>
    fill(channel, queue, [text], () => ({ headers: { 'x-opt-delivery-time': atMs } }));
  const take = async (queue: string, text: string) => {
    await fill(channel, queue, [text], () => ({}));
    return (await channel.get(queue)) as GetMessage;
  };
  const expectCounts = (queue: string, [ready, delayed, scheduled, unacknowledged, dlx]: readonly number[]) => {
    const counts = Object.entries({ ready, delayed, scheduled, unacknowledged, dlx });
    const expected = Object.fromEntries(counts.map(([name, count]) => [`messages_${name}`, count]));
    return eventually(expected, async () => {
      const { json } = await api.request('GET', `/api/${path(queue)}?columns=${Object.keys(expected)}`);
      return Object.fromEntries(Object.keys(expected).map((key) => [key, json[key]]));
    });
  };
  const actionOf = (queue: string) => (queue === 'convert' ? 'move' : queue);
  const requestOf = (queue: string) => (queue === 'delete' ? { count: 100 } : { target: { queue: `${queue}.target` } });

  const returning = new Map<string, GetMessage>();
  for (const queue of OPERATIONS) {
    const values = { ...ARGUMENTS, 'x-queue-type': queue === 'convert' ? 'classic' : 'quorum' };
    await api.ok('PUT', `/api/${path(queue)}`, {
      durable: true,
      arguments: values,
      ...(leader && { node: leader.node }),
    });
    await channel.assertQueue(`${queue}.target`);
    channel.reject(await take(queue, 'stranded'), false);
    channel.nack(await take(queue, 'retry'));
    await take(queue, 'running');
    returning.set(queue, await take(queue, 'returned'));
    await fill(channel, queue, ['ready'], () => ({}));
    await schedule(queue, 'scheduled', Date.now() + HOUR_MS);
    await expectCounts(queue, [1, 2, 1, 2, 1]);
  }
  const dueAtMs = Date.now() + DUE_MS;
  const previews = new Map<string, Json>();
  await Promise.all(
    OPERATIONS.map(async (queue) => {
      await schedule(queue, 'due', dueAtMs);
      const preview = (end: string) => api.ok('GET', `/api/preview/${path(queue)}${end}?delete=true`);
      if (queue === 'purge' || queue === 'remove')
        previews.set(queue, await preview(queue === 'purge' ? '/contents' : ''));
      else previews.set(queue, await transfer(api, actionOf(queue), queue, { ...requestOf(queue), dry_run: true }));
    }),
  );
  for (const queue of OPERATIONS) {
    channel.nack(returning.get(queue)!);
    await fill(channel, queue, ['later']);
    await schedule(queue, 'later due', dueAtMs);
    await schedule(queue, 'later scheduled', Date.now() + HOUR_MS);
  }
  for (const queue of OPERATIONS) await expectCounts(queue, [4, 4, 2, 1, 1]);
  if (leader !== null) {
    await api.ok('PUT', '/api/policies/%2F/ha', {
      pattern: '^convert$',
      definition: { 'ha-mode': 'all', 'ha-sync-mode': 'automatic' },
    });
    await eventually(
      2,
      async () => (await api.request('GET', `/api/${path('convert')}`)).json.synchronised_slave_nodes?.length,
    );
    await leader.fail();
  }
  for (const queue of OPERATIONS) {
    await eventually(true, async () => (await api.request('GET', `/api/${path(queue)}`)).json.node !== leader?.node);
    await expectCounts(queue, [4, 4, 2, 1, 1]);
  }

  await context.test('a peek', async () => {
    const kindOf = ({ scheduled, due_at }: Json) => (scheduled ? 'scheduled' : due_at ? 'retry' : 'ready');
    const shown = Object.groupBy(await peekAll(api, 'copy'), kindOf);
    assert.deepEqual(
      [shown.ready, shown.retry, shown.scheduled].map((items) => items?.map(({ payload }) => payload).sort()),
      [
        ['due', 'later', 'later due', 'ready'],
        ['retry', 'returned'],
        ['later scheduled', 'scheduled'],
      ],
    );
  });

  if (leader !== null) {
    await context.test('a backup', async () => {
      // A backup has no transient messages, and no letters without a route.
      const saved = (queue: string) => (queue === 'convert' ? ['later'] : [...MARKED, ...LATER, 'running']);
      const expected = OPERATIONS.flatMap(saved);
      assert.deepEqual((await leader.backUp()).sort(), expected.sort());
    });
  }

  await context.test('a purge', async () => {
    const { dropped_messages: count, until } = previews.get('purge');
    assert.equal(count, 5);
    await api.ok('DELETE', `/api/${path('purge')}/contents?until=${until}&max-messages=6`);
    assert.deepEqual(await texts('purge'), LATER);
    await expectCounts('purge', [2, 1, 1, 1, 0]);
  });

  for (const action of ['delete', 'move', 'copy', 'convert']) {
    await context.test(`a transfer: ${action}`, async () => {
      const { matched: counted, until } = previews.get(action);
      const { state, matched, reason } = await transfer(api, actionOf(action), action, { ...requestOf(action), until });
      assert.deepEqual(
        [counted, state, matched, reason],
        [6, 'finished', 5, 'clients still hold 1 unacknowledged message'],
      );
      assert.deepEqual(await texts(action), action === 'copy' ? [...LATER, ...MARKED].sort() : LATER);
      assert.deepEqual(await texts(`${action}.target`), action === 'delete' ? [] : MARKED);
    });
  }

  await context.test('a retry', async () => {
    assert.deepEqual(await api.ok('POST', `/api/${path('copy')}/retry-delayed`), { released: 2 });
    await expectCounts('copy', [6, 2, 2, 1, 1]);
  });

  await context.test('the deletion of the queue', async () => {
    const { dropped_messages: count, until } = previews.get('remove');
    assert.deepEqual([count, (await api.request('DELETE', `/api/${path('remove')}?until=${until}`)).status], [7, 412]);
    const again = await api.ok('GET', `/api/preview/${path('remove')}?delete=true`);
    assert.equal(again.dropped_messages, 10);
    await api.ok('DELETE', `/api/${path('remove')}?until=${again.until}&max-messages=10`);
  });
}
