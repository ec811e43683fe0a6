/**
 * Every state that clients can create survives a backup and an export. Seeded states are declared through AMQP, then
 * restricted by limits, and loaded into a node whose settings would refuse them.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { keyOfRow } from '../../../cluster/metadata/keys.ts';
import { type StartNodeOptions, startNode } from '../../../node/index.ts';
import type { Operable } from '../../../node/wiring/node-options.ts';
import { FrameKind, FrameReader } from '../../../proto/backup/frames.ts';
import type { LocalNode } from '../../clustered/support/local-cluster.ts';
import { Random } from '../../fuzz/core/random.ts';
import { written } from '../../proto/backup/samples.ts';
import { caseCount } from '../../support/case-count.ts';
import { connect } from '../../support/raw-client/connect.ts';
import { repositoryRoot } from '../../support/repository-root.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { RandomState } from './random-state.ts';
import { backup, restore, restored } from './support.ts';

const LONG_MAX = 2n ** 63n - 1n;
const TABLES = ['vhosts', 'exchanges', 'queues', 'bindings', 'policies', 'operatorPolicies', 'parameters'] as const;
const STRICT = {
  vhost_max: 1,
  cluster_queue_limit: 1,
  'queue_types.quorum.enabled': false,
  default_queue_type: 'stream',
  'default_limits.vhosts.1.pattern': 'team',
  'default_limits.vhosts.1.max_connections': 0,
  'default_policies.operator.short.vhost_pattern': 'team',
  'default_policies.operator.short.max_length': 0,
};

async function start(context: TestContext, config: StartNodeOptions['config'] = {}) {
  const operables: Operable[] = [];
  const dataDir = temporaryFolder('round-trip');
  const node = await startNode({ dataDir, admin: true, config, testing: { onOperable: (it) => operables.push(it) } });
  context.after(() => node.stop());
  const { admin, parts } = operables[0]!;
  return {
    ...(node as unknown as LocalNode),
    cookieFile: join(dataDir, '.erlang.cookie'),
    definitions: admin.definitions,
    metadata: parts.metadata,
    async channel(vhost = '/') {
      const connection = await connect({ host: '127.0.0.1', port: node.ports.amqp }, { vhost });
      context.after(() => connection.destroy());
      return connection.openChannel();
    },
    /** The stored rows, without what belongs to one cluster, and the queues that tasks declare later. */
    rows: () =>
      TABLES.map((table) => {
        const common = { id: 0, leader: '', replication: null, user: '', order: 0, ttlSinceMs: 0 };
        const rows = [...parts.metadata.view.rows(table)]
          .filter((row) => !(table === 'queues' && 'exchange' in row))
          .filter((row) => !('component' in row && row.component === 'restore'));
        return new Map(rows.map((row) => [keyOfRow(table, row), { ...row, ...common }]));
      }),
  };
}

for (let seed = 1; seed <= caseCount({ short: 1, long: 10 }); seed++) {
  test(`the state of seed ${seed} is the same after a restore, and routes and redeclares after an export`, async (t) => {
    const [source, target, importer] = [
      await start(t, { 'log.exchange': true }),
      await start(t, STRICT),
      await start(t),
    ];
    const vhost = 'team / é';
    const permissions = [{ vhost, user: 'guest', configure: '.*', write: '.*', read: '.*' }];
    await source.definitions.import(JSON.stringify({ vhosts: [{ name: vhost }], permissions }));
    const state = new RandomState(new Random(seed), 60);
    await state.declare(await source.channel(vhost));
    const expected = await state.routes(await source.channel(vhost));
    assert.deepEqual(expected, Array(state.queueCount).fill(1));
    const logs = await source.channel();
    await logs.bind(await logs.declareQueue({ durable: true }), 'amq.rabbitmq.log', 'never');
    const changes = { maxQueues: 1, defaultQueueType: 'stream' };
    const policy = { pattern: '', definition: { 'max-length': 2 ** 63 } };
    const parameters = [{ name: '"', component: 'operator_policy', value: { ...policy, 'apply-to': 'queues' } }];
    await source.definitions.import(JSON.stringify({ vhost, policies: [{ name: 'é', ...policy }], parameters }));
    await source.metadata.propose({ type: 'change-vhost', name: vhost, changes });
    await source.metadata.propose({ type: 'change-vhost', name: '/', changes: { maxQueues: 0, isTracing: true } });

    await restored(target, await backup(source));
    assert.deepEqual(target.rows(), source.rows());
    const exported = [...source.definitions.export()].join('');
    const { changes: listed } = await importer.definitions.preview(exported);
    assert.equal(listed.filter(({ kind, name }) => kind === 'vhost' && name === vhost).length, 1);
    await importer.definitions.import(exported);
    for (const node of [target, importer]) {
      assert.deepEqual(await state.routes(await node.channel(vhost)), expected);
      await state.declare(await node.channel(vhost));
    }
    assert.deepEqual(target.rows(), source.rows(), 'the same declarations add no binding');
  });
}

test('an item that cannot be restored is named, blocks no other, and fails the command', async (context) => {
  const [source, target] = [await start(context), await start(context)];
  const [from, to] = [await source.channel(), await target.channel()];
  await from.call('confirm.select');
  await from.declareExchange('fanout', { exchange: 'changed', durable: true });
  for (const [i, queue] of ['before', 'other', 'after'].entries()) {
    await from.declareQueue({ queue, durable: true });
    for (const exchange of ['changed', 'amq.fanout']) await from.bind(queue, exchange);
    await from.publishConfirmed(i + 1, { routingKey: queue, body: queue, properties: { deliveryMode: 2 } });
  }
  await to.declareQueue({ queue: 'other', durable: true, arguments: { 'x-max-length': 5 } });
  await to.declareExchange('direct', { exchange: 'changed', durable: true });
  // Rows as an earlier release or a disabled plugin leaves them, and one that is unreadable.
  const [header, ...frames] = [...new FrameReader().push(await backup(source))];
  const json = JSON.parse(header!.payload.toString());
  json.definitions.exchanges.push({ vhost: '/', name: 'plugin', type: 'x-unknown' }, { vhost: '/', name: 'broken' });
  const data = frames.filter(({ kind }) => kind !== FrameKind.trailer);
  const file = Buffer.concat(written([{ ...header!, payload: Buffer.from(JSON.stringify(json)) }, ...data]));

  const { code, errors } = await restore(target, file);
  assert.notEqual(code, 0);
  for (const line of [
    /left out: queues\[\d\] 'other' in vhost '\/': exists with other properties/,
    /left out: exchanges\[0\] 'changed' in vhost '\/': exists with other properties/,
    /left out: exchanges\[2\] 'broken' in vhost '\/': type: expected a text/,
    /left out: bindings\[\d\] 'amq.fanout' in vhost '\/': queue 'other' was left out/,
    /restored, but invalid here: exchanges\[1\] 'plugin' in vhost '\/': unknown exchange type 'x-unknown'/,
  ])
    assert.match(errors, line);
  await to.call('confirm.select');
  await to.publishConfirmed(1, { exchange: 'changed', body: 'misrouted' });
  await to.publishConfirmed(2, { exchange: 'amq.fanout', body: 'new' });
  const contents = [await to.drain('before'), await to.drain('other'), await to.drain('after')];
  assert.deepEqual(contents, [['before', 'new'], [], ['after', 'new']]);
  assert.equal(target.metadata.view.get('exchanges', '["/","plugin"]')?.type, 'x-unknown');
});

test('a backup of 0.12.0 that it could not restore is restored, and doubtful bindings are named', async (context) => {
  // Its vhost has `max-queues` 1 and two queues. `doubtful` is bound with a long integer, and `plain` with a text.
  const file = readFileSync(join(repositoryRoot, 'test/admin/backup/0.12.0.backup'));
  const target = await start(context);
  const warnings = await restored(target, file);
  assert.match(
    warnings,
    /lacks the types of binding arguments.*\n {2}from 'amq.headers' to 'doubtful' in vhost '\/'\n(?! )/,
  );
  const channel = await target.channel();
  await channel.declareQueue({ queue: 'doubtful', durable: true, arguments: { 'x-max-length': LONG_MAX } });
  assert.deepEqual([await channel.drain('doubtful'), await channel.drain('plain')], [['one'], ['two']]);
  assert.equal(target.metadata.view.get('vhosts', '/')?.maxQueues, 1);
});

test('arguments are exported as RabbitMQ writes them, and an edited argument outweighs the encoded table', async (t) => {
  const { definitions, metadata } = await start(t);
  const asRabbit = '{"long":9223372036854775807,"double":1.152921504606847e+18,"bytes":"Not UTF-8, base64 is: /wE="}';
  const parameter = '{"name":"p","value":{"arguments":{"long":9223372036854776000}}}';
  await definitions.import(
    `{"vhost":"/","queues":[{"name":"q","arguments":${asRabbit}}],"global_parameters":[${parameter}]}`,
  );
  const argumentsOf = (name: string) => metadata.view.get('queues', `["/","${name}"]`)?.arguments;
  assert.deepEqual(argumentsOf('q'), [
    ['long', { t: 'l', v: String(LONG_MAX) }],
    ['double', { t: 'd', v: 2 ** 60 }],
    ['bytes', { t: 'x', v: '\xff\x01' }],
  ]);
  const exported = [...definitions.export()].join('');
  assert.ok(exported.includes(`"arguments":${asRabbit}}`) && exported.includes(parameter), exported);

  const decimal = Buffer.from('00000008016144020000007b', 'hex').toString('base64');
  const queues = [1.23, 1.24].map((a) => ({ name: `${a}`, arguments: { a }, amqp_arguments: decimal }));
  await definitions.import(JSON.stringify({ vhost: '/', queues }));
  assert.deepEqual(argumentsOf('1.23'), [['a', { t: 'D', scale: 2, v: 123 }]]);
  assert.deepEqual(argumentsOf('1.24'), [['a', { t: 'd', v: 1.24 }]]);
});
