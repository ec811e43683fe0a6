/** The client library MQTT.js: every protocol version over TCP and WebSocket, and the features of MQTT 5. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { connectAsync, type IClientOptions, type IPublishPacket } from 'mqtt';
import { startMqttNode } from '../../plugins/mqtt/support/node.ts';
import { Inbox } from '../../support/raw-client/inbox.ts';
import { WAIT_MS_MAX, waitFor } from '../../support/wait-for.ts';

const node = await startMqttNode({ after });
const urls = { TCP: node.mqttUrl, WebSocket: node.webSocketUrl };

async function connect(context: TestContext, url: string, options: IClientOptions = {}) {
  const client = await connectAsync(url, { protocolVersion: 5, reconnectPeriod: 0, ...options });
  context.after(() => client.endAsync(true));
  const inbox = new Inbox<IPublishPacket>();
  client.on('message', (topic, _payload, packet) => inbox.put({ ...packet, topic }));
  return Object.assign(client, { inbox, receive: () => inbox.take('a message', WAIT_MS_MAX) });
}

for (const [transport, url] of Object.entries(urls)) {
  for (const protocolVersion of [3, 4, 5] as const) {
    test(`${transport}, protocol level ${protocolVersion}: a burst arrives in order with each QoS`, async (t) => {
      const client = await connect(t, url, { protocolVersion, protocolId: protocolVersion === 3 ? 'MQIsdp' : 'MQTT' });
      await client.subscribeAsync('burst/+', { qos: 2 });
      const bodies = Array.from({ length: 30 }, (_, index) => String(index).repeat(100 * index));
      for (const qos of [0, 1, 2] as const) {
        await Promise.all(bodies.map((body) => client.publishAsync('burst/a', body, { qos })));
        for (const body of bodies) {
          const message = await client.receive();
          assert.deepEqual([message.topic, message.qos, String(message.payload)], ['burst/a', qos, body]);
        }
      }
    });
  }
}

test('a request from WebSocket reaches a TCP client with its properties', async (t) => {
  const [requester, responder] = [await connect(t, urls.WebSocket), await connect(t, urls.TCP)];
  await responder.subscribeAsync('requests', { qos: 1, properties: { subscriptionIdentifier: 300 } });
  const properties = {
    responseTopic: 'answers/v1.0',
    correlationData: Buffer.of(0, 255, 128),
    contentType: 'text/plain',
    payloadFormatIndicator: true,
    userProperties: { unit: 'K', tag: ['b', 'a'] },
  };
  await requester.publishAsync('requests', 'temperature', { qos: 1, properties });
  const received = (await responder.receive()).properties;
  assert.deepEqual(
    { ...received, userProperties: { ...received?.userProperties } },
    { ...properties, subscriptionIdentifier: 300 },
  );
});

test('topics stay correct when both sides use aliases', async (t) => {
  const client = await connect(t, urls.TCP, { autoAssignTopicAlias: true, properties: { topicAliasMaximum: 2 } });
  await client.subscribeAsync('alias/#');
  for (const level of 'aabacdcab') {
    await client.publishAsync(`alias/${level}`, '');
    assert.equal((await client.receive()).topic, `alias/${level}`);
  }
});

test('each message of a shared subscription reaches one member', async (t) => {
  const [first, second] = [await connect(t, urls.TCP), await connect(t, urls.WebSocket)];
  for (const member of [first, second]) await member.subscribeAsync('$share/workers/jobs', { qos: 1 });
  const jobs = [...'abcdefghij'];
  for (const job of jobs) await first.publishAsync('jobs', job, { qos: 1 });
  await waitFor(() => first.inbox.size + second.inbox.size >= jobs.length);
  const received: string[] = [];
  for (const member of [first, second]) {
    assert.notEqual(member.inbox.size, 0);
    while (member.inbox.size > 0) received.push(String((await member.receive()).payload));
  }
  assert.deepEqual(received.sort(), jobs);
});

test('a subscription with No Local gets only the messages of other clients', async (t) => {
  const [own, other] = [await connect(t, urls.TCP), await connect(t, urls.TCP)];
  await own.subscribeAsync('chat', { qos: 1, nl: true });
  await own.publishAsync('chat', 'own', { qos: 1 });
  await other.publishAsync('chat', 'other', { qos: 1 });
  assert.equal(String((await own.receive()).payload), 'other');
});

test('a wrong password is reported with the code of the protocol version', async (t) => {
  const login = { username: 'guest', password: 'wrong' };
  await assert.rejects(connect(t, urls.WebSocket, login), { code: 0x86 });
  await assert.rejects(connect(t, urls.WebSocket, { ...login, protocolVersion: 4 }), { code: 4 });
});
