/** Retained messages on one node, as MQTT clients, AMQP clients and operators see them. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type Channel, connect } from 'amqplib';
import type { Finding } from '../../../node/admin/explain/finding-types.ts';
import type { StartNodeOptions } from '../../../node/index.ts';
import { RECORD_BYTES_MAX } from '../../../node/plugins/mqtt/retained/record-writer.ts';
import { ReasonCode } from '../../../proto/mqtt/errors.ts';
import { eventually, waitFor } from '../../support/wait-for.ts';
import { RawMqttClient } from './support/client.ts';
import { startMqttNode } from './support/node.ts';
import { firstRetained, RETAIN, retain, retainMany } from './support/retained.ts';

const QUEUE = 'amq.warren.mqtt-retained';
const PATH = '/api/mqtt/retained/%2F';

async function start(t: TestContext, config: StartNodeOptions['config'] = {}) {
  const node = await startMqttNode(t, { config });
  const newClient = () => RawMqttClient.connect(node.port, { protocolVersion: 5 });
  const topics = async (path = PATH): Promise<string[]> =>
    (await node.api.ok('GET', path)).map(({ topic }: { topic: string }) => topic);
  const metrics = node.added.metrics.get('mqtt_retained_metrics')!;
  const total = (what: string) =>
    metrics().find(({ name }) => name === `warren_mqtt_retained_${what}`)?.samples[0]?.value;
  return { ...node, newClient, topics, total, client: await newClient() };
}

test('a new subscription gets the last message of each matching topic', async (t) => {
  const { client, port } = await start(t);
  await retain(client, { 'a/b': 'old', 'a/a': 'deleted', '$app/b': '1', a: '2', 'a-b': '3', 'z/b': '5' });
  await retain(client, { 'a/b': '4', 'a/a': '' });
  await client.publish('a/b', 'not retained', { qos: 1 });
  for (const [filter, expected] of Object.entries({
    '#': { a: '2', 'a-b': '3', 'a/b': '4', 'z/b': '5' },
    'a/#': { a: '2', 'a/b': '4' },
    '+/b': { 'a/b': '4', 'z/b': '5' },
    'a/b': { 'a/b': '4' },
    '$app/#': { '$app/b': '1' },
  })) {
    assert.deepEqual(await firstRetained(port, filter, Object.keys(expected).length), expected);
  }
});

test('a retained message keeps its properties and has the lower QoS of publisher and subscriber', async (t) => {
  const { client, newClient } = await start(t);
  const levels = [0, 1, 2] as const;
  const properties = { contentType: 'text/plain', responseTopic: 'r/1' };
  for (const qos of levels) await client.publish(`q/${qos}`, 'x', { qos, retain: true, properties });
  for (const granted of levels) {
    const subscriber = await newClient();
    await subscriber.subscribe('q/+', granted, { properties: { subscriptionIdentifier: 7 } });
    for (const qos of levels) {
      const packet = await subscriber.receive();
      assert.deepEqual(
        [packet.topic, packet.qos, packet.properties],
        [`q/${qos}`, Math.min(qos, granted), { ...properties, subscriptionIdentifier: 7 }],
      );
    }
  }
});

test('Retain Handling and shared subscriptions decide whether retained messages are sent', async (t) => {
  const { client } = await start(t);
  await retain(client, { a: 'x', b: 'x', end: 'x' });
  for (const [filter, rh, expected] of [
    ['a', 1, ['a']],
    ['a', 1, []],
    ['a', 0, ['a']],
    ['b', 2, []],
    ['$share/g/b', 0, []],
  ] as const) {
    await client.subscribe(filter, 0, { rh });
    await client.subscribe('end');
    for (const topic of [...expected, 'end']) assert.equal((await client.receive()).topic, topic);
  }
});

test('a clock that jumps expires neither a retained nor a queued message', async (t) => {
  const { client, newClient, api, port } = await start(t);
  const session = {
    protocolVersion: 5,
    clientId: 'away',
    clean: false,
    properties: { sessionExpiryInterval: 60 },
  } as const;
  const away = await RawMqttClient.connect(port, session);
  await away.subscribe('t', 1);
  await away.disconnect();
  await client.publish('t', 'x', { ...RETAIN, properties: { messageExpiryInterval: 3600 } });
  const { now } = Date;
  t.mock.method(Date, 'now', () => now() + 7_200_000);
  const late = await newClient();
  await late.subscribe('t', 1);
  for (const subscriber of [late, await RawMqttClient.connect(port, session)]) {
    assert.ok(((await subscriber.receive()).properties?.messageExpiryInterval ?? 0) > 3500);
  }
  const [{ expires_at: expiresAtMs }] = await api.ok('GET', PATH);
  assert.ok(Math.abs(expiresAtMs - Date.now() - 3_600_000) < 100_000, 'operators see the expiry by the present clock');
});

test('an expired message is removed, and the message that it replaced does not return', async (t) => {
  const { client, topics, total } = await start(t);
  await retain(client, { short: 'old' });
  for (const [topic, messageExpiryInterval] of [
    ['short', 1],
    ['long', 1],
    ['long', 1000],
  ] as const) {
    await client.publish(topic, 'x', { ...RETAIN, properties: { messageExpiryInterval } });
  }
  await eventually(1, () => total('messages'));
  assert.deepEqual(await topics(), ['long']);
  await client.subscribe('#');
  const left = (await client.receive()).properties?.messageExpiryInterval ?? 0;
  assert.ok(left > 900 && left <= 1000, `${left} seconds are left`);
});

test('a message that waits for the window of its client expires there, and its interval counts down', async (t) => {
  const { client, port, parts, amqpUrl } = await start(t);
  for (const [topic, messageExpiryInterval] of Object.entries({ 'r/1': 900, 'r/2': 400, 'r/3': 900 })) {
    await client.publish(topic, 'x', { ...RETAIN, properties: { messageExpiryInterval } });
  }
  const slow = await RawMqttClient.connect(port, { protocolVersion: 5, properties: { receiveMaximum: 1 } });
  await slow.subscribe('$share/g/live', 1);
  await slow.subscribe('$share/g/amqp', 1);
  await slow.subscribe('r/#', 1);
  const { messageId = 0 } = await slow.next('publish');
  await client.publish('live', 'x', { qos: 1, properties: { messageExpiryInterval: 400 } });
  const connection = await connect(amqpUrl);
  const channel = await connection.createConfirmChannel();
  channel.publish('amq.topic', 'amqp', Buffer.from('x'), { persistent: true, expiration: 400_000 });
  await channel.waitForConfirms();
  await connection.close();
  const laterMs = parts.time.nowMs() + 500_000;
  t.mock.method(parts.time, 'nowMs', () => laterMs);
  slow.send({ cmd: 'puback', messageId });
  const { topic, properties } = await slow.receive();
  assert.deepEqual([topic, Math.ceil((properties?.messageExpiryInterval ?? 0) / 100)], ['r/3', 4]);
  for (const next of ['live', 'amqp']) {
    await client.publish(next, 'fresh', { qos: 1 });
    assert.equal(String((await slow.receive()).payload), 'fresh');
  }
});

test('100,000 retained messages arrive once each', async (t) => {
  const { client } = await start(t);
  const topics = await retainMany(client, 'many', 100_000, 'x');
  await client.subscribe('#');
  await waitFor(() => client.unread.length >= topics.length);
  assert.deepEqual(
    client.unread.map((packet) => packet.cmd === 'publish' && packet.topic),
    topics,
  );
});

test('a slow subscriber never gets a retained message after a newer one', async (t) => {
  const { client, port } = await start(t);
  await retain(client, { a: 'old', b: 'old', c: 'old', z: 'old' });
  const slow = await RawMqttClient.connect(port, { protocolVersion: 5, properties: { receiveMaximum: 1 } });
  await slow.subscribe('#', 1);
  await waitFor(() => slow.unread.length === 1);
  await client.publish('c', 'new', { retain: true });
  await retain(client, { b: 'new' });
  const seen: string[] = [];
  while (!['z old', 'b new', 'c new'].every((text) => seen.includes(text))) {
    const { topic, payload } = await slow.receive();
    assert.ok(String(payload) === 'new' || !seen.includes(`${topic} new`), `${topic} ${payload} follows ${seen}`);
    seen.push(`${topic} ${payload}`);
  }
});

test('a message above a limit is refused with a warning, and a deletion makes room', async (t) => {
  const { client, port, admin, total } = await start(t, {
    'mqtt.max_retained_messages': 2,
    'mqtt.max_retained_bytes': 1000,
  });
  const { noMatchingSubscribers, quotaExceeded } = ReasonCode;
  assert.deepEqual(await Promise.all(['a', 'b', 'c'].map((topic) => client.publish(topic, '1', RETAIN))), [
    noMatchingSubscribers,
    noMatchingSubscribers,
    quotaExceeded,
  ]);
  assert.equal(await client.publish('a', 'x'.repeat(1000), RETAIN), quotaExceeded);
  assert.match(admin.node.status().warnings.join(), /vhost '\/' were refused: mqtt.max_retained_messages \(2\)/);
  await retain(client, { b: '', c: '2' });
  await retain(client, { c: '3' });
  assert.deepEqual(await firstRetained(port, '#', 2), { a: '1', c: '3' });
  assert.equal(total('refused_total'), 2);
});

test('a message that is too large for a page is refused', async (t) => {
  const { client } = await start(t);
  assert.equal(await client.publish('a', Buffer.alloc(RECORD_BYTES_MAX), RETAIN), ReasonCode.quotaExceeded);
});

test('the store noop acknowledges messages and keeps none', async (t) => {
  const { client, topics } = await start(t, { 'mqtt.retained_message_store': 'rabbit_mqtt_retained_msg_store_noop' });
  await retain(client, { a: '1' });
  assert.deepEqual(await topics(), []);
});

test('a subscription does not create the internal queue', async (t) => {
  const { client, admin } = await start(t);
  await client.subscribe('#');
  await client.publish('a', 'live');
  await client.receive();
  assert.ok([...admin.objects.declared.rows('queues')].every(({ name }) => name !== QUEUE));
});

test('retained messages belong to their vhost, need no permission for queues, and end with the vhost', async (t) => {
  const { api, port, topics, admin, total } = await start(t);
  for (const topic of ['first', 'second']) {
    await api.ok('PUT', '/api/vhosts/v');
    await api.ok('PUT', '/api/permissions/v/guest', { configure: '^$', write: '^amq.topic$', read: '^$' });
    await retain(await RawMqttClient.connect(port, { username: 'v:guest', password: Buffer.from('guest') }), {
      [topic]: 'x',
    });
    assert.deepEqual([await topics('/api/mqtt/retained/v'), await topics()], [[topic], []]);
    await api.ok('DELETE', '/api/vhosts/v');
    assert.deepEqual([total('messages'), admin.objects.declared.size('queues')], [0, 0]);
  }
});

test('administrators list and delete retained messages', async (t) => {
  const { client, api, topics } = await start(t);
  await retainMany(client, 'many', 600, 'x');
  await retain(client, { $a: 'x', b: 'xyz' });
  assert.deepEqual(await api.ok('GET', `${PATH}?filter=%2B`), [{ topic: 'b', payload_bytes: 3, expires_at: null }]);
  await api.ok('PUT', '/api/users/viewer', { password: 'secret', tags: 'monitoring' });
  await api.ok('PUT', '/api/permissions/%2F/viewer', { configure: '.*', write: '.*', read: '.*' });
  for (const method of ['GET', 'DELETE']) {
    assert.equal((await api.request(method, `${PATH}?filter=a%23`)).status, 400);
    assert.equal((await api.request(method, '/api/mqtt/retained/missing?filter=a')).status, 404);
    assert.equal((await api.as('viewer', 'secret').request(method, `${PATH}?filter=b`)).status, 401);
  }
  assert.equal((await api.request('DELETE', PATH)).status, 400);
  assert.deepEqual(await api.ok('DELETE', `${PATH}?filter=many/%23`), { deleted: 600 });
  assert.deepEqual(await topics(), ['$a', 'b']);
});

test('the internal queue keeps only the last record of each topic', async (t) => {
  const { client, admin } = await start(t);
  for (const payload of ['1', '2', '']) await retain(client, { kept: 'x', deleted: payload });
  const queues = [...admin.objects.declared.rows('queues')];
  await eventually([{ name: QUEUE, messages: 1 }], () => admin.objects.survey().queues(queues, ['name', 'messages']));
});

test('policies, queue limits, lists, definitions and AMQP clients do not see an internal queue', async (t) => {
  const { client, api, topics, amqpUrl } = await start(t);
  await api.ok('PUT', '/api/policies/%2F/all', { pattern: '.*', definition: { 'max-length-bytes': 1, expires: 1 } });
  await api.ok('PUT', '/api/vhost-limits/%2F/max-queues', { value: 0 });
  await retain(client, { a: '1', b: '2' });
  for (const path of ['queues', 'consumers', 'bindings', 'definitions', 'explain/cluster']) {
    assert.doesNotMatch(JSON.stringify(await api.ok('GET', `/api/${path}`)), /amq\.warren/, path);
  }
  const overview = await api.ok('GET', '/api/overview');
  assert.deepEqual([overview.object_totals.queues, overview.queue_totals.messages ?? 0], [0, 0]);
  const imported = await api.request('POST', '/api/definitions', { queues: [{ vhost: '/', name: 'amq.warren.x' }] });
  assert.match(imported.text, /is reserved/);
  const message = { routing_key: QUEUE, payload: 'x', payload_encoding: 'string', properties: {} };
  assert.deepEqual(await api.ok('POST', '/api/exchanges/%2F/amq.default/publish', message), { routed: false });

  const connection = await connect(amqpUrl);
  const uses: readonly ((channel: Channel) => Promise<unknown>)[] = [
    (channel) => channel.assertQueue(QUEUE),
    (channel) => channel.get(QUEUE),
    (channel) => channel.purgeQueue(QUEUE),
    (channel) => channel.bindQueue(QUEUE, 'amq.topic', '#'),
  ];
  for (const use of uses) await assert.rejects(use((await connection.createChannel()).on('error', () => {})), /40[34]/);
  await (await connection.createChannel()).deleteQueue(QUEUE);
  await connection.close();
  assert.deepEqual(await topics(), ['a', 'b']);
  await api.ok('PUT', '/api/vhost-limits/%2F/max-queues', { value: 1 });
  await api.ok('PUT', '/api/queues/%2F/ordinary', {});
});

test('a filter matches the same retained and live messages if topics have dots', async (t) => {
  const { client, newClient } = await start(t);
  const messages = { 'fw.v2': 'x', 'fw/v1': 'x', 'fw/v1.2': 'x', 'fw/v1/2': 'x' };
  await retain(client, messages);
  for (const filter of ['fw/+', 'fw/*', 'fw/+/+', 'fw/v1.2', 'fw/#', '+']) {
    const subscriber = await newClient();
    for (const each of [filter, '$end']) await subscriber.subscribe(each);
    for (const topic of [...Object.keys(messages), '$end']) await client.publish(topic, 'x');
    const retained: string[] = [];
    const live: string[] = [];
    for (let packet = await subscriber.receive(); packet.topic !== '$end'; packet = await subscriber.receive()) {
      (packet.retain ? retained : live).push(packet.topic);
    }
    assert.deepEqual(retained, live, filter);
  }
});

test('explain reports a message without a subscriber as deleted only if it is not retained', async (t) => {
  const { api, client, topics, port } = await start(t);
  const will = { topic: 'will', payload: Buffer.from('gone'), qos: 1, retain: true } as const;
  (await RawMqttClient.connect(port, { clientId: 'device', will })).socket.destroy();
  for (const qos of [0, 1, 2] as const) await client.publish(`kept${qos}`, 'x', { qos, retain: true });
  await eventually(4, async () => (await topics()).length);
  await client.publish('lost', 'x', { qos: 1 });
  const { findings } = await api.ok('GET', '/api/explain/cluster');
  const { sentence, evidence } = findings.find(({ code }: Finding) => code === 'unroutable');
  assert.match(sentence, /At least 1 message reached no queue/);
  assert.match(evidence.join(), /^routing key 'lost'/);
});
