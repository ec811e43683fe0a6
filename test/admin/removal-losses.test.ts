/** `forget_cluster_node` names the queues that it deletes, and those that may lose messages. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueueDefinition } from '../../cluster/metadata/definitions.ts';
import { removalLosses } from '../../node/admin/peers/removal-losses.ts';

const queue = (name: string, own: object) =>
  ({ vhost: '/', name, owner: null, leader: 'gone', replication: null, ...own }) as QueueDefinition;
const on = (ids: string[], inSync = ids) => ({ replication: { replicas: ids.map((nodeId) => ({ nodeId })), inSync } });

test('a removal names the queues without another copy, and then those without another complete one', () => {
  const queues = [
    queue('behind', on(['gone', 'a'], ['gone'])),
    queue('mirrored', on(['gone', 'a'])),
    queue('elsewhere', { leader: 'a' }),
    queue('single', on(['gone'])),
    queue('exclusive', { owner: { nodeId: 'gone' } }),
    queue('store', { ...on(['gone']), exchange: 'later' }),
  ];
  assert.deepEqual(
    removalLosses(queues, (id) => id === 'gone'),
    [
      "Deletes a queue of exchange 'later' in vhost '/' with its messages.",
      "Deletes queue 'exclusive' in vhost '/' with its messages.",
      "Deletes queue 'single' in vhost '/' with its messages.",
      "Continues queue 'behind' in vhost '/' with a replica that may lack messages.",
    ],
  );
});

test('the queues beyond the first 10,000 are only counted', () => {
  const lines = removalLosses(
    Array.from({ length: 10_002 }, (_, i) => queue(`q${i}`, {})),
    () => true,
  );
  assert.deepEqual([lines.length, lines.at(-1)], [10_001, 'This affects 2 further queues.']);
});
