/** The cases of `promises.ts` on one node, and a publisher that takes the room of a move at the worst moment. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Broker } from '../../../../node/broker/broker.ts';
import { testLists } from './lists.ts';
import { testPromises } from './promises.ts';
import { fill, messagesPath, numbers, peekTexts, startWithChannel, transfer } from './support.ts';

test('actions do what they promise', async (context) => {
  const started = await startWithChannel(context);
  await testPromises(context, { ...started, otherApi: started.api });
});

test('each operation with a message in each list', async (context) => {
  await testLists(context, await startWithChannel(context));
});

test('a mark does not depend on the time, which can differ between two nodes and can step back', async (context) => {
  const { api, admin, channel } = await startWithChannel(context);
  const { messageTime } = admin.objects.parts.broker as Broker;
  const nowMs = messageTime.nowMs.bind(messageTime);
  let aheadMs = 60_000;
  context.mock.method(messageTime, 'nowMs', () => nowMs() + aheadMs);
  const markOf = async (path: string) => (await api.ok('GET', `/api/preview/queues/%2F/${path}?delete=true`)).until;
  for (const name of ['deleted', 'purged', 'moved', 'target']) await channel.assertQueue(name);
  for (const name of ['deleted', 'purged', 'moved']) await fill(channel, name, numbers(2));
  const ofDeletion = await markOf('deleted');
  aheadMs = 0;
  const ofPurge = await markOf('purged/contents');
  for (const name of ['deleted', 'purged']) await fill(channel, name, ['later']);
  await api.ok('DELETE', `/api/queues/%2F/purged/contents?until=${ofPurge}`);
  assert.deepEqual(
    {
      deletion: (await api.request('DELETE', `/api/queues/%2F/deleted?until=${ofDeletion}`)).status,
      purged: await peekTexts(api, 'purged'),
      moved: (await transfer(api, 'move', 'moved', { target: { queue: 'target' } })).removed,
    },
    { deletion: 412, purged: ['later'], moved: 2 },
  );
});

test('a transfer does not read the backlog for a selected message that has left', async (context) => {
  const { api, channel } = await startWithChannel(context);
  await channel.assertQueue('q', { arguments: { 'x-queue-type': 'quorum' } });
  await fill(channel, 'q', numbers(5000));
  const ids = [(await api.ok('GET', `${messagesPath('q')}?count=1`)).items[0].id];
  const { until } = await transfer(api, 'delete', 'q', { ids, dry_run: true });
  await channel.get('q', { noAck: true });
  for (const request of [{ ids }, { ids, until }]) {
    const { state, removed, examined } = await transfer(api, 'delete', 'q', request);
    assert.deepEqual([state, removed], ['finished', 0]);
    assert.ok(examined < 5000 / 2, `${examined} messages were read`);
  }
});

test('a copy that a full queue refuses is no dead letter, and is counted for the queues that keep it', async (context) => {
  const { api, admin, channel } = await startWithChannel(context);
  for (const name of ['from', 'all']) await channel.assertQueue(name);
  const deadLetters = { deadLetterExchange: '', deadLetterRoutingKey: 'from' };
  await channel.assertQueue('small', {
    maxLength: 5,
    arguments: { 'x-overflow': 'reject-publish-dlx' },
    ...deadLetters,
  });
  for (const name of ['all', 'small']) await channel.bindQueue(name, 'amq.fanout', '');
  await fill(channel, 'from', numbers(10));
  const survey = admin.objects.survey();
  const stale = await survey.queues([...admin.objects.declared.rows('queues')].slice(-1), [
    'messages_ready',
    'messages_delayed',
  ]);
  await fill(channel, 'small', ['a', 'b', 'c']);
  context.mock.method(admin.objects, 'survey', () => ({ queues: async () => stale }));
  const { published, targets } = await transfer(api, 'move', 'from', { target: { exchange: 'amq.fanout' } });
  assert.deepEqual(
    [published, new Set(targets), await peekTexts(api, 'from')],
    [
      2,
      new Set([
        { queue: 'all', published: 5 },
        { queue: 'small', published: 2 },
      ]),
      numbers(10).slice(2),
    ],
  );
});

test('the leader counts in the same step in which it purges or deletes, and runs a repeated question once', async (context) => {
  const { api, admin, channel } = await startWithChannel(context);
  await channel.assertQueue('q');
  const { id: queueId, epoch } = [...admin.objects.declared.rows('queues')].find(({ name }) => name === 'q')!;
  await channel.assertQueue('s', { arguments: { 'x-queue-type': 'stream' } });
  const stale = [{ messages: 0, messages_unacknowledged: 0, total_published: 0 }];
  const survey = context.mock.method(admin.objects, 'survey', () => ({ queues: async () => stale, silentNodes: [] }));
  for (const name of ['q', 's']) await fill(channel, name, numbers(2));
  for (const path of ['q/contents', 'q', 's']) {
    const { until } = await api.ok('GET', `/api/preview/queues/%2F/${path}?delete=true`);
    for (const guard of [
      'max-messages=1',
      path === 'q/contents' ? 'max-messages=0' : `max-messages=2&until=${until}`,
    ]) {
      const { status, json } = await api.request('DELETE', `/api/queues/%2F/${path}?${guard}`);
      assert.deepEqual([status, json.error], [412, 'changed'], `${path}?${guard}`);
    }
  }
  survey.mock.restore();
  const ask = async (id: string, epoch: number) => {
    const question = { type: 'purge', id, epoch, countMax: 2 };
    return JSON.parse((await (await admin.messages()).answerPeer({ of: 'queue', queueId, question }))!);
  };
  assert.match((await ask('of another leader', epoch + 1)).refusal, /count again/);
  assert.deepEqual(await ask('first', epoch), { count: 2 });
  await fill(channel, 'q', ['new']);
  assert.deepEqual([await ask('first', epoch), await peekTexts(api, 'q')], [{ count: 2 }, ['new']]);
});
