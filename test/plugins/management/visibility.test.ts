/**
 * Which objects a user sees, by its tag, its permissions and the header X-Vhost, and the restrictions of
 * administrators. The answers to RabbitMQ's routes were compared with RabbitMQ 3.13.7, except that a
 * foreign virtual host looks like a missing one.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { connect } from 'amqplib';
import { textFilter } from '../../../node/plugins/management/objects/node-texts.ts';
import { ALL_PERMISSIONS, runSteps } from './administration/steps.ts';
import { startWithChannel } from './messages/support.ts';
import { startApiNode } from './support/api.ts';

const TAGS = ['management', 'policymaker', 'monitoring', 'administrator'];
const POLICY = { pattern: '^q', definition: { 'max-length': 10 } };
const inBoth = <T>(objectOf: (vhost: string) => T | T[]): T[] => ['own', 'föreign'].flatMap(objectOf);

// Each tag is also the name of a user who has a permission only in the virtual host `own`.
const { api, amqpUrl } = await startApiNode({ after });
await api.ok('POST', '/api/definitions', {
  vhosts: inBoth((name) => ({ name })),
  users: TAGS.map((tag) => ({ name: tag, password: 'pw', tags: [tag] })),
  permissions: [
    ...TAGS.map((user) => ({ user, vhost: 'own', ...ALL_PERMISSIONS })),
    ...inBoth((vhost) => ({ user: 'guest', vhost, ...ALL_PERMISSIONS })),
  ],
  parameters: inBoth<object>((vhost) => [
    { component: 'operator_policy', vhost, name: 'p', value: POLICY },
    { component: 'vhost-limits', vhost, name: 'limits', value: { 'max-queues': 9 } },
  ]),
  policies: inBoth((vhost) => ({ vhost, name: 'p', ...POLICY })),
  queues: inBoth((vhost) => ({ vhost, name: 'q' })),
});
await api.ok('DELETE', '/api/vhosts/%2F');
for (const [login, vhost] of [...inBoth((vhost) => [['guest:guest', vhost]]), ['management:pw', 'own']]) {
  const connection = await connect(`${amqpUrl.replace('//', `//${login}@`)}/${encodeURIComponent(vhost!)}`);
  connection.on('error', () => {});
  await (await connection.createChannel()).consume('q', () => {});
}

/** Returns the status of a refusal, or the virtual hosts of the listed objects, with the users of clients. */
async function listed(user: string, path: string, vhostHeader?: string): Promise<string | number> {
  const headers = vhostHeader === undefined ? {} : { 'x-vhost': Buffer.from(vhostHeader).toString('latin1') };
  const { status, json } = await api.as(user, 'pw').request('GET', `/api/${path}`, undefined, headers);
  if (status !== 200) return status;
  const owners = [];
  for (const { vhost, queue, user: owner, channel_details: channel } of json) {
    owners.push([vhost ?? queue.vhost, owner ?? channel?.user].filter(Boolean).join(':'));
  }
  return [...new Set(owners)].sort().join(' ');
}

const OBJECT_LISTS = ['queues', 'queues/detailed', 'exchanges', 'bindings', 'policies', 'operator-policies'];
const CLIENT_LISTS = ['connections', 'channels', 'consumers'];
const BOTH = 'föreign own';
const ALL_CLIENTS = 'föreign:guest own:guest own:management';
const OWN_CLIENTS = 'own:guest own:management';

/** Paths, the header X-Vhost, and the result for each of `TAGS`. */
const CASES: readonly [paths: string[], header: string | undefined, expected: (string | number)[]][] = [
  [OBJECT_LISTS, undefined, ['own', 'own', 'own', BOTH]],
  [OBJECT_LISTS, '', ['own', 'own', 'own', BOTH]],
  [[...OBJECT_LISTS, 'vhost-limits'], 'own', ['own', 'own', 'own', 'own']],
  [OBJECT_LISTS, 'föreign', [404, 404, 401, 'föreign']],
  [[...OBJECT_LISTS, 'vhost-limits', 'consumers'], 'missing', [404, 404, 404, 404]],
  [['queues/own'], 'föreign', ['own', 'own', 'own', 'own']],
  [['parameters/vhost-limits'], 'föreign', [401, 404, 401, 'föreign']],
  [['vhost-limits'], undefined, ['own', 'own', BOTH, BOTH]],
  [['vhost-limits/föreign'], undefined, [404, 404, 'föreign', 'föreign']],
  [['vhost-limits'], 'föreign', [404, 404, 'föreign', 'föreign']],
  [CLIENT_LISTS, undefined, ['own:management', '', ALL_CLIENTS, ALL_CLIENTS]],
  [CLIENT_LISTS, 'own', ['own:management', '', OWN_CLIENTS, OWN_CLIENTS]],
  [CLIENT_LISTS, 'föreign', [404, 404, 'föreign:guest', 'föreign:guest']],
  [['connections', 'channels'], 'missing', [404, 404, '', '']],
  [['consumers/own'], undefined, ['own:management', '', OWN_CLIENTS, OWN_CLIENTS]],
  [['consumers/föreign'], undefined, [404, 404, 'föreign:guest', 'föreign:guest']],
  [['connections/username/guest'], 'own', [401, 401, 'own:guest', 'own:guest']],
  [['vhosts/föreign/connections', 'vhosts/föreign/channels'], undefined, [404, 404, 401, 'föreign:guest']],
];

for (const [paths, header, expected] of CASES) {
  test(`each tag sees what RabbitMQ shows it in ${paths[0]}, with X-Vhost ${JSON.stringify(header)}`, async () => {
    for (const path of paths) {
      assert.deepEqual(await Promise.all(TAGS.map((tag) => listed(tag, path, header))), expected, path);
    }
  });
}

test('X-Vhost limits an export and an import of definitions to one virtual host', async () => {
  const own = { 'x-vhost': 'own' };
  const exported = await api.request('GET', '/api/definitions', undefined, own);
  assert.deepEqual(exported.json, await api.ok('GET', '/api/definitions/own'));
  const file = { users: [{ name: 'new' }], queues: [{ vhost: 'föreign', name: 'new' }] };
  const { json } = await api.request('POST', '/api/definitions?dry_run=true', file, own);
  assert.deepEqual(json.changes, [{ action: 'create', kind: 'queue', vhost: 'own', name: 'new', fields: [] }]);
});

test('a monitoring user gets the totals of all virtual hosts, but explanations only of its own', async () => {
  const monitor = api.as('monitoring', 'pw');
  assert.equal((await monitor.ok('GET', '/api/overview')).object_totals.queues, 2);
  assert.equal((await monitor.ok('GET', '/api/vhosts')).length, 2);
  assert.equal((await monitor.ok('GET', '/api/explain/cluster')).queues, 1);
});

test('a warning names objects only to users who may list them', async (t) => {
  const { admin } = await startWithChannel(t);
  const text = "this node has damaged records of queue 'q' in vhost '/'";
  const shown = (allowed: string) => textFilter({ mayList: (name) => name === allowed }, admin)(text);
  assert.equal(shown('/'), text);
  assert.equal(shown('own'), "Objects in vhost '/' are affected. The details need a permission there.");
});

test('no route shows a monitoring user the suspended binding of a foreign virtual host', async (t) => {
  const { api: own } = await startApiNode(t);
  await own.ok('POST', '/api/definitions', {
    users: [{ name: 'watcher', password: 'pw', tags: ['monitoring'] }],
    topic_permissions: [{ user: 'guest', vhost: '/', exchange: 'amq.topic', write: '', read: '' }],
    queues: [{ vhost: '/', name: 'payroll' }],
    bindings: [
      {
        vhost: '/',
        source: 'amq.topic',
        destination: 'payroll',
        destination_type: 'queue',
        routing_key: 'k',
        user: 'guest',
      },
    ],
  });
  const [{ name }] = await own.ok('GET', '/api/nodes');
  for (const path of ['warnings', 'nodes', `nodes/${name}`, `explain/node/${name}`]) {
    assert.match((await own.request('GET', `/api/${path}`)).text, /payroll/, path);
    const { text } = await own.as('watcher', 'pw').request('GET', `/api/${path}`);
    assert.deepEqual([text.includes('payroll'), text.includes("Objects in vhost '/'")], [false, true], path);
  }
});

const RESTRICTED = {
  operator_policy_changes: [
    'PUT /operator-policies/%2F/p',
    'DELETE /operator-policies/%2F/p',
    'GET /preview/operator-policies/%2F/p?delete=true',
    'PUT /parameters/operator_policy/%2F/p',
    'DELETE /parameters/operator_policy/%2F/p',
  ],
  quorum_queue_replica_operations: [
    'POST /queues/quorum/%2F/q/replicas/add',
    'DELETE /queues/quorum/%2F/q/replicas/delete',
    'POST /queues/quorum/replicas/on/n/grow',
    'DELETE /queues/quorum/replicas/on/n/shrink',
  ],
};

for (const restriction of Object.keys(RESTRICTED)) {
  test(`management.restrictions.${restriction} refuses these requests of an administrator, and no others`, async (t) => {
    const { api } = await startApiNode(t, { config: { [`management.restrictions.${restriction}.disabled`]: 'true' } });
    for (const [name, requests] of Object.entries(RESTRICTED)) {
      for (const request of requests) {
        const [method = '', path] = request.split(' ');
        const body = method === 'GET' ? undefined : { ...POLICY, value: POLICY };
        const { status } = await api.request(method, `/api${path}`, body);
        assert.equal(status === 405, name === restriction, `${request}: ${status}`);
      }
    }
    const isEnabled = restriction !== 'operator_policy_changes';
    await runSteps(api, [
      ['PUT /policies/%2F/p', POLICY, 201],
      ['GET /operator-policies', null, 200, []],
      ['GET /overview?columns=is_op_policy_updating_enabled', null, 200, { is_op_policy_updating_enabled: isEnabled }],
    ]);
  });
}
