/**
 * Moves from a real RabbitMQ to Warren. Both get the same classic configuration file and environment, and Warren gets
 * the definitions that RabbitMQ has exported. The list commands of both must print the same rows.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { RabbitNode } from '../support/broker/rabbit.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { Program } from './program.ts';

const CLASSIC_CONFIG = `[
  {rabbit, [
    {loopback_users, []},
    {default_permissions, [<<"^own-">>, <<".*">>, <<"^(own|shared)-">>]}
  ]},
  {prometheus, [{collectors, []}]}
].
`;
const ERLANG_ARGUMENTS = '-rabbit default_user_tags [monitoring,policymaker]';

const inShop = (items: readonly object[]) => items.map((item) => ({ vhost: 'shop', ...item }));
const declared = (items: readonly object[]) =>
  inShop(items.map((item) => ({ durable: true, auto_delete: false, arguments: {}, ...item })));
const binding = (source: string, kind: string, destination: string, key: string, args = {}) => ({
  source,
  destination_type: kind,
  destination,
  routing_key: key,
  arguments: args,
});
const policy = (pattern: string, applyTo: string, definition: object) => ({
  pattern,
  'apply-to': applyTo,
  definition,
  priority: 2,
});

const OBJECTS = {
  vhosts: [{ name: 'shop', metadata: { description: 'the shop', tags: ['eu', 'live'] } }],
  users: [
    { name: 'lena', password: 'winter', tags: 'administrator', limits: { 'max-connections': 5, 'max-channels': 50 } },
    { name: 'by-certificate', password_hash: '', tags: '' },
  ],
  permissions: inShop([{ user: 'lena', configure: '^orders\\.', write: '.*', read: '' }]),
  topic_permissions: inShop([{ user: 'lena', exchange: 'topic', write: '^{username}\\.', read: '.*' }]),
  global_parameters: [
    { name: 'cluster_name', value: 'east' },
    { name: 'owners', value: { team: ['a', 'b'] } },
  ],
  parameters: inShop([
    { component: 'vhost-limits', name: 'limits', value: { 'max-connections': 70, 'max-queues': 90 } },
    { component: 'operator_policy', name: 'cap', value: policy('^orders', 'queues', { 'max-length': 1000 }) },
  ]),
  policies: inShop([
    { name: 'mirror', ...policy('^orders', 'queues', { 'ha-mode': 'exactly', 'ha-params': 2, 'message-ttl': 9000 }) },
    { name: 'rest', ...policy('^direct$', 'exchanges', { 'alternate-exchange': 'fanout' }) },
  ]),
  exchanges: declared([
    ...['direct', 'fanout', 'topic', 'headers'].map((type) => ({ name: type, type })),
    { name: 'brief', type: 'direct', durable: false, auto_delete: true, arguments: { 'alternate-exchange': 'fanout' } },
  ]),
  queues: declared([
    { name: 'orders', arguments: { 'x-dead-letter-exchange': 'fanout', 'x-max-priority': 5, 'x-message-ttl': 60000 } },
    { name: 'payments', arguments: { 'x-delivery-limit': 3, 'x-queue-type': 'quorum' } },
    { name: 'größe 1', arguments: { 'x-queue-mode': 'lazy', 'x-single-active-consumer': true } },
    { name: 'brief', durable: false, auto_delete: true },
  ]),
  bindings: inShop([
    binding('topic', 'queue', 'orders', 'orders.#'),
    binding('amq.direct', 'queue', 'payments', 'pay'),
    binding('headers', 'queue', 'größe 1', '', { size: 1, 'x-match': 'any' }),
    binding('fanout', 'exchange', 'topic', ''),
  ]),
};

const DEFAULT_LISTS = ['list_users', 'list_vhosts name description tags', 'list_user_permissions operator'];
const OBJECT_LISTS = [
  'list_global_parameters',
  'list_user_limits --global',
  ...[
    'list_permissions',
    'list_topic_permissions',
    'list_vhost_limits',
    'list_parameters',
    'list_policies',
    'list_operator_policies',
    'list_exchanges name type durable auto_delete internal arguments policy',
    'list_queues name type durable auto_delete arguments policy',
    'list_bindings',
  ].map((line) => `${line} -p shop`),
];

/** RabbitMQ prints rows in no particular order, and each cluster has its own id. */
function comparable(lines: readonly string[]): readonly string[] {
  return lines.filter((line) => line !== '' && !line.startsWith('internal_cluster_id')).sort();
}

/** Starts a new Warren in the environment, and compares its lists with RabbitMQ's. */
async function compare(
  t: TestContext,
  rabbit: RabbitNode,
  environment: Readonly<Record<string, string>>,
  lists: readonly string[],
): Promise<void> {
  const dataDir = join(temporaryFolder('migration'), 'data');
  const warren = await WarrenProcess.start({ dataDir, environment });
  t.after(() => warren.stop());
  const warrenctl = [join(repositoryRoot, 'bin/warrenctl'), '--data-dir', dataDir, '-q'];
  for (const line of lists) {
    await t.test(line, async () => {
      const words = line.split(' ');
      const [ours, theirs] = await Promise.all([
        new Program(t, process.execPath, [...warrenctl, ...words]).finish(),
        rabbit.control.call(...words),
      ]);
      assert.notEqual(theirs.trim(), '');
      assert.deepEqual(comparable(ours), comparable(theirs.split('\n')));
    });
  }
}

test('the same configuration, environment and definitions give the same lists as on RabbitMQ', async (t) => {
  const folder = temporaryFolder('migration');
  const [config, objects, exported] = [
    join(folder, 'rabbitmq.config'),
    join(folder, 'objects.json'),
    join(folder, 'exported.json'),
  ];
  writeFileSync(config, CLASSIC_CONFIG);
  writeFileSync(objects, JSON.stringify(OBJECTS));
  const environment = {
    RABBITMQ_CONFIG_FILE: config,
    RABBITMQ_DEFAULT_USER: 'operator',
    RABBITMQ_DEFAULT_PASS: 'autumn',
    RABBITMQ_DEFAULT_VHOST: 'main',
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: ERLANG_ARGUMENTS,
  };
  const rabbit = await RabbitNode.start({}, environment);
  t.after(() => rabbit.stop());
  await t.test('without definitions', (t) => compare(t, rabbit, environment, DEFAULT_LISTS));

  await rabbit.control.call('import_definitions', objects);
  await rabbit.control.call('export_definitions', exported);
  const loading = {
    ...environment,
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: `${ERLANG_ARGUMENTS} -rabbitmq_management load_definitions "${exported}"`,
  };
  await t.test('with definitions', (t) => compare(t, rabbit, loading, [...DEFAULT_LISTS, ...OBJECT_LISTS]));
});
