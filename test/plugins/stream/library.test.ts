/** RabbitMQ's JavaScript client against one node. It checks the encoding of the frames independently of our codec. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import rabbit from 'rabbitmq-stream-js-client';
import { eventually } from '../../support/wait-for.ts';
import { amqpClient } from '../management/objects/support.ts';
import { libraryClient, startStreamNode, texts } from './support.ts';

const { port, node } = await startStreamNode({ after });
const { Offset } = rabbit;
const GZIP = 1;

/** Returns a list that grows with the offset and the body of each message. */
async function consume(client: rabbit.Client, stream: string, more: Partial<rabbit.DeclareConsumerParams> = {}) {
  const seen: string[] = [];
  const consumer = await client.declareConsumer(
    { stream, offset: Offset.first(), ...more },
    ({ offset, content }) => void seen.push(`${offset} ${content}`),
  );
  return { seen, consumer };
}

test('messages are read from any offset', async (t) => {
  const client = await libraryClient(t, port);
  await client.createStream({ stream: 'offsets', arguments: { 'max-age': '1h', 'max-length-bytes': 1e9 } });
  const publisher = await client.declarePublisher({ stream: 'offsets' });
  const bodies = texts(300);
  for (const body of bodies) await publisher.send(Buffer.from(body));
  const expected = bodies.map((body, offset) => `${offset} ${body}`);
  await eventually(0n, async () => (await client.streamStatsRequest('offsets')).firstChunkId);
  for (const from of [0, 150, 299]) {
    const { seen } = await consume(client, 'offsets', { offset: Offset.offset(BigInt(from)) });
    await eventually(expected.slice(from), () => seen);
  }
});

test('sub-entries that arrive together with other messages are all read', async (t) => {
  const client = await libraryClient(t, port);
  await client.createStream({ stream: 'batches' });
  const publisher = await client.declarePublisher({ stream: 'batches' });
  const messages = texts(7).map((body) => ({ content: Buffer.from(body) }));
  await publisher.send(messages[0]!.content);
  await Promise.all([
    publisher.flush(),
    ...[1, 3, 5].map((from) => publisher.sendSubEntries(messages.slice(from, from + 2), GZIP)),
  ]);
  const { seen } = await consume(client, 'batches');
  // This client reports wrong offsets for the messages of a sub-entry.
  await eventually(texts(7), () => seen.map((line) => line.replace(/^\d+ /, '')).sort());
});

test('a named publisher continues at its last id, and a consumer at its stored offset', async (t) => {
  const client = await libraryClient(t, port);
  await client.createStream({ stream: 'names' });
  const publisher = await client.declarePublisher({ stream: 'names', publisherRef: 'writer' });
  for (const id of [1n, 2n, 2n, 1n, 7n]) await publisher.basicSend(id, Buffer.from(`id ${id}`));
  const { seen, consumer } = await consume(client, 'names', { consumerRef: 'reader' });
  await eventually(['0 id 1', '1 id 2', '2 id 7'], () => seen);
  assert.equal(await publisher.getLastPublishingId(), 7n);
  await assert.rejects(consumer.queryOffset(), /code 19/);
  await consumer.storeOffset(1n);
  assert.equal(await consumer.queryOffset(), 1n);
});

test('AMQP 0-9-1 and the stream protocol read the messages of each other', async (t) => {
  const client = await libraryClient(t, port);
  await client.createStream({ stream: 'mixed' });
  const { seen } = await consume(client, 'mixed');
  const { model, channel } = await amqpClient(node.ports.amqp, '/');
  t.after(() => model.close());
  channel.sendToQueue('mixed', Buffer.from('from AMQP'));
  await channel.waitForConfirms();
  await (await client.declarePublisher({ stream: 'mixed' })).send(Buffer.from('from a stream client'));
  const overAmqp: string[] = [];
  await channel.prefetch(10);
  await channel.consume(
    'mixed',
    (it) => overAmqp.push(`${it?.properties.headers?.['x-stream-offset']} ${it?.content}`),
    {
      arguments: { 'x-stream-offset': 'first' },
    },
  );
  await eventually(Array(2).fill(['0 from AMQP', '1 from a stream client']), () => [seen, overAmqp]);
});

test('the stream protocol reads a message with nested headers, and AMQP 0-9-1 gets them back', async (t) => {
  const client = await libraryClient(t, port);
  await client.createStream({ stream: 'nested' });
  const { seen } = await consume(client, 'nested');
  const { model, channel } = await amqpClient(node.ports.amqp, '/');
  t.after(() => model.close());
  const headers = { table: { key: 'value' }, array: ['a'.repeat(300)], plain: 'text' };
  channel.sendToQueue('nested', Buffer.from('body'), { headers });
  const overAmqp: unknown[] = [];
  await channel.prefetch(10);
  await channel.consume('nested', (it) => overAmqp.push(it?.properties.headers), {
    arguments: { 'x-stream-offset': 'first' },
  });
  await eventually([['0 body'], [{ ...headers, 'x-stream-offset': 0 }]], () => [seen, overAmqp]);
});

test('a super stream routes by key, and its single active consumers get every message', async (t) => {
  const client = await libraryClient(t, port);
  await client.createSuperStream({ streamName: 'orders' }, ['us', 'eu']);
  const partitions = await client.queryPartitions({ superStream: 'orders' });
  assert.deepEqual(await client.routeQuery({ superStream: 'orders', routingKey: 'eu' }), [partitions[1]]);
  const publisher = await client.declareSuperStreamPublisher({ superStream: 'orders', routingStrategy: 'key' }, String);
  for (const key of ['us', 'eu']) await publisher.send(Buffer.from(key), {});
  const seen: string[] = [];
  const consumer = await client.declareSuperStreamConsumer(
    { superStream: 'orders', consumerRef: 'billing' },
    ({ content }) => {
      seen.push(String(content));
    },
  );
  await eventually(['eu', 'us'], () => seen.toSorted());
  await consumer.close();
  await publisher.close();
  await client.deleteSuperStream({ streamName: 'orders' });
  assert.deepEqual(
    (await client.queryMetadata({ streams: partitions })).map((it) => it.responseCode),
    [2, 2],
  );
});
