/** Between MQTT clients, a dot is an ordinary character. AMQP clients and permissions see the keys of RabbitMQ. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import type { Qos } from '../../../proto/mqtt/packets.ts';
import type { RawMqttClient } from './support/client.ts';
import { startMqttNode } from './support/node.ts';
import { connect5, persistent, publishAll, subscriberOf, userWith, willOf } from './support/sessions.ts';

const { api, port } = await startMqttNode({ after }, { config: { 'mqtt.sparkplug': true } });

const TOPICS = ['z/Lamp 1.5m', 'z/Lamp 1/5m', 'z/plain', 'z.plain', 'z/a.b/c.d', 'z/..', 'spBv1.0/g/n.1'];
const EXPECTED = {
  'z/+': ['z/..', 'z/Lamp 1.5m', 'z/plain'],
  'z/*': ['z/..', 'z/Lamp 1.5m', 'z/plain'],
  'z/plain': ['z/plain'],
  'z.plain': ['z.plain'],
  'z/Lamp 1.5m': ['z/Lamp 1.5m'],
  'z/+/+': ['z/Lamp 1/5m', 'z/a.b/c.d'],
  '+/a.b/+': ['z/a.b/c.d'],
  'z/a/#': [],
  '+': ['z.plain'],
  'spBv1.0/+/+': ['spBv1.0/g/n.1'],
};

/** Returns the messages before the next one with the topic `$end`, as texts in alphabetical order. */
async function receiveAll(client: RawMqttClient, isDetailed = false): Promise<string[]> {
  const found: string[] = [];
  for (let packet = await client.receive(); packet.topic !== '$end'; packet = await client.receive()) {
    const ids = [packet.properties?.subscriptionIdentifier ?? []].flat().sort();
    found.push(isDetailed ? `${packet.topic} qos ${packet.qos} ids ${ids}` : packet.topic);
  }
  return found.sort();
}

/** Publishes as an AMQP client, or as an older node does for a topic with a dot. */
function publishByKey(routing_key: string, headers = {}): Promise<unknown> {
  const message = { routing_key, properties: { delivery_mode: 2, headers }, payload: 'x', payload_encoding: 'string' };
  return api.ok('POST', '/api/exchanges/%2F/amq.topic/publish', message);
}

for (const [filter, expected] of Object.entries(EXPECTED)) {
  test(`${filter} gets ${JSON.stringify(expected)}: live with every QoS, retained, and while offline`, async () => {
    const publisher = await connect5(port);
    const first = await subscriberOf(port, filter, persistent(filter));
    await first.subscribe('$end', 1);
    for (const qos of [0, 1, 2] as const) {
      await Promise.all(TOPICS.map((topic) => publisher.publish(topic, 'x', { qos })));
      await publisher.publish('$end', 'x', { qos: 1 });
      assert.deepEqual(await receiveAll(first), expected);
    }
    await first.disconnect();
    for (const topic of [...TOPICS, '$end']) await publisher.publish(topic, 'x', { qos: 1, retain: topic !== '$end' });
    const resumed = await connect5(port, persistent(filter, 0));
    assert.deepEqual(await receiveAll(resumed), expected);
    await resumed.subscribe(filter, 1);
    await publisher.publish('$end', 'x', { qos: 1 });
    assert.deepEqual(await receiveAll(resumed), expected);
    await resumed.disconnect();
    for (const topic of TOPICS) await publisher.publish(topic, '', { qos: 1, retain: true });
    await publisher.disconnect();
  });
}

test('wills and shared subscriptions match by levels', async () => {
  const member = await subscriberOf(port, '$share/g.1/will/+');
  await publishAll(port, 'will.other', 'x');
  (await connect5(port, { will: willOf('will/v1.2', 'gone') })).destroy();
  assert.equal((await member.receive()).topic, 'will/v1.2');
  await member.disconnect();
});

const overlaps: readonly (readonly [qos0: string, qos1: string, topic: string, expected: string])[] = [
  ['o/#', 'o/+', 'o/a.b', 'o/a.b qos 1 ids 1,2'],
  ['o/+', 'o/#', 'o/a.b', 'o/a.b qos 1 ids 1,2'],
  ['o/#', 'o/a/b', 'o/a.b', 'o/a.b qos 0 ids 1'],
  ['o/+', 'o/+/+', 'o/a.b', 'o/a.b qos 0 ids 1'],
  ['o/a/b', 'o/a.b', 'o/a/b', 'o/a/b qos 0 ids 1'],
  ['o/a.b', 'o/a/b', 'o/a/b', 'o/a/b qos 1 ids 2'],
];
for (const [qos0, qos1, topic, expected] of overlaps) {
  test(`a client with ${qos0} for QoS 0 and ${qos1} for QoS 1 gets ${topic} once`, async () => {
    const client = await connect5(port);
    const subscribe = (filter: string, qos: Qos) =>
      client.subscribe(filter, qos, { properties: { subscriptionIdentifier: qos + 1 } });
    await subscribe(qos0, 0);
    await subscribe(qos1, 1);
    await publishAll(port, topic, 'x');
    const found: string[] = [];
    for (const qos of [0, 1] as const) {
      await subscribe('$end', qos);
      await publishAll(port, '$end', 'x');
      found.push(...(await receiveAll(client, true)));
    }
    assert.deepEqual(found, [expected]);
    await client.disconnect();
  });
}

test('a message that an older node has routed by its key reaches only the filters that match its topic', async () => {
  const client = await subscriberOf(port, 'old/a/b');
  await client.subscribe('$end', 1);
  await publishByKey('old.a.b', { 'x-mqtt-topic': 'old/a.b' });
  await publishByKey('$end');
  assert.deepEqual(await receiveAll(client), []);
  await client.subscribe('old/+', 1);
  await client.subscribe('old/#', 0);
  await publishByKey('old.c.d', { 'x-mqtt-topic': 'old/c.d' });
  assert.equal((await client.receive()).topic, 'old/c.d');
  await client.disconnect();
});

test('AMQP bindings, AMQP publishers and topic permissions use routing keys', async () => {
  for (const [queue, routing_key] of Object.entries({ one: 'k.*', two: 'k.*.*' })) {
    await api.ok('PUT', `/api/queues/%2F/${queue}`, {});
    await api.ok('POST', `/api/bindings/%2F/e/amq.topic/q/${queue}`, { routing_key });
  }
  const client = await subscriberOf(port, 'k/v1.2', await userWith(api, 'dotted', '^k\\.v1\\.2$'));
  await client.publish('k/v1.2', 'x', { qos: 1 });
  await publishByKey('k.v1.2');
  assert.deepEqual([(await client.receive()).topic, (await client.receive()).topic], ['k/v1.2', 'k/v1/2']);
  const keysIn = async (queue: string): Promise<string[]> => {
    const request = { count: 9, ackmode: 'ack_requeue_false', encoding: 'auto' };
    const messages: { routing_key: string }[] = await api.ok('POST', `/api/queues/%2F/${queue}/get`, request);
    return messages.map(({ routing_key }) => routing_key);
  };
  assert.deepEqual([await keysIn('one'), await keysIn('two')], [[], ['k.v1.2', 'k.v1.2']]);
  await client.disconnect();
});
