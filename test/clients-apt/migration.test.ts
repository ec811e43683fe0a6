/** `warrenctl migrate` moves a real RabbitMQ to three Warren nodes and back. The applications of users are in migration-applications. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, type TestContext, test } from 'node:test';
import { type ConsumeMessage, connect } from 'amqplib';
import { bodies, control, LocalCluster, type LocalNode } from '../clustered/support/local-cluster.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { freePort } from '../support/broker/ports.ts';
import { RabbitNode } from '../support/broker/rabbit.ts';
import { eventually } from '../support/wait-for.ts';

const ALL = { configure: '.*', write: '.*', read: '.*' };
const PASSWORD = 's3cr%40t';

const port = await freePort();
const cluster = new LocalCluster({ after });
const [rabbit, started] = await Promise.all([
  RabbitNode.start({ 'management.tcp.ip': '127.0.0.1', 'management.tcp.port': String(port) }, {}, [
    'rabbitmq_management',
    'rabbitmq_federation',
  ]),
  cluster.start(),
]);
after(() => rabbit.stop());
let nodes = started;
const old = new ApiClient(port);
const url = `http://mover:${PASSWORD}@127.0.0.1:${port}`;
const warren = (node = nodes[0]!) => new ApiClient(node.ports.management);
const migrate = (...words: readonly string[]) => control(nodes[0]!, 'migrate', ...words);
const status = () => warren().ok('GET', '/api/migration');
const names = async (api: ApiClient, path: string): Promise<string[]> =>
  (await api.ok('GET', path)).map(({ name }: { name: string }) => name).sort();

for (const [user, password, tags] of [
  ['mover', decodeURIComponent(PASSWORD), 'administrator'],
  ['app', 'app', ''],
  ['watcher', 'watcher', 'monitoring'],
  ['outsider', 'outsider', 'administrator'],
]) {
  await old.ok('PUT', `/api/users/${user}`, { password, tags });
}
const QUORUM = { arguments: { 'x-queue-type': 'quorum' } };
const PROPERTIES = { persistent: true, userId: 'app', headers: { small: { '!': 'short', value: 7 } } };

/** Each test has a virtual host of its own, which is cut over separately. */
async function addVhost(vhost: string): Promise<void> {
  await old.ok('PUT', `/api/vhosts/${vhost}`);
  for (const user of ['mover', 'app']) await old.ok('PUT', `/api/permissions/${vhost}/${user}`, ALL);
}

/** An application with the login that it has on the old broker. @param node null connects to the old broker */
async function application(
  context: TestContext,
  vhost: string,
  node: LocalNode | null,
  name = 'test',
  login = 'app:app',
) {
  const uri = `amqp://${login}@127.0.0.1:${node?.ports.amqp ?? rabbit.address.port}/${vhost}`;
  const model = (await connect(uri, { clientProperties: { connection_name: name } })).on('error', () => {});
  const close = () => model.close().catch(() => {}); // it may be closed already
  context.after(close);
  const channel = (await model.createConfirmChannel()).on('error', () => {});
  const send = (exchange: string, key: string, texts: readonly string[]) => {
    for (const text of texts) channel.publish(exchange, key, Buffer.from(text), PROPERTIES);
    return channel.waitForConfirms();
  };
  const consume = async (queue: string) => {
    const messages: ConsumeMessage[] = [];
    await channel.prefetch(200);
    await channel.consume(queue, (message) => message !== null && messages.push(message) && channel.ack(message));
    return { messages, texts: () => messages.map(({ content }) => String(content)) };
  };
  return { model, channel, send, consume, close };
}

const phaseOf = async (vhost: string) => (await status()).vhosts.find(({ name }: { name: string }) => name === vhost);

test('check names what moves, differs and stays, and changes nothing', async (context) => {
  await addVhost('shop');
  const { channel } = await application(context, 'shop', null);
  await channel.assertExchange('orders', 'topic');
  await channel.assertQueue('classic');
  await channel.assertQueue('quorum', QUORUM);
  await channel.assertQueue('retry', { messageTtl: 3000, deadLetterExchange: '', deadLetterRoutingKey: 'classic' });
  await channel.assertQueue('screen', { exclusive: true });
  for (const queue of ['classic', 'quorum']) await channel.bindQueue(queue, 'orders', 'order.*');
  const before = await Promise.all([old, warren()].map((api) => api.ok('GET', '/api/definitions')));
  const report = await migrate('check', url);
  context.diagnostic(report);
  assert.match(report, /Will move:\n.*exchanges: 1, queues: 3, bindings: 2, messages: 0\n/);
  assert.match(report, /Behaves differently:.*TTL again\.\n +'retry' in 'shop'\n +Remedy: .*Cannot move:/s);
  assert.match(report, /Cannot move:.*as in a restart\.\n +'screen' in 'shop'\n +Remedy/s);
  assert.deepEqual(await Promise.all([old, warren()].map((api) => api.ok('GET', '/api/definitions'))), before);
});

test('each obstacle gets one sentence without the password', async () => {
  const closed = await freePort();
  const at = (login: string, otherPort = port) => `http://${login}@127.0.0.1:${otherPort}`;
  const cases: readonly (readonly [readonly string[], RegExp])[] = [
    [['127.0.0.1'], /Expected a URL such as/],
    [[at('mover:s3cr')], /the user 'mover' or the password is wrong/],
    [[at('watcher:watcher')], /'watcher' needs the tag administrator/],
    [[at('outsider:outsider')], /'outsider' lacks permissions in 'shop'.*set_permissions/],
    [[at(`mover:${PASSWORD}`, closed)], /Cannot reach .*rabbitmq_management is enabled/],
    [[at(`mover:${PASSWORD}`, nodes[0]!.ports.prometheus)], /is not a management API/],
    [[url, '--amqp-url', `amqp://127.0.0.1:${closed}`], /Cannot reach the AMQP port .*--amqp-url/],
    [[url, '--amqp-url', `amqp://mover:s3cr@127.0.0.1:${rabbit.address.port}`], /refuses the user 'mover'/],
  ];
  for (const [words, sentence] of cases) {
    await assert.rejects(migrate('start', ...words), ({ stderr }: { stderr: string }) => {
      assert.match(stderr, sentence);
      assert.doesNotMatch(stderr, /s3cr/);
      return true;
    });
  }
  assert.equal((await status()).phase, 'none');
});

test('start touches no message, and abort before the cutover waits only for the relayed clients', async (context) => {
  await migrate('start', url);
  const relayed = await application(context, 'shop', nodes[1]!, 'billing');
  await relayed.send('orders', 'order.new', ['early']);
  const direct = await application(context, 'shop', null, 'checkout');
  const { applications, relayed: listed, vhosts } = await status();
  assert.deepEqual([applications.length, listed[0].name, listed[0].problem], [1, 'billing', null]);
  assert.deepEqual(vhosts.at(-1), { name: 'shop', phase: 'relaying', pause_seconds: 1, held: 0, error: null });
  await assert.rejects(
    migrate('finish'),
    /has not begun\.\n\nStill connected to the old broker:\n.*user 'app' in 'shop'/,
  );
  await assert.rejects(migrate('abort'), /Still connected to Warren:\n +billing: user 'app' in 'shop'/);
  assert.doesNotMatch(await control(nodes[0]!, 'export_definitions', '-'), /s3cr/);
  await relayed.close();
  assert.match(await migrate('abort'), /has ended\. No application and no message is left on Warren/);
  assert.match(await migrate('abort'), /No migration is running/);
  for (const queue of ['classic', 'quorum']) await eventually(['early'], (await direct.consume(queue)).texts);
  await direct.channel.close();
});

test('a repeated start copies changes of the old broker, and keeps and names those of Warren', async (context) => {
  await addVhost('merged');
  const limit = (length: number) => ({ pattern: '.', definition: { 'max-length': length } });
  const linked = { pattern: '^new$', priority: 9, definition: { 'federation-upstream-set': 'all' } };
  await old.ok('PUT', '/api/policies/merged/linked', linked);
  await old.ok('PUT', '/api/policies/merged/limit', limit(100));
  for (const user of ['former', 'leaving', 'rotated'])
    await old.ok('PUT', `/api/users/${user}`, { password: 'a', tags: '' });
  await old.ok('PUT', '/api/permissions/merged/rotated', ALL);
  await old.ok('PUT', '/api/queues/merged/gone', { durable: true });
  assert.doesNotMatch(await migrate('start', url), /(policy|queue|permission of) '(?!guest)/);
  await warren().ok('DELETE', '/api/users/former');
  await warren().ok('PUT', '/api/policies/merged/limit', limit(1000));
  await warren().ok('PUT', '/api/users/rotated', { password: 'b', tags: '' });
  await old.ok('DELETE', '/api/users/leaving');
  await old.ok('DELETE', '/api/queues/merged/gone');
  await old.ok('PUT', '/api/queues/merged/new', { durable: true });
  assert.match(
    await migrate('start', url),
    /stay as they are in Warren.*\n.*user 'former'.*policy 'limit' in 'merged'/,
  );
  assert.deepEqual(await names(warren(), '/api/queues/merged'), ['new']);
  assert.equal((await warren().ok('GET', '/api/queues/merged/new')).policy, 'linked');
  assert.deepEqual(
    (await names(warren(), '/api/users')).filter((name) => /former|leaving/.test(name)),
    [],
  );
  assert.deepEqual((await warren().ok('GET', '/api/policies/merged/limit')).definition, { 'max-length': 1000 });
  await application(context, 'merged', nodes[2]!, 'reports', 'rotated:a');
  assert.match(await migrate('status'), /Relayed by Warren:\n +reports: user 'rotated'.*after the cutover: /);
  await assert.rejects(migrate('finish', '-p', 'merged'), /has not begun.*Errors:\n +reports \(user 'rotated'\)/s);
});

test('the cutover keeps order, exchange, key, user_id and headers, and publishers wait for the backlog', async (context) => {
  await migrate('start', url);
  const before = await application(context, 'shop', nodes[0]!);
  const backlog = bodies(3000);
  await before.send('orders', 'order.new', backlog);
  await before.send('', 'retry', ['delayed']);
  await before.channel.prefetch(10);
  await before.channel.consume('quorum', () => {});
  await before.channel.assertQueue('late');
  await before.channel.bindQueue('late', 'orders', '#');
  const closed = once(before.model, 'close');
  const finished = migrate('finish', '-p', 'shop');
  assert.match(String(await closed), /320 \(CONNECTION-FORCED\)/);
  const after = await application(context, 'shop', nodes[1]!);
  await after.send('orders', 'order.new', ['new']);
  assert.match(await finished, /'shop' is cut over\. No application and no message is left on the old broker/);
  await eventually(['new'], (await after.consume('late')).texts);
  const [quorum, classic] = [await after.consume('quorum'), await after.consume('classic')];
  await eventually([...backlog, 'new'], quorum.texts);
  await eventually([...backlog, 'delayed'], () => classic.texts().filter((text) => text !== 'new'));
  const { fields, properties } = quorum.messages[0]!;
  assert.deepEqual(
    [fields.exchange, fields.routingKey, properties.userId, properties.headers?.['small']],
    ['orders', 'order.new', 'app', 7],
  );
  assert.equal((await phaseOf('merged')).phase, 'relaying');
  await after.channel.close();
});

test('abort after the cutover takes back the messages and definitions, and relays again', async (context) => {
  const served = await application(context, 'shop', nodes[0]!);
  await served.channel.assertQueue('added');
  await served.channel.unbindQueue('late', 'orders', '#');
  await warren().ok('PUT', '/api/users/joined', { password: 'joined', tags: '' });
  await warren().ok('PUT', '/api/permissions/shop/joined', ALL);
  await served.send('orders', 'order.new', bodies(300));
  await served.send('', 'added', ['direct']);
  assert.match(
    await migrate('abort', '-p', 'shop'),
    /'shop' is back on the old broker.*\nMoved to the old broker: 601 /,
  );
  const relayed = await application(context, 'shop', nodes[2]!, 'new user', 'joined:joined');
  assert.match(await migrate('abort', '-p', 'shop'), /'shop' is back on the old broker/);
  await relayed.close();
  const direct = await application(context, 'shop', null);
  await direct.send('orders', 'order.new', ['new']);
  const [quorum, added] = [await direct.consume('quorum'), await direct.consume('added')];
  await eventually([[...bodies(300), 'new'], ['direct']], () => [quorum.texts(), added.texts()]);
  assert.deepEqual([quorum.messages[0]!.fields.routingKey, added.messages[0]!.fields.exchange], ['order.new', '']);
  assert.equal((await direct.channel.checkQueue('late')).messageCount, 0);
  // Celery publishes a retry to the exchange and key of the message.
  await direct.send(quorum.messages[0]!.fields.exchange, 'order.new', ['retry']);
  await eventually('retry', () => quorum.texts().at(-1));
  await direct.channel.close();
});

test('40 queues move although the applications have taken all of max-connections', async (context) => {
  await addVhost('narrow');
  await old.ok('PUT', '/api/vhost-limits/narrow/max-connections', { value: 1 });
  await migrate('start', url);
  const before = await application(context, 'narrow', nodes[0]!);
  const queues = Array.from({ length: 40 }, (_, index) => `q${index}`);
  for (const queue of queues) await before.channel.assertQueue(queue).then(() => before.send('', queue, bodies(5)));
  await migrate('finish', '-p', 'narrow');
  const after = await application(context, 'narrow', nodes[0]!);
  for (const queue of queues) await eventually(bodies(5), (await after.consume(queue)).texts);
});

test('a virtual host with an unusual name moves, with a binding that asks for the presence of a header', async (context) => {
  const vhost = encodeURIComponent('a b/ü');
  await addVhost(vhost);
  await migrate('start', url);
  const before = await application(context, vhost, nodes[0]!);
  await before.channel.assertQueue('sized');
  await before.channel.bindQueue('sized', 'amq.headers', '', { 'x-match': 'all', small: null });
  await before.send('amq.headers', '', ['old']);
  await migrate('finish', '-p', 'a b/ü');
  const after = await application(context, vhost, nodes[0]!);
  await after.send('amq.headers', '', ['new']);
  await eventually(['old', 'new'], (await after.consume('sized')).texts);
});

test('long integers and bytes in arguments move, and so do more queues than max-queues', async (context) => {
  await addVhost('types');
  const long = { '!': 'long', value: '9223372036854775807' };
  const headers = { long, text: Buffer.from('é'), bytes: Buffer.of(255) };
  const unlimited = { arguments: { 'x-max-length': long } };
  const before = await application(context, 'types', null);
  for (const queue of ['typed', 'second']) await before.channel.assertQueue(queue, unlimited);
  await before.channel.bindQueue('typed', 'amq.headers', '', headers);
  await before.close();
  await old.ok('PUT', '/api/vhost-limits/types/max-queues', { value: 1 });
  await migrate('start', url);
  await migrate('finish', '-p', 'types');
  const after = await application(context, 'types', nodes[0]!);
  await after.channel.assertQueue('second', unlimited);
  after.channel.publish('amq.headers', '', Buffer.from('routed'), { headers });
  await eventually(['routed'], (await after.consume('typed')).texts);
  assert.deepEqual((await warren().ok('GET', '/api/vhost-limits/types'))[0].value, { 'max-queues': 1 });
});

test('a full queue holds only its own publishers, and loses nothing of its backlog', async (context) => {
  await addVhost('full');
  await migrate('start', url);
  const before = await application(context, 'full', nodes[0]!);
  for (const queue of ['small', 'other'])
    await before.channel.assertQueue(queue).then(() => before.send('', queue, bodies(20)));
  const definition = { 'max-length': 5, overflow: 'reject-publish', 'ha-mode': 'all' };
  await warren().ok('PUT', '/api/policies/full/small', { pattern: '^small$', definition });
  const finished = migrate('finish', '-p', 'full');
  await eventually({ name: 'full', phase: 'serving', pause_seconds: null, held: 1, error: null }, () =>
    phaseOf('full'),
  );
  const [waiting, free] = [
    await application(context, 'full', nodes[1]!),
    await application(context, 'full', nodes[2]!),
  ];
  const blocked = once(waiting.model, 'blocked');
  const sent = waiting.send('', 'small', ['new']).catch(() => waiting.send('', 'small', ['new']));
  assert.deepEqual(await blocked, ['waiting for the backlog of a migration']);
  await free.send('', 'other', ['new']);
  await eventually([...bodies(20), 'new'], (await free.consume('small')).texts);
  await Promise.all([sent, finished]);
});

test('kill -9 of the node that moves a backlog loses and reorders nothing', async (context) => {
  await addVhost('killed');
  await migrate('start', url);
  const before = await application(context, 'killed', nodes[0]!);
  await before.channel.assertQueue('jobs', QUORUM);
  const backlog = bodies(15_000);
  await before.send('', 'jobs', backlog);
  await warren().ok('POST', '/api/operations/migration_step', { step: 'start', url });
  const input = { step: 'finish', only_vhost: 'killed' };
  const begun = warren()
    .request('POST', '/api/operations/migration_step', input)
    .catch(() => {}); // its node may die
  let owner: string | undefined;
  await eventually(true, async () => {
    const tasks: { vhost: string; node: string; counters: { forwarded?: number } }[] = await warren().ok(
      'GET',
      '/api/tasks',
    );
    owner = tasks.find(({ vhost, counters }) => vhost === 'killed' && counters.forwarded! > 0)?.node;
    return owner !== undefined;
  });
  process.kill(nodes.find(({ nodeName }) => nodeName === owner)!.pid, 'SIGKILL');
  const victim = nodes.find(({ nodeName }) => nodeName === owner)!;
  nodes = nodes.filter((node) => node !== victim);
  await begun;
  const moved = Number(/Moved to Warren: (\d+) messages/.exec(await migrate('finish', '-p', 'killed'))?.[1]);
  // A message that has moved twice can count twice.
  assert.ok(moved >= backlog.length && moved <= backlog.length + 500, `${moved} moved`);
  const after = await application(context, 'killed', nodes[0]!);
  await after.send('', 'jobs', ['new']);
  const { texts } = await after.consume('jobs');
  await eventually('new', () => texts().at(-1));
  assert.deepEqual([...new Set(texts())], [...backlog, 'new']);
  context.diagnostic(`${texts().length - backlog.length - 1} repeated`);
  nodes = [...nodes, await cluster.restarted(victim)];
});

test('--force cuts over beside a direct application, and a later start leaves Warren in charge', async (context) => {
  const late = await application(context, 'shop', null, 'late');
  await late.channel.purgeQueue('classic');
  await late.send('', 'classic', ['waiting']);
  assert.match(await migrate('finish', '--force'), /has ended\.\n\nStill connected to the old broker:.*user 'app'/s);
  assert.deepEqual([(await status()).phase, await warren().ok('GET', '/api/tasks')], ['none', []]);
  await late.send('', 'classic', ['stray']);
  await late.close();
  const { texts } = await (await application(context, 'shop', nodes[0]!)).consume('classic');
  await migrate('start', url);
  await eventually(['waiting', 'stray'], texts);
  assert.match(await migrate('finish'), /has ended\. No application and no message is left on the old broker/);
  assert.deepEqual(
    (await names(old, '/api/exchanges/shop')).filter((name) => !/^(amq\.|$)/.test(name)),
    ['orders'],
  );
});

test('after a rehearsal, a virtual host that is deleted in Warren is relayed again, and waits out an alarm', async (context) => {
  await warren().ok('DELETE', '/api/vhosts/full');
  assert.match(await migrate('start', url), /already in charge of these virtual hosts.*\n(?!.*'full')/);
  await (await application(context, 'full', nodes[0]!)).send('', 'other', ['again']);
  await control(nodes[1]!, 'set_disk_free_limit', '1000000GB');
  await assert.rejects(control(nodes[1]!, 'migrate', 'finish'), /has not begun.*Warren is low on disk/s);
  await control(nodes[1]!, 'set_disk_free_limit', '50MB');
  await eventually(true, () => migrate('finish').then(Boolean, () => false));
  await eventually(['again'], (await (await application(context, 'full', nodes[0]!)).consume('other')).texts);
});
