/**
 * Goal: what would be accepted and then not work is refused when definitions are
 * imported, with the item and the reason; nothing of the file takes effect.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startNode } from '../../node/index.ts';
import type { Operable } from '../../node/node-options.ts';

const QUEUE = { name: 'q', vhost: '/', durable: true, auto_delete: false };
const LENA = { name: 'lena', tags: 'administrator' };
const PERMISSION = { user: 'guest', vhost: '/', configure: '.*', write: '.*', read: '.*' };
const POLICY = { vhost: '/', name: 'cap', pattern: '.*', 'apply-to': 'queues', definition: { 'max-length': 1 } };

const cases: readonly (readonly [section: string, item: object, mistake: string])[] = [
  [
    'exchanges',
    { name: 'later', vhost: '/', type: 'x-delayed-message' },
    "exchanges[0] 'later' in vhost '/': type 'x-delayed-message': expected direct, fanout, topic, headers, x-random",
  ],
  [
    'exchanges',
    { name: 't', vhost: '/', type: 'Topic' },
    "exchanges[0] 't' in vhost '/': type 'Topic': expected direct, fanout, topic, headers, x-random",
  ],
  [
    'queues',
    { ...QUEUE, arguments: { 'x-message-ttl': '200' } },
    `queues[0] 'q' in vhost '/': invalid arg 'x-message-ttl': "expected integer, got longstr"`,
  ],
  [
    'policies',
    { ...POLICY, definition: { 'max-lenght': 100 } },
    `policies[0] 'cap' in vhost '/': Validation failed: [{<<"max-lenght">>,100}] are not recognised policy settings`,
  ],
  [
    'policies',
    { ...POLICY, pattern: '*' },
    "policies[0] 'cap' in vhost '/': Validation failed: pattern should be regular expression but is invalid: nothing to repeat",
  ],
  [
    'permissions',
    { ...PERMISSION, write: '*' },
    "permissions[0] 'guest' in vhost '/': write: '*' is not a regular expression: nothing to repeat",
  ],
  [
    'users',
    { ...LENA, password_hash: '{{ put the hash here }}' },
    "users[0] 'lena': password_hash: expected base64 of 36 bytes",
  ],
  [
    'users',
    { ...LENA, password_hash: 'AAAA' },
    "users[0] 'lena': password_hash: expected base64 of 36 bytes, found 3 bytes",
  ],
  [
    'users',
    { ...LENA, password_hash: 'AAAA', hashing_algorithm: 'sha256' },
    "users[0] 'lena': hashing_algorithm 'sha256': expected rabbit_password_hashing_sha256, rabbit_password_hashing_sha512, rabbit_password_hashing_md5",
  ],
];

test('definitions that could not be used are refused with item and reason', async (t) => {
  const operables: Operable[] = [];
  const node = await startNode({ testing: { onOperable: (operable) => operables.push(operable) } });
  t.after(() => node.stop());
  const { definitions } = operables[0]!.admin;
  const before = [...definitions.export()].join('');
  for (const [section, item, mistake] of cases) {
    const text = JSON.stringify({ vhosts: [{ name: '/' }, { name: 'new' }], [section]: [item] });
    await assert.rejects(definitions.import(text), (error: Error) => {
      assert.equal(error.message, `nothing was imported:\n  ${mistake}`);
      return true;
    });
  }
  assert.equal([...definitions.export()].join(''), before);
});

test("policies of RabbitMQ's streams and plugins are imported, without effect", async (t) => {
  const operables: Operable[] = [];
  const node = await startNode({ testing: { onOperable: (operable) => operables.push(operable) } });
  t.after(() => node.stop());
  const { admin } = operables[0]!;
  const policies = [
    { ...POLICY, name: 'a', definition: { 'federation-upstream-set': 'all' } },
    { ...POLICY, name: 'b', definition: { 'max-age': '7D', 'max-length-bytes': 1000 } },
  ];
  await admin.definitions.import(JSON.stringify({ policies }));
  assert.deepEqual(admin.node.status().warnings, []);
});
