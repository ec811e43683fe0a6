/** Traces over the HTTP API. The expected records are those of RabbitMQ 3.13.7. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { connect } from 'amqplib';
import { TRACES_MAX } from '../../../node/plugins/tracing/local-traces.ts';
import { traceRoutes } from '../../../node/plugins/tracing/routes.ts';
import { PAYLOAD_BYTES_MAX } from '../../../node/plugins/tracing/trace.ts';
import { FILES_MAX, TraceDirectory, UNWRITTEN_BYTES_MAX } from '../../../node/plugins/tracing/trace-directory.ts';
import { matchesTopic } from '../../../node/plugins/tracing/trace-record.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { startApiNode } from '../management/support/api.ts';

const ALL = { format: 'json', pattern: '#' };
const root = temporaryFolder('traces');
let count = 0;

async function start(context: TestContext, config: Readonly<Record<string, number>> = {}) {
  const folder = join(root, String(++count));
  const { api, amqpUrl, node } = await startApiNode(context, {
    plugins: ['rabbitmq_tracing'],
    config: { 'tracing.dir': folder, ...config },
  });
  const connection = await connect(amqpUrl);
  connection.on('error', () => {}); // the node stops first
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue('q');
  const publish = (body: string) => {
    channel.sendToQueue('q', Buffer.from(body), { headers: { a: 'b' } });
    return channel.waitForConfirms();
  };
  const read = async (name: string) => (await api.request('GET', `/api/trace-files/${name}`)).text;
  return { api, node, folder, channel, publish, read };
}

test('a trace records matching messages from its start to its stop', async (context) => {
  const { api, node, folder, channel, publish, read } = await start(context);
  await publish('before'); // the channel caches this route
  assert.equal((await api.request('PUT', '/api/traces/%2F/j', ALL)).status, 201);
  await api.ok('PUT', '/api/traces/%2F/t', { format: 'text', pattern: 'deliver.q', max_payload_bytes: 3 });
  await publish('hello');
  await channel.get('q');
  await api.ok('DELETE', '/api/traces/%2F/j');
  await publish('after');

  const records = (await read('j.log'))
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const common = {
    node: node.name,
    vhost: '/',
    user: 'guest',
    channel: 1,
    exchange: '',
    routing_keys: ['q'],
    properties: { headers: { a: 'b' } },
  };
  assert.deepEqual(
    records.map(({ timestamp, connection, ...others }) => others),
    [
      { ...common, type: 'published', queue: 'none', routed_queues: ['q'], payload: btoa('hello') },
      { ...common, type: 'received', queue: 'q', routed_queues: 'none', payload: btoa('before') },
    ],
  );
  assert.equal(
    (await read('t.log')).replace(/^\d{4}-\S+\+00:00/m, 'TIME'),
    `\n${'='.repeat(80)}
TIME: Message received

Node:         ${node.name}
Connection:   ${records[0].connection}
Virtual host: /
User:         guest
Channel:      1
Exchange:     \nRouting keys: [<<"q">>]
Queue:        q
Properties:   [{<<"headers">>,table,[{<<"a">>,longstr,<<"b">>}]}]
Payload: \nbef\n`,
  );
  assert.equal(statSync(join(folder, 't.log')).mode & 0o777, 0o600);
});

test('a large payload is cut in the file and delivered whole', async (context) => {
  const { api, channel, publish, read } = await start(context);
  await api.ok('PUT', '/api/traces/%2F/t', ALL);
  const body = '0123456'.repeat(300_000);
  await publish(body);
  assert.ok(atob(JSON.parse(await read('t.log')).payload) === body.slice(0, PAYLOAD_BYTES_MAX));
  const message = await channel.get('q');
  assert.ok(message !== false && message.content.toString() === body);
});

test('at the size limit and after a disk fault, trace records are dropped but no messages', async (context) => {
  const { api, folder, channel, publish, read } = await start(context, { 'warren.tracing.max_size': 2000 });
  await api.ok('PUT', '/api/traces/%2F/t', ALL);
  const status = () => api.ok('GET', '/api/traces?columns=state,dropped');
  for (let i = 0; i < 3; i++) await publish('x'.repeat(900));
  assert.deepEqual(await status(), [{ state: 'full', dropped: 2 }]);
  await api.ok('DELETE', '/api/trace-files/t.log');
  await publish('again');
  assert.equal(JSON.parse(await read('t.log')).payload, btoa('again'));
  rmSync(folder, { recursive: true });
  await publish('not written');
  assert.deepEqual(await api.ok('GET', '/api/trace-files'), []);
  assert.deepEqual(await status(), [{ state: 'failed', dropped: 3 }]);
  assert.equal((await channel.checkQueue('q')).messageCount, 5);
});

test('invalid requests are refused, and no name reaches a file outside the directory', async (context) => {
  const { api, folder } = await start(context);
  await api.ok('PUT', '/api/traces/%2F/t', ALL);
  const outside = join(root, 'outside.log');
  writeFileSync(outside, 'private');
  symlinkSync(outside, join(folder, 'link.log'));
  for (const [method, path, status, body] of [
    ['PUT', 'traces/%2F/t', 400, ALL],
    ['PUT', 'traces/%2F/..%2Foutside', 400, ALL],
    ['PUT', 'traces/%2F/a%00b', 400, ALL],
    ['PUT', 'traces/%2F/a%5Cb', 400, ALL],
    ['PUT', `traces/%2F/${'a'.repeat(201)}`, 400, ALL],
    ['PUT', 'traces/%2F/link', 503, ALL],
    ['PUT', 'traces/%2F/a', 400, { format: 'json' }],
    ['PUT', 'traces/%2F/a', 400, { ...ALL, format: 'xml' }],
    ['PUT', 'traces/%2F/a', 400, { ...ALL, max_payload_bytes: -1 }],
    ['PUT', 'traces/nosuch/a', 404, ALL],
    ['GET', 'traces/node/nosuch', 404],
    ['DELETE', 'traces/%2F/link', 404],
    ['GET', 'trace-files/..%2Foutside.log', 404],
    ['GET', 'trace-files/link.log', 404],
    ['DELETE', 'trace-files/..%2Foutside.log', 404],
  ] as const) {
    assert.equal((await api.request(method, `/api/${path}`, body)).status, status, `${method} ${path}`);
  }
  assert.deepEqual([readdirSync(folder).sort(), readFileSync(outside, 'utf8')], [['link.log', 't.log'], 'private']);
});

test('only administrators can use traces', async (context) => {
  const { api } = await start(context);
  await api.ok('PUT', '/api/users/m', { password: 'p', tags: 'monitoring,policymaker' });
  await api.ok('PUT', '/api/permissions/%2F/m', { configure: '.*', write: '.*', read: '.*' });
  for (const { method, path } of traceRoutes({ of: () => assert.fail('not called') })) {
    assert.equal((await api.as('m', 'p').request(method, path.replace(':vhost', '%2F'))).status, 401, path);
  }
});

test('the number of traces is limited; they see only their vhost and end with it', async (context) => {
  const { api, publish, read } = await start(context);
  await api.ok('PUT', '/api/vhosts/v');
  for (let i = 0; i < TRACES_MAX; i++) await api.ok('PUT', `/api/traces/v/${i}`, ALL);
  assert.match((await api.request('PUT', '/api/traces/v/more', ALL)).json.reason, /at most 16 traces/);
  await publish('in another vhost');
  assert.equal(await read('0.log'), '');
  await api.ok('DELETE', '/api/vhosts/v');
  assert.deepEqual(await api.ok('GET', '/api/traces'), []);
});

test('the directory limits unwritten bytes and the number of files', async () => {
  const folder = join(root, 'limits');
  const directory = new TraceDirectory(folder, 2 * UNWRITTEN_BYTES_MAX, (name) => assert.fail(name));
  await directory.create('0.log');
  const append = (bytes: number) => directory.append('0.log', Buffer.alloc(bytes));
  assert.deepEqual([append(UNWRITTEN_BYTES_MAX), append(1)], [true, false]);
  await directory.flush();
  assert.equal(append(1), true);
  for (let i = 1; i < FILES_MAX; i++) writeFileSync(join(folder, `${i}.log`), '');
  await directory.create('0.log');
  await assert.rejects(directory.create('more.log'), /at most 100 trace files/);
});

test('patterns match as in a topic exchange', () => {
  for (const [pattern, key, expected] of [
    ['publish.#', 'publish.', true],
    ['publish.*', 'publish.amq.topic', false],
    ['#.amq.*.#', 'publish.amq.topic', true],
    ['deliver.#', 'publish.deliver', false],
    ['', 'publish.', false],
    [`${'#.a.'.repeat(60)}b`, `${'a.'.repeat(120)}c`, false],
  ] as const) {
    assert.equal(matchesTopic(pattern, key), expected, pattern);
  }
});

test('traces of one format share the work for a message, and keep their own limit of the payload', async (context) => {
  const { api, publish, read } = await start(context);
  for (const bytes of [1, 2, 3]) await api.ok('PUT', `/api/traces/%2F/t${bytes}`, { ...ALL, max_payload_bytes: bytes });
  const stringify = context.mock.method(JSON, 'stringify');
  await publish('hello');
  assert.equal(stringify.mock.calls.filter(({ result }) => result?.includes('"routed_queues"')).length, 1);
  const payloads = await Promise.all([1, 2, 3].map(async (bytes) => JSON.parse(await read(`t${bytes}.log`)).payload));
  assert.deepEqual(payloads.map(atob), ['h', 'he', 'hel']);
});
