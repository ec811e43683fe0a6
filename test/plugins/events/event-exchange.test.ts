/**
 * The event exchange uses the routing keys and headers that were recorded from RabbitMQ 3.13.7 with the plugin
 * rabbitmq_event_exchange.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { type Channel, type ChannelModel, type ConsumeMessage, connect } from 'amqplib';
import type { BrokerOperations } from '../../../node/admin/operations.ts';
import { WAITING_MAX } from '../../../node/broker/publishing/announcer.ts';
import { type StartNodeOptions, startNode } from '../../../node/index.ts';
import { silentLog } from '../../../node/logging/log.ts';
import { argumentsOf, event } from '../../../node/plugins/events/event.ts';
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import { TABLE_VALUES_MAX } from '../../../proto/amqp091/field-table-codec.ts';
import { eventually } from '../../support/wait-for.ts';
import { startApiNode } from '../management/support/api.ts';

/** Headers of each event in RabbitMQ, without those about its internals. */
const recorded: Readonly<Record<string, readonly string[]>> = {
  'user.authentication.success': [
    'auth_mechanism',
    'connection_name',
    'connection_type',
    'host',
    'name',
    'peer_host',
    'peer_port',
    'protocol',
    'ssl',
  ],
  'user.authentication.failure': [
    'auth_mechanism',
    'connection_name',
    'connection_type',
    'error',
    'host',
    'name',
    'peer_host',
    'peer_port',
    'protocol',
    'ssl',
  ],
  'connection.created': [
    'auth_mechanism',
    'channel_max',
    'client_properties',
    'connected_at',
    'frame_max',
    'host',
    'name',
    'node',
    'peer_host',
    'peer_port',
    'pid',
    'port',
    'protocol',
    'ssl',
    'timeout',
    'type',
    'user',
    'user_who_performed_action',
    'vhost',
  ],
  'connection.closed': ['client_properties', 'name', 'node', 'pid'],
  'channel.created': ['connection', 'name', 'number', 'pid', 'user', 'user_who_performed_action', 'vhost'],
  'channel.closed': ['pid', 'user_who_performed_action'],
  'exchange.created': [
    'arguments',
    'auto_delete',
    'durable',
    'internal',
    'name',
    'policy',
    'type',
    'user_who_performed_action',
    'vhost',
  ],
  'exchange.deleted': ['name', 'vhost'],
  'queue.created': [
    'arguments',
    'auto_delete',
    'durable',
    'exclusive',
    'name',
    'owner_pid',
    'type',
    'user_who_performed_action',
    'vhost',
  ],
  'queue.deleted': ['name', 'type', 'vhost'],
  'binding.created': [
    'arguments',
    'destination_kind',
    'destination_name',
    'routing_key',
    'source_kind',
    'source_name',
    'vhost',
  ],
  'binding.deleted': [
    'arguments',
    'destination_kind',
    'destination_name',
    'routing_key',
    'source_kind',
    'source_name',
    'vhost',
  ],
  'consumer.created': [
    'ack_required',
    'arguments',
    'channel',
    'consumer_tag',
    'exclusive',
    'prefetch_count',
    'queue',
    'user_who_performed_action',
    'vhost',
  ],
  'consumer.deleted': ['channel', 'consumer_tag', 'queue', 'user_who_performed_action', 'vhost'],
  'vhost.created': ['default_queue_type', 'description', 'name', 'tags', 'tracing'],
  'vhost.deleted': ['name'],
  'vhost.limits.set': ['max-connections', 'name', 'vhost'],
  'vhost.limits.cleared': ['name', 'vhost'],
  'user.created': ['name'],
  'user.deleted': ['name'],
  'user.password.changed': ['name'],
  'user.tags.set': ['name', 'tags'],
  'user.limits.set': ['max-connections', 'name', 'username'],
  'user.limits.cleared': ['name', 'username'],
  'permission.created': ['configure', 'read', 'user', 'vhost', 'write'],
  'permission.deleted': ['user', 'vhost'],
  'topic.permission.created': ['exchange', 'read', 'user', 'vhost', 'write'],
  'topic.permission.deleted': ['exchange', 'user', 'vhost'],
  'policy.set': ['apply-to', 'definition', 'name', 'pattern', 'priority', 'vhost'],
  'policy.cleared': ['name', 'vhost'],
  'operator.policy.cleared': ['name', 'vhost'],
  'alarm.set': ['node', 'source'],
  'alarm.cleared': ['node', 'source'],
};

interface Setting {
  readonly admin: BrokerOperations;
  readonly channel: Channel;
  setAlarm(isRaised: boolean): void;
  client(login?: string): Promise<ChannelModel>;
}

async function start(context: TestContext, options: StartNodeOptions): Promise<Setting> {
  const operables: { admin: BrokerOperations; alarms: { set(name: 'memory', isRaised: boolean): void } }[] = [];
  const node = await startNode({ ...options, testing: { onOperable: (given) => operables.push(given) } });
  context.after(() => node.stop());
  const client = async (login = 'guest:guest') => {
    const connection = await connect(`amqp://${login}@127.0.0.1:${node.ports.amqp}`);
    connection.on('error', () => {}); // the node closes it when the test ends
    return connection;
  };
  const { admin, alarms } = operables[0]!;
  const channel = await (await client()).createChannel();
  return { admin, channel, client, setAlarm: (isRaised) => alarms.set('memory', isRaised) };
}

/**
 * Binds a queue to the exchange. `until` resolves with all messages so far when one with the given routing key arrives.
 */
async function listen(channel: Channel, exchange: string) {
  const { queue } = await channel.assertQueue('', { exclusive: true });
  await channel.bindQueue(queue, exchange, '#');
  const messages: ConsumeMessage[] = [];
  let check = (): void => {};
  await channel.consume(queue, (message) => {
    if (message !== null) messages.push(message);
    check();
  });
  const until = (key: string) =>
    new Promise<readonly ConsumeMessage[]>((resolve) => {
      check = () => {
        if (messages.some(({ fields }) => fields.routingKey === key)) resolve(messages);
      };
      check();
    });
  return { messages, until };
}

test('events have the routing keys and headers of RabbitMQ', async (context) => {
  const { admin, channel, client, setAlarm } = await start(context, { plugins: ['rabbitmq_event_exchange'] });
  const { until } = await listen(channel, 'amq.rabbitmq.event');
  const connection = await client();
  const own = await connection.createChannel();
  await own.assertExchange('ex', 'topic');
  await own.assertQueue('qq', { maxLength: 5 });
  await own.bindQueue('qq', 'ex', 'k.#', { a: 1 });
  const { consumerTag } = await own.consume('qq', () => {});
  await own.cancel(consumerTag);
  await own.unbindQueue('qq', 'ex', 'k.#', { a: 1 });
  await own.deleteQueue('qq');
  await own.deleteExchange('ex');
  await connection.close();
  await assert.rejects(client('guest:wrong'));
  await admin.users.add('al', { password: 'p', passwordHash: null });
  await admin.users.changePassword('al', 'p2');
  await admin.users.setTags('al', ['management']);
  await admin.users.setLimits('al', '{"max-connections":5}');
  await admin.users.clearLimits('al', 'all');
  await admin.vhosts.add({ name: 'vv', description: '', tags: [], defaultQueueType: null });
  await admin.users.setPermissions('vv', 'al', { configure: 'a', write: 'b', read: 'c' });
  await admin.users.setTopicPermissions({ vhost: 'vv', user: 'al', exchange: 'amq.topic', write: 'x', read: 'y' });
  await admin.users.clearTopicPermissions('vv', 'al', null);
  await admin.vhosts.setLimits('vv', '{"max-connections":5}');
  await admin.vhosts.clearLimits('vv');
  await admin.users.clearPermissions('vv', 'al');
  const policy = { vhost: '/', name: 'p', pattern: '^q', definition: '{"max-length":5}', priority: 0, applyTo: 'all' };
  await admin.policies.set(policy, false);
  await admin.policies.clear('/', 'p', false);
  await admin.policies.set({ ...policy, applyTo: 'queues' }, true);
  await admin.policies.clear('/', 'p', true);
  setAlarm(true);
  setAlarm(false);
  await admin.vhosts.delete('vv');
  await admin.users.delete('al');

  const events = await until('user.deleted');
  const seen = new Map(events.map(({ fields, properties }) => [fields.routingKey, properties]));
  assert.deepEqual([...seen.keys()].sort(), Object.keys(recorded).sort());
  for (const [key, { headers, deliveryMode }] of seen) {
    assert.deepEqual(Object.keys(headers ?? {}).sort(), [...recorded[key]!, 'timestamp_in_ms'].sort(), key);
    assert.equal(deliveryMode, 2);
  }
  const declared = events.find(({ properties }) => properties.headers?.['name'] === 'qq');
  assert.deepEqual(declared?.properties.headers?.['arguments'], ['{<<"x-max-length">>,byte,5}']);
  assert.equal(seen.get('connection.created')?.headers?.['peer_host'], '{127,0,0,1}');
});

test('without the plugin there is no event exchange', async (context) => {
  const { admin } = await start(context, {});
  const names: unknown[] = [];
  for await (const [name] of admin.tables.list('exchanges', '/', ['name'], 'all').rows) names.push(name);
  assert.equal(names.includes('amq.rabbitmq.event'), false);
});

test('the log exchange has lines with their level as routing key', async (context) => {
  const { channel, client } = await start(context, { config: { 'log.exchange': true } });
  const { until } = await listen(channel, 'amq.rabbitmq.log');
  await client();
  const line = (await until('info'))[0]!;
  assert.match(
    line.content.toString(),
    /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}\+00:00 \[info\] .*connected to vhost '\/'/,
  );
  assert.equal(line.properties.contentType, 'text/plain');
  assert.match(String(line.properties.headers?.['node']), /^rabbit@/);
});

test('message interceptors add the time and the node, and replace or keep what the client sent', async (context) => {
  const timeKey = 'message_interceptors.incoming.set_header_timestamp.overwrite';
  const nodeKey = 'message_interceptors.incoming.set_header_routing_node.overwrite';
  const { channel } = await start(context, { config: { [timeKey]: true, [nodeKey]: false } });
  await channel.assertQueue('q');
  channel.sendToQueue('q', Buffer.from('body'), { headers: { timestamp_in_ms: 5, 'x-routed-by': 'me', own: 1 } });
  channel.sendToQueue('q', Buffer.from(''));
  const [first, second] = [await channel.get('q'), await channel.get('q')];
  assert.ok(first !== false && second !== false);
  const { headers, timestamp } = first.properties;
  assert.equal(first.content.toString(), 'body');
  assert.deepEqual([headers?.['own'], headers?.['x-routed-by']], [1, 'me']);
  assert.ok(Number(headers?.['timestamp_in_ms']) > 1e12);
  assert.equal(timestamp, Math.floor(Number(headers?.['timestamp_in_ms']) / 1000));
  assert.match(String(second.properties.headers?.['x-routed-by']), /^rabbit@/);
});

test('the exchanges are in the default vhost, and return when it is created again', async (context) => {
  const config = { default_vhost: 'shop', 'log.exchange': true };
  const operables: BrokerOperations[] = [];
  const testing = { onOperable: ({ admin }: { admin: BrokerOperations }) => operables.push(admin) };
  const node = await startNode({ plugins: ['rabbitmq_event_exchange'], config, testing });
  context.after(() => node.stop());
  const { tables, vhosts } = operables[0]!;
  const found = async () => {
    await setImmediate();
    const names: string[] = [];
    for await (const [name] of tables.list('exchanges', 'shop', ['name'], 'all').rows) names.push(String(name));
    return names
      .filter((name) => /event|log/.test(name))
      .sort()
      .join();
  };
  assert.equal(await found(), 'amq.rabbitmq.event,amq.rabbitmq.log');
  await vhosts.delete('shop');
  await vhosts.add({ name: 'shop', description: '', tags: [], defaultQueueType: null });
  await eventually('amq.rabbitmq.event,amq.rabbitmq.log', found);
});

test('events omit passwords, and values that do not fit into headers', async (context) => {
  const { api, amqpUrl } = await startApiNode(context, { plugins: ['rabbitmq_event_exchange'] });
  const connection = await connect(amqpUrl);
  connection.on('error', () => {}); // the node stops first
  const { until } = await listen(await connection.createChannel(), 'amq.rabbitmq.event');
  const values = [{ uri: 'amqp://user:planted@host' }, { ['k'.repeat(256)]: 1 }, Array(17_000).fill(0)];
  for (const value of values) await api.ok('PUT', '/api/global-parameters/p', { value });
  await api.ok('DELETE', '/api/global-parameters/p');
  const events = (await until('parameter.cleared')).filter(({ fields }) => fields.routingKey === 'parameter.set');
  assert.deepEqual(
    events.map(({ properties }) => 'value' in properties.headers!),
    [true, false, false],
  );
  assert.doesNotMatch(JSON.stringify(events), /planted/);
});

test('the log exchange omits lines below its level, and passwords', async (context) => {
  const { channel, client } = await start(context, {
    config: { 'log.exchange': true, 'log.exchange.level': 'warning' },
  });
  const { until } = await listen(channel, 'amq.rabbitmq.log');
  await client();
  await assert.rejects(client('guest:planted'));
  for (const { fields, content } of await until('warning')) {
    assert.equal(fields.routingKey, 'warning');
    assert.doesNotMatch(content.toString(), /planted/);
  }
});

test('message interceptors keep large bodies, and accept headers that have no room for another value', async (context) => {
  const config = { 'message_interceptors.incoming.set_header_timestamp.overwrite': false };
  const { channel } = await start(context, { config });
  await channel.assertQueue('q');
  const body = Buffer.alloc(2_000_000, '0123456');
  channel.sendToQueue('q', body, { timestamp: 7 });
  channel.sendToQueue('q', Buffer.from(''), { headers: { full: Array(TABLE_VALUES_MAX - 1).fill(null) } });
  const [large, full] = [await channel.get('q'), await channel.get('q')];
  assert.ok(large !== false && full !== false);
  assert.ok(large.content.equals(body));
  assert.deepEqual([large.properties.timestamp, Object.keys(large.properties.headers!)], [7, ['timestamp_in_ms']]);
  assert.deepEqual(Object.keys(full.properties.headers!), ['full']);
});

test('events beyond the limit are dropped, and the log says so', async (context) => {
  const lines: string[] = [];
  const log = { ...silentLog, info: (text: string) => void lines.push(text) };
  const { channel, setAlarm } = await start(context, { plugins: ['rabbitmq_event_exchange'], log });
  await channel.assertQueue('q');
  await channel.bindQueue('q', 'amq.rabbitmq.event', 'alarm.*');
  await channel.checkQueue('q'); // the event of the binding is published by now
  for (let i = 0; i < WAITING_MAX + 2; i++) setAlarm(i % 2 === 0);
  assert.equal(lines.filter((line) => line.includes('messages dropped so far')).length, 1);
  await eventually(String(WAITING_MAX), async () => String((await channel.checkQueue('q')).messageCount));
});

test('arguments that cannot fit into a header are not formatted', () => {
  const headersOf = (table: FieldTable) => event('key', { arguments: argumentsOf(table) }).headers;
  assert.equal(headersOf(Array(700).fill(['', { t: 'l', v: 1 }])).length, 1);
  assert.equal(headersOf(Array(1000).fill(['', { t: 'l', v: 1 }])).length, 0);
  const unreadable = new Proxy([], { get: () => assert.fail('an argument was read') });
  assert.equal(headersOf(Array(1001).fill(unreadable)).length, 0);
});
