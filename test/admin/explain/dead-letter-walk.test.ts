/** The dead-letter paths in the explanation of a route, compared with messages that are really rejected. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEAD_LETTER_WALKS_MAX } from '../../../node/admin/explain/route/dead-letter-walk.ts';
import { startWithChannel } from '../../plugins/management/messages/support.ts';

test('explain route names the queues that the message reaches when it is rejected', async (context) => {
  const { api, channel } = await startWithChannel(context);
  const targets = ['own', 'cc', 'bcc', 'replaced'];
  for (const name of targets) {
    await channel.assertQueue(name);
    await channel.bindQueue(name, 'amq.direct', name);
  }
  await channel.bindQueue('own', 'amq.headers', '', { n: 1 });
  const headers = { CC: ['cc'], BCC: ['bcc'], n: 1 };
  for (const [rule, expected] of [
    [{ deadLetterExchange: 'amq.direct' }, ['own', 'cc', 'bcc']],
    [{ deadLetterExchange: 'amq.direct', deadLetterRoutingKey: 'replaced' }, ['replaced']],
    [{ deadLetterExchange: 'amq.headers' }, ['own']],
    [{ deadLetterExchange: 'missing' }, []],
  ] as const) {
    await channel.assertQueue('jobs', rule);
    await channel.bindQueue('jobs', 'amq.fanout', '');
    const query = `routing_key=own&headers=${JSON.stringify(headers)}`;
    const explained = await api.ok('GET', `/api/explain/route/%2F/amq.fanout?${query}`);
    const message = { routing_key: 'own', properties: { headers }, payload: '', payload_encoding: 'string' };
    await api.ok('POST', '/api/exchanges/%2F/amq.fanout/publish', message);
    await api.ok('POST', '/api/queues/%2F/jobs/get', { count: 1, ackmode: 'reject_requeue_false', encoding: 'auto' });
    await channel.deleteQueue('jobs');
    const reached = [];
    for (const name of targets) if ((await channel.purgeQueue(name)).messageCount > 0) reached.push(name);
    assert.deepEqual([explained.dead_letters[0].queues, reached], [expected, expected]);
  }
});

test('explain route follows a cycle of dead-letter rules once, and a long one up to the limit', async (context) => {
  const { api, channel } = await startWithChannel(context);
  for (const length of [2, DEAD_LETTER_WALKS_MAX + 1]) {
    const names = Array.from({ length }, (_, index) => `${length}-${index}`);
    for (const [index, name] of names.entries()) {
      await channel.assertQueue(name, { deadLetterExchange: '', deadLetterRoutingKey: names[(index + 1) % length]! });
    }
    const explained = await api.ok('GET', `/api/explain/route/%2F/amq.default?routing_key=${names[0]}`);
    const followed = explained.dead_letters.map(({ queue }: { queue: string }) => queue);
    assert.deepEqual(followed, names.slice(0, DEAD_LETTER_WALKS_MAX));
  }
});
