/** Where a migration moves messages, and which definitions it copies. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { directionOf, UNUSED_MS } from '../../../node/plugins/migration/plan.ts';
import { copyOf, findingsOf } from '../../../node/plugins/migration/review.ts';

const vhost = '/';
const hasUser = (name: string): boolean => name === 'guest';

for (const [onSource, onWarren, unusedMs, phase, direction] of [
  [1, 0, 0, 'moving', 'to_source'],
  [0, 2, 0, 'moving', 'to_warren'],
  [0, 2, 0, 'returning', 'to_warren'],
  [1, 1, 0, 'moving', 'none'],
  [0, 0, UNUSED_MS - 1, 'moving', 'none'],
  [0, 0, UNUSED_MS, 'moving', 'to_warren'],
  [0, 0, UNUSED_MS, 'returning', 'to_source'],
] as const) {
  test(`${phase} with ${onSource} old and ${onWarren} new consumers after ${unusedMs} ms: ${direction}`, () => {
    assert.equal(directionOf({ onSource, onWarren }, unusedMs, phase), direction);
  });
}

test('links, their objects, the identity of the cluster and users of Warren are not copied', () => {
  const binding = (source: string, destination: string, destination_type: string) => ({
    vhost,
    source,
    destination,
    destination_type,
  });
  const all = {
    users: [{ name: 'guest' }, { name: 'app' }],
    global_parameters: ['cluster_name', 'internal_cluster_id', 'own'].map((name) => ({ name, value: 1 })),
    parameters: ['shovel', 'federation-upstream', 'operator_policy'].map((name) => ({ vhost, name, component: name })),
    policies: [
      { vhost, name: 'linked', definition: { 'federation-upstream-set': 'all' } },
      {
        vhost,
        name: 'placed',
        definition: { 'ha-mode': 'nodes', 'ha-params': ['a', 'b'], 'federation-upstream': 'u' },
      },
    ],
    exchanges: [
      { vhost, name: 'orders', type: 'topic' },
      { vhost, name: 'link', type: 'x-federation-upstream' },
      { vhost, name: 'warren-migration.1', type: 'fanout' },
    ],
    queues: [
      { vhost, name: 'jobs' },
      { vhost, name: 'link', arguments: { 'x-internal-purpose': 'federation' } },
      { vhost, name: 'mqtt-subscription-aqos1' },
    ],
    bindings: [
      binding('orders', 'jobs', 'queue'),
      binding('orders', 'link', 'exchange'),
      binding('link', 'link', 'queue'),
      binding('warren-migration.1', 'jobs', 'queue'),
    ],
  };
  assert.deepEqual(copyOf(all, hasUser), {
    vhosts: [],
    permissions: [],
    users: [{ name: 'app' }],
    global_parameters: [{ name: 'own', value: 1 }],
    parameters: [all.parameters[2]],
    policies: [{ vhost, name: 'placed', definition: { 'ha-mode': 'exactly', 'ha-params': 2 } }],
    exchanges: [all.exchanges[0]],
    queues: [all.queues[0]],
    bindings: [all.bindings[0]],
  });
  assert.deepEqual(
    findingsOf(all, all.queues, hasUser).map(({ kind, names }) => `${kind} ${names.join(' ')}`),
    [
      "differs 'guest'",
      "differs 'placed'",
      "differs 'placed'",
      "stays 'mqtt-subscription-aqos1'",
      "stays 'shovel' 'federation-upstream' 'linked' 'placed' 'link'",
    ],
  );
});
