/** What the record of a queue says about missing copies: too few members, lost disks, and promotions with a loss. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PromoteReplica } from '../../../cluster/metadata/commands.ts';
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import { memberStep } from '../../../cluster/metadata/members.ts';
import { nextStep, replicationWish } from '../../../cluster/metadata/placement.ts';
import { node, queue } from '../builders.ts';
import { added, alter, type World, world } from './record-world.ts';

const ALL = ['A', 'B', 'C'];
const record = (w: World) => w.queue().replication!;
const remove = (w: World, nodeId: string, isReplaced = true) => w.send({ type: 'remove-node', nodeId, isReplaced });

function upgraded(...options: Parameters<typeof world>): World {
  const w = world(...options);
  w.upgrade();
  return w;
}

/** Returns a queue whose replica on B is catching up. */
function withTwoCopies(promote: 'when-synced' | 'always' = 'when-synced'): World {
  const w = upgraded(ALL, 2, promote);
  alter(w, ['A', 'C']);
  return w;
}

function setReplicas(w: World, replicas: readonly string[], minInSync: number): void {
  const { version, promoteOnFailure } = record(w);
  const reply = w.send({ type: 'set-replicas', queue: w.ref, version, replicas, minInSync, promoteOnFailure });
  assert.equal(reply.type, 'ok');
}

function discNodes(w: World) {
  const discs = [...w.state.rows('nodes')].filter(({ kind }) => kind === 'disc');
  return discs.map((row) => ({ ...row, replicas: 0, leaders: 0, isLost: false }));
}

/** Applies the steps of the controller for a policy. The ram node is left out. */
function follow(w: World, policy: Readonly<Record<string, unknown>>): void {
  const step = nextStep(w.queue(), replicationWish(w.queue(), policy), discNodes(w));
  if (step !== null) assert.equal(w.send(step).type, 'ok');
}

function promote(w: World, to: string, changes: Partial<PromoteReplica> = {}): void {
  const { incarnation } = w.state.get('nodes', to)!;
  const at = { queue: w.ref, epoch: w.queue().epoch, version: record(w).version };
  assert.equal(w.send({ type: 'promote-replica', ...at, to, incarnation, ...changes }).type, 'ok');
}

test('a set that loses a member with its disk needs a replacement, and names the node until it is complete', () => {
  const w = withTwoCopies();
  const missing = () => [record(w).neededCount, record(w).lostDisks];
  remove(w, 'C');
  follow(w, { 'ha-mode': 'all' }); // two nodes are left for a moment, whose default minimum would be 1
  assert.deepEqual(missing(), [2, ['rabbit@C']]);
  w.send({ type: 'register-node', node: node({ nodeId: 'D', name: 'rabbit@C' }), featureLevel: 1000 });
  follow(w, { 'ha-mode': 'all' });
  assert.deepEqual(missing(), [2, ['rabbit@C']]);
  alter(w, ['A', 'B'], { added: [added(w, 'B')] });
  assert.deepEqual(missing(), [undefined, ['rabbit@C']]);
  alter(w, ['A', 'B', 'D'], { added: [added(w, 'D')] });
  assert.deepEqual(missing(), [undefined, undefined]);
});

for (const [claim, isReplaced, policy, neededCount] of [
  ['an explicit minimum holds after forget_cluster_node', false, { 'ha-min-in-sync': 2 }, 2],
  ['after forget_cluster_node, the default minimum is that of the remaining replicas', false, {}, undefined],
  ['a lower minimum in the policy lets the queue confirm', true, { 'ha-min-in-sync': 1 }, undefined],
] as const) {
  test(claim, () => {
    const w = withTwoCopies();
    remove(w, 'C', isReplaced);
    follow(w, { 'ha-mode': 'all', ...policy });
    assert.equal(record(w).neededCount, neededCount);
  });
}

test('a quorum queue confirms with one copy when an operator has deleted its incomplete members', () => {
  const w = withTwoCopies();
  w.state.put('queues', { ...w.queue(), type: 'quorum' });
  remove(w, 'C');
  follow(w, {});
  assert.equal(record(w).neededCount, 2);
  w.send(memberStep(w.queue(), { nodeId: 'B', isMember: false }, replicationWish(w.queue(), null)!, discNodes(w))!);
  follow(w, {});
  assert.deepEqual([record(w).neededCount, record(w).minInSync], [undefined, 1]);
});

test('a queue that grows keeps confirming, but needs the members that it has reached', () => {
  const w = upgraded(['A'], 1);
  setReplicas(w, ALL, 3);
  assert.equal(record(w).neededCount, undefined);
  alter(w, ['A', 'B'], { added: [added(w, 'B')] });
  remove(w, 'C');
  assert.equal(record(w).neededCount, undefined);
  remove(w, 'B');
  assert.equal(record(w).neededCount, 2);
});

test('a minimum that is raised for the same replicas applies immediately', () => {
  const w = withTwoCopies();
  setReplicas(w, ALL, 3);
  assert.equal(record(w).neededCount, 3);
});

test('a new queue with too few running replicas waits for more', () => {
  const w = upgraded();
  w.down('C');
  const placement = { replicas: ALL, minInSync: 3, promoteOnFailure: 'when-synced' } as const;
  w.send({ type: 'declare-queue', queue: queue({ name: 'new' }), nodeId: 'A', placement });
  assert.equal(w.state.get('queues', rowKey('/', 'new'))!.replication!.neededCount, 3);
});

test('records do not change their form while a member runs an older release', () => {
  const w = world();
  const fields = Object.keys(record(w));
  alter(w, ['A', 'C']);
  for (const nodeId of ['C', 'A']) remove(w, nodeId, false);
  promote(w, 'B');
  assert.deepEqual(Object.keys(record(w)), fields);
});

for (const [policy, neededCount] of [
  ['when-synced', 2],
  ['always', undefined],
] as const) {
  test(`the promotion of an incomplete replica is noted until it is dismissed: ${policy}`, () => {
    const w = withTwoCopies(policy);
    for (const nodeId of ['C', 'A']) remove(w, nodeId);
    promote(w, 'B');
    const { epoch } = w.queue();
    assert.equal(record(w).neededCount, neededCount);
    setReplicas(w, ['B', 'R'], 1);
    w.restart('B');
    w.send({ type: 'dismiss-loss', queue: w.ref, epoch: epoch - 1 });
    assert.deepEqual(record(w).loss, { nodeName: 'rabbit@B', epoch });
    w.send({ type: 'dismiss-loss', queue: w.ref, epoch });
    assert.equal(record(w).loss, undefined);
  });
}

for (const isSyncOpen of [true, false]) {
  test(`the last member, if it is marked, reports before it leads: ${isSyncOpen ? 'a' : 'no'} loss`, () => {
    const w = withTwoCopies();
    w.restart('C');
    remove(w, 'A');
    assert.equal(w.queue().leader, '');
    promote(w, 'C', { isSyncOpen });
    assert.equal(record(w).loss?.nodeName, isSyncOpen ? 'rabbit@C' : undefined);
  });
}
