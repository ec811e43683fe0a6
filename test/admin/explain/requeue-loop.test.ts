/** The finding about a message that is requeued without end, and the requeues that are no such loop. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ConfirmChannel, type ConsumeMessage, connect } from 'amqplib';
import { LoopDetector } from '../../../node/broker/queue/requeue/loop-detector.ts';
import { fill, numbers, startWithChannel } from '../../plugins/management/messages/support.ts';
import { eventually } from '../../support/wait-for.ts';
import { findingsOf, requeue } from './support.ts';

test('a loop of requeues is a finding until its message leaves the queue', async (context) => {
  const { api, channel, amqpUrl } = await startWithChannel(context);
  const loopOf = async (queue: string) =>
    (await findingsOf(api, `queue/%2F/${queue}`)).find(({ code }) => code === 'requeue-loop');
  const declare = async (queue: string, count: number, type = 'classic', more = {}): Promise<void> => {
    await channel.assertQueue(queue, { arguments: { 'x-queue-type': type, ...more } });
    await fill(channel, queue, numbers(count));
  };
  const model = await connect(amqpUrl, { noDelay: true });
  model.on('error', () => {}); // the node closes it when the test ends
  /** Receives all messages on a new channel, passes the first one to `handle`, and closes the channel. */
  const visit = async (queue: string, handle: (on: ConfirmChannel, first: ConsumeMessage) => void): Promise<void> => {
    const on = await model.createConfirmChannel();
    const first = await new Promise<ConsumeMessage | null>((resolve) => {
      void on.consume(queue, resolve, { consumerTag: 'visitor' });
    });
    handle(on, first!);
    await on.close();
  };

  for (const type of ['classic', 'quorum']) {
    await context.test(`basic.nack in a ${type} queue`, async () => {
      await declare(type, 1, type);
      const held = await requeue(channel, type, 20);
      const { sentence = '', advice = '', label } = (await loopOf(type)) ?? {};
      assert.match(sentence, /20 times so far, last by consumer 'worker' of connection 127/);
      assert.match(
        advice,
        /add \{"delayed-retry-type":"all",.*"delivery-limit":10,"dead-letter-exchange".*\} to the policy/,
      );
      const { condition } = await api.ok('GET', `/api/queues/%2F/${type}?columns=condition`);
      assert.deepEqual([label, condition], ['Requeue loop', 'requeue loop']);
      channel.ack(held);
      await eventually(undefined, () => loopOf(type));
    });
  }

  await context.test('a consumer that crashes at the message, until the queue is purged', async () => {
    await declare('crash', 3);
    for (let i = 0; i < 20; i++) await visit('crash', () => {});
    assert.match((await loopOf('crash'))?.sentence ?? '', /consumer 'visitor'/);
    await channel.purgeQueue('crash');
    assert.equal(await loopOf('crash'), undefined);
  });

  await context.test('a few requeues are no loop, and neither are those before a delivery limit', async () => {
    await declare('few', 1);
    await requeue(channel, 'few', 19);
    await declare('limited', 1, 'quorum', { 'x-delivery-limit': 50 });
    await requeue(channel, 'limited', 25);
    assert.deepEqual([await loopOf('few'), await loopOf('limited')], [undefined, undefined]);
  });

  await context.test('a client that handles one message on each channel makes progress', async () => {
    await declare('single', 30);
    for (let i = 0; i < 25; i++) await visit('single', (on, first) => on.ack(first));
    assert.equal(await loopOf('single'), undefined);
  });
});

test('a loop has ended after ten minutes without a requeue', () => {
  const detector = new LoopDetector(10);
  detector.onRequeue(20, null, 0);
  assert.deepEqual(
    [detector.loop(599_999), detector.loop(600_000)],
    [{ count: 20, agoMs: 599_999, consumer: null }, null],
  );
});
