/** A node with a Prometheus port inside the test process, a client of it, and a known amount of work. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { type ChannelModel, type ConfirmChannel, connect, type GetMessage } from 'amqplib';
import { type StartedNode, type StartNodeOptions, startNode } from '../../../../node/index.ts';
import type { Operable } from '../../../../node/wiring/node-options.ts';

export interface MetricsNode extends Operable {
  readonly node: StartedNode;
  readonly model: ChannelModel;
  readonly channel: ConfirmChannel;
}

export async function startMetricsNode(context: TestContext, options: StartNodeOptions = {}): Promise<MetricsNode> {
  const config = { 'prometheus.tcp.port': 0, 'prometheus.tcp.ip': '127.0.0.1', ...options.config };
  const operables: Operable[] = [];
  const node = await startNode({ ...options, config, testing: { onOperable: (operable) => operables.push(operable) } });
  context.after(() => node.stop());
  const model = await connect(`amqp://127.0.0.1:${node.ports.amqp}`, { noDelay: true });
  model.on('error', () => {}); // the node closes the connection when it stops
  return { ...operables[0]!, node, model, channel: await model.createConfirmChannel() };
}

export async function getOne(channel: ConfirmChannel, queue: string, noAck = false): Promise<GetMessage> {
  const message = await channel.get(queue, { noAck });
  assert.ok(message !== false, `${queue} is empty`);
  return message;
}

/**
 * Publishes 10 messages of 200 bytes to both `orders` (classic) and `audit` (quorum), and 3 empty unroutable ones.
 * `audit` is consumed completely. `orders` is left with 3 ready and 5 unacknowledged messages.
 */
export async function doWork(channel: ConfirmChannel): Promise<void> {
  await channel.assertQueue('orders');
  await channel.assertQueue('audit', { arguments: { 'x-queue-type': 'quorum' } });
  for (const queue of ['orders', 'audit']) await channel.bindQueue(queue, 'amq.fanout', '');
  await channel.get('orders');
  for (let i = 0; i < 10; i++)
    channel.publish('amq.fanout', '', Buffer.alloc(200), { persistent: true, timestamp: 77 });
  for (const mandatory of [true, false, false]) channel.publish('amq.direct', '', Buffer.alloc(0), { mandatory });
  await channel.waitForConfirms();
  await getOne(channel, 'orders', true);
  channel.nack(await getOne(channel, 'orders'));
  channel.ack(await getOne(channel, 'orders'));
  await consume(channel, 'audit', 10, true);
  await channel.prefetch(5);
  await consume(channel, 'orders', 5, false);
}

function consume(channel: ConfirmChannel, queue: string, count: number, noAck: boolean): Promise<void> {
  let left = count;
  return new Promise((resolve, reject) => {
    channel.consume(queue, () => --left === 0 && resolve(), { noAck }).catch(reject);
  });
}
