/** The keys of dynamic shovels, and static shovels from a classic file. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parameterCheck } from '../../../node/plugin-host/parameter-checks.ts';
import { component, shovelOf, type Value } from '../../../node/plugins/shovel/definition.ts';
import { parseClassicConfig } from '../../support/config.ts';
import { eventually } from '../../support/wait-for.ts';
import { type Keys, LOCAL, startShovels } from './support.ts';

const BASE = { ...LOCAL, 'src-queue': 'q', 'dest-uri': 'amqp:///far' };
const problemOf = (value: unknown) =>
  parameterCheck(component)({ component: 'shovel', vhost: '/', name: 's', value }, null);

test('a shovel accepts the keys of RabbitMQ', () => {
  const cases: readonly Keys[] = [
    {},
    { 'src-uri': ['amqp://a.test', 'amqps://u:p@b.test/v?heartbeat=5'], 'src-protocol': 'amqp091' },
    {
      'src-queue': undefined,
      'src-exchange': 'x',
      'src-exchange-key': '#',
      'dest-queue': 'q',
      'dest-protocol': 'local',
    },
    { 'dest-exchange': '', 'dest-exchange-key': 'k', 'ack-mode': 'no-ack', 'src-delete-after': 'queue-length' },
    { 'dest-queue': 'r', 'dest-queue-args': { 'x-queue-type': 'quorum' }, 'src-consumer-args': { 'x-priority': 1 } },
    { 'src-predeclared': true, 'dest-predeclared': false, 'reconnect-delay': 0, 'src-delete-after': 0 },
    { 'src-queue-args': [], 'dest-queue-args': [], 'src-consumer-args': [], 'dest-publish-properties': [] },
    { 'reconnect-delay': 2.5, 'src-prefetch-count': 100_000, 'src-uri': 'AMQP://a.test' },
    { 'dest-publish-properties': { delivery_mode: 2, app_id: 'a', timestamp: 1 } },
    { 'src-declarations': [{ method: 'queue.bind', queue: 'q', exchange: 'x' }] },
  ];
  for (const keys of cases) assert.equal(problemOf({ ...BASE, ...keys }), null, JSON.stringify(keys));
});

test('an invalid shovel is refused with the key and the expected value', () => {
  const cases: readonly (readonly [Keys, RegExp])[] = [
    [{ 'src-uri': undefined }, /^Key "src-uri" not found in s$/],
    [{ 'src-queue': undefined }, /^Must specify 'src-exchange' or 'src-queue'$/],
    [{ 'src-exchange': 'x' }, /^Cannot specify 'src-exchange' and 'src-queue'$/],
    [{ 'dest-exchange': 'x', 'dest-queue': 'q' }, /^Cannot specify 'dest-exchange' and 'dest-queue'$/],
    [{ 'ack-mode': 'no-ack', 'delete-after': 1 }, /^Cannot specify 'no-ack' and numerical 'delete-after'$/],
    [{ 'ack-mode': 'never' }, /^ack-mode should be one of \[on-confirm,on-publish,no-ack\], actually was "never"$/],
    [{ colour: 1, 'dest-uri': [] }, /^dest-uri: expected at least one URI\nUnrecognised terms \[colour\] in s$/],
    [{ 'src-uri': 'amqp://u:secret@h:0' }, /^src-uri is not a valid URI: expected a port from 1 to 65535$/],
    [{ 'src-uri': 5 }, /^src-uri is not a valid URI: expected amqp/],
    [{ 'dest-uri': 'mqtt://u:secret@h' }, /^dest-uri is not a valid URI: the scheme 'mqtt' is not supported/],
    [{ 'src-protocol': 'amqp10', 'src-queue': undefined, 'src-address': 'a' }, /^src-protocol: .*'amqp10'/],
    [{ 'dest-protocol': 'amqp10', 'dest-address': 'a', 'dest-properties': {} }, /^dest-protocol: .*'amqp10'/],
    [{ 'dest-protocol': 'kafka' }, /^dest-protocol: shovels do not support 'kafka', expected amqp091 or local$/],
    [{ 'dest-address': 'a' }, /^dest-address: a key of amqp10, which shovels do not support$/],
    [{ 'src-queue': 'é'.repeat(128) }, /^src-queue: expected a string of at most 255 bytes$/],
    [{ 'src-queue-args': [1] }, /^src-queue-args: expected an object$/],
    [{ 'src-prefetch-count': -1 }, /^src-prefetch-count: expected /],
    [{ 'reconnect-delay': -1 }, /^reconnect-delay: expected /],
    [{ 'add-forward-headers': 'yes' }, /^add-forward-headers: expected /],
    [{ 'src-delete-after': -1 }, /^src-delete-after: expected never, queue-length or a number/],
    [{ 'publish-properties': { headers: {} } }, /^property headers: expected one of content_type, /],
    [{ 'dest-publish-properties': { priority: 256 } }, /^property priority: expected a number from 0 to 255$/],
    [{ 'dest-publish-properties': { app_id: 5 } }, /^property app_id: expected a string/],
    [{ 'src-declarations': [null] }, /^src-declarations: expected a list of objects with a method/],
    [{ 'src-declarations': [{ method: 'basic.get' }] }, /^src-declarations: expected .*queue\.declare/],
  ];
  for (const [keys, expected] of cases) assert.match(problemOf({ ...BASE, ...keys }) ?? 'accepted', expected);
  assert.equal(problemOf([]), 's: expected an object');
});

test('the older name of a key has the same effect, and yields to the newer one', () => {
  const read = (keys: Value) => shovelOf({ ...BASE, ...keys }, false);
  for (const [key, value, other] of [
    ['src-prefetch-count', 7, 8],
    ['src-delete-after', 7, 'queue-length'],
    ['dest-publish-properties', { app_id: 'a' }, {}],
    ['dest-add-forward-headers', true, false],
    ['dest-add-timestamp-header', true, false],
  ] as const) {
    const older = key.replace(/^\w+-/, '');
    assert.notDeepEqual(read({ [key]: value }), read({}));
    assert.deepEqual(read({ [older]: value }), read({ [key]: value }));
    assert.deepEqual(read({ [older]: other, [key]: value }), read({ [key]: value }));
  }
});

const CLASSIC = `[{rabbitmq_shovel, [{shovels, [
  {current, [
    {source, [{protocol, amqp091}, {uris, ["amqp://"]}, {queue, <<>>}, {prefetch_count, 10}, {declarations, [
      {'exchange.declare', [{exchange, <<"in">>}, {type, <<"fanout">>}, durable]},
      {'queue.declare', [{arguments, [{<<"x-message-ttl">>, long, 600000}]}]},
      {'queue.bind', [{exchange, <<"in">>}, {queue, <<>>}]}]}]},
    {destination, [{uris, ["amqp://"]}, {queue, <<"unknown-here">>},
      {declarations, [{'queue.declare', [{queue, <<"middle">>}, durable]}]},
      {publish_fields, [{exchange, <<>>}, {routing_key, <<"middle">>}]},
      {publish_properties, [{delivery_mode, 2}]}, {add_forward_headers, true}]},
    {reconnect_delay, 0.5}]},
  {older, [
    {sources, [{broker, "amqp://"}, {declarations, [{'queue.declare', [{queue, <<"middle">>}, durable]}]}]},
    {destinations, [{brokers, ["amqp://"]}, {declarations, [{'queue.declare', [{queue, <<"out">>}]}]}]},
    {queue, <<"middle">>}, {ack_mode, on_publish}, {publish_fields, [{routing_key, <<"out">>}]}]},
  {undeclared, [{source, [{uris, ["amqp://"]}, {queue, <<"missing">>}]},
    {destination, [{uris, ["amqp://"]}, {publish_fields, [{routing_key, <<"out">>}]}]}]},
  {newer, [
    {source, [{protocol, amqp10}, {uris, ["amqp://"]}, {source_address, <<"a">>}]},
    {destination, [{uris, ["amqp://"]}]}]}]}]}].`;

test('the static shovels of a classic file run their declarations and forward, and invalid ones are listed', async (t) => {
  const { entries, warnings } = parseClassicConfig(CLASSIC, 'advanced.config');
  assert.deepEqual(JSON.stringify(warnings).match(/(current|newer)\.\w+/g), ['current.queue', 'newer.source_address']);
  const { connection, until, control } = await startShovels(
    t,
    Object.fromEntries(entries.map(({ key, text }) => [key, text])),
  );
  await until('current', { type: 'static', state: 'running', vhost: undefined });
  await until('older', { state: 'running' });
  await until('undeclared', { state: 'terminated', reason: /no queue 'missing'/ });
  await until('newer', { state: 'terminated', reason: /do not support 'amqp10'/ });
  const channel = await connection.openChannel();
  await channel.consume('out');
  channel.publish({ exchange: 'in', body: 'hello' });
  const { body, properties } = await channel.nextDelivery();
  const [entry] = properties.headers['x-shovelled'] as Keys[];
  assert.deepEqual([body, properties.get('deliveryMode'), entry!['shovel-type']], ['hello', 2, 'static']);
  assert.match((await control('delete_shovel current')).err, /not found/);
  assert.equal((await control('restart_shovel current')).code, 0);
});

test('a static shovel in the settings declares its queues as a dynamic one does', async (t) => {
  const shovels = JSON.stringify({ own: { ...BASE, ...LOCAL, 'dest-queue': 'r' } });
  const { api } = await startShovels(t, { 'plugins.rabbitmq_shovel.shovels': shovels });
  await eventually(['q', 'r'], async () => (await api.ok('GET', '/api/queues')).map(({ name }: Keys) => name));
});

test('a classic file with a malformed shovel is refused', () => {
  for (const [shovel, expected] of [
    ['5', /expected a list/],
    ['[{source, [{a, b, c}]}]', /expected \{key, value\}/],
    ['[{source, [{consumer_args, [{a, b}]}]}]', /expected \{name, type, value\}/],
  ] as const) {
    const text = `[{rabbitmq_shovel, [{shovels, [{s, ${shovel}}]}]}].`;
    assert.match(JSON.stringify(parseClassicConfig(text, 'advanced.config').problems), expected);
  }
});

test('a shovel whose destination is its source is refused, unless it ends by itself', () => {
  const fromExchange = { 'src-queue': undefined, 'src-exchange': 'x', 'src-exchange-key': 'k' };
  for (const [keys, isLoop] of [
    [{ 'dest-queue': 'q' }, true],
    [{ 'dest-queue': 'q', 'dest-uri': 'amqp://u:p@/%2f?heartbeat=5' }, true],
    [{ 'dest-queue': 'q', 'src-uri': 'amqp://a@Host/v', 'dest-uri': ['amqp://b', 'amqp://b@host:5672/v'] }, true],
    [{ 'dest-exchange': '', 'dest-exchange-key': 'q' }, true],
    [{ 'dest-queue': undefined }, true],
    [{ 'dest-queue': undefined, 'dest-exchange': '' }, false],
    [{ 'dest-queue': undefined, 'dest-exchange-key': 'other' }, false],
    [{ 'dest-queue': undefined, 'dest-exchange': 'x' }, false],
    [{ 'dest-queue': undefined, 'dest-uri': 'amqp:///other' }, false],
    [{ 'dest-queue': undefined, 'src-delete-after': 'queue-length' }, false],
    [fromExchange, true],
    [{ ...fromExchange, 'dest-exchange': 'x', 'dest-exchange-key': 'k' }, true],
    [{ ...fromExchange, 'dest-exchange-key': 'other' }, false],
    [{ ...fromExchange, 'dest-queue': 'x' }, false],
    [{ 'dest-queue': 'q', 'dest-uri': 'amqp:///other' }, false],
    [{ 'dest-queue': 'q', 'src-uri': 'amqp://host', 'dest-uri': 'amqp://host:5673' }, false],
    [{ 'dest-queue': 'q', 'src-delete-after': 'queue-length' }, false],
  ] as const) {
    const problem = problemOf(JSON.parse(JSON.stringify({ ...BASE, ...LOCAL, ...keys })));
    assert.match(problem ?? '', isLoop ? /^the destination is the source/ : /^$/, JSON.stringify(keys));
  }
});
