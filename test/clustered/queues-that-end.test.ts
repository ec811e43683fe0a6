/**
 * Queues that are deleted automatically, on three real nodes with amqplib. As soon as a client learns of the deletion,
 * it can declare the queue again on any node.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { ConfirmChannel } from 'amqplib';
import { clientOf, LocalCluster, type LocalNode } from './support/local-cluster.ts';

const ROUNDS = 12;
const EXCHANGE = 'amq.fanout';
const AUTO_DELETE = { durable: false, autoDelete: true };

/** Declares and binds the queue, and takes one message that was published to the exchange. */
async function useOnce(channel: ConfirmChannel): Promise<string> {
  await channel.assertQueue('q', AUTO_DELETE);
  await channel.bindQueue('q', EXCHANGE, '');
  let onMessage: () => void = () => {};
  const message = new Promise<void>((resolve) => {
    onMessage = resolve;
  });
  const { consumerTag } = await channel.consume('q', onMessage, { noAck: true });
  channel.publish(EXCHANGE, '', Buffer.from('one'), { mandatory: true });
  await message;
  return consumerTag;
}

async function openChannels(context: TestContext, nodes: readonly LocalNode[]): Promise<readonly ConfirmChannel[]> {
  const clients = await Promise.all(nodes.map((node) => clientOf(context, node)));
  for (const { channel } of clients) {
    channel.on('return', () => assert.fail('a message was returned'));
    channel.on('error', () => {}); // the failing call reports the error
  }
  return clients.map(({ channel }) => channel);
}

test('a queue that is reported as gone can be declared again at once on any node', async (context) => {
  const cluster = new LocalCluster(context);
  const nodes = await cluster.start();
  const channels = await openChannels(context, nodes);

  await context.test('an auto-delete queue is gone when the cancel of its last consumer is answered', async () => {
    for (let round = 0; round < ROUNDS; round++) {
      const channel = channels[round % 3]!;
      await channel.cancel(await useOnce(channel));
      await useOnce(channels[(round + 1) % 3]!).then((tag) => channels[(round + 1) % 3]!.cancel(tag));
    }
  });

  await context.test('an auto-delete queue is gone when its last channel or connection is closed', async (inner) => {
    for (let round = 0; round < ROUNDS; round++) {
      const client = await clientOf(inner, nodes[round % 3]!);
      await useOnce(client.channel);
      await (round % 2 === 0 ? client.channel : client.model).close();
      const next = channels[(round + 1) % 3]!;
      await next.cancel(await useOnce(next));
    }
  });

  await context.test(
    'a consumer that subscribes while the last consumer cancels either stays subscribed or gets 404',
    async (inner) => {
      let subscribed = 0;
      for (let round = 0; round < ROUNDS; round++) {
        const other = await clientOf(inner, nodes[(round + 1) % 3]!);
        other.channel.on('error', () => {});
        const [channel] = [channels[round % 3]!];
        const consumerTag = await useOnce(channel);
        let isCancelled = false;
        const subscribe = other.channel
          .consume('q', (message) => {
            isCancelled ||= message === null;
          })
          .then(
            () => true,
            (error: unknown) => {
              assert.match(String(error), /NOT_FOUND - no queue 'q'/);
              return false;
            },
          );
        const [isSubscribed] = await Promise.all([subscribe, channel.cancel(consumerTag)]);
        if (isSubscribed) {
          subscribed++;
          await other.channel.checkQueue('q');
          await other.channel.close();
        }
        assert.equal(isCancelled, false);
      }
      inner.diagnostic(`${subscribed} of ${ROUNDS} subscribed`);
    },
  );

  await context.test(
    'a client that lost its connection, or whose node died, declares its exclusive queue again on another node',
    async (inner) => {
      let { model, channel } = await clientOf(inner, nodes[0]!);
      await channel.assertQueue('mine', { exclusive: true });
      for (let round = 1; round <= ROUNDS; round++) {
        (model.connection as unknown as { stream: { destroy(error: Error): void } }).stream.destroy(new Error('cut'));
        ({ model, channel } = await clientOf(inner, nodes[round % 3]!));
        await channel.assertQueue('mine', { exclusive: true });
      }
      process.kill(nodes[ROUNDS % 3]!.pid, 'SIGKILL');
      ({ channel } = await clientOf(inner, nodes[1]!));
      await channel.assertQueue('mine', { exclusive: true });
      await assert.rejects(channels[2]!.assertQueue('mine', { exclusive: true }), /RESOURCE_LOCKED/);
    },
  );
});
