/** Only one broker serves a vhost, during a migration and after it. A second node stands for the old broker. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import amqp from 'amqplib';
import mqtt from 'mqtt';
import { runCli } from '../../../node/cli/run.ts';
import { world } from '../../../node/host/warrenctl.ts';
import { warrenctl } from '../../support/broker/warrenctl.ts';
import { RawStompClient } from '../../support/stomp/client.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { eventually, waitFor } from '../../support/wait-for.ts';
import { type ApiNode, startApiNode } from '../management/support/api.ts';
import { amqpLogin } from './logins.ts';
import { startOldCluster } from './old-cluster.ts';
import { startPair } from './relay-pair.ts';

const JOBS = '/api/queues/%2F/jobs';
const PUBLISH = '/api/exchanges/%2F/amq.direct/publish';
const MESSAGE = { routing_key: 'job', payload: 'x', payload_encoding: 'string', properties: {} };
/** RabbitMQ skips this operator policy for a classic queue. */
const MIXED = { pattern: '^jobs$', definition: { 'max-length': 3, 'delivery-limit': 3 } };
const SERVICES = ['management', 'amqp', 'mqtt', 'stomp'] as const;

/** Starts a migration of the queue `jobs` with three messages, through a load balancer that `pointAt` moves. */
async function migrating(t: TestContext) {
  const lines: string[] = [];
  const write = (text: string) => void lines.push(text);
  const log = { debug: () => {}, info: write, warn: write, error: write };
  const dataDir = temporaryFolder('one-broker');
  const metrics = { 'prometheus.tcp.port': 0, 'prometheus.tcp.ip': '127.0.0.1' };
  const protocols = { mqtt: true, stomp: true };
  const warren = await startApiNode(t, {
    ...protocols,
    dataDir,
    admin: true,
    log,
    plugins: ['rabbitmq_shovel'],
    config: metrics,
  });
  const old = await startApiNode(t, protocols);
  await old.api.ok('PUT', JOBS, {});
  await old.api.ok('POST', '/api/bindings/%2F/e/amq.direct/q/jobs', { routing_key: 'job' });
  for (let n = 0; n < 3; n++) await old.api.ok('POST', PUBLISH, MESSAGE);
  const balancer = {
    target: old,
    count: 0,
    pointAt: (node: ApiNode) => Object.assign(balancer, { target: node, count: 0 }),
  };
  const [api, ...clients] = await Promise.all(
    SERVICES.map(async (service) => {
      const server = createServer((near) => {
        const far = createConnection(balancer.target.node.ports[service]!, '127.0.0.1');
        balancer.count++;
        near.pipe(far).pipe(near);
        near.on('error', () => far.destroy());
        far.on('error', () => near.destroy());
        t.after(() => near.destroy());
      });
      await once(server.listen(0, '127.0.0.1'), 'listening');
      t.after(() => server.close());
      return `127.0.0.1:${(server.address() as AddressInfo).port}`;
    }),
  );
  const address = [
    '--address',
    `127.0.0.1:${warren.node.ports.admin}`,
    '--cookie-file',
    join(dataDir, '.erlang.cookie'),
  ];
  const control = (...words: string[]) => warrenctl([...address, ...words]);
  const urls = SERVICES.slice(1).flatMap((name, i) => [`--${name}-url`, `${name}://${clients[i]}`]);
  const start = () => control('migrate', 'start', `http://guest:guest@${api}`, ...urls);
  await start();
  return { warren, old, control, start, balancer, lines, address };
}

const countOf = async ({ api }: ApiNode) => (await api.ok('GET', JOBS)).messages;

const LOGINS: Readonly<Record<string, (node: ApiNode) => Promise<unknown>>> = {
  amqp: async ({ amqpUrl }) => (await amqp.connect(amqpUrl)).close(),
  'mqtt 3.1.1': (node) => mqttLogin(node, { clientId: 'lamp' }),
  'mqtt 3.1.1 without an id': (node) => mqttLogin(node, { clientId: '' }),
  'mqtt 5': (node) => mqttLogin(node, { protocolVersion: 5 }),
  stomp: async ({ node }) => {
    const client = await RawStompClient.open(node.ports.stomp!);
    client.send('CONNECT', { login: 'guest', passcode: 'guest' });
    await client.next('CONNECTED');
    await client.request('DISCONNECT', {});
  },
};

async function mqttLogin({ node }: ApiNode, options: mqtt.IClientOptions): Promise<void> {
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${node.ports.mqtt}`, { reconnectPeriod: 0, ...options });
  await client.endAsync();
}

test('a copied policy with limits is accepted, and one of Warren that limits a queue is named', async (t) => {
  const { warren, old, start } = await migrating(t);
  const limit = { pattern: 'jobs', definition: { 'max-length': 5 } };
  await warren.api.ok('PUT', '/api/policies/%2F/own', limit);
  assert.match(await start(), /'jobs' \('own' instead of none\)/);
  await old.api.ok('PUT', '/api/policies/%2F/copied', { ...limit, priority: 1 });
  assert.doesNotMatch(await start(), /instead of/);
});

test('after abort, Warren refuses all clients and its own shovels until the vhost is released', async (t) => {
  const { warren, old, control, lines } = await migrating(t);
  await LOGINS['amqp']!(warren);
  assert.match(await control('migrate', 'abort'), /The migration has ended.*warrenctl migrate release/s);
  assert.match(await control('migrate', 'status'), /migrate release opens them:\n {2}'\/'/);
  for (const [name, logIn] of Object.entries(LOGINS)) {
    lines.length = 0;
    await assert.rejects(logIn(warren), name);
    await waitFor(() => lines.some((line) => line.includes('migration was aborted')));
  }
  const plain = Buffer.from('\0guest\0guest');
  await assert.rejects(
    amqpLogin(t, warren.node.ports.amqp, 'PLAIN', plain),
    /use the old broker, or run warrenctl migrate release/,
  );
  for (const path of [PUBLISH, `${JOBS}/get`]) {
    const { status, text } = await warren.api.request('POST', path, {
      ...MESSAGE,
      count: 1,
      ackmode: 'ack_requeue_false',
      encoding: 'auto',
    });
    assert.deepEqual([status, /migrate release/.test(text)], [503, true], text);
  }
  for (const method of ['GET', 'DELETE']) assert.equal((await warren.api.request(method, JOBS)).status, 503);
  await assert.rejects(control('delete_queue', 'jobs'), /migrate release/);
  const value = {
    'src-uri': old.amqpUrl,
    'src-queue': 'jobs',
    'dest-uri': 'amqp://',
    'dest-queue': 'jobs',
    'reconnect-delay': 1,
  };
  await warren.api.ok('PUT', '/api/parameters/shovel/%2F/fetch', { value });
  await eventually(true, async () =>
    /migration was aborted/.test((await warren.api.request('GET', '/api/tasks')).text),
  );
  assert.equal(await countOf(old), 3);

  await assert.rejects(control('migrate', 'release', '-p', 'other'), /'other' was not closed/);
  assert.equal(await control('migrate', 'release'), "Warren serves '/'.\n");
  for (const logIn of Object.values(LOGINS)) await logIn(warren);
  await eventually(3, () => countOf(warren));
});

test('abort closes a vhost only if a client or a cutover has used Warren', async (t) => {
  const { warren, old, control, start } = await migrating(t);
  const isClosing = async () => /Warren refuses the clients/.test(await control('migrate', 'abort'));
  await warren.api.request('POST', PUBLISH, MESSAGE); // an operator's attempt
  assert.equal(await isClosing(), false);
  for (const logIn of Object.values(LOGINS)) await logIn(warren);
  assert.equal(await control('migrate', 'release', '-p', '/'), "Warren serves '/'.\n");

  const shovel = '/api/parameters/shovel/%2F/fetch';
  const value = { 'src-uri': 'amqp://', 'src-queue': 'jobs', 'dest-uri': old.amqpUrl, 'dest-queue': 'other' };
  const uses = {
    'a relayed client': () => mqttLogin(warren, {}),
    'a refused shovel': async () => {
      await warren.api.ok('PUT', shovel, { value });
      await eventually(true, async () =>
        /is in a migration/.test((await warren.api.request('GET', '/api/tasks')).text),
      );
      await warren.api.ok('DELETE', shovel);
    },
    'a cutover': () => control('migrate', 'finish', '-p', '/'),
    'an earlier migration that has ended': () => control('migrate', 'finish').then(start),
    'an earlier migration that was not released': async () => {
      await LOGINS['amqp']!(warren);
      await control('migrate', 'abort').then(start);
    },
  };
  for (const [name, use] of Object.entries(uses)) {
    await start();
    await assert.rejects(control('migrate', 'release', '-p', '/'), /was not closed/);
    await use();
    assert.equal(await isClosing(), true, name);
    await assert.rejects(LOGINS['amqp']!(warren), name);
    await control('migrate', 'release');
  }
});

test('abort does not succeed while Warren has messages from before the migration', async (t) => {
  const { warren, control, start } = await migrating(t);
  await control('migrate', 'abort');
  await control('migrate', 'release');
  await warren.api.ok('POST', PUBLISH, MESSAGE);
  await start();
  assert.match(await control('migrate', 'abort', '--force'), /Messages on Warren:\n {2}1 in 'jobs'/);
});

test('finish --force refuses a policy that would give a queue other limits, and does not copy it', async (t) => {
  const { warren, old, control } = await migrating(t);
  await old.api.ok('PUT', '/api/operator-policies/%2F/mixed', MIXED);
  await assert.rejects(control('migrate', 'finish', '--force'), /would get other limits.*stop it.*--force/s);
  assert.deepEqual([await countOf(old), await warren.api.ok('GET', '/api/operator-policies')], [3, []]);
});

test('finish --force moves nothing while the limits of a running old broker cannot be read', async (t) => {
  const old = await startOldCluster(t);
  const warren = await startApiNode(t);
  const step = (input: object) => warren.api.request('POST', '/api/operations/migration_step', input);
  const limit = (length: number) =>
    old.api.ok('PUT', '/api/policies/%2F/p', { pattern: '^jobs$', definition: { 'max-length': length } });
  await old.api.ok('PUT', JOBS, {});
  await old.api.ok('POST', '/api/bindings/%2F/e/amq.direct/q/jobs', { routing_key: 'job' });
  await limit(1);
  await step({ step: 'start', url: old.nodes[0]!.url });
  await limit(5);
  for (let n = 0; n < 3; n++) await old.api.ok('POST', PUBLISH, MESSAGE);
  const finish = async () => (await step({ step: 'finish', force: true })).text;
  old.failingPath = 'definitions';
  const answer = await finish();
  assert.deepEqual([await countOf(old), await countOf(warren)], [3, 3], 'Warren shows the count of the old broker');
  assert.match(answer, /status 500.*stop it/);
  old.failingPath = null;
  await eventually(true, async () => /"ended"/.test(await finish()));
  assert.deepEqual([await countOf(old), await countOf(warren)], [0, 3]);
});

test('abort --force moves nothing back while the old broker has not got the limits of Warren', async (t) => {
  const old = await startOldCluster(t);
  const warren = await startApiNode(t);
  const step = async (input: object) =>
    (await warren.api.request('POST', '/api/operations/migration_step', input)).text;
  const limit = ({ api }: ApiNode, length: number) =>
    api.ok('PUT', '/api/policies/%2F/p', { pattern: '^jobs$', definition: { 'max-length': length } });
  await old.api.ok('PUT', JOBS, {});
  await old.api.ok('POST', '/api/bindings/%2F/e/amq.direct/q/jobs', { routing_key: 'job' });
  await limit(old, 1);
  await step({ step: 'start', url: old.nodes[0]!.url });
  await eventually(true, async () => /"switched"/.test(await step({ step: 'finish', only_vhost: '/' })));
  await limit(warren, 5);
  for (let n = 0; n < 3; n++) await warren.api.ok('POST', PUBLISH, MESSAGE);
  old.failingPath = 'definitions';
  assert.match(await step({ step: 'abort', force: true }), /status 500.*finish --force/);
  old.failingPath = null;
  await eventually(true, async () => /"ended"/.test(await step({ step: 'abort', force: true })));
  assert.equal(await countOf(old), 3);
});

test('finish --force does not close a consumer whose messages a delivery limit of 0 would drop', async (t) => {
  const { warren, old, control } = await migrating(t);
  const connection = (await amqp.connect(warren.amqpUrl)).on('error', () => {});
  const channel = await connection.createChannel();
  await channel.assertQueue('once', { arguments: { 'x-queue-type': 'quorum', 'x-delivery-limit': 0 } });
  channel.sendToQueue('once', Buffer.from('x'));
  await channel.consume('once', () => {});
  await eventually(1, async () => (await old.api.ok('GET', '/api/queues/%2F/once')).messages_unacknowledged);
  await assert.rejects(control('migrate', 'finish', '--force'), /'once'.*delivery limit of 0/);
  assert.equal((await channel.checkQueue('once')).consumerCount, 1);
  await connection.close();
});

test('finish --force ends a migration whose old broker is gone, whatever its policies were', async (t) => {
  const { warren, old, control } = await migrating(t);
  await old.api.ok('PUT', '/api/operator-policies/%2F/mixed', MIXED);
  await assert.rejects(control('migrate', 'finish'), /would get other limits/);
  await old.node.stop();
  await assert.rejects(control('migrate', 'finish', '--force', '-p', '/'), /omit -p/);
  assert.match(await control('migrate', 'finish', '--force'), /The migration has ended.*Unknown, so messages/s);
  await LOGINS['amqp']!(warren);
});

test('a backup of a relayed vhost does not succeed, and a restore into it is refused', async (t) => {
  const { control } = await migrating(t);
  const file = join(temporaryFolder('one-broker'), 'backup');
  await assert.rejects(control('backup', file), /lacks the old broker's messages: vhost '\/' is in a migration/);
  await assert.rejects(control('restore', file), /no client would get the restored messages/);
});

test('a new start opens an aborted vhost, and a later start opens what finish --close has closed', async (t) => {
  const { warren, old, control, start } = await migrating(t);
  const limits = async ({ api }: ApiNode) => (await api.ok('GET', '/api/vhost-limits'))[0]?.value;
  await old.api.ok('PUT', '/api/vhost-limits/%2F/max-connections', { value: 50 });
  await LOGINS['amqp']!(warren);
  await control('migrate', 'abort');
  await start();
  await LOGINS['amqp']!(warren);
  assert.match(await control('migrate', 'finish'), /goes unnoticed.*\n.*migrate finish --close\.\n$/);
  await old.api.ok('POST', PUBLISH, MESSAGE);

  await start();
  await assert.rejects(control('migrate', 'finish', '--close', '-p', '/'), /without -p/);
  assert.match(await control('migrate', 'finish', '--close'), /refuse connections/);
  for (const [name, logIn] of Object.entries(LOGINS)) {
    await assert.rejects(logIn(old), name);
    await logIn(warren);
  }
  assert.deepEqual([await countOf(warren), await limits(warren)], [4, { 'max-connections': 50 }]);

  await start();
  await control('migrate', 'abort');
  await LOGINS['amqp']!(old);
  assert.deepEqual([await countOf(old), await limits(old)], [4, { 'max-connections': 50 }]);
});

test('Warren does not relay a client to itself', async (t) => {
  const { warren, setDoor } = await startPair(t);
  const urlOf = (name: 'mqtt' | 'stomp') => `${name}://127.0.0.1:${warren.node.ports[name]}`;
  setDoor({ state: 'relayed', targets: { amqp: warren.amqpUrl, mqtt: urlOf('mqtt'), stomp: urlOf('stomp') } });
  for (const [name, logIn] of Object.entries(LOGINS)) {
    warren.lines.length = 0;
    await assert.rejects(logIn(warren), name);
    assert.equal(warren.lines.filter((line) => line.includes('leads to this cluster itself')).length, 1, name);
  }
});

test('if the address of the old broker is pointed at Warren, clients and the cutover use its nodes', async (t) => {
  const { warren, old, control, start, balancer } = await migrating(t);
  for (const [name, logIn] of Object.entries(LOGINS)) {
    balancer.pointAt(warren);
    await logIn(warren);
    assert.ok(balancer.count <= 2, `${name}: ${balancer.count} connections`);
  }
  await assert.rejects(start(), /is this cluster/);
  await control('migrate', 'finish');
  assert.deepEqual([await countOf(old), await countOf(warren)], [0, 3]);
});

test('the counts of a relayed queue are those of the old broker, or absent', async (t) => {
  const { warren, old, control } = await migrating(t);
  await old.api.ok('PUT', '/api/queues/%2F/jobs-new', {});
  const matching = '/api/queues/%2F?page=1&use_regex=true&pagination=false&name=%5Ejobs&page_size=100';
  const countsIn = (items: { name: string; messages?: number }[]) => items.map((it) => [it.name, it.messages]);
  assert.deepEqual(countsIn((await warren.api.ok('GET', matching)).items), [
    ['jobs', 3],
    ['jobs-new', 0],
  ]);
  assert.equal(await countOf(warren), 3);
  assert.match(await control('list_queues', '-q'), /^jobs\t3$/m);
  assert.deepEqual((await warren.api.ok('GET', '/api/overview')).queue_totals, {});
  assert.equal((await warren.api.ok('GET', '/api/vhosts/%2F')).messages, undefined);
  const scrape = async (path: string) =>
    (await fetch(`http://127.0.0.1:${warren.node.ports.prometheus}${path}`)).text();
  for (const path of ['/metrics', '/metrics/per-object'])
    assert.doesNotMatch(await scrape(path), /^rabbitmq_queue_messages[ {]/m);
  await warren.api.ok('PUT', '/api/users/stranger', { password: 'p', tags: 'management' });
  assert.deepEqual((await warren.api.as('stranger', 'p').ok('GET', matching.replace('/%2F', ''))).items, []);

  await old.node.stop();
  await eventually(503, async () => (await warren.api.request('GET', JOBS)).status);
  assert.equal((await warren.api.request('GET', matching)).status, 503);
  assert.deepEqual(countsIn(await warren.api.ok('GET', '/api/queues')), [['jobs', undefined]]);
  assert.match(await control('list_queues', '-q'), /^jobs\t$/m);
});

test('changes in a relayed vhost are refused, because they would not reach the applications', async (t) => {
  const { warren, old, control } = await migrating(t);
  const requests = [
    ['PUT', '/api/queues/%2F/other', {}],
    ['PUT', '/api/exchanges/%2F/other', { type: 'direct' }],
    ['POST', '/api/bindings/%2F/e/amq.direct/q/jobs', { routing_key: 'other' }],
    ['DELETE', '/api/bindings/%2F/e/amq.direct/q/jobs/job'],
    ['DELETE', `${JOBS}/contents`],
    ['POST', '/api/definitions/%2F', { queues: [{ name: 'other', durable: true, auto_delete: false, arguments: {} }] }],
    ['GET', `${JOBS}/messages`],
    ['PUT', `${JOBS}/pause`],
    ['POST', PUBLISH, MESSAGE],
    ['POST', `${JOBS}/get`, { count: 1, ackmode: 'ack_requeue_false', encoding: 'auto' }],
  ] as const;
  for (const [method, path, body] of requests) {
    const { status, text } = await warren.api.request(method, path, body);
    assert.deepEqual([status, /is in a migration/.test(text)], [503, true], `${method} ${path}: ${text}`);
  }
  await assert.rejects(control('purge_queue', 'jobs'), /is in a migration/);
  assert.equal(await countOf(old), 3);
});

test('the deletion of a copy says that the old broker keeps the queue, and the cutover declares it again', async (t) => {
  const { warren, control, address } = await migrating(t);
  let errors = '';
  const writeErr = (text: string) => void (errors += text);
  assert.equal(await runCli([...address, '-q', 'delete_queue', 'jobs'], { ...world, writeErr }), 0);
  assert.match(errors, /only Warren's copy was deleted/);
  await control('migrate', 'finish');
  assert.equal(await countOf(warren), 3);
});

for (const query of ['', '?copy=true']) {
  test(`a queue that PUT ${JOBS}${query} turns into a quorum queue keeps its bindings and applications`, async (t) => {
    const { warren, control } = await migrating(t);
    const quorum = { arguments: { 'x-queue-type': 'quorum' } };
    await warren.api.ok('DELETE', JOBS + query);
    await warren.api.ok('PUT', JOBS + query, quorum);
    await control('migrate', 'finish');
    const connection = await amqp.connect(warren.amqpUrl);
    const channel = (await connection.createChannel()).on('error', () => {});
    assert.equal((await channel.assertQueue('jobs')).messageCount, 3);
    await channel.assertQueue('other', quorum);
    await assert.rejects(channel.assertQueue('other'), /inequivalent arg 'x-queue-type'/);
    await connection.close();
    assert.deepEqual(await warren.api.ok('POST', PUBLISH, MESSAGE), { routed: true });
    assert.equal((await warren.api.ok('GET', JOBS)).type, 'quorum');
  });
}
