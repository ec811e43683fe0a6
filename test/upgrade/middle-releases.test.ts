/**
 * Goal: a feature is refused with the reason while a member lacks it, and works after the last node is upgraded.
 * Method: a rolling upgrade from the last release without that feature.
 */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { connect } from 'amqplib';
import { ReasonCode } from '../../proto/mqtt/errors.ts';
import { publish } from '../clustered/support/local-cluster.ts';
import { writeFiles } from '../plugin-host/support.ts';
import { data, Peer } from '../plugins/amqp10/wire/peer.ts';
import { HttpPublisher, pathOf, publishOnce } from '../plugins/http-publish/support/client.ts';
import { takeAll } from '../plugins/http-publish/support/node.ts';
import { amqpClient } from '../plugins/management/objects/support.ts';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { connect5, persistent, willOf } from '../plugins/mqtt/support/sessions.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { NEEDS_STOMP } from '../support/stomp/presence.ts';
import { eventually } from '../support/wait-for.ts';
import { featuresDisabled, startOldCluster, type UpgradedNode } from './node.ts';
import { oldRelease } from './old-release.ts';

const ORDERS = pathOf('', 'orders');
const DELAYED = { arguments: { 'x-delayed-type': 'fanout' } };
const IDLE_PLUGIN = `export default { name: 'idle', api: 1, start(host) {
  host.task({ kind: 'idle', vhost: '/', name: 'work', run() {} });
} };`;
/** A shovel and a federation link that both lead to the queue `local`. */
const LINKS = {
  queues: ['source', 'remote', 'local'].map((name) => ({ vhost: '/', name, durable: true })),
  policies: [{ vhost: '/', name: 'federated', pattern: '^local$', definition: { 'federation-upstream-set': 'all' } }],
  parameters: [
    {
      vhost: '/',
      component: 'shovel',
      name: 'move',
      value: { 'src-uri': 'amqp://', 'src-queue': 'source', 'dest-uri': 'amqp://', 'dest-queue': 'local' },
    },
    { vhost: '/', component: 'federation-upstream', name: 'origin', value: { uri: 'amqp://', queue: 'remote' } },
  ],
};

test(
  'MQTT, STOMP and HTTP clients of an upgraded node reach AMQP clients of older nodes, and get all features at the end',
  NEEDS_STOMP,
  async (context) => {
    const nodes = await startOldCluster(context, 3, oldRelease('level2'));
    const [first, second, last] = nodes;
    assert.ok(first !== undefined && second !== undefined && last !== undefined);
    const upgrade = (node: UpgradedNode) => node.stop().then(() => node.start(null));
    const { channel } = await amqpClient(last.place.amqp, '/');
    for (const name of ['readings', 'orders'])
      await channel.assertQueue(name, { arguments: { 'x-queue-type': 'quorum' } });
    await channel.bindQueue('readings', 'amq.topic', 'up.*');

    await upgrade(first);
    await assertOnlyKeysAreRefused(first);
    const device = await RawMqttClient.connect(first.ready.ports.mqtt, { clientId: 'device' });
    assert.equal(await device.subscribe('down/+', 1), 1);
    const worker = await RawStompClient.connect(first.ready.ports.stomp);
    await worker.request('SUBSCRIBE', { id: 1, destination: '/topic/down.*' });
    await upgrade(second);
    await device.publish('up/a', 'reading', { qos: 1 });
    const reading = await channel.get('readings', { noAck: true });
    assert.equal(reading && String(reading.content), 'reading');
    channel.publish('amq.topic', 'down.a', Buffer.from('command'));
    assert.equal(String((await device.receive()).payload), 'command');
    assert.equal(await second.control('-s', 'list_mqtt_connections', 'client_id'), 'device\n');
    assert.match(await last.control('list_connections', 'protocol'), /MQTT 3-1-1/);
    await assertMqttStateIsRefused(first);

    assert.deepEqual(await worker.bodies(1), ['command']);
    await worker.request('SEND', { destination: '/topic/up.b', persistent: true }, 'result');
    assert.deepEqual(await takeAll(channel, 'readings'), ['result']);
    assert.equal(await second.control('-s', 'list_stomp_connections', 'version'), '1.2\n');
    assert.match(await last.control('list_connections', 'protocol'), /STOMP 1\.2/);

    await upgrade(last);
    for (const node of nodes) await eventually('', () => featuresDisabled(node));
    const session = { clientId: 'persistent', clean: false };
    const before = await RawMqttClient.connect(second.ready.ports.mqtt, session);
    assert.equal(await before.subscribe('state', 2), 2);
    await before.disconnect();
    await device.publish('state', 'on', { qos: 2, retain: true });
    const after = await RawMqttClient.connect(last.ready.ports.mqtt, session);
    assert.equal((await after.receive()).qos, 2);
    await device.subscribe('state');
    assert.equal((await device.receive()).retain, true);
    await after.publish('down/b', 'upgraded', { qos: 1 });
    assert.deepEqual(await worker.bodies(1), ['upgraded']);

    for (const node of nodes)
      await publishOnce([new HttpPublisher(node.ready.ports.httpPublish)], ORDERS, 'keyed', 'k');
    assert.deepEqual(await takeAll((await amqpClient(last.place.amqp, '/')).channel, 'orders'), ['early', 'keyed']);
  },
);

test('AMQP 1.0 clients are refused with the reason until every node is upgraded, then read older messages', async (context) => {
  const nodes = await startOldCluster(context, 3, oldRelease('level5'));
  const [first, second, last] = nodes;
  assert.ok(first !== undefined && second !== undefined && last !== undefined);
  const upgrade = (node: UpgradedNode) => node.stop().then(() => node.start(null));
  const channelTo = async (node: UpgradedNode) => (await amqpClient(node.place.amqp, '/')).channel;
  await eventually('', () => featuresDisabled(last));
  const old = await channelTo(last);
  await old.assertQueue('work', { arguments: { 'x-queue-type': 'quorum' } });
  await publish(old, 'work', ['a']);

  for (const node of [first, second]) {
    await upgrade(node);
    await assert.rejects(Peer.open(node.place.amqp), /waiting for open: closed/);
    assert.match(node.log, /refused: .*amqp_1_0: upgrade all/);
    await publish(await channelTo(node), 'work', ['b']);
    assert.equal(await node.control('-s', 'list_amqp10_links'), '');
  }

  await upgrade(last);
  for (const node of nodes) await eventually('', () => featuresDisabled(node));
  const sender = await (await Peer.begin(first.place.amqp)).sender('work');
  for (const [id, body] of ['c', 'd'].entries()) sender.transfer(id, data(body));
  assert.deepEqual(await sender.outcomes(2), ['0 accepted', '1 accepted']);
  const receiver = await (await Peer.begin(last.place.amqp)).receiver('work');
  receiver.credit(0, 4);
  assert.equal(await receiver.letters(4), 'abbc');
  assert.deepEqual(await takeAll(await channelTo(second), 'work'), ['d']);
});

test('an upgraded node writes no journal until every node is upgraded', async (context) => {
  const nodes = await startOldCluster(context, 3, oldRelease('level6'));
  const channelTo = async (node: UpgradedNode) => (await amqpClient(node.place.amqp, '/')).channel;
  const journals = async () => nodes.filter(({ dataDir }) => existsSync(join(dataDir, 'messages/journal'))).length;
  await eventually('', () => featuresDisabled(nodes[0]!));
  await (await channelTo(nodes[0]!)).assertQueue('work', { arguments: { 'x-queue-type': 'quorum' } });

  for (const [index, node] of nodes.entries()) {
    await publish(await channelTo(node), 'work', [`before ${index}`]);
    assert.equal(await journals(), 0);
    await node.stop().then(() => node.start(null));
  }

  const channel = await channelTo(nodes[0]!);
  await eventually(3, () => publish(channel, 'work', ['after']).then(journals));
  assert.deepEqual((await takeAll(channel, 'work')).slice(0, 4), ['before 0', 'before 1', 'before 2', 'after']);
});

test('shovels and federation that an earlier release has imported are paused until they are set again', async (context) => {
  const nodes = await startOldCluster(context, 2, oldRelease('level7'));
  const [first, last] = nodes;
  assert.ok(first !== undefined && last !== undefined);
  const upgrade = async (node: UpgradedNode): Promise<void> => {
    await node.stop();
    await node.start(null);
    await node.control('plugins', 'enable', 'rabbitmq_shovel', 'rabbitmq_federation');
  };
  const channelTo = async (node: UpgradedNode) => (await amqpClient(node.place.amqp, '/')).channel;
  const set = ({ component, name, value }: (typeof LINKS.parameters)[number]) =>
    first.control('set_parameter', component, name, JSON.stringify(value));
  const paused = async () => (await first.control('list_tasks')).match(/\w+(?=\tfailed\t.*paused: .*again)/g)?.sort();
  const file = join(writeFiles({ 'links.json': JSON.stringify(LINKS) }), 'links.json');
  await eventually('', () => featuresDisabled(last));
  await last.control('import_definitions', file);
  await publish(await channelTo(last), 'source', ['shovelled']);
  await publish(await channelTo(last), 'remote', ['federated']);

  await upgrade(first);
  await eventually(['federation', 'shovel'], paused);
  for (const parameter of LINKS.parameters) await assert.rejects(set(parameter), /needs the feature flag broker_links/);
  await assert.rejects(
    first.control('migrate', 'start', 'http://a:b@127.0.0.1'),
    /needs the feature flag broker_links/,
  );
  for (const link of ['shovel', 'federation'])
    await eventually(true, async () => new RegExp(`task ${link} .*paused`).test(first.output));
  // A downstream RabbitMQ falls back to a fanout exchange after this error.
  const downstream = await connect(first.url);
  const closed = once(downstream, 'error');
  await assert.rejects((await downstream.createChannel()).assertExchange('link', 'x-federation-upstream'));
  assert.match(String(await closed), /503.*unknown exchange type/);

  await upgrade(last);
  for (const node of nodes) await eventually('', () => featuresDisabled(node));
  await last.control('import_definitions', file); // as load_definitions does at each start
  const channel = await channelTo(last);
  const received: string[] = [];
  await channel.consume('local', (message) => received.push(String(message?.content)), { noAck: true });
  await eventually(['federation', 'shovel'], paused);
  for (const queue of ['source', 'remote']) assert.equal((await channel.checkQueue(queue)).messageCount, 1);

  for (const parameter of LINKS.parameters) await set(parameter);
  await eventually(['federated', 'shovelled'], async () => received.toSorted());
});

test('streams are refused with the reason until every node is upgraded', async (context) => {
  const nodes = await startOldCluster(context, 2, oldRelease('level7'));
  const [first, last] = nodes;
  assert.ok(first !== undefined && last !== undefined);
  const declare = async () => {
    const { channel } = await amqpClient(first.place.amqp, '/');
    await channel.on('error', () => {}).assertQueue('log', { arguments: { 'x-queue-type': 'stream' } });
    return channel;
  };
  const queues = [{ vhost: '/', name: 'imported', durable: true, arguments: { 'x-queue-type': 'stream' } }];
  const file = join(writeFiles({ 'streams.json': JSON.stringify({ queues }) }), 'streams.json');
  const changes = [
    declare,
    () => first.control('import_definitions', file),
    () => first.control('add_vhost', 'logs', '--default-queue-type', 'stream'),
  ];
  await eventually('', () => featuresDisabled(last));

  await first.stop().then(() => first.start(null));
  for (const change of changes) await assert.rejects(change(), /stream_queue: .*enable_feature_flag all/);

  await last.stop().then(() => last.start(null));
  for (const node of nodes) await eventually('', () => featuresDisabled(node));
  for (const change of changes) await change();
  await publish(await declare(), 'log', ['a']);
  assert.match(await last.control('peek_messages', 'log'), /\ta\t0\t\t\n$/);
});

for (const release of ['level3', 'level4'] as const) {
  test(`exchange types and tasks of plugins work once every node supports them, from ${release}`, (context) =>
    upgradeWithPlugins(context, release));
}

async function upgradeWithPlugins(context: TestContext, release: 'level3' | 'level4'): Promise<void> {
  const nodes = await startOldCluster(context, 3, oldRelease(release));
  const [first, second, last] = nodes;
  assert.ok(first !== undefined && second !== undefined && last !== undefined);
  const settings = { 'warren.plugins_dir': writeFiles({ 'idle.js': IDLE_PLUGIN }) };
  const upgrade = async (node: UpgradedNode): Promise<void> => {
    await node.stop();
    await node.start(null, settings);
    await node.control('plugins', 'enable', 'idle', 'rabbitmq_delayed_message_exchange');
  };
  const channelTo = async (node: UpgradedNode) => (await amqpClient(node.place.amqp, '/')).channel;
  const send = async (node: UpgradedNode, exchange: string, key: string, headers = {}): Promise<void> => {
    const channel = await channelTo(node);
    channel.publish(exchange, key, Buffer.from(key), { persistent: true, headers });
    await channel.waitForConfirms();
  };
  await eventually('', () => featuresDisabled(last));
  const old = await channelTo(last);
  await old.assertQueue('work', { arguments: { 'x-queue-type': 'quorum' } });
  await old.assertExchange('any', 'x-random');
  await old.bindQueue('work', 'any', 'old');

  await upgrade(first);
  await (await channelTo(first)).bindQueue('work', 'any', 'new');
  for (const node of [first, last]) await send(node, 'any', 'mixed');
  const early = await channelTo(first);
  early.on('error', () => {}); // the refusal closes it
  const declared = early.assertExchange('ring', 'x-consistent-hash');
  await (release === 'level3' ? assert.rejects(declared, /needs the feature flag plugin_exchanges/) : declared);
  await upgrade(second);
  await assertTasksAreRefused(first);

  await upgrade(last);
  for (const node of nodes) await eventually('', () => featuresDisabled(node));
  const channel = await channelTo(last);
  await channel.assertExchange('ring', 'x-consistent-hash');
  await channel.bindQueue('work', 'ring', '1');
  await send(last, 'ring', 'hashed');
  await send(second, 'any', 'upgraded');
  assert.deepEqual(await takeAll(channel, 'work'), ['mixed', 'mixed', 'hashed', 'upgraded']);
  const definitions = async (node: UpgradedNode) => JSON.parse(await node.control('export_definitions', '-')).bindings;
  assert.deepEqual(await definitions(first), await definitions(last));

  await eventually(true, async () => /\tidle\trunning\t/.test(await first.control('list_tasks')));
  await channel.assertExchange('later', 'x-delayed-message', DELAYED);
  await channel.bindQueue('work', 'later', '');
  await send(last, 'later', 'delayed', { 'x-delay': 50 });
  await eventually(['delayed'], () => takeAll(channel, 'work'));
}

/** Older members know neither the command that assigns a task, nor the queues of exchanges. */
async function assertTasksAreRefused(node: UpgradedNode): Promise<void> {
  assert.match(await node.control('list_tasks'), /\tidle\tunassigned\t.*plugin_tasks: upgrade all nodes/);
  const { channel } = await amqpClient(node.place.amqp, '/');
  channel.on('error', () => {}); // the refusal closes it
  await assert.rejects(
    channel.assertExchange('later', 'x-delayed-message', DELAYED),
    /needs the feature flag plugin_tasks/,
  );
}

/** HTTP requests are published at once. An Idempotency-Key needs a format that older members cannot read. */
async function assertOnlyKeysAreRefused(node: UpgradedNode): Promise<void> {
  const http = new HttpPublisher(node.ready.ports.httpPublish);
  assert.equal((await http.post(`${ORDERS}?delivery_mode=2`, 'early')).status, 204);
  const { status, text } = await http.post(ORDERS, 'keyed', { 'idempotency-key': 'k' });
  assert.deepEqual([status, /idempotency_keys: upgrade all nodes/.test(text)], [503, true]);
}

/** Sessions, wills, shared subscriptions and retained messages need formats that older members cannot read. */
async function assertMqttStateIsRefused(node: UpgradedNode): Promise<void> {
  const port = node.ready.ports.mqtt;
  for (const fields of [persistent('early'), { will: willOf('will', 'x') }]) {
    const { reasonCode, properties } = await (await RawMqttClient.open(port, 5)).login(fields);
    assert.equal(reasonCode, ReasonCode.serverUnavailable);
    assert.match(String(properties?.reasonString), /feature flag mqtt_sessions: upgrade all nodes/);
  }
  assert.equal((await (await RawMqttClient.open(port)).login({ clean: false })).returnCode, 3);
  const client = await connect5(port);
  assert.equal(await client.subscribe('$share/group/a', 1), ReasonCode.implementationSpecificError);
  assert.equal(await client.publish('early', 'x', { qos: 1, retain: true }), ReasonCode.quotaExceeded);
  assert.match(await node.control('status'), /Retained MQTT messages .* internal_queues: upgrade all nodes/);
  await client.disconnect();
}
