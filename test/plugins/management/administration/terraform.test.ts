/**
 * Goal: a second `terraform apply` changes nothing. The provider cyrilgdn/rabbitmq replaces most objects, with their
 * messages, if it reads other values than it has written. Method: its requests for each resource are replayed.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { logIn } from '../sessions/support.ts';
import { startApiNode } from '../support/api.ts';

const { api } = await startApiNode(
  { after },
  { plugins: ['rabbitmq_shovel', 'rabbitmq_federation', 'pgsql_listen_exchange'] },
);
const SECRET = 'hunter2';
/** Its credentials are ignored, because it has no host. */
const URI = `amqp://link:${SECRET}@/v`;
const SHOVEL = {
  ...{ 'src-uri': [URI], 'src-protocol': 'amqp091', 'src-exchange': 'x', 'src-exchange-key': '#' },
  ...{
    'dest-uri': [URI],
    'dest-protocol': 'amqp091',
    'dest-queue': 'out',
    'dest-queue-args': { 'x-queue-type': 'classic' },
  },
  ...{ 'ack-mode': 'on-confirm', 'reconnect-delay': 1, 'src-delete-after': 500 },
};
const UPSTREAM = {
  uri: [URI],
  'max-hops': 1,
  'prefetch-count': 1000,
  'reconnect-delay': 5,
  'ack-mode': 'on-confirm',
  'trust-user-id': false,
};
const policy = (definition: object) => ({ pattern: '^none$', 'apply-to': 'all', priority: 1, definition });
const UNSET = { vhost: '', name: '' };

/** The path, the fields that the provider compares, and those that it only sends. */
const RESOURCES: readonly (readonly [string, Record<string, unknown>, object?])[] = [
  ['vhosts/v', { description: 'shop', tracing: false }, { tags: null, default_queue_type: 'quorum' }],
  ['users/app', { tags: ['management', 'policymaker'] }, { name: '', password: 'app' }],
  ['permissions/v/app', { configure: '.*', write: '.*', read: '' }],
  ['permissions/v/guest', { configure: '.*', write: '.*', read: '.*' }],
  ['exchanges/v/x', { type: 'topic', durable: true, arguments: { 'api-token': SECRET, url: URI } }],
  ['queues/v/plain', { durable: true, arguments: {} }, { type: '', arguments: undefined }],
  ['queues/v/limited', { durable: true, arguments: { 'x-max-length': 5 } }, { type: '' }],
  ['queues/v/typed', { durable: true, arguments: { 'x-queue-type': 'quorum' } }, { type: '' }],
  ['queues/v/classic', { durable: true, arguments: { 'x-queue-type': 'classic' } }, { type: '' }],
  ['queues/v/transient', { durable: false, auto_delete: true, arguments: {} }, { type: '' }],
  ['policies/v/p', policy({ 'max-length': 5, 'message-deduplication': 'true', 'ha-mode': 'all' }), UNSET],
  ['policies/v/secret', policy({ 'pgsql-listen-password': SECRET }), UNSET],
  ['operator-policies/v/o', policy({ 'max-length': 5 }), UNSET],
  ['parameters/shovel/v/s', { value: SHOVEL }],
  ['parameters/federation-upstream/v/up', { value: UPSTREAM }],
];
for (const [path, compared, sent] of RESOURCES) await api.ok('PUT', `/api/${path}`, { ...compared, ...sent });

for (const [path, compared] of RESOURCES) {
  test(`${path} is read as it was written`, async () => {
    const read = await api.ok('GET', `/api/${path}`);
    assert.deepEqual(Object.fromEntries(Object.keys(compared).map((key) => [key, read[key]])), compared);
  });
}

test('limits and topic permissions are read as they were written', async () => {
  await api.ok('PUT', '/api/vhost-limits/v/max-queues', { value: 100 });
  await api.ok('PUT', '/api/vhost-limits/v/max-connections', { value: -1 });
  assert.deepEqual((await api.ok('GET', '/api/vhost-limits/v'))[0].value, { 'max-queues': 100, 'max-connections': -1 });
  const permission = { exchange: 'x', write: '^a', read: '.*' };
  await api.ok('PUT', '/api/topic-permissions/v/app', permission);
  assert.deepEqual(await api.ok('GET', '/api/topic-permissions/v/app'), [{ user: 'app', vhost: 'v', ...permission }]);
});

test('a binding is found by the end of its location', async () => {
  const path = '/api/bindings/v/e/x/q/plain';
  for (const key of ['', 'a.#', 'a/b ~%+ü']) {
    for (const table of [{}, { 'x-match': 'all', token: SECRET, size: 5 }]) {
      const { headers } = await api.request('POST', path, { routing_key: key, arguments: table });
      const id = decodeURIComponent(headers.get('location')!.split('/').at(-1)!);
      const found = (await api.ok('GET', path)).find((it: Record<string, unknown>) => it['properties_key'] === id);
      assert.deepEqual([found?.routing_key, found?.arguments, id.includes('/')], [key, table, false]);
    }
  }
});

test('a queue without the argument has the default type, and can be declared again in both ways', async () => {
  assert.equal((await api.ok('GET', '/api/queues/v/plain')).type, 'quorum');
  for (const table of [{}, { 'x-queue-type': 'quorum' }])
    await api.ok('PUT', '/api/queues/v/plain', { arguments: table });
});

test('lists, the web UI and other users get no secrets', async () => {
  await api.ok('PUT', '/api/global-parameters/g', { value: { token: SECRET } });
  const cookie = await logIn(api.port);
  for (const path of ['exchanges/v/x', 'policies/v/secret', 'parameters/shovel/v/s', 'global-parameters/g']) {
    const responses = [
      await api.request('GET', `/api/${path}`),
      await api.request('GET', `/api/${path.replace(/\/\w+$/, '')}`),
      await api.request('GET', `/api/${path}`, undefined, { 'x-warren-ui': '1' }),
      await api.request('GET', `/api/${path}`, undefined, { 'x-vhost': '' }), // RabbitMQ's web UI
      await api.as('app', 'app').request('GET', `/api/${path}`),
    ];
    const seen = responses.map(({ status, text }) => `${status} ${text.includes(SECRET)}`);
    assert.deepEqual(seen, ['200 true', '200 false', '200 false', '200 false', '200 false'], path);
    // The footer of a page links to its API call, which the browser opens with the cookie alone.
    const linked = await fetch(`http://127.0.0.1:${api.port}/api/${path}`, { headers: { cookie } });
    assert.deepEqual([linked.status, (await linked.text()).includes(SECRET)], [200, false], path);
  }
});

test('`expected` takes what its sender can read, so it does not help to guess a secret', async () => {
  for (const path of ['/api/policies/v/secret', '/api/parameters/federation-upstream/v/up']) {
    const [real, hidden] = [await api.ok('GET', path), await api.as('app', 'app').ok('GET', path)];
    for (const expected of [real, hidden]) await api.ok('PUT', path, { ...real, expected });
    assert.equal((await api.as('app', 'app').request('PUT', path, { ...real, expected: real })).status, 412);
  }
});
