/** Federated queues between two nodes. Each test has its own virtual hosts. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import type { Message } from 'amqplib';
import { bodies, publish } from '../../clustered/support/local-cluster.ts';
import { eventually, waitFor } from '../../support/wait-for.ts';
import { NEWS, Site, startBroker, textsOf } from './support.ts';

const [east, west] = [await startBroker({ after }, 'east'), await startBroker({ after }, 'west')];
let count = 0;

async function pair(context: TestContext, keys: object = {}): Promise<[Site, Site]> {
  const vhost = `v${++count}`;
  const [up, down] = [await Site.open(context, east, vhost), await Site.open(context, west, vhost)];
  await down.channel.assertQueue('jobs', { maxLength: 9000 });
  await down.follow(up, keys, '^jobs$');
  return [up, down];
}

/** Waits for the numbers of ready messages and consumers. */
function untilCounts({ channel }: Site, expected: readonly number[]): Promise<void> {
  return eventually(expected, () => channel.checkQueue('jobs').then((it) => [it.messageCount, it.consumerCount]));
}

test('messages move in order, and only while the downstream has a consumer', async (context) => {
  const [up, down] = await pair(context);
  await publish(up.channel, 'jobs', bodies(3000));
  await untilCounts(up, [3000, 0]);
  await down.expect('jobs', bodies(3000));
  await untilCounts(up, [0, 0]);
  await down.clearPolicy();
  await down.untilLinks([]);
  await up.channel.assertQueue('jobs', { maxLength: 9000 });
});

test('a stream gets no link', async (context) => {
  const [, down] = await pair(context);
  await down.channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } });
  await down.channel.assertQueue('mail');
  await down.setPolicy({ 'federation-upstream': 'up' }, '^(log|mail)$');
  await down.untilLinks([['mail']], 'queue');
});

test('a moved message records its origin, and CC sends it to no other queue', async (context) => {
  const [up, down] = await pair(context, { queue: 'work', 'consumer-tag': 'tag' });
  await down.bind('other');
  await up.channel.bindQueue('work', NEWS, 'k');
  const earlier = { uri: up.uri, queue: 'work', redelivered: false, 'visit-count': 2 };
  await up.publish(['k'], { CC: 'other', headers: { 'x-received-from': [earlier] } });
  assert.deepEqual((await down.expect('jobs', ['k']))[0]!.properties.headers, {
    'x-received-from': [{ ...earlier, 'visit-count': 3 }],
    'x-original-exchange': NEWS,
    'x-original-routing-key': 'k',
    'x-original-cc': ['other'],
  });
  assert.equal((await down.channel.checkQueue('other')).messageCount, 0);
  await down.untilLinks([['queue', 'jobs', 'work', 'tag']], 'type', 'queue', 'upstream_queue', 'consumer_tag');
});

test('a free consumer of the upstream comes first', async (context) => {
  const [up, down] = await pair(context);
  await down.channel.consume('jobs', () => {});
  await untilCounts(up, [0, 1]);
  const received = up.receive('jobs', 20);
  await untilCounts(up, [0, 2]);
  await publish(up.channel, 'jobs', bodies(20));
  assert.deepEqual(textsOf(await received), bodies(20));
});

test('a busy consumer leaves the backlog on the upstream, and gets all of it later', async (context) => {
  const [up, down] = await pair(context, { 'prefetch-count': 5 });
  await publish(up.channel, 'jobs', bodies(300));
  const messages: Message[] = [];
  let isBusy = true;
  await down.channel.prefetch(1);
  await down.channel.consume('jobs', (message) => messages.push(message!) && !isBusy && down.channel.ack(message!));
  await waitFor(() => messages.length === 1);
  await eventually(0, async () => (await up.channel.checkQueue('jobs')).consumerCount);
  assert.ok((await up.channel.checkQueue('jobs')).messageCount > 200);
  isBusy = false;
  down.channel.ack(messages[0]!);
  await waitFor(() => messages.length >= 300);
  assert.deepEqual(textsOf(messages), bodies(300));
});

test('queues that are upstreams of each other move messages to whichever has the consumer', async (context) => {
  const [a, b] = await pair(context);
  await a.follow(b, {}, '^jobs$');
  for (const [from, to] of [
    [a, b],
    [b, a],
  ] as const) {
    await publish(from.channel, 'jobs', bodies(50));
    const messages = await to.expect('jobs', bodies(50));
    assert.ok(messages.every(({ properties }) => properties.headers?.['x-received-from'].length === 1));
    await untilCounts(from, [0, 0]);
  }
});
