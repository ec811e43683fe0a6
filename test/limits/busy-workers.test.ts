/**
 * Goal: on nodes with 512 MiB, workers that read nothing during a job stop no other queue, and a client that takes its
 * direct replies slowly gets them all. The clients use the node of the queues, or another one.
 */
import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import type { ConfirmChannel, ConsumeMessage } from 'amqplib';
import { clientOf, LocalCluster, type LocalNode, PATIENT_CLUSTER } from '../clustered/support/local-cluster.ts';
import { eventually } from '../support/wait-for.ts';

const SMALL_NODES = '--set=vm_memory_high_watermark.absolute=205MiB';
const REPLY_TO = 'amq.rabbitmq.reply-to';
/** The client works on its first replies for this long. The server has sent all others by then, unless it is paused. */
const REPLY_WORK_MS = 250;
const SLOW_REPLIES = 40;

/** A client that can stop reading its socket, as a worker with one thread does. */
async function workerOf(t: TestContext, node: LocalNode) {
  let isBusy = false;
  t.after(() => stream.destroy(new Error('the client has ended'))); // before the connection is closed
  const { model, channel } = await clientOf(t, node);
  const { stream } = model.connection as unknown as { stream: Socket };
  const read = stream.read.bind(stream);
  stream.read = (size) => (isBusy ? null : read(size));
  const setBusy = (value: boolean): void => {
    isBusy = value;
    if (!isBusy) stream.emit('readable');
  };
  return { model, channel, setBusy };
}

async function queueWith(t: TestContext, leader: LocalNode, sizes: readonly number[]): Promise<string> {
  const { channel } = await clientOf(t, leader);
  const name = crypto.randomUUID();
  await channel.assertQueue(name, { arguments: { 'x-queue-leader-locator': 'client-local', 'x-expires': 60_000 } });
  await publish(channel, name, sizes);
  return name;
}

async function publish(channel: ConfirmChannel, queue: string, sizes: readonly number[]): Promise<void> {
  for (const bytes of sizes) {
    channel.sendToQueue(queue, Buffer.alloc(bytes, 'body '));
    await channel.waitForConfirms();
  }
}

const habits = [
  { habit: 'a prefetch of 2', count: 4, jobCount: 8, noAck: false, jobBytes: 10_000_000, otherBytes: 10_000_000 },
  {
    habit: 'automatic acknowledgements',
    count: 8,
    jobCount: 32,
    noAck: true,
    jobBytes: 5_000_000,
    otherBytes: 1_000_000,
  },
];

test('on nodes with 512 MiB', async (t) => {
  const nodes = await new LocalCluster(t).start(...PATIENT_CLUSTER, SMALL_NODES);
  const leader = nodes[0]!;

  for (const [place, node] of [
    ['the same node', leader],
    ['another node', nodes[1]!],
  ] as const) {
    for (const { habit, count, jobCount, noAck, jobBytes, otherBytes } of habits) {
      await t.test(`busy workers with ${habit} on ${place} stop no other queue`, async (t) => {
        const jobs = await queueWith(t, leader, []);
        const other = await queueWith(t, leader, [10, otherBytes, 10, otherBytes]);
        for (let i = 0; i < count; i++) {
          const { channel, setBusy } = await workerOf(t, node);
          await channel.prefetch(2);
          await channel.consume(jobs, () => setBusy(true), { noAck });
        }
        await publish((await clientOf(t, leader)).channel, jobs, Array(jobCount).fill(jobBytes));
        const sizes: number[] = [];
        const { channel } = await clientOf(t, node);
        await channel.prefetch(4);
        await channel.consume(other, (message) => sizes.push(message!.content.length), { noAck });
        await eventually([10, otherBytes, 10, otherBytes], () => sizes);
      });
    }

    await t.test(`a client gets 100 MB of direct replies slowly from a server on ${place}`, async (t) => {
      const [client, server] = [await workerOf(t, leader), await clientOf(t, node)];
      const queue = await queueWith(t, leader, []);
      const body = Buffer.alloc(500_000, 'reply ');
      const numbers = Array.from({ length: 200 }, (_, i) => String(i));
      const received: string[] = [];
      let closedBy: unknown = null;
      client.model.once('close', (error) => (closedBy = error));
      const onReply = (reply: ConsumeMessage | null): void => {
        if (received.push(reply!.properties.correlationId) > SLOW_REPLIES) return;
        client.setBusy(true);
        setTimeout(() => client.setBusy(false), REPLY_WORK_MS);
      };
      await client.channel.consume(REPLY_TO, onReply, { noAck: true });
      await server.channel.consume(queue, (request) => {
        const { replyTo, correlationId } = request!.properties;
        server.channel.sendToQueue(replyTo, body, { correlationId });
        server.channel.ack(request!);
      });
      for (const correlationId of numbers)
        client.channel.sendToQueue(queue, Buffer.alloc(0), { replyTo: REPLY_TO, correlationId });
      await eventually(true, () => received.length === numbers.length || closedBy !== null);
      assert.deepEqual([closedBy, received], [null, numbers]);
    });
  }
});
