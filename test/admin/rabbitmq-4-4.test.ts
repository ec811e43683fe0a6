/** What users of RabbitMQ 4.4 bring along: its configuration, its exports, and the declarations of its clients. */
import assert from 'node:assert/strict';
import { pbkdf2Sync } from 'node:crypto';
import { after, type TestContext, test } from 'node:test';
import { type ConfirmChannel, connect } from 'amqplib';
import { PBKDF2_ALGORITHM } from '../../cluster/metadata/definitions.ts';
import { policyChecks } from '../../node/plugin-host/policy-keys.ts';
import { managementPorts } from '../../node/plugins/management/plugin.ts';
import { managementSettings } from '../../node/plugins/management/settings.ts';
import { mqttSettings } from '../../node/plugins/mqtt/settings.ts';
import { configOf } from '../config/plugin-settings.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { startStompNode } from '../support/stomp/node.ts';
import { waitFor } from '../support/wait-for.ts';

const OFFSET = 'x-stream-initial-offset';
const node = await startStompNode(
  { after },
  { config: { 'prometheus.tcp.port': 0, 'prometheus.listeners.tcp.1': '127.0.0.1:0', consumer_timeout: 60_000 } },
);
const { api } = node;
const portsOf = async (client: ApiClient, protocol: string): Promise<{ port: number; ip_address: string }[]> =>
  (await client.ok('GET', '/api/overview')).listeners.filter((it: { protocol: string }) => it.protocol === protocol);

async function channelOf(t: TestContext, url = node.amqpUrl): Promise<ConfirmChannel> {
  const connection = await connect(url);
  t.after(() => connection.close().catch(() => {})); // its node may have stopped
  return (await connection.on('error', () => {}).createConfirmChannel()).on('error', () => {});
}

const stream = (table: object) => ({ arguments: { 'x-queue-type': 'stream', ...table } });

/** Returns the list to which a new consumer adds the offsets that it gets. */
async function offsetsFrom(channel: ConfirmChannel, queue: string, start: unknown): Promise<unknown[]> {
  const offsets: unknown[] = [];
  await channel.prefetch(100);
  await channel.consume(queue, (it) => offsets.push(it?.properties.headers?.['x-stream-offset']), {
    arguments: { 'x-stream-offset': start },
  });
  return offsets;
}

async function publish(channel: ConfirmChannel, queue: string, count: number): Promise<void> {
  for (let i = 0; i < count; i++) channel.sendToQueue(queue, Buffer.from('m'));
  await channel.waitForConfirms();
}

test('a configuration of 4.4 opens further ports, hashes new passwords with PBKDF2, and applies its limits', async (t) => {
  const config = {
    'listeners.startup_delay': 1,
    'management.listeners.tcp.1': '127.0.0.1:0',
    'mqtt.retained_message_store.max_messages': 300_000,
    'mqtt.retained_message_store.max_size_bytes': 1_000_000,
    'stomp.max_connections': 1,
    password_hashing_module: PBKDF2_ALGORITHM,
  };
  const own = await startStompNode(t, { config });
  const { retainedCountMax, retainedBytesMax } = own.parts.config.read(mqttSettings);
  assert.deepEqual([retainedCountMax, retainedBytesMax], [300_000, 1_000_000]);
  const further = new ApiClient((await portsOf(own.api, 'http')).find(({ port }) => port !== own.api.port)!.port);
  await further.ok('PUT', '/api/users/ada', { password: 'winter', tags: 'management' });
  await further.ok('POST', '/api/definitions', { users: [{ name: 'bob', password: 'summer', tags: 'management' }] });
  const users: { hashing_algorithm: string }[] = await further.ok('GET', '/api/users');
  assert.deepEqual(
    users.map((it) => it.hashing_algorithm),
    Array(3).fill(PBKDF2_ALGORITHM),
  );
  await further.as('bob', 'summer').ok('GET', '/api/whoami');
  const first = await RawStompClient.connect(own.port);
  const second = await RawStompClient.open(own.port);
  second.send('CONNECT', { 'accept-version': '1.2' });
  assert.match(await second.error(), /stomp.max_connections \(1\) is reached/);
  await first.request('DISCONNECT');
});

test('a further port that repeats the usual one is opened once', () => {
  const ports = (...lines: string[]) =>
    managementPorts(configOf(...lines).read(managementSettings)).map(
      ({ protocol, address }) => `${protocol} ${address.host} ${address.port}`,
    );
  assert.deepEqual(ports('management.listeners.tcp.1=127.0.0.1:15672'), ['http 127.0.0.1 15672']);
  assert.deepEqual(ports('management.tcp.port=80', 'management.listeners.tcp.1=80'), ['http null 80']);
  assert.deepEqual(ports('management.listeners.ssl.1=443'), ['http null 15672', 'https null 443']);
});

test('an export of 4.4 brings its PBKDF2 users, its limits and the initial offset of its stream', async (t) => {
  const salt = Buffer.from('sixteen byte slt');
  const hash = Buffer.concat([salt, pbkdf2Sync('autumn', salt, 600_000, 32, 'sha256')]).toString('base64');
  const mia = {
    name: 'mia',
    password_hash: hash,
    hashing_algorithm: PBKDF2_ALGORITHM,
    tags: ['management'],
    limits: {},
  };
  await api.ok('POST', '/api/definitions', {
    rabbit_version: '4.4.2',
    users: [mia],
    vhosts: [{ name: 'farm', limits: { 'max-queues': 70 } }],
    permissions: [{ user: 'mia', vhost: 'farm', configure: '.*', write: '.*', read: '.*' }],
    queues: [{ name: 'harvest', vhost: 'farm', durable: true, type: 'stream', ...stream({ [OFFSET]: 900 }) }],
  });
  assert.deepEqual((await api.ok('GET', '/api/definitions')).users.at(-1), mia);
  assert.deepEqual((await api.ok('GET', '/api/vhost-limits/farm'))[0].value, { 'max-queues': 70 });
  assert.equal((await api.as('mia', 'spring').request('GET', '/api/whoami')).status, 401);
  const channel = await channelOf(t, `${node.amqpUrl.replace('//', '//mia:autumn@')}/farm`);
  const early = [await offsetsFrom(channel, 'harvest', 'first'), await offsetsFrom(channel, 'harvest', 'next')];
  await publish(channel, 'harvest', 1);
  await publish(channel, 'harvest', 2);
  const late = [await offsetsFrom(channel, 'harvest', 0), await offsetsFrom(channel, 'harvest', -10)];
  await waitFor(() => [...early, ...late].every(({ length }) => length >= 3));
  assert.deepEqual([...early, ...late], Array(4).fill([900, 901, 902]));
  assert.equal((await channel.checkQueue('harvest')).messageCount, 3);
});

test('an initial offset is checked and compared, and ages are compared by their length', async (t) => {
  const declare = async (name: string, table: object) => (await channelOf(t)).assertQueue(name, stream(table));
  for (const value of [-1, '5', { '!': 'long', value: 2 ** 47 + 1 }])
    await assert.rejects(declare('wrong', { [OFFSET]: value }), /406.*invalid arg 'x-stream-initial-offset'/);
  await declare('aged', { [OFFSET]: 2 ** 47, 'x-max-age': '1D' });
  await declare('aged', { [OFFSET]: 2 ** 47, 'x-max-age': '24h' });
  await assert.rejects(declare('aged', { [OFFSET]: 2 ** 47, 'x-max-age': '25h' }), /inequivalent arg 'x-max-age'/);
  await assert.rejects(
    declare('aged', { [OFFSET]: 6, 'x-max-age': '1D' }),
    /inequivalent arg 'x-stream-initial-offset'/,
  );
  const channel = await channelOf(t);
  await publish(channel, 'aged', 2);
  const offsets = await offsetsFrom(channel, 'aged', 'first');
  await waitFor(() => offsets.length === 2);
  assert.deepEqual(offsets, [2 ** 47, 2 ** 47 + 1]);
});

test('a negative offset reads the last messages of a stream, and then the new ones', async (t) => {
  const channel = await channelOf(t);
  await channel.assertQueue('tail', stream({}));
  await publish(channel, 'tail', 5);
  const offsets = await offsetsFrom(channel, 'tail', -2);
  const stomp = await RawStompClient.connect(node.port);
  await stomp.request('SUBSCRIBE', {
    destination: '/amq/queue/tail',
    id: '1',
    ack: 'client',
    'prefetch-count': '5',
    'x-stream-offset': 'offset=-1',
  });
  assert.equal((await stomp.next('MESSAGE')).headers['x-stream-offset'], '4');
  await publish(channel, 'tail', 1);
  await waitFor(() => offsets.length >= 3);
  assert.deepEqual(offsets, [3, 4, 5]);
});

test('x-name-prefix begins a generated name, to which the permissions apply', async (t) => {
  await api.ok('PUT', '/api/users/clerk', { password: 'pw', tags: '' });
  await api.ok('PUT', '/api/permissions/%2F/clerk', { configure: '^billing', write: '', read: '' });
  const clerk = node.amqpUrl.replace('//', '//clerk:pw@');
  const declare = async (prefix: unknown, url?: string) =>
    (await (await channelOf(t, url)).assertQueue('', { exclusive: true, arguments: { 'x-name-prefix': prefix } }))
      .queue;
  const name = await declare('bill\ning', clerk);
  assert.match(name, /^billing-[\w-]{22}$/);
  assert.deepEqual((await api.ok('GET', `/api/queues/%2F/${name}`)).arguments, {});
  for (const prefix of ['', 7]) assert.match(await declare(prefix), /^amq\.gen-/);
  assert.equal((await declare('é'.repeat(32))).length, 55);
  await assert.rejects(declare(`${'é'.repeat(32)}a`), /406.*at most 64 bytes/);
  await assert.rejects(declare('other', clerk), /403/);
  await assert.rejects(declare('amq.own'), /403.*reserved prefix/);
});

test('an administrator gets the hash of a password from the body of a POST', async () => {
  const path = '/api/auth/hash_password';
  const { ok } = await api.ok('POST', path, { password: 'a/b c' });
  await api.ok('PUT', '/api/users/eve', { password_hash: ok, tags: 'monitoring' });
  const eve = api.as('eve', 'a/b c');
  await eve.ok('GET', '/api/whoami');
  assert.equal((await eve.request('POST', path, { password: 'x' })).status, 401);
  assert.equal((await api.request('POST', path, {})).status, 400);
});

test('each port of the metrics selects queues by name or by a regular expression', async (t) => {
  const channel = await channelOf(t);
  for (const name of ['orders.eu', 'orders.us', 'old.orders', 'c++(']) await channel.assertQueue(name);
  const ports = await portsOf(api, 'http/prometheus');
  assert.equal(ports.length, 2);
  for (const { port } of ports) {
    const selected = async (...values: string[]) => {
      const query = new URLSearchParams([['family', 'queue_consumer_count'], ...values.map((it) => ['queue', it])]);
      const { text } = await new ApiClient(port).request('GET', `/metrics/detailed?${query}`);
      return [...new Set(text.match(/(?<=queue=")[^"]+/g))].sort();
    };
    assert.deepEqual(await selected('^orders'), ['orders.eu', 'orders.us']);
    assert.deepEqual(await selected('c++(', 'orders$'), ['c++(', 'old.orders']);
    assert.deepEqual(await selected('c++(', ...Array(20).fill('^orders')), ['c++(']);
  }
});

test('from the behaviour 4.3 on, consumer_timeout spares classic queues that have no timeout of their own', async (t) => {
  const channel = await channelOf(t);
  const tables = { a: {}, b: { 'x-consumer-timeout': 5000 }, c: { 'x-queue-type': 'quorum' } };
  for (const [name, table] of Object.entries(tables)) {
    await channel.assertQueue(name, { arguments: table });
    await channel.consume(name, () => {});
  }
  const timeoutOf = async (name: string) =>
    (await api.ok('GET', `/api/queues/%2F/${name}`)).consumer_details[0].consumer_timeout;
  for (const [value, classicMs] of [
    ['4.3', 0],
    ['4.0', 60_000],
    [4.4, 0],
  ] as const) {
    await api.ok('PUT', '/api/global-parameters/quorum_queue_behaviour', { value });
    assert.deepEqual(await Promise.all(['a', 'b', 'c'].map(timeoutOf)), [classicMs, 5000, 60_000]);
  }
});

test('a switch of a policy may be text, which is returned as it was sent', async (t) => {
  const channel = await channelOf(t);
  await channel.assertQueue('once');
  const put = (definition: object) => api.request('PUT', '/api/policies/%2F/text', { pattern: '^once$', definition });
  for (const [text, count] of [
    ['true', 1],
    ['false', 2],
  ] as const) {
    const definition = { 'message-deduplication': text, 'delayed-retry-rejected': text };
    assert.ok((await put(definition)).status < 300);
    assert.deepEqual((await api.ok('GET', '/api/policies/%2F/text')).definition, definition);
    const { effective_policy_definition: effective } = await api.ok('GET', '/api/queues/%2F/once');
    assert.equal(effective['delayed-retry-rejected'], text === 'true');
    for (let i = 0; i < 2; i++)
      channel.sendToQueue('once', Buffer.from('m'), { headers: { 'x-deduplication-header': 'k' } });
    await channel.waitForConfirms().catch(() => {}); // a duplicate may be refused
    assert.equal((await channel.purgeQueue('once')).messageCount, count);
  }
  for (const wrong of [{ 'message-deduplication': 'yes' }, { 'max-length': 'true' }])
    assert.equal((await put(wrong)).status, 400);
});

test('a switch of a plugin may be text, and the plugin gets a boolean', async (t) => {
  t.after(
    node.parts.broker.topology.exchangeTypes.addPolicyKeys(
      policyChecks({ flag: { type: 'boolean' }, word: { type: 'string' } }),
    ),
  );
  await api.ok('PUT', '/api/policies/%2F/own', { pattern: '^none$', definition: { flag: 'false', word: 'true' } });
  assert.deepEqual((await api.ok('GET', '/api/policies/%2F/own')).definition, { flag: false, word: 'true' });
});

test('what the previous release would misread is refused until its feature flag is enabled', async (t) => {
  const { view } = node.parts.metadata;
  const get = view.get.bind(view);
  t.mock.method(view, 'get', (...[table, key]: Parameters<typeof get>) =>
    table === 'cluster' ? { ...get(table, key), featureLevel: 20 } : get(table, key),
  );
  const user = { password_hash: Buffer.alloc(48).toString('base64'), hashing_algorithm: PBKDF2_ALGORITHM, tags: '' };
  const queue = { durable: true, ...stream({ [OFFSET]: 1 }) };
  const policy = { pattern: '^none$', definition: { 'message-deduplication': 'true' } };
  for (const [method, path, body] of [
    ['PUT', 'users/new', user],
    ['PUT', 'queues/%2F/new', queue],
    ['PUT', 'policies/%2F/new', policy],
    ['PUT', 'global-parameters/quorum_queue_behaviour', { value: '4.4' }],
    ['POST', 'definitions', { users: [{ name: 'new', ...user }] }],
    ['POST', 'definitions', { queues: [{ name: 'new', vhost: '/', ...queue }] }],
  ] as const) {
    assert.match((await api.request(method, `/api/${path}`, body)).text, /needs the feature flag rabbitmq_4_4/, path);
  }
  const limited = { ...policy, definition: { 'message-group-max-length': 1 } };
  for (const kind of ['policies', 'operator-policies'])
    assert.match((await api.request('PUT', `/api/${kind}/%2F/new`, limited)).text, /feature flag group_settings/);
  await api.ok('PUT', '/api/users/new', { password: 'pw', tags: '' });
});
