/** Messages between rhea and the clients of other protocols, and through the features that copy a message. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import amqplib from 'amqplib';
import mqtt, { type IPublishPacket } from 'mqtt';
import rhea from 'rhea';
import { type StartNodeOptions, startNode } from '../../../../node/index.ts';
import { lookUp, typed } from '../../../../proto/amqp10/values.ts';
import { RawStompClient } from '../../../support/stomp/client.ts';
import { NEEDS_STOMP } from '../../../support/stomp/presence.ts';
import { temporaryFolder } from '../../../support/temporary-folder.ts';
import { payloadClient } from './client.ts';
import { annotations, DURABLE, data, hex, join, LARGE_BODY, section, symbolMap, text } from './payloads.ts';

const { encode, decode, data_section } = rhea.message;

async function start(context: TestContext, options: StartNodeOptions = {}) {
  const node = await startNode(options);
  context.after(() => node.stop());
  const connection = await amqplib.connect(`amqp://127.0.0.1:${node.ports.amqp}`, { noDelay: true });
  connection.on('error', () => {}); // the node stops first
  const channel = await connection.createChannel();
  await channel.assertQueue('q');
  return { node, channel, client: await payloadClient(context, node.ports.amqp) };
}

test('the bare message survives a restart and dead-lettering', async (context) => {
  const dataDir = temporaryFolder('amqp10');
  const before = await start(context, { dataDir });
  await before.channel.assertQueue('work', { deadLetterExchange: '', deadLetterRoutingKey: 'q' });
  await before.client.sendSamples(
    '/queues/work',
    annotations({ 'x-own': typed('ulong', 1n), 'x-cc': typed('list', [text('cc')]) }),
  );
  await before.node.stop();
  const { client } = await start(context, { dataDir });
  await client.expectSamples('work', 'reject');
  const { 'x-opt-deaths': deaths, ...others } = await client.expectSamples('q');
  assert.deepEqual(
    [others['x-own'], others['x-cc'], others['x-first-death-queue']],
    [typed('ulong', 1n), undefined, text('work')],
  );
  assert.ok(deaths?.type === 'array' && deaths.value[0]?.type === 'map');
  const time = lookUp(deaths.value[0].value, 'first-time');
  assert.equal(time?.type, 'timestamp');
  const death = {
    queue: text('work'),
    reason: typed('symbol', 'rejected'),
    count: typed('ulong', 1n),
    'first-time': time,
    'last-time': time,
    exchange: text(''),
    'routing-keys': typed('array', [text('work'), text('cc')]),
  };
  assert.deepEqual(deaths.value, [symbolMap(death)]);
});

test('the bare message survives a delayed exchange', async (context) => {
  const { channel, client } = await start(context, { plugins: ['rabbitmq_delayed_message_exchange'] });
  await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } });
  await channel.bindQueue('q', 'later', '');
  await client.sendSamples('/exchanges/later', annotations({ 'x-delay': typed('int', 1) }));
  assert.deepEqual((await client.expectSamples('q'))['x-delay'], typed('int', -1));
});

test('a message keeps its meaning from rhea through a headers exchange to amqplib, and back', async (context) => {
  const { channel, client } = await start(context);
  await channel.bindQueue('q', 'amq.headers', '', { tenant: 'a' });
  const fields = {
    durable: true,
    message_id: 'm',
    reply_to: '/queues/r',
    application_properties: { tenant: 'a', n: 1 },
  };
  for (const [body, content, type] of [
    [data_section(hex('61')), hex('61'), undefined],
    ['a', hex('005377 a101 61'), 'amqp-1.0'],
  ]) {
    await client.send('/exchanges/amq.headers', encode({ ...fields, body }));
    const got = await channel.get('q', { noAck: true });
    assert.ok(got !== false);
    const { headers, replyTo } = got.properties;
    assert.deepEqual([got.content, got.properties.type, replyTo, headers], [content, type, 'r', { tenant: 'a', n: 1 }]);
    channel.sendToQueue('q', got.content, got.properties);
    const back = { ...decode((await client.receive('q'))[0]!) };
    assert.deepEqual(back, { ...back, ...fields, body });
  }
});

test('rhea and MQTT.js exchange messages', async (context) => {
  const { node, channel, client } = await start(context, { mqtt: true });
  const device = await mqtt.connectAsync(`mqtt://127.0.0.1:${node.ports.mqtt}`, {
    protocolVersion: 5,
    reconnectPeriod: 0,
  });
  await device.subscribeAsync('down', { qos: 1 });
  const relay = async (payload: Buffer) => {
    const next = new Promise<IPublishPacket>((resolve) =>
      device.once('message', (_topic, _body, packet) => resolve(packet)),
    );
    await client.send('/exchanges/amq.topic/down', payload);
    return next;
  };
  await channel.bindQueue('q', 'amq.topic', 'up');
  const userProperties = Object.assign(Object.create(null), { a: '1', 'x-b': '2' });
  const properties = { contentType: 'a/b', responseTopic: 'r/t x', correlationData: hex('ff00'), userProperties };
  await device.publishAsync('up', 'a', { qos: 1, properties });
  const [up] = await client.receive('q');
  const fields = { ...decode(up!) };
  assert.deepEqual(fields, {
    ...fields,
    reply_to: '/exchanges/amq.topic/r.t%20x',
    correlation_id: hex('ff00'),
    application_properties: { a: '1' },
  });
  const back = await relay(up!);
  assert.deepEqual([back.qos, back.payload, back.properties], [1, hex('61'), properties]);

  const sequence = hex('005376 45');
  for (const [body, payload, expected] of [
    [section('amqp-value', text('a')), hex('61'), { payloadFormatIndicator: true }],
    [section('amqp-value', typed('binary', LARGE_BODY)), LARGE_BODY, undefined],
    [join(data('a'), data('b')), hex('6162'), undefined],
    [sequence, sequence, { contentType: 'message/vnd.rabbitmq.amqp' }],
  ] as const) {
    const packet = await relay(join(DURABLE, body));
    assert.deepEqual([packet.payload, packet.properties], [payload, expected]);
  }
  await device.endAsync();
});

test('rhea and a STOMP client exchange messages', NEEDS_STOMP, async (context) => {
  const { node, client } = await start(context, { stomp: true });
  const stomp = await RawStompClient.connect(node.ports.stomp!);
  const sent = { 'content-type': 'a/b', 'correlation-id': 'c', tenant: 'a' };
  stomp.send('SEND', { destination: '/amq/queue/q', ...sent }, 'body');
  const [payload] = await client.receive('q');
  assert.deepEqual(decode(payload!)['application_properties'], { tenant: 'a' });
  await stomp.request('SUBSCRIBE', { destination: '/topic/t', id: 0 });
  await client.send('/exchanges/amq.topic/t', payload!);
  const { headers, body } = await stomp.next('MESSAGE');
  assert.deepEqual([{ ...headers }, String(body)], [{ ...headers, ...sent }, 'body']);
  await client.send('/exchanges/amq.topic/t', join(data('a'), data('b')));
  const joined = await stomp.next('MESSAGE');
  assert.deepEqual([{ ...joined.headers }['type'], String(joined.body)], [undefined, 'ab']);
});
