/** The order of retained and live messages, and clients that send many SUBSCRIBE packets at once. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { generate } from 'mqtt-packet';
import type { MqttClient } from '../../../node/plugins/mqtt/connection/client.ts';
import { ReplayOrder, TOPICS_MAX } from '../../../node/plugins/mqtt/delivery/replay-order.ts';
import { PublishFlush } from '../../../node/plugins/mqtt/retained/publish-flush.ts';
import { message } from '../../broker/support/messages.ts';
import { waitFor } from '../../support/wait-for.ts';
import { RawMqttClient } from './support/client.ts';
import { startMqttNode } from './support/node.ts';
import { RETAIN, retain, retainMany } from './support/retained.ts';

async function publishValues(publisher: RawMqttClient, topic: string, from: number, to: number): Promise<void> {
  for (let value = from; value <= to; value++) await publisher.publish(topic, String(value), RETAIN);
}

/** Returns the payloads up to the first message of `lastTopic`. Those with the retain flag are marked with `r`. */
async function receiveUntil(client: RawMqttClient, lastTopic: string): Promise<string> {
  const payloads: string[] = [];
  for (let next = await client.receive(); next.topic !== lastTopic; next = await client.receive()) {
    payloads.push(`${next.retain ? 'r' : ''}${next.payload}`);
  }
  return payloads.join(' ');
}

test('the state of a subscriber never steps backwards', async (t) => {
  const { port } = await startMqttNode(t);
  const publisher = await RawMqttClient.connect(port, { protocolVersion: 5 });
  const properties = { receiveMaximum: 3, sessionExpiryInterval: 60 };
  const connect = (clientId: string) =>
    RawMqttClient.connect(port, { protocolVersion: 5, properties, clientId, clean: false });
  /** Returns a subscriber that has not acknowledged the values 1 to 3, so that 4 waits in its queue. */
  const lagging = async (name: string): Promise<RawMqttClient> => {
    await retain(publisher, { [`${name}/z`]: 'last' });
    const client = await connect(name);
    await client.subscribe(`${name}/a`, 1);
    await publishValues(publisher, `${name}/a`, 1, 4);
    return client;
  };

  await t.test('with a second subscription', async () => {
    const client = await lagging('second');
    await client.subscribe('second/#', 1);
    assert.equal(await receiveUntil(client, 'second/z'), '1 2 3 4 r4');
  });

  await t.test('in a resumed session', async () => {
    await (await lagging('resumed')).disconnect();
    const client = await connect('resumed');
    await client.subscribe('resumed/#', 1);
    assert.equal(await receiveUntil(client, 'resumed/z'), '1 2 3 4 r4');
  });

  await t.test('if a newer value overtakes the retained one, which is then left out', async () => {
    const client = await lagging('newer');
    await client.subscribe('newer/#', 0);
    await client.ping();
    await publisher.publish('newer/a', '5', RETAIN);
    const held = [await client.next('publish'), await client.next('publish'), await client.next('publish')];
    const acks = held.map(({ messageId = 0 }) => generate({ cmd: 'puback', messageId }));
    client.send(Buffer.concat(acks));
    assert.equal(await receiveUntil(client, 'newer/z'), '4 5');
  });

  await t.test('if the queue lacks the last value, which only the retained message brings', async () => {
    const client = await lagging('lacking');
    await client.unsubscribe('lacking/a');
    await publishValues(publisher, 'lacking/a', 5, 5);
    await client.subscribe('lacking/#', 1);
    assert.equal(await receiveUntil(client, 'lacking/z'), '1 2 3 4 r5');
  });
});

test('a live value supersedes another retained one, and the queues pause at the limit of remembered topics', async () => {
  const consumer = { queue: { id: 1 }, receiveReady: () => new Promise(() => {}) };
  const order = new ReplayOrder({
    deliveries: { updateFlow: () => {}, ownConsumers: () => [consumer] },
    context: { node: { broker: { clock: { monotonicMs: () => 0 } } }, retained: { flush: { ofAllNodes: () => {} } } },
  } as unknown as MqttClient);
  const [on, off] = [message('', 'a', { body: 'on' }), message('', 'a', { body: 'off' })];
  order.begin();
  void order.beforeSend(0);
  for (let i = 1; i < TOPICS_MAX; i++) order.onLive(String(i), on);
  assert.deepEqual([order.wantsLive, order.isSuperseded('1', on), order.isSuperseded('1', off)], [true, false, true]);
  for (const topic of ['last', 'beyond']) order.onLive(topic, on);
  assert.deepEqual([order.wantsLive, order.isSuperseded('beyond', off)], [false, false]);
});

test('subscribers share one round of questions, and those that come later wait for the next one', async () => {
  const asked: { readonly text: string; answer(value: null): void }[] = [];
  const nodes = [{ nodeId: 'own' }, { nodeId: 'up' }, { nodeId: 'down', isUp: false }];
  const ask = (nodeId: string, { queueIds }: { queueIds: number[] }) =>
    new Promise((answer) => asked.push({ text: `${nodeId} ${queueIds}`, answer }));
  const broker = { topology: { queuesById: new Map() } };
  const parts = { nodeId: 'own', broker, metadata: { view: { rows: () => nodes } }, questions: { ask } };
  const flush = new PublishFlush(parts as never, async () => {});
  const done: number[] = [];
  for (const ids of [[1, 2], [3], [4]]) {
    for (const id of ids) void flush.ofAllNodes([id]).then(() => done.push(id));
    await nextTurn();
  }
  assert.deepEqual([asked.length, done], [1, []]);
  asked[0]!.answer(null);
  await nextTurn();
  assert.deepEqual(
    [asked.map(({ text }) => text), done],
    [
      ['up 1,2', 'up 3,4'],
      [1, 2],
    ],
  );
});

test('1,000 SUBSCRIBE packets are answered in order, and a ping overtakes them', async (t) => {
  const { port } = await startMqttNode(t);
  const topics = await retainMany(await RawMqttClient.connect(port), 'home', 1000, 'on');
  const client = await RawMqttClient.connect(port);
  const answers = (cmd: string) => client.unread.filter((packet) => packet.cmd === cmd);
  const ids = topics.map((_, i) => i + 1);
  const subscribes = topics.map((topic, i) =>
    generate({ cmd: 'subscribe', messageId: i + 1, subscriptions: [{ topic, qos: 0 }] }),
  );
  client.send(Buffer.concat([...subscribes, generate({ cmd: 'pingreq' })]));
  await waitFor(() => answers('publish').length === 1000);
  const commands = client.unread.map(({ cmd }) => cmd);
  assert.ok(commands.slice(0, commands.indexOf('pingresp')).filter((cmd) => cmd === 'suback').length < 300);
  assert.deepEqual(
    answers('suback').map(({ messageId }) => messageId),
    ids,
  );
  assert.deepEqual(
    answers('publish').map((packet) => 'topic' in packet && packet.topic),
    topics,
  );

  client.send(
    Buffer.concat(
      topics.map((topic, i) => generate({ cmd: 'unsubscribe', messageId: i + 1, unsubscriptions: [topic] })),
    ),
  );
  await waitFor(() => answers('unsuback').length === 1000);
  assert.deepEqual(
    answers('unsuback').map(({ messageId }) => messageId),
    ids,
  );
});
