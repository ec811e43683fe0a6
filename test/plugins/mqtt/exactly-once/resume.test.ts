/** The packets that a client gets when it resumes its session in the middle of a QoS 2 exchange. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { connect } from 'amqplib';
import { eventually } from '../../../support/wait-for.ts';
import { RawMqttClient } from '../support/client.ts';
import { startMqttNode } from '../support/node.ts';

const cleanUps: (() => Promise<void>)[] = [];
const { port, amqpUrl } = await startMqttNode({ after: (cleanUp) => cleanUps.push(cleanUp) });
const model = await connect(amqpUrl);
const channel = await model.createChannel();
const publisher = await RawMqttClient.connect(port);
after(async () => {
  await model.close();
  for (const cleanUp of cleanUps) await cleanUp();
});

const resume = (clientId: string) => RawMqttClient.connect(port, { clientId, clean: false });
const countOf = async (queue: string) => (await channel.checkQueue(queue)).messageCount;

async function bind(queue: string, topic: string, queueArguments = {}): Promise<void> {
  await channel.assertQueue(queue, { arguments: queueArguments });
  await channel.bindQueue(queue, 'amq.topic', topic);
}

function sendPublish(client: RawMqttClient, topic: string, messageId = 1): void {
  client.send({ cmd: 'publish', topic, payload: 'a', qos: 2, messageId, dup: false, retain: false });
}

/** Subscribes to the topic `clientId`, and waits for a PUBLISH without answering it. */
async function startDelivery(clientId: string): Promise<{ client: RawMqttClient; messageId: number }> {
  const client = await resume(clientId);
  await client.subscribe(clientId, 2);
  await publisher.publish(clientId, 'first', { qos: 2 });
  return { client, messageId: (await client.next('publish')).messageId! };
}

test('a repeated PUBLISH is not stored again after its message was consumed, but a reused packet id is', async () => {
  await bind('repeated', 'repeated');
  const first = await resume('repeated');
  sendPublish(first, 'repeated');
  await first.next('pubrec');
  assert.ok(await channel.get('repeated', { noAck: true }));
  const second = await resume('repeated');
  for (const count of [0, 1]) {
    await second.publish('repeated', 'a', { qos: 2, messageId: 1 });
    assert.equal(await countOf('repeated'), count);
  }
});

test('a message that one queue has refused reaches only that queue when the client repeats it', async () => {
  await bind('roomy', 'refused');
  await bind('full', 'refused', { 'x-max-length': 1, 'x-overflow': 'reject-publish' });
  const first = await resume('refused');
  await first.publish('refused', 'filler', { qos: 2 });
  sendPublish(first, 'refused');
  await first.closed();
  await channel.purgeQueue('full');
  await (await resume('refused')).publish('refused', 'a', { qos: 2, messageId: 1 });
  assert.deepEqual([await countOf('roomy'), await countOf('full')], [2, 1]);
});

test('a clean start forgets unfinished publishes', async () => {
  await bind('cleaned', 'cleaned');
  const first = await resume('cleaned');
  sendPublish(first, 'cleaned');
  await first.next('pubrec');
  await (await RawMqttClient.connect(port, { clientId: 'cleaned' })).disconnect();
  await (await resume('cleaned')).publish('cleaned', 'b', { qos: 2, messageId: 1 });
  assert.equal(await countOf('cleaned'), 2);
});

test('a client may repeat thousands of publishes', async () => {
  await bind('many', 'many');
  for (let connections = 0; connections < 2; connections++) {
    const client = await resume('many');
    for (let messageId = 1; messageId <= 12_000; messageId++) sendPublish(client, 'many', messageId);
    await client.next('pubrec', 12_000);
  }
  assert.equal(await countOf('many'), 12_000);
});

test('an unanswered PUBLISH comes again with its packet id', async () => {
  const { messageId } = await startDelivery('unanswered');
  const again = await (await resume('unanswered')).receive();
  assert.deepEqual([again.messageId, again.dup, String(again.payload)], [messageId, true, 'first']);
});

test('an unanswered PUBREL comes again, and its message does not', async () => {
  const { client, messageId } = await startDelivery('released');
  client.send({ cmd: 'pubrec', messageId });
  await client.next('pubrel', messageId);
  const second = await resume('released');
  await second.next('pubrel', messageId);
  await publisher.publish('released', 'second', { qos: 2 });
  assert.equal(String((await second.receive()).payload), 'second');
});

test('a delivery keeps QoS 2 and its packet id after UNSUBSCRIBE and a reconnect', async () => {
  const { client, messageId } = await startDelivery('unsubscribed');
  await client.unsubscribe('unsubscribed');
  const again = await (await resume('unsubscribed')).receive();
  assert.deepEqual([again.messageId, again.qos, again.dup], [messageId, 2, true]);
});

test('the packet id of a message that was purged is released before the next message', async () => {
  const { client, messageId } = await startDelivery('purged');
  await client.disconnect();
  await eventually({ messageCount: 1 }, () => channel.purgeQueue('mqtt-subscription-purgedqos1'));
  await publisher.publish('purged', 'second', { qos: 2 });
  const second = await resume('purged');
  await second.next('publish');
  assert.deepEqual(
    second.unread.map((packet) => [packet.cmd, packet.messageId]),
    [['pubrel', messageId]],
  );
});

test('a client whose id is longer than the name of a queue can publish with QoS 2', async () => {
  await bind('long', 'long');
  await (await resume('x'.repeat(65_000))).publish('long', 'a', { qos: 2 });
  assert.equal(await countOf('long'), 1);
});
