/** One message can wake hundreds of responses. They share the time of a turn. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startConsumeNode } from './support/node.ts';

test('responses that are woken together write as many messages in a turn as its time allows', async (context) => {
  const { channel, queueWith } = await startConsumeNode(context);
  const queues = await Promise.all(Array.from({ length: 12 }, () => queueWith()));
  for (const { name } of queues) await channel.bindQueue(name, 'amq.fanout', '');
  const streams = await Promise.all(queues.map(({ client }) => client.stream()));
  // Time passes only while a message is written.
  let nowMs = performance.now() + 100;
  context.mock.method(performance, 'now', () => nowMs);
  const counts: number[] = [];
  let isCounting = false;
  const { stringify } = JSON;
  context.mock.method(JSON, 'stringify', (value: { payload?: unknown } | undefined) => {
    if (value?.payload !== 'costly') return stringify(value);
    nowMs += 0.7;
    counts.push(isCounting ? counts.pop()! + 1 : 1);
    if (!isCounting) setImmediate(() => (isCounting = false));
    isCounting = true;
    return stringify(value);
  });
  channel.publish('amq.fanout', '', Buffer.from('costly'));
  await Promise.all(streams.map((stream) => stream.next()));
  context.mock.restoreAll();
  assert.deepEqual(counts, [3, 3, 3, 3]);
});
