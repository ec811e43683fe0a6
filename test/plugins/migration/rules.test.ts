/** Which definitions a migration copies, and which connections are its own. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  acceptedBy,
  agreedBetween,
  type Definitions,
  differencesOf,
  documentOf,
  itemsOf,
  labelOf,
} from '../../../node/plugins/migration/items.ts';
import { dropsUnacknowledged, findingsOf } from '../../../node/plugins/migration/review.ts';
import { others } from '../../../node/plugins/migration/usage.ts';

const vhost = '/';

const root = { vhosts: [{ name: vhost }] };
const policy = (length: number) => ({
  ...root,
  policies: [{ vhost, name: 'p', definition: { 'max-length': length } }],
});
const user = { ...root, users: [{ name: 'u' }] };
const permitted = { ...user, permissions: [{ vhost, user: 'u', configure: '', write: '', read: '.*' }] };
const queue = (table = {}) => ({ queues: [{ vhost, name: 'q', durable: true, arguments: table }] });
const bound = (table = {}) => ({
  ...queue(table),
  bindings: [{ vhost, source: 'amq.topic', destination: 'q', destination_type: 'queue' }],
});
const BINDING = "binding from 'amq.topic' to 'q'";

/** What happened, then the definitions at the last copy, on the old broker and on Warren, then the differences. */
const CASES: readonly (readonly [string, Definitions, Definitions, Definitions, object])[] = [
  ['a new policy is copied', root, policy(1), root, { puts: ["policy 'p'"] }],
  ['an equal policy is left alone', {}, policy(1), policy(1), {}],
  ['a policy that Warren had before stays', {}, policy(1), policy(2), { kept: ["policy 'p'"] }],
  ['a policy that only Warren has is not mentioned', root, root, policy(2), {}],
  ['a change on the old broker is copied', policy(1), policy(2), policy(1), { puts: ["policy 'p'"] }],
  ['a change on Warren stays', policy(1), policy(1), policy(2), { kept: ["policy 'p'"] }],
  ['of two changes, the one on Warren stays', policy(1), policy(3), policy(2), { kept: ["policy 'p'"] }],
  ['a deletion on the old broker is copied', policy(1), root, policy(1), { removals: ["policy 'p'"] }],
  ['a deletion does not undo a change on Warren', policy(1), root, policy(2), { kept: ["policy 'p'"] }],
  ['a deleted user does not return, nor its permission', permitted, permitted, root, { kept: ["user 'u'"] }],
  [
    'a deleted virtual host returns with its policy',
    policy(1),
    policy(1),
    {},
    { puts: ["vhost '/'", "policy 'p'"], restored: ["vhost '/'"] },
  ],
  ['a binding that was deleted on Warren does not return', bound(), bound(), queue(), { kept: [BINDING] }],
  [
    'a deleted queue returns with its binding',
    ...[bound(), bound(), {}],
    { puts: ["queue 'q'", BINDING], restored: ["queue 'q'"] },
  ],
  [
    'a queue with new arguments is declared and bound again',
    ...[bound(), bound({ 'x-max-priority': 5 }), bound()],
    { puts: ["queue 'q'", BINDING], removals: ["queue 'q'"] },
  ],
  [
    'a queue that has become a quorum queue on Warren stays one',
    ...[bound(), bound(), bound({ 'x-queue-type': 'quorum' })],
    { kept: ["queue 'q'"] },
  ],
  ['the default type in the arguments is no change', {}, queue({ 'x-queue-type': 'classic' }), queue(), {}],
] as never;

for (const [fact, copied, old, warren, expected] of CASES) {
  test(fact, () => {
    const agreed = agreedBetween(itemsOf(copied), itemsOf(copied), new Map());
    const always = () => true;
    const differences = Object.entries(differencesOf(itemsOf(old), itemsOf(warren), agreed, always, always));
    const labels = differences.filter(([, items]) => items.length > 0).map(([key, items]) => [key, items.map(labelOf)]);
    assert.deepEqual(Object.fromEntries(labels), expected);
  });
}

test('a delivery limit of 0 stands against a cutover only while consumers may hold messages', () => {
  const drops = (limit: number, consumers: number) =>
    dropsUnacknowledged({ vhost, name: 'q', consumers, effective_policy_definition: { 'delivery-limit': limit } });
  assert.deepEqual([drops(0, 1), drops(0, 0), drops(1, 1)], [true, false, false]);
});

test('the check names the classic queues that begin to delay their retries', () => {
  const live = ['classic', 'quorum'].map((type) => ({
    vhost,
    name: type,
    type,
    effective_policy_definition: { 'delayed-retry-type': 'all' },
  }));
  const { count, names } = findingsOf({}, live).find(({ text }) => text.includes('delay their retries'))!;
  assert.deepEqual([count, /classic/.test(names[0]!)], [1, true]);
});

test('the check names the MQTT sessions that have the default expiry of the old broker', () => {
  const live = Object.entries({ day: 86_400_000, week: 604_800_000 }).map(([id, ms]) => ({
    vhost,
    name: `mqtt-subscription-${id}qos1`,
    arguments: { 'x-expires': ms },
  }));
  const { count, names } = findingsOf({}, live).find(({ remedy }) => remedy.includes('max_session_expiry'))!;
  assert.deepEqual([count, /dayqos1/.test(names[0]!)], [1, true]);
});

test('on the way back, policies lose the keys that the old broker would refuse', () => {
  const definition = { 'ha-mode': 'all', 'delivery-limit': -1, 'delayed-retry-min': 5, 'max-unacked': 1 };
  const items = itemsOf({
    parameters: [{ vhost, name: 'o', component: 'operator_policy', value: { pattern: '', definition } } as never],
    policies: [
      { vhost, name: 'p', definition },
      { vhost, name: 'own', definition: { 'delivery-rate': 1 } },
    ],
  });
  for (const [version, expected] of [
    ['3.13.7', { 'ha-mode': 'all' }],
    ['4.2.5', { 'delivery-limit': -1 }],
    ['4.10.0', { 'delivery-limit': -1, 'delayed-retry-min': 5 }],
  ] as const) {
    const copies = items.flatMap((item) => acceptedBy(version, item)).map(({ json }) => json['value'] ?? json);
    assert.deepEqual(
      copies.map((copy) => (copy as { definition: unknown }).definition),
      [expected, expected],
    );
  }
});

test('links and the identity of the cluster are not copied, and a policy keeps its keys of federation', () => {
  const linked = { vhost, name: 'linked', pattern: '^a', priority: 9, 'apply-to': 'queues' };
  const copy = documentOf(
    itemsOf({
      global_parameters: ['cluster_name', 'internal_cluster_id', 'own'].map((name) => ({ name, value: 1 })),
      parameters: ['shovel', 'federation-upstream'].map((name) => ({ vhost, name, component: name })),
      policies: [
        { ...linked, definition: { 'ha-mode': 'nodes', 'ha-params': ['a', 'b'], 'federation-upstream': 'u' } },
      ],
    }),
  );
  assert.deepEqual(copy, {
    global_parameters: [{ name: 'own', value: 1 }],
    policies: [{ ...linked, definition: { 'ha-mode': 'exactly', 'ha-params': 2, 'federation-upstream': 'u' } }],
  });
});

for (const [fact, listed, relayed, direct] of [
  ['the port identifies a relayed connection', ['a:1', 'a:2'], ['a:2'], ['a:1']],
  ['behind address translation, the user does', ['a:1', 'b:2'], ['b:9'], ['a:1']],
  ['a relayed connection hides only one other', ['a:1', 'a:2', 'a:3'], ['a:1', 'a:9'], ['a:3']],
] as const) {
  test(fact, () => {
    const parsed = (all: readonly string[]) => all.map((it) => ({ vhost, user: it[0]!, port: Number(it[2]) }));
    assert.deepEqual(others(parsed(listed), parsed(relayed)), parsed(direct));
  });
}
