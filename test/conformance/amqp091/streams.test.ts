/** Streams over AMQP 0-9-1: refused requests, and the start offsets of consumers (behaviours 140 and 141). */
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { startBroker, type TestScope } from '../../support/broker/broker.ts';
import { type RawChannel, uniqueName } from '../../support/raw-client/channel.ts';
import { type TableInput, typed } from '../../support/raw-client/table.ts';

const broker = await startBroker();
after(() => broker.stop());
/** Warren's streams follow RabbitMQ 4. */
const isRabbit3 = broker.kind === 'rabbit' && !broker.isRabbit4;

const STREAM = { 'x-queue-type': 'stream' };

describe('streams', { concurrency: true }, () => {
  const starts: readonly (readonly [name: string, offset: TableInput | undefined, bodies: string])[] = [
    ['no offset', undefined, 'd'],
    ['next', 'next', 'd'],
    ['first', 'first', 'abcd'],
    ['last', 'last', 'cd'],
    ['an offset', 1, 'bcd'],
    // RabbitMQ waits for that offset.
    ...(broker.kind === 'rabbit' ? [] : [['an offset beyond the end', 1000, 'd'] as const]),
    ['a time in the past', typed('T', 1_000_000_000n), 'abcd'],
    ['a time in the future', typed('T', 4_000_000_000n), 'd'],
    ['an age', '1h', 'abcd'],
  ];
  for (const [name, offset, bodies] of starts) {
    test(`[141] a consumer that begins at ${name} gets ${bodies}, each with its offset`, async (t) => {
      const { publisher, consumer, queue } = await streamWith(t, 'a', 'b', 'c');
      await consumer.qos(10);
      await consumer.consume(queue, { arguments: offset === undefined ? {} : { 'x-stream-offset': offset } });
      await publisher.publishConfirmed(4, { routingKey: queue, body: 'd' });
      const deliveries = await consumer.nextDeliveries(bodies.length);
      assert.deepEqual(
        deliveries.map(({ body, properties }) => [body, properties.headers['x-stream-offset']]),
        [...bodies].map((body) => [body, 'abcd'.indexOf(body)]),
      );
    });
  }

  test('[141] a settle frees prefetch, and neither removes a message nor delivers it again', async (t) => {
    const { consumer, queue } = await streamWith(t, 'a', 'b', 'c');
    const fromFirst = { arguments: { 'x-stream-offset': 'first' } };
    await consumer.qos(1);
    const tag = await consumer.consume(queue, fromFirst);
    consumer.ack((await consumer.nextDelivery()).deliveryTag);
    assert.equal((await consumer.nextDelivery()).body, 'b');
    await consumer.cancel(tag);
    await consumer.consume(queue, fromFirst);
    const first = await consumer.nextDelivery();
    assert.deepEqual([first.body, first.flag('redelivered'), first.text('routingKey')], ['a', false, queue]);
  });

  test('[140] a consumer needs a prefetch', async (t) => {
    const { consumer, queue } = await streamWith(t);
    const where = isRabbit3 ? `'queue '${queue}' in vhost '/''` : `stream queue '${queue}' in vhost '/'`;
    await consumer.refused(
      'basic.consume',
      { queue },
      406,
      `PRECONDITION_FAILED - consumer prefetch count is not set for ${where}`,
    );
  });

  for (const [method, fields, text] of [
    ['basic.consume', { noAck: true }, 'automatic acknowledgement not supported by stream'],
    ['basic.get', {}, 'basic.get not supported by stream queues'],
    ['queue.purge', {}, 'queue.purge not supported by stream queues'],
  ] as const) {
    // The texts are those of RabbitMQ 4.
    test(`[140] ${text}`, { skip: isRabbit3 }, async (t) => {
      const { consumer, queue } = await streamWith(t);
      await consumer.qos(1);
      consumer.send(method, { queue, ...fields });
      await consumer.connection.expectClose(540, `NOT_IMPLEMENTED - ${text} queue '${queue}' in vhost '/'`, method);
    });
  }

  for (const [fields, text] of [
    [{ durable: false }, `invalid property 'non-durable' for queue 'Q' in vhost '/'`],
    [{ autoDelete: true }, `invalid property 'auto-delete' for queue 'Q' in vhost '/'`],
    [
      { arguments: { ...STREAM, 'x-message-ttl': 5 } },
      `invalid arg 'x-message-ttl' for queue 'Q' in vhost '/' of queue type rabbit_stream_queue`,
    ],
  ] as const) {
    test(`[140] a declaration is refused with: ${text}`, async (t) => {
      const queue = uniqueName('stream');
      const request = { queue, durable: true, arguments: STREAM, ...fields };
      await (await broker.channel(t)).refused(
        'queue.declare',
        request,
        406,
        `PRECONDITION_FAILED - ${text.replace('Q', queue)}`,
      );
    });
  }
});

/** Declares a stream in which each body is a chunk of its own. */
async function streamWith(
  scope: TestScope,
  ...bodies: string[]
): Promise<{ publisher: RawChannel; consumer: RawChannel; queue: string }> {
  const publisher = await broker.channel(scope);
  const queue = await publisher.declareQueue({ durable: true, arguments: STREAM });
  await publisher.call('confirm.select');
  for (const [i, body] of bodies.entries()) await publisher.publishConfirmed(i + 1, { routingKey: queue, body });
  return { publisher, consumer: await broker.channel(scope), queue };
}
