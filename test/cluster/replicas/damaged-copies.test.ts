/** When a replica on node `a` deletes its damaged records, and in which state it is afterwards (rule 45). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DamagedCopies } from '../../../cluster/replicas/damaged-copies.ts';
import type { ReplicationOptions } from '../../../cluster/replicas/options.ts';
import type { QueueCopy } from '../../../cluster/replicas/queue-copy.ts';
import { Replica } from '../../../cluster/replication/replica.ts';
import { PositionSet } from '../../../proto/base/position-set.ts';
import type { DropRequest } from '../../../storage/replicas/replica-store.ts';
import { SimReplicaLog, SimReplicaState } from '../../support/storage/sim-replica-store.ts';

interface Roles {
  readonly leader: string;
  readonly inSync: readonly string[];
  readonly marked: readonly string[];
}

/** Returns a damaged replica that has just become a follower. */
function following({ leader, inSync, marked }: Roles) {
  const drops: DropRequest[] = [];
  const joins: QueueCopy[] = [];
  const dropDamaged = (request: DropRequest): void => void drops.push(request);
  const replica = new Replica(
    7,
    { open: (_id, listener) => Object.assign(new SimReplicaLog(listener, new SimReplicaState()), { dropDamaged }) },
    1000,
  );
  const queue = { leader, epoch: 2, replication: { replicas: ['a', 'b'], inSync, marked } };
  const copy = { name: 'q', queue, replica, follower: { epoch: 2 } } as unknown as QueueCopy;
  const view = { get: () => ({ featureLevel: 3 }) };
  const options = { node: { nodeId: 'a' }, metadata: { view }, events: { warn: () => {} } };
  const damaged = new DamagedCopies(options as unknown as ReplicationOptions, (wanted) => joins.push(wanted));
  assert.ok(damaged.add(copy, 'a record is damaged'));
  damaged.onFollowing(copy);
  return { damaged, copy, drops, joins };
}

const OUTSIDE: Roles = { leader: 'b', inSync: ['b'], marked: [] };

for (const [situation, roles, isDeleted] of [
  ['is outside the in-sync set', OUTSIDE, true],
  ['is a marked member', { leader: 'b', inSync: ['a', 'b'], marked: ['a'] }, true],
  ['can be elected', { leader: 'b', inSync: ['a', 'b'], marked: [] }, false],
  ['has no leader', { ...OUTSIDE, leader: '' }, false],
] as const) {
  test(`a replica that ${situation} ${isDeleted ? 'deletes' : 'keeps'} its damaged records`, () => {
    assert.equal(following(roles).drops.length, isDeleted ? 1 : 0);
  });
}

test('a replica asks to join only after the deletion, with holes and an open sync', () => {
  const { damaged, copy, drops, joins } = following(OUTSIDE);
  const { replica } = copy;
  const state = () => [damaged.isDropping(copy), joins.length, replica.isSyncOpen, replica.lacks(4)];
  assert.deepEqual(state(), [true, 0, false, false]);
  const lost = new PositionSet();
  lost.add(3, 5);
  drops[0]!.onDropped(lost);
  assert.deepEqual(state(), [false, 1, true, true]);
});
