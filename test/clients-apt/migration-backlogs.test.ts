/** `warrenctl migrate` moves the streams and MQTT sessions of a real RabbitMQ to Warren, and back. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { type ConfirmChannel, connect } from 'amqplib';
import mqtt from 'mqtt';
import streams from 'rabbitmq-stream-js-client';
import { ApiClient } from '../plugins/management/support/api.ts';
import { libraryClient, startStreamNode, texts } from '../plugins/stream/support.ts';
import { freePort } from '../support/broker/ports.ts';
import { RabbitNode } from '../support/broker/rabbit.ts';
import { eventually } from '../support/wait-for.ts';

const STREAM = { 'x-queue-type': 'stream' };
const PARTITIONS = ['orders-0', 'orders-1'];
const GZIP = 1;

const [httpPort, mqttPort, streamPort] = [await freePort(), await freePort(), await freePort()];
/** An address of the old broker without its stream port. */
const onlyAmqp = `127.0.0.2:${await freePort()}`;
const rabbit = await RabbitNode.start(
  {
    ...{ 'management.tcp.ip': '127.0.0.1', 'management.tcp.port': String(httpPort) },
    ...{ 'mqtt.listeners.tcp.1': `127.0.0.1:${mqttPort}`, 'stream.listeners.tcp.1': `127.0.0.1:${streamPort}` },
    'listeners.tcp.2': onlyAmqp,
    'stream.advertised_host': '127.0.0.1',
  },
  {},
  ['rabbitmq_management', 'rabbitmq_mqtt', 'rabbitmq_stream_management'],
);
after(() => rabbit.stop());
const old = new ApiClient(httpPort);
const url = `http://guest:guest@127.0.0.1:${httpPort}`;

async function startWarren(context: TestContext) {
  const started = await startStreamNode(context, { 'mqtt.listeners.tcp.1': `127.0.0.1:${await freePort()}` });
  const migrate = async (...words: readonly string[]): Promise<string> => {
    const { code, out, err } = await started.control(`migrate ${words.join(' ')}`);
    assert.equal(code, 0, out + err);
    return out;
  };
  /** The old broker lists a closed connection for a moment longer. */
  const end = async (step: string): Promise<void> => {
    await eventually([], () => old.ok('GET', '/api/connections?disable_stats=true'));
    await migrate(step);
  };
  const start = (amqp = `127.0.0.1:${rabbit.address.port}`) => migrate('start', url, '--amqp-url', `amqp://${amqp}`);
  return { ...started, ports: started.node.ports, start, end };
}

/** The test may close it earlier. */
function streamClient(context: TestContext, port: number): Promise<streams.Client> {
  return libraryClient({ after: (close) => context.after(() => close().catch(() => {})) }, port);
}

async function withChannel<T>(port: number, use: (channel: ConfirmChannel) => Promise<T>) {
  const model = await connect(`amqp://127.0.0.1:${port}`);
  return use(await model.createConfirmChannel()).finally(() => model.close());
}

/** Each message gets a chunk of its own. */
function append(port: number, exchange: string, key: string, bodies: readonly string[]): Promise<void> {
  return withChannel(port, async (channel) => {
    for (const body of bodies) {
      const properties = { persistent: true, type: 't', appId: 'a', priority: 3, userId: 'guest', headers: { n: 1 } };
      channel.publish(exchange, key, Buffer.from(body), properties);
      await channel.waitForConfirms();
    }
  });
}

/** Returns the messages of a stream up to the body `last`. */
function read(port: number, stream: string, last: string) {
  return withChannel(port, async (channel) => {
    const messages: { exchange: string; key: string; properties: object; offset: number; body: string }[] = [];
    await channel.prefetch(1000);
    await channel.consume(
      stream,
      (message) => {
        const { fields, properties, content } = message!;
        const offset = properties.headers!['x-stream-offset'];
        messages.push({ exchange: fields.exchange, key: fields.routingKey, properties, offset, body: `${content}` });
      },
      { arguments: { 'x-stream-offset': 'first' } },
    );
    await eventually(last, () => messages.at(-1)?.body);
    return messages;
  });
}

async function subscriber(context: TestContext, port: number) {
  const options = { clientId: 'sensor', clean: false, reconnectPeriod: 0, username: 'guest', password: 'guest' };
  const version = { protocolVersion: 5, properties: { sessionExpiryInterval: 3600 } } as const;
  const client = mqtt.connect(`mqtt://127.0.0.1:${port}`, { ...options, ...version });
  context.after(() => client.endAsync(true));
  const seen: string[] = [];
  client.on('message', (topic, body, { qos, properties }) => {
    seen.push(
      `${topic} ${body} ${qos} ${properties?.responseTopic ?? '-'} ${properties?.userProperties?.['a'] ?? '-'}`,
    );
  });
  const isPresent = await new Promise((resolve) => client.once('connect', (it) => resolve(it.sessionPresent)));
  return { client, seen, isPresent };
}

async function publishMqtt(port: number, ...topics: readonly string[]): Promise<void> {
  const login = { username: 'guest', password: 'guest', protocolVersion: 5 } as const;
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, login);
  const properties = { responseTopic: 're/ply', userProperties: { a: 'b' } };
  for (const topic of topics) await client.publishAsync(topic, 'm', { qos: 1, properties });
  await client.endAsync();
}

const delivered = (...topics: readonly string[]) => topics.map((it) => `${it} m 1 re/ply b`);

test('streams and sessions move, and what is added on Warren returns', async (context) => {
  const { ports, start, end, api } = await startWarren(context);
  const there = rabbit.address.port;
  await withChannel(there, async (channel) => {
    const limits = { 'x-stream-max-segment-size-bytes': 2000, 'x-max-length-bytes': 8000 };
    await channel.assertQueue('trimmed', { arguments: { ...STREAM, ...limits } });
    await channel.assertExchange('orders', 'direct', { arguments: { 'x-super-stream': true } });
    for (const [index, name] of PARTITIONS.entries()) {
      await channel.assertQueue(name, { arguments: STREAM });
      await channel.bindQueue(name, 'orders', `${index}`, { 'x-stream-partition-order': index });
    }
  });
  await append(there, '', 'trimmed', texts(80));
  await append(there, 'orders', '0', ['first']);
  await eventually(true, async () => (await read(there, 'trimmed', 'message 79'))[0]!.offset > 0);
  const before = await subscriber(context, mqttPort);
  await before.client.subscribeAsync(['room/+/heat', 'ended/#'], { qos: 1 });
  await before.client.endAsync();
  await publishMqtt(mqttPort, 'room/1/heat');

  await start();
  await end('finish');
  // Each broker applies the retention in its own steps.
  const [original, copy] = [
    await read(there, 'trimmed', 'message 79'),
    await read(ports.amqp, 'trimmed', 'message 79'),
  ];
  assert.deepEqual(copy.slice(-15), original.slice(-15));
  assert.ok(copy.at(-1)!.offset - copy.at(-15)!.offset > 14, 'the offsets have a gap');
  assert.deepEqual(await read(ports.amqp, 'orders-0', 'first'), await read(there, 'orders-0', 'first'));
  const client = await streamClient(context, ports.stream!);
  assert.deepEqual(await client.queryPartitions({ superStream: 'orders' }), PARTITIONS);
  await client.close();
  await publishMqtt(ports.mqtt!, 'room/2/heat');
  const moved = await subscriber(context, ports.mqtt!);
  assert.equal(moved.isPresent, true);
  await eventually(delivered('room/1/heat', 'room/2/heat'), () => moved.seen);

  await moved.client.unsubscribeAsync('ended/#');
  await moved.client.subscribeAsync('added', { qos: 1 });
  await moved.client.endAsync();
  await publishMqtt(ports.mqtt!, 'added');
  for (const key of ['0', '1']) await append(ports.amqp, 'orders', key, ['second', 'third']);
  await eventually([], () => api.ok('GET', '/api/connections'));
  await start();
  await end('abort');
  await append(there, 'orders', '0', ['fourth']);
  const lines = async (port: number, stream: string, last: string) =>
    (await read(port, stream, last)).map(({ offset, key, body }) => `${offset} ${key} ${body}`);
  assert.deepEqual(await lines(there, 'orders-1', 'third'), ['0 1 second', '1 1 third']);
  await publishMqtt(mqttPort, 'ended/1', 'room/3/heat');
  const returned = await subscriber(context, mqttPort);
  await eventually(delivered('added', 'room/3/heat'), () => returned.seen);
  await returned.client.endAsync();

  await start();
  await end('finish');
  assert.deepEqual(await lines(ports.amqp, 'orders-0', 'fourth'), [
    '0 0 first',
    '1 0 second',
    '2 0 third',
    '3 0 fourth',
  ]);
});

test('the messages, stored offsets and publishing ids of stream clients move', async (context) => {
  const { ports, start, end } = await startWarren(context);
  const before = await streamClient(context, streamPort);
  await before.createStream({ stream: 'events' });
  const named = await before.declarePublisher({ stream: 'events', publisherRef: 'writer' });
  await named.basicSend(7n, Buffer.from('plain'), { messageAnnotations: { 'x-a': 'b' } });
  await eventually(7n, () => named.getLastPublishingId());
  await (await before.declarePublisher({ stream: 'events' })).sendSubEntries(
    [{ content: Buffer.from('packed') }],
    GZIP,
  );
  const seen: string[] = [];
  const consume = (client: streams.Client, offset: streams.Offset) =>
    client.declareConsumer(
      { stream: 'events', offset, consumerRef: 'reader' },
      (it) => void seen.push(`${it.content}`),
    );
  const reader = await consume(before, streams.Offset.first());
  await eventually(['plain', 'packed'], () => seen);
  await reader.storeOffset(1n);
  await eventually(1n, () => reader.queryOffset().catch(() => null));
  await before.close();
  const startedAt = new Date();

  assert.doesNotMatch(await start(), /'events'/);
  await end('finish');
  const moved = await streamClient(context, ports.stream!);
  assert.equal(await (await consume(moved, streams.Offset.first())).queryOffset(), 1n);
  await eventually(['plain', 'packed'], () => seen.slice(2));
  const publisher = await moved.declarePublisher({ stream: 'events', publisherRef: 'writer' });
  assert.equal(await publisher.getLastPublishingId(), 7n);
  await consume(moved, streams.Offset.timestamp(startedAt));
  await publisher.basicSend(8n, Buffer.from('later'));
  await eventually(['later', 'later'], () => seen.slice(4));
  await moved.close();
});

test('without the stream protocol, a stream moves over AMQP with its offsets', async (context) => {
  const { ports, start, end } = await startWarren(context);
  const there = rabbit.address.port;
  await withChannel(there, (channel) =>
    channel.assertQueue('log', { arguments: { ...STREAM, 'x-stream-max-segment-size-bytes': 2000 } }),
  );
  await append(there, '', 'log', texts(40));
  // RabbitMQ cannot deliver its annotations over AMQP.
  await old.ok('DELETE', '/api/queues/%2F/events');
  assert.match(await start(onlyAmqp), /Without the old broker's stream port.*\n.*'log'/);
  await end('finish');
  assert.deepEqual(await read(ports.amqp, 'log', 'message 39'), await read(there, 'log', 'message 39'));
});
