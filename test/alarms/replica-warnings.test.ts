/** The warnings about replicas that need an operator. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueueReplication } from '../../cluster/metadata/definitions.ts';
import type { ReplicatedDefinition } from '../../cluster/metadata/election.ts';
import { MetadataState } from '../../cluster/metadata/state.ts';
import { ReplicaWarnings } from '../../node/alarms/replica-warnings.ts';
import { Warnings } from '../../node/alarms/warnings.ts';
import { node, queue } from '../cluster/builders.ts';

const replication: QueueReplication = {
  version: 1,
  replicas: [],
  inSync: ['A', 'B'],
  marked: ['A', 'B'],
  minInSync: 2,
  promoteOnFailure: 'when-synced',
};
const replicated = (name: string): ReplicatedDefinition => ({ ...queue({ name }), replication });

test('warnings for queues that wait for replicas, and for messages that leaders lack, are raised and cleared', () => {
  const view = new MetadataState();
  view.put('nodes', node({ nodeId: 'A', name: 'rabbit@a' }));
  view.put('nodes', { ...node({ nodeId: 'B', name: 'rabbit@b' }), isUp: false });
  const warnings = new Warnings({ warn() {}, info() {} } as never);
  const shown = new ReplicaWarnings(warnings, view);
  const all = ['p', 'q', 'r', 's'].map(replicated);
  shown.show(all, [{ queue: all[0]!, messageCount: 30 }]);
  const [vacant, lacking] = warnings.list();
  assert.match(vacant!, /^queues 'p' in vhost '\/', 'q' .* and 1 more without a leader: .*; start rabbit@b, or /);
  assert.match(lacking!, /^this node has 30 confirmed messages that the leader lacks, of queue 'p' in vhost '\/': /);
  shown.show([], []);
  assert.deepEqual(warnings.list(), []);
});

test('a queue with one copy that counts gets a warning at the third update in a row', () => {
  const view = new MetadataState();
  view.put('nodes', node({ nodeId: 'B', name: 'rabbit@b' }));
  const warnings = new Warnings({ warn() {}, info() {} } as never);
  const shown = new ReplicaWarnings(warnings, view);
  const replicas = ['A', 'B'].map((nodeId) => ({ nodeId, assignment: 1 }));
  const single = [queue({ leader: 'A', replication: { ...replication, replicas, inSync: ['A'], marked: [] } })];
  const counts = [single, single, [], single, single, single].map((queues) => {
    shown.showSingle(queues);
    return warnings.list().length;
  });
  assert.deepEqual(counts, [0, 0, 0, 0, 0, 1]);
  assert.match(warnings.list()[0]!, /^only the copy on this node counts for queue 'q' .*; start or repair rabbit@b, /);
  shown.showSingle([]);
  assert.deepEqual(warnings.list(), []);
});
