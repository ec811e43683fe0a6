/**
 * Goal: a disk alarm stops only the large queues, whoever sends to them, and the work that frees the disk goes on.
 *
 * Method: a real node, whose monitor reads a free space that the test sets. The queue `large` has a backlog.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type TestContext, test as untimedTest } from 'node:test';
import { connect } from 'amqplib';
import { connectAsync } from 'mqtt';
import rhea from 'rhea';
import type { DiskReader } from '../../node/alarms/disk-monitor.ts';
import type { ConnectionStatus } from '../../node/broker/front-end/front-end.ts';
import { startNode } from '../../node/index.ts';
import type { Operable } from '../../node/wiring/node-options.ts';
import { messagesPath } from '../plugins/management/messages/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { LOCAL } from '../plugins/shovel/support.ts';
import { message, publishFrame, RawStreamClient } from '../plugins/stream/raw-client.ts';
import { connect as rawConnect } from '../support/raw-client/connect.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { openWebSocket } from '../support/stomp/websocket.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

const KIB = 1024;
const LIMIT = 400 * KIB;
/** Free bytes. With `SHARED`, a small queue has a room of about 45 KiB. */
const [PLENTY, SHARED, NONE] = [1000 * LIMIT, 390 * KIB, 100 * KIB];
const BACKLOG_COUNT = 50;
const BODY = Buffer.alloc(4 * KIB);
const PERSISTENT = { persistent: true };

/** Most faults here show as a wait without an end. */
const test = (name: string, run: (t: TestContext) => Promise<void>) => untimedTest(name, { timeout: 40_000 }, run);

async function setUp(t: TestContext, dataDir = temporaryFolder('disk-alarm')) {
  const found: Operable[] = [];
  const node = await startNode({
    dataDir,
    plugins: ['rabbitmq_shovel', 'rabbitmq_delayed_message_exchange'],
    config: {
      'disk_free_limit.absolute': String(LIMIT),
      'stomp.listeners.tcp.default': '0',
      'web_stomp.tcp.port': '0',
      'mqtt.listeners.tcp.default': '0',
      'stream.listeners.tcp.default': '0',
      'management.tcp.port': '0',
    },
    testing: { onOperable: (operable) => void found.push(operable) },
  });
  t.after(() => node.stop());
  const { parts, admin } = found[0]!;
  const monitor = parts.alarms.disk!;
  const { reader } = monitor as unknown as { reader: DiskReader };
  const setFree = async (bytes: number, limit = LIMIT): Promise<void> => {
    reader.freeBytes = async () => bytes;
    await eventually(bytes, () => monitor.setLimit(limit).then(() => monitor.status().freeBytes));
  };
  const open = async () => {
    const model = await connect(`amqp://127.0.0.1:${node.ports.amqp}`);
    model.on('error', () => {}); // expected when the node stops
    return model;
  };
  const channel = await (await open()).createConfirmChannel();
  await channel.assertQueue('large');
  await channel.assertQueue('small');
  for (let i = 0; i < BACKLOG_COUNT; i++) channel.sendToQueue('large', BODY, PERSISTENT);
  await channel.waitForConfirms();
  /** Counts ready and unacknowledged messages, after the queue has got all input so far. */
  const count = async (name: string): Promise<number> => {
    await channel.checkQueue(name);
    const { ready, unsettled } = parts.broker.topology.vhosts.get('/')!.queues.get(name)!.queue.status();
    return ready + unsettled;
  };
  /** Starts a consumer of the small queue. The result counts its messages. */
  const drainSmall = async () => {
    let received = 0;
    await (await (await open()).createChannel()).consume('small', () => received++, { noAck: true });
    return () => received;
  };
  /** Raises no alarm. */
  const hideSpareMemory = () => void Object.defineProperty(parts.alarms.memory, 'roomBytes', { value: 0 });
  return { hideSpareMemory, node, broker: parts.broker, admin, channel, open, setFree, count, drainSmall };
}

for (const [freeBytes, queue] of [
  [SHARED, 'large'],
  [NONE, 'small'],
] as const) {
  test(`with ${freeBytes} of ${LIMIT} bytes free, the publisher of the ${queue} queue is blocked`, async (t) => {
    const { channel, open, setFree } = await setUp(t);
    await setFree(freeBytes);
    const model = await open();
    const blocked = await model.createConfirmChannel();
    blocked.sendToQueue(queue, BODY, PERSISTENT);
    assert.deepEqual(await once(model, 'blocked'), ['low on disk']);
    if (freeBytes === SHARED) channel.sendToQueue('small', BODY, PERSISTENT);
    await channel.waitForConfirms();
    await Promise.all([once(model, 'unblocked'), blocked.waitForConfirms(), setFree(PLENTY)]);
  });
}

test('without an alarm, a message waits until it fits, and explain names its queue', async (t) => {
  const { admin, channel, open, setFree, count } = await setUp(t);
  await setFree(LIMIT + 500 * KIB);
  const model = await open();
  const blocked = await model.createConfirmChannel();
  blocked.sendToQueue('small', Buffer.alloc(600 * KIB), PERSISTENT);
  await once(model, 'blocked');
  channel.sendToQueue('large', Buffer.alloc(100 * KIB), PERSISTENT);
  await channel.waitForConfirms();
  assert.equal(await count('small'), 0);
  const explain = await admin.explain();
  const explained = async () => {
    const all = [explain.cluster(null), explain.queue('/', 'small', null), explain.queue('/', 'large', null)];
    return (await Promise.all(all)).map(({ findings }) => findings.some(({ code }) => code === 'no-disk-room'));
  };
  await eventually([true, true, false], explained);
  await Promise.all([blocked.waitForConfirms(), setFree(PLENTY)]);
  await eventually([false, false, false], explained);
});

for (const freeBytes of [SHARED, NONE]) {
  test(`with ${freeBytes} bytes free, acknowledgements pass blocked publishes with confirms`, async (t) => {
    const { open, setFree, count } = await setUp(t);
    await setFree(freeBytes);
    const channel = await (await open()).createConfirmChannel();
    await channel.prefetch(1);
    let left = BACKLOG_COUNT;
    await channel.consume('large', (job) => {
      if (left-- > BACKLOG_COUNT - 5) for (let i = 0; i < 2; i++) channel.sendToQueue('large', BODY, PERSISTENT);
      if (left >= BACKLOG_COUNT - 5) channel.ack(job!);
    });
    await eventually(BACKLOG_COUNT - 5, () => count('large'));
    await Promise.all([channel.waitForConfirms(), setFree(PLENTY)]);
    assert.equal(await count('large'), BACKLOG_COUNT + 5);
  });
}

test('an acknowledgement waits behind a blocked publish without a confirm', async (t) => {
  const { node, open, setFree, count, channel: other } = await setUp(t);
  for (let i = 0; i < 2; i++) other.sendToQueue('small', BODY, PERSISTENT);
  await other.waitForConfirms();
  await setFree(SHARED);
  const model = await open();
  const channel = await model.createChannel();
  const job = await channel.get('small');
  assert.ok(job);
  channel.sendToQueue('large', BODY, PERSISTENT);
  channel.ack(job);
  await once(model, 'blocked');
  const stomp = await RawStompClient.connect(node.ports.stomp!);
  t.after(() => stomp.destroy());
  await stomp.request('SUBSCRIBE', { destination: '/amq/queue/small', id: 's', ack: 'client' });
  const { headers } = await stomp.next('MESSAGE');
  stomp.send('SEND', { destination: '/amq/queue/large' }, 'result');
  stomp.send('ACK', { id: headers['ack']! });
  await setFree(SHARED + 1);
  assert.equal(await count('small'), 2);
  await setFree(PLENTY);
  await eventually([0, BACKLOG_COUNT + 2], async () => [await count('small'), await count('large')]);
});

test('an acknowledgement also waits if such a publish was blocked before its connection got the job', async (t) => {
  const { node, setFree, count, channel: other } = await setUp(t);
  other.sendToQueue('small', BODY, PERSISTENT);
  await other.waitForConfirms();
  await setFree(SHARED);
  const connection = await rawConnect({ host: '127.0.0.1', port: node.ports.amqp });
  t.after(() => connection.destroy());
  const channel = await connection.openChannel();
  channel.publish({ routingKey: 'large', body: BODY });
  await connection.expect(0, 'connection.blocked');
  assert.ok(await channel.get('small'));
  channel.publish({ routingKey: 'large', body: BODY });
  channel.ack(1);
  await setFree(SHARED + 1);
  assert.equal(await count('small'), 1);
  await setFree(PLENTY);
  await eventually([0, BACKLOG_COUNT + 2], async () => [await count('small'), await count('large')]);
});

for (const freeBytes of [SHARED, NONE]) {
  test(`with ${freeBytes} bytes free, a stop stores the message of a publisher that has closed`, async (t) => {
    const dataDir = temporaryFolder('disk-alarm');
    const { node, open, setFree, count } = await setUp(t, dataDir);
    await setFree(freeBytes);
    const model = await open();
    const channel = await model.createChannel();
    channel.sendToQueue('large', BODY, PERSISTENT);
    await channel.close();
    await model.close();
    assert.equal(await count('large'), BACKLOG_COUNT);
    await node.stop();
    assert.equal(await (await setUp(t, dataDir)).count('large'), 2 * BACKLOG_COUNT + 1);
  });
}

test('a transaction needs room only for the copies that it has', async (t) => {
  const { node, channel: other, setFree } = await setUp(t);
  for (let i = 0; i < 10; i++) await other.bindQueue((await other.assertQueue(`copy-${i}`)).queue, 'amq.fanout', '');
  await setFree(LIMIT + 500 * KIB);
  const connection = await rawConnect({ host: '127.0.0.1', port: node.ports.amqp });
  t.after(() => connection.destroy());
  const channel = await connection.openChannel();
  await channel.call('tx.select');
  channel.publish({ routingKey: 'small', body: Buffer.alloc(100 * KIB) });
  channel.publish({ exchange: 'amq.fanout', routingKey: '', body: BODY });
  await channel.call('tx.commit');
  for (let i = 0; i < 20; i++)
    channel.publish({ exchange: 'amq.fanout', routingKey: '', body: BODY, properties: { deliveryMode: 2 } });
  const committed = channel.call('tx.commit');
  await connection.expect(0, 'connection.blocked');
  await Promise.all([committed, setFree(PLENTY)]);
});

for (const [name, deliveryMode, size] of [
  ['transient messages', 1, 20 * KIB],
  ['a second copy of a large body', 2, 100 * KIB],
] as const) {
  test(`a transaction needs no room for ${name}`, async (t) => {
    if (deliveryMode === 2 && process.platform !== 'linux') return t.skip('only Linux has shared pieces');
    const { node, channel: other, setFree } = await setUp(t);
    for (let i = 0; i < 20; i++) await other.bindQueue((await other.assertQueue(`copy-${i}`)).queue, 'amq.fanout', '');
    await setFree(LIMIT + 500 * KIB);
    const connection = await rawConnect({ host: '127.0.0.1', port: node.ports.amqp });
    t.after(() => connection.destroy());
    const channel = await connection.openChannel();
    await channel.call('tx.select');
    const publish = { exchange: 'amq.fanout', routingKey: '', body: Buffer.alloc(size), properties: { deliveryMode } };
    for (let i = 0; i < 3; i++) channel.publish(publish);
    await channel.call('tx.commit');
  });
}

type World = Awaited<ReturnType<typeof setUp>>;
/** Sends a message on a new connection, and resolves when it is confirmed. */
type Send = (t: TestContext, world: World, queue: string, body: Buffer) => Promise<unknown>;

const amqpSender =
  (addressOf: (queue: string) => [exchange: string, key: string, headers: object]): Send =>
  async (_t, { open }, queue, body) => {
    const [exchange, key, headers] = addressOf(queue);
    const model = await open();
    const channel = await model.createConfirmChannel();
    channel.publish(exchange, key, body, { headers });
    if (queue === 'large') assert.deepEqual(await once(model, 'blocked'), ['low on disk']);
    await channel.waitForConfirms();
  };

const amqp10Sender =
  (isAnonymous: boolean): Send =>
  async (t, { node }, queue, body) => {
    const login = { host: '127.0.0.1', port: node.ports.amqp, username: 'guest', password: 'guest', reconnect: false };
    const connection = rhea.create_container().connect(login);
    connection.on('disconnected', () => {}).on('connection_error', () => {}); // expected when the node stops
    t.after(() => connection.close());
    const sender = connection.open_sender(isAnonymous ? { target: {} as never } : `/queues/${queue}`);
    await once(sender, 'sendable');
    sender.send({ to: `/queues/${queue}`, body: rhea.message.data_section(body) });
    await once(sender, 'accepted');
  };

const SENDERS = {
  'AMQP 0-9-1': amqpSender((queue) => ['', queue, { status: 'SUCCESS' }]),
  'AMQP 0-9-1 with CC': amqpSender((queue) => ['', 'nowhere', { CC: [queue] }]),
  'AMQP 0-9-1 with a headers exchange': amqpSender((queue) => ['amq.headers', '', { queue }]),
  'AMQP 1.0': amqp10Sender(false),
  async STOMP(t, { node }, queue, body) {
    const stomp = await RawStompClient.connect(node.ports.stomp!);
    t.after(() => stomp.destroy());
    await stomp.request('SEND', { destination: `/amq/queue/${queue}` }, body);
  },
  async MQTT(t, { node }, queue, body) {
    const client = await connectAsync(`mqtt://guest:guest@127.0.0.1:${node.ports.mqtt}`, { reconnectPeriod: 0 });
    t.after(() => client.endAsync(true));
    await client.publishAsync(queue, body, { qos: 1 });
  },
} satisfies Record<string, Send>;

const LARGE_BODY = Buffer.alloc(1024 * KIB, 'x');

/** Blocks the large queue, and sends it more messages than may wait. The small queue has room for such a message. */
async function fillWaitingMemory(t: TestContext, world: World, send: Send, count: number) {
  const { broker, channel, setFree } = world;
  for (const queue of ['small', 'large']) {
    await channel.bindQueue(queue, 'amq.topic', queue);
    await channel.bindQueue(queue, 'amq.headers', '', { queue });
  }
  for (let i = 0; i < 20; i++) channel.sendToQueue('large', LARGE_BODY, PERSISTENT);
  await channel.waitForConfirms();
  Object.assign(broker.waitingMemory, { bytesMax: LARGE_BODY.length / 2 });
  await setFree(100 * SHARED, 100 * LIMIT);
  const isBlocked = ({ state, heldBy }: ConnectionStatus) => state === 'blocked' && heldBy !== null;
  const held = () => [...broker.connections.all()].map((it) => it.status()).filter(isBlocked).length;
  const confirms: Promise<unknown>[] = [];
  for (let i = 1; i <= count; i++) {
    confirms.push(send(t, world, 'large', LARGE_BODY));
    await eventually(i, async () => held());
  }
  return () => Promise.all([...confirms, setFree(PLENTY)]);
}

for (const [protocol, send, isTraced] of [
  ...Object.entries<Send>(SENDERS),
  ['MQTT in a traced vhost', SENDERS.MQTT, true] as const,
]) {
  test(`while blocked messages fill their memory, ${protocol} reads only large bodies for other queues`, async (t) => {
    const world = await setUp(t);
    const { broker, count, hideSpareMemory } = world;
    if (isTraced) await new ApiClient(world.node.ports.management!).ok('PUT', '/api/vhosts/%2F', { tracing: true });
    hideSpareMemory();
    const endAlarm = await fillWaitingMemory(t, world, send, 6);
    assert.ok(broker.waitingMemory.usedBytes + broker.clientMemory.bytes < 3 * LARGE_BODY.length);
    await send(t, world, 'small', LARGE_BODY);
    world.channel.sendToQueue('nowhere', LARGE_BODY);
    await world.channel.waitForConfirms();
    await endAlarm();
    assert.deepEqual([await count('small'), await count('large')], [1, BACKLOG_COUNT + 20 + 6]);
  });
}

test('while blocked messages fill their memory, a stream with room gets a large message', async (t) => {
  const world = await setUp(t);
  const client = await RawStreamClient.connect(world.node.ports.stream!);
  t.after(() => client.socket.destroy());
  await client.createWithPublisher('results', 7);
  world.hideSpareMemory();
  const endAlarm = await fillWaitingMemory(t, world, SENDERS.STOMP, 2);
  client.socket.write(publishFrame(7, 1, [message(LARGE_BODY.subarray(0, 900 * KIB))]));
  await client.confirms(1);
  await endAlarm();
});

test('while blocked messages fill their memory, a body with unknown queues uses the spare memory', async (t) => {
  const world = await setUp(t);
  const endAlarm = await fillWaitingMemory(t, world, SENDERS.STOMP, 2);
  await amqp10Sender(true)(t, world, 'small', LARGE_BODY);
  await endAlarm();
});

/** The node reads the WebSocket message in two parts. */
const webStompSender: Send = async (t, { node }, queue, body) => {
  const { webSocket, stream } = await openWebSocket(`ws://127.0.0.1:${node.ports.webStomp}/ws`);
  const stomp = await RawStompClient.connect(stream);
  t.after(() => stomp.destroy());
  webSocket.send(`SEND\ndestination:/amq/queue/${queue}\nreceipt:1\n\n${body}`, { fin: false });
  webSocket.ping();
  await once(webSocket, 'pong');
  webSocket.send('\0');
  await stomp.next('RECEIPT');
};

for (const [name, send] of [
  ['a WebSocket', webStompSender],
  ['an anonymous link', amqp10Sender(true)],
] as const) {
  test(`without spare memory, ${name} is blocked by a large message, and passes on a small one`, async (t) => {
    const world = await setUp(t);
    world.hideSpareMemory();
    const endAlarm = await fillWaitingMemory(t, world, send, 4);
    await send(t, world, 'small', LARGE_BODY.subarray(0, 31 * KIB));
    await endAlarm();
    assert.deepEqual([await world.count('small'), await world.count('large')], [1, BACKLOG_COUNT + 20 + 4]);
  });
}

test('a transaction waits as a whole', async (t) => {
  const { node, setFree, count } = await setUp(t);
  await setFree(SHARED);
  const connection = await rawConnect({ host: '127.0.0.1', port: node.ports.amqp });
  t.after(() => connection.destroy());
  const channel = await connection.openChannel();
  await channel.call('tx.select');
  for (const routingKey of ['small', 'large']) channel.publish({ routingKey, body: BODY });
  const committed = channel.call('tx.commit');
  await connection.expect(0, 'connection.blocked');
  assert.equal(await count('small'), 0);
  await Promise.all([committed, setFree(PLENTY)]);
  assert.deepEqual([await count('small'), await count('large')], [1, BACKLOG_COUNT + 1]);
});

test('dead letters wait for a large queue, and reach it when it has shrunk', async (t) => {
  const { channel, setFree, count } = await setUp(t);
  await channel.assertQueue('source', { messageTtl: 0, deadLetterExchange: '', deadLetterRoutingKey: 'large' });
  await setFree(SHARED);
  for (let i = 0; i < 3; i++) channel.sendToQueue('source', BODY, PERSISTENT);
  await channel.waitForConfirms();
  assert.deepEqual([await count('source'), await count('large')], [3, BACKLOG_COUNT]);
  await channel.purgeQueue('large');
  await setFree(SHARED);
  await eventually([0, 3], async () => [await count('source'), await count('large')]);
});

test('a delayed exchange moves its backlog through its stages, and releases it to a small queue', async (t) => {
  const { channel, setFree, drainSmall } = await setUp(t);
  await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } });
  await channel.bindQueue('small', 'later', '');
  for (let i = 0; i < BACKLOG_COUNT; i++) channel.publish('later', '', BODY, { headers: { 'x-delay': 2600 } });
  await channel.waitForConfirms();
  await setFree(SHARED);
  await eventually(BACKLOG_COUNT, await drainSmall());
});

for (const [name, method, path, body] of [
  ['a move', 'POST', `${messagesPath('large')}/move`, { target: { queue: 'small' } }],
  [
    'a shovel',
    'PUT',
    '/api/parameters/shovel/%2F/s',
    { value: { ...LOCAL, 'src-queue': 'large', 'dest-queue': 'small' } },
  ],
] as const) {
  test(`${name} drains the large queue`, async (t) => {
    const { node, setFree, drainSmall } = await setUp(t);
    await setFree(SHARED);
    const received = await drainSmall();
    await new ApiClient(node.ports.management!).ok(method, path, body);
    await eventually(BACKLOG_COUNT, received);
  });
}
