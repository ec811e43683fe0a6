/** `warrenctl migrate` moves a real RabbitMQ to three Warren nodes and back, while applications run. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { type ConsumeMessage, connect } from 'amqplib';
import { bodies, control, LocalCluster, type LocalNode, publish } from '../clustered/support/local-cluster.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { freePort } from '../support/broker/ports.ts';
import { RabbitNode } from '../support/broker/rabbit.ts';
import { eventually } from '../support/wait-for.ts';

const QUEUES = ['mirrored', 'quorum'];
const ALL = { configure: '.*', write: '.*', read: '.*' };
const PASSWORD = 's3cr%40t';

const port = await freePort();
const cluster = new LocalCluster({ after });
const [rabbit, started] = await Promise.all([
  RabbitNode.start({ 'management.tcp.ip': '127.0.0.1', 'management.tcp.port': String(port) }, {}, [
    'rabbitmq_management',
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

await old.ok('PUT', '/api/vhosts/shop');
for (const [user, password, tags] of [
  ['mover', decodeURIComponent(PASSWORD), 'administrator'],
  ['app', 'app', ''],
  ['watcher', 'watcher', 'monitoring'],
]) {
  await old.ok('PUT', `/api/users/${user}`, { password, tags });
  await old.ok('PUT', `/api/permissions/shop/${user}`, ALL);
}
await old.ok('PUT', '/api/users/outsider', { password: 'outsider', tags: 'administrator' });
const mirroring = { pattern: '^mirrored$', definition: { 'ha-mode': 'all' } };
// RabbitMQ 4 has no mirrored queues.
const hasMirrors = (await old.ok('GET', '/api/overview')).rabbitmq_version < '4';
if (hasMirrors) await old.ok('PUT', '/api/policies/shop/ha', mirroring);

/** An application with the login that it has on the old broker. */
async function application(context: TestContext, name: string, node: LocalNode | null) {
  const uri = `amqp://app:app@127.0.0.1:${node?.ports.amqp ?? rabbit.address.port}/shop`;
  const model = (await connect(uri, { clientProperties: { connection_name: name } })).on('error', () => {});
  const close = () => model.close().catch(() => {}); // it may be closed already
  context.after(close);
  const channel = await model.createConfirmChannel();
  const publish = (text: string) =>
    new Promise<boolean>((resolve) => {
      const properties = { persistent: true, userId: 'app', headers: { small: { '!': 'short', value: 7 } } };
      channel.publish('orders', 'order.new', Buffer.from(text), properties, (error) => resolve(error === null));
    });
  const consume = async (onMessage: (queue: string, message: ConsumeMessage) => void) => {
    await channel.prefetch(200);
    for (const queue of QUEUES) {
      await channel.consume(queue, (message) => {
        if (message === null) return;
        onMessage(queue, message);
        channel.ack(message);
      });
    }
  };
  return { channel, publish, consume, close };
}

test('check names what moves, differs and stays, and changes nothing', async (context) => {
  const { channel } = await application(context, 'setup', null);
  await channel.assertExchange('orders', 'topic');
  await channel.assertQueue('mirrored');
  await channel.assertQueue('quorum', { arguments: { 'x-queue-type': 'quorum' } });
  await channel.assertQueue('retry', { messageTtl: 60_000 });
  await channel.assertQueue('screen', { autoDelete: true });
  await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream', 'x-max-age': '7D' } });
  for (const queue of QUEUES) await channel.bindQueue(queue, 'orders', 'order.*');
  const before = await Promise.all([old, warren()].map((api) => api.ok('GET', '/api/definitions')));
  const report = await migrate('check', url);
  context.diagnostic(report);
  assert.match(report, /Will move:\n.*exchanges: 1, queues: 4, bindings: 2, messages: 0\n/);
  assert.match(report, /Behaves differently:.*TTL again\.\n +'retry' in 'shop'\n +Remedy: .*Cannot move:/s);
  assert.match(report, /Cannot move:.*auto-delete.*'screen' in 'shop'.*are not copied\.\n +'log' in 'shop'\n +Remedy/s);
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

test('abort moves waiting messages back, with their routing keys and in their order', async (context) => {
  await migrate('start', url);
  const publisher = await application(context, 'publisher', nodes[0]!);
  const texts = bodies(300).map((text) => `early ${text}`);
  assert.ok((await Promise.all(texts.map(publisher.publish))).every(Boolean));
  await assert.rejects(migrate('abort'), /Still connected to Warren:\n.*user 'app' in 'shop'/);
  await publisher.close();
  assert.match(await migrate('abort'), /has ended\. No application and no message is left on Warren/);
  assert.match(await migrate('abort'), /No migration is running/);
  assert.ok(!(await names(old, '/api/exchanges/shop')).some((name) => name.includes('migration')));
  const received: Record<string, string[]> = { mirrored: [], quorum: [] };
  const consumer = await application(context, 'consumer', null);
  await consumer.consume((queue, { fields, content }) => received[queue]!.push(`${fields.routingKey} ${content}`));
  const expected = texts.map((text) => `order.new ${text}`);
  await eventually({ mirrored: expected, quorum: expected }, () => received);
  await consumer.channel.close();
});

test('--force ends a migration, and names what is left', async (context) => {
  await application(context, 'late', null);
  await migrate('start', url);
  await eventually(true, async () => (await migrate('status')).includes('late: user'));
  assert.match(await migrate('finish', '--force'), /has ended\.\n\nStill connected to the old broker:.*late: user/s);
  assert.equal((await status()).phase, 'none');
});

test('an alarm of the old broker does not keep its backlog from a consumer on Warren', async (context) => {
  await migrate('start', url);
  const [stuck, fresh] = [await application(context, 'stuck', null), await application(context, 'fresh', nodes[0]!)];
  await stuck.channel.prefetch(1);
  await stuck.channel.consume('mirrored', () => {});
  for (const text of ['a', 'b']) stuck.channel.sendToQueue('mirrored', Buffer.from(text));
  await stuck.channel.waitForConfirms();
  await rabbit.control.call('set_disk_free_limit', '1000000GB');
  context.after(() => rabbit.control.call('set_disk_free_limit', '50MB'));
  await eventually(true, async () => (await old.ok('GET', '/api/nodes'))[0].disk_free_alarm);
  fresh.channel.sendToQueue('mirrored', Buffer.from('c'));
  await eventually(true, async () => /has blocked publishers/.test(await migrate('status')));
  await stuck.close();
  const received = new Set<string>();
  await fresh.consume((_queue, { content }) => received.add(String(content)));
  await eventually([], () => ['a', 'b', 'c'].filter((text) => !received.has(text)));
  await fresh.channel.close();
});

test('applications switch one at a time while a node is killed, and no confirmed message is lost', async (context) => {
  if (!hasMirrors) await warren().ok('PUT', '/api/policies/shop/ha', mirroring);
  const confirmed: string[] = [];
  const received: Record<string, Set<string>> = { mirrored: new Set(), quorum: new Set() };
  let deliveries = 0;
  const note = (queue: string, { content }: ConsumeMessage): void => {
    received[queue]!.add(String(content));
    deliveries++;
  };
  const missing = () => QUEUES.map((queue) => confirmed.filter((text) => !received[queue]!.has(text)).length);
  const publishing = async (name: string, node: LocalNode | null) => {
    const { publish, close } = await application(context, name, node);
    let isRunning = true;
    const loop = (async () => {
      for (let count = 0; isRunning; count++) if (await publish(`${name} ${count}`)) confirmed.push(`${name} ${count}`);
    })();
    context.after(() => {
      isRunning = false;
    });
    return async () => {
      isRunning = false;
      await loop;
      await close();
    };
  };
  const untilReceived = (text: string) => eventually([true, true], () => QUEUES.map((it) => received[it]!.has(text)));

  // A publisher switches first. The consumer on the old broker gets its messages.
  const oldConsumer = await application(context, 'billing', null);
  await oldConsumer.consume(note);
  const stopOld = await publishing('checkout', null);
  await migrate('start', url);
  await migrate('start', url);
  for (const queue of QUEUES) {
    await eventually(3, async () => {
      const { json } = await warren().request('GET', `/api/queues/shop/${queue}`);
      return json.online?.length ?? json.synchronised_slave_nodes?.length + 1;
    });
  }
  const stopNew = await publishing('returns', nodes[0]!);
  await untilReceived('returns 50');
  await stopNew();
  for (const name of ['billing', 'checkout']) {
    await eventually(true, async () =>
      (await migrate('status')).includes(`${name}: user 'app' in 'shop' from 127.0.0.1`),
    );
  }
  await assert.rejects(migrate('finish'), /Still connected to the old broker:.*checkout: user 'app'/s);
  assert.doesNotMatch(await control(nodes[0]!, 'export_definitions', '-'), /s3cr/);

  // The consumer switches, and leaves a backlog behind.
  await oldConsumer.close();
  const loader = await application(context, 'loader', null);
  const backlog = bodies(20_000);
  assert.ok((await Promise.all(backlog.map(loader.publish))).every(Boolean));
  confirmed.push(...backlog);
  await loader.close();
  const tasks: { name: string; node: string }[] = await warren().ok('GET', '/api/tasks');
  const victim = nodes.find(({ nodeName }) => nodeName === tasks.find(({ name }) => name === 'quorum')!.node)!;
  nodes = nodes.filter((node) => node !== victim);
  let kept: ConsumeMessage | undefined;
  let isKilled = false;
  await (await application(context, 'billing', nodes[0]!)).consume((queue, message) => {
    note(queue, message);
    if (String(message.content) === backlog[0]) kept = message;
    if (!isKilled && queue === 'quorum' && String(message.content) === backlog[1000]) {
      isKilled = process.kill(victim.pid, 'SIGKILL');
    }
  });
  await untilReceived(backlog.at(-1)!);
  context.diagnostic(await migrate('status'));
  assert.deepEqual([kept?.fields.exchange, kept?.fields.routingKey], ['orders', 'order.new']);
  assert.deepEqual([kept?.properties.userId, kept?.properties.headers?.['small']], ['app', 7]);

  // The last publisher switches.
  await stopOld();
  await eventually([], async () => (await status()).applications);
  assert.match(await migrate('finish'), /has ended\. No application and no message is left on the old broker/);
  await eventually([0, 0], missing);
  context.diagnostic(`${confirmed.length} confirmed, ${deliveries - 2 * confirmed.length} repeated deliveries`);
  assert.deepEqual(await names(old, '/api/queues/shop'), ['log', 'mirrored', 'quorum', 'retry', 'screen']);
  assert.deepEqual(await names(warren(), '/api/queues/shop'), ['log', 'mirrored', 'quorum', 'retry']);
  const { type, arguments: declared } = await warren().ok('GET', '/api/queues/shop/log');
  assert.deepEqual([type, declared['x-max-age']], ['stream', '7D']);
  assert.deepEqual(
    (await names(old, '/api/exchanges/shop')).filter((name) => !/^(amq\.|$)/.test(name)),
    ['orders'],
  );
  assert.deepEqual([(await status()).phase, await warren().ok('GET', '/api/tasks')], ['none', []]);
});

test('the messages of a stream stay on the old broker, and a shovel copies them', async (context) => {
  const [publisher, consumer] = [await application(context, 'old', null), await application(context, 'new', nodes[0]!)];
  await publish(publisher.channel, 'log', bodies(500));
  await control(nodes[0]!, 'plugins', 'enable', 'rabbitmq_shovel');
  await control(nodes[1]!, 'plugins', 'enable', 'rabbitmq_shovel');
  const value = {
    ...{ 'src-uri': `amqp://app:app@127.0.0.1:${rabbit.address.port}/shop`, 'src-queue': 'log' },
    ...{ 'src-consumer-args': { 'x-stream-offset': 'first' }, 'dest-uri': 'amqp:///shop', 'dest-queue': 'log' },
  };
  await warren().ok('PUT', '/api/parameters/shovel/shop/log', { value });
  const received: string[] = [];
  await consumer.channel.prefetch(500);
  await consumer.channel.consume('log', (message) => received.push(String(message?.content)), {
    arguments: { 'x-stream-offset': 'first' },
  });
  await eventually(bodies(500), () => received);
});
