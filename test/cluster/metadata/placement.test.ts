/**
 * Tests where the replicas of a queue are placed, and in which steps (rule safe-removal).
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import * as fc from 'fast-check';
import { apply } from '../../../cluster/metadata/apply.ts';
import { type QueueDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import {
  leaderLocatorOf,
  locateLeader,
  nextStep,
  type PlacementNode,
  placeQueue,
  replicationWish,
} from '../../../cluster/metadata/placement.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import { node, putVhost, queue } from '../builders.ts';

type Policy = Readonly<Record<string, unknown>>;

function nodes(changes: Readonly<Record<string, Partial<PlacementNode>>> = {}): PlacementNode[] {
  return ['A', 'B', 'C', 'D', 'R'].map((nodeId, i) => ({
    ...node({
      nodeId,
      name: `rabbit@${nodeId.toLowerCase()}`,
      kind: nodeId === 'R' ? 'ram' : 'disc',
      isUp: true,
      joinedAt: i,
    }),
    replicas: 0,
    leaders: 0,
    isLost: false,
    ...changes[nodeId],
  }));
}

const wishOf = (policy: Policy | null, changes: Partial<QueueDefinition> = {}) =>
  replicationWish(queue(changes), policy);
const placed = (policy: Policy, leader = 'A', all = nodes()): readonly string[] | undefined =>
  placeQueue(wishOf(policy), all, leader)?.replicas;

describe('a new queue', () => {
  for (const [what, policy, expected] of [
    ['all: the leader, then every disc node, then ram nodes', { 'ha-mode': 'all' }, ['B', 'A', 'C', 'D', 'R']],
    ['exactly 2: the leader and one more', { 'ha-mode': 'exactly', 'ha-params': 2 }, ['B', 'A']],
    [
      'exactly, with more replicas than nodes: every disc node',
      { 'ha-mode': 'exactly', 'ha-params': 9 },
      ['B', 'A', 'C', 'D'],
    ],
    ['nodes with the leader', { 'ha-mode': 'nodes', 'ha-params': ['rabbit@c', 'rabbit@b'] }, ['B', 'C']],
    [
      'nodes without the leader: the first named leads',
      { 'ha-mode': 'nodes', 'ha-params': ['rabbit@c', 'rabbit@d'] },
      ['C', 'D'],
    ],
    ['unknown nodes: the queue stays on the declaring node', { 'ha-mode': 'nodes', 'ha-params': ['rabbit@x'] }, ['B']],
  ] as const) {
    test(what, () => {
      assert.deepEqual(placed(policy, 'B'), expected);
    });
  }

  test('ha-mode exactly uses the nodes with the fewest replicas', () => {
    const all = nodes({ A: { replicas: 5 }, C: { replicas: 1 }, D: { replicas: 3 } });
    assert.deepEqual(placed({ 'ha-mode': 'exactly', 'ha-params': 3 }, 'B', all), ['B', 'C', 'D']);
  });

  test('ha-mode exactly places no new replica on a node that is down', () => {
    assert.deepEqual(placed({ 'ha-mode': 'exactly', 'ha-params': 2 }, 'B', nodes({ A: { isUp: false } })), ['B', 'C']);
  });

  for (const [what, policy, floor] of [
    ['one of two replicas may continue alone', { 'ha-mode': 'exactly', 'ha-params': 2 }, 1],
    ['three replicas need a majority', { 'ha-mode': 'exactly', 'ha-params': 3 }, 2],
    ['ram copies do not count', { 'ha-mode': 'all' }, 3],
    ['ha-min-in-sync overrides the default', { 'ha-mode': 'exactly', 'ha-params': 3, 'ha-min-in-sync': 1 }, 1],
    [
      'ha-min-in-sync is capped at the number of replicas',
      { 'ha-mode': 'exactly', 'ha-params': 2, 'ha-min-in-sync': 5 },
      2,
    ],
  ] as const) {
    test(`floor: ${what}`, () => {
      assert.equal(placeQueue(wishOf(policy), nodes(), 'A')?.minInSync, floor);
    });
  }

  test('queues that end with a connection are never replicated', () => {
    assert.equal(wishOf({ 'ha-mode': 'all' }, { isExclusive: true }), null);
    const owner = { nodeId: 'A', incarnation: 1, connectionId: null };
    assert.equal(wishOf({ 'ha-mode': 'all' }, { owner, name: 'mqtt-subscription-cqos0' }), null);
    assert.equal(wishOf({ 'ha-mode': 'all' }, { owner })?.mode, 'all');
  });

  test('a quorum queue has three replicas and a majority, whatever ha-mode says', () => {
    const placement = placeQueue(wishOf({ 'ha-mode': 'all' }, { type: 'quorum' }), nodes(), 'A');
    assert.deepEqual([placement?.replicas.length, placement?.minInSync], [3, 2]);
    const five = queue({ type: 'quorum', arguments: [['x-quorum-initial-group-size', { t: 'I', v: 4 }]] });
    assert.deepEqual([placeQueue(replicationWish(five, null), nodes(), 'A')?.minInSync], [3]);
  });

  test('a cluster of one node places nothing: its queues have one replica', () => {
    assert.equal(placeQueue(wishOf({ 'ha-mode': 'all' }), nodes().slice(0, 1), 'A'), null);
  });

  test('without a policy, a queue has one replica and a record', () => {
    const placement = placeQueue(null, nodes(), 'B');
    assert.deepEqual(placement, { replicas: ['B'], minInSync: 1, promoteOnFailure: 'when-synced' });
  });

  test('locators: client-local, or the node with the fewest leaders; a ram node leads no durable queue', () => {
    const all = nodes({ A: { leaders: 3 }, B: { leaders: 2 }, C: { leaders: 2 }, D: { isUp: false } });
    assert.equal(locateLeader(all, 'A', 'client-local'), 'A');
    assert.equal(locateLeader(all, 'A', 'balanced'), 'B');
    assert.equal(locateLeader(all, 'C', 'balanced'), 'C');
    assert.equal(locateLeader(all, 'R', 'client-local'), 'B');
  });

  for (const [what, type, policy, argument, expected] of [
    ['nothing asked', 'classic', null, null, 'client-local'],
    ['an argument', 'classic', null, 'min-masters', 'balanced'],
    [
      'the policy overrides the argument',
      'quorum',
      { 'queue-leader-locator': 'client-local' },
      'balanced',
      'client-local',
    ],
    ['a deprecated name', 'quorum', { 'queue-leader-locator': 'random' }, null, 'balanced'],
    ['an unknown name', 'classic', { 'queue-master-locator': 'elsewhere' }, null, 'client-local'],
    ['the other key', 'classic', { 'queue-leader-locator': 'balanced' }, null, 'balanced'],
    [
      'both keys',
      'quorum',
      { 'queue-master-locator': 'min-masters', 'queue-leader-locator': 'client-local' },
      null,
      'client-local',
    ],
  ] as const) {
    test(`locator: ${what}`, () => {
      const name = type === 'quorum' ? 'x-queue-leader-locator' : 'x-queue-master-locator';
      const table: FieldTable = argument === null ? [] : [[name, { t: 'S', v: argument }]];
      assert.equal(leaderLocatorOf(queue({ type, arguments: table }), policy, 'client-local'), expected);
    });
  }

  test('locator: a classic queue also obeys x-queue-leader-locator', () => {
    const table: FieldTable = [['x-queue-leader-locator', { t: 'S', v: 'balanced' }]];
    assert.equal(leaderLocatorOf(queue({ arguments: table }), null, 'client-local'), 'balanced');
  });

  test('locator: the configuration decides if nothing else does', () => {
    assert.equal(leaderLocatorOf(queue(), null, 'min-masters'), 'balanced');
    assert.equal(leaderLocatorOf(queue(), { 'queue-master-locator': 'client-local' }, 'balanced'), 'client-local');
  });
});

/**
 * Applies the planner's steps until none is left. After each step, all running nodes catch up. Returns the replicas
 * after each step.
 */
function settle(
  state: MetadataState,
  policy: Policy | null,
  all: readonly PlacementNode[],
  catchesUp = true,
): string[] {
  const seen: string[] = [];
  for (let index = 100; index < 150; index++) {
    const found = state.get('queues', rowKey('/', 'q'))!;
    const step = nextStep(found, replicationWish(found, policy), all);
    if (step === null) return seen;
    assert.equal(apply(state, step, index).reply.type, 'ok', JSON.stringify(step));
    const after = state.get('queues', rowKey('/', 'q'))!;
    const record = after.replication!;
    seen.push(`${after.leader}:${record.replicas.map((replica) => replica.nodeId).join('')}`);
    const isUp = (id: string): boolean => all.find((n) => n.nodeId === id)?.isUp !== false;
    const inSync = record.replicas
      .map((replica) => replica.nodeId)
      .filter((id) => record.inSync.includes(id) || isUp(id));
    if (!catchesUp || inSync.length === record.inSync.length) continue;
    const added = record.replicas
      .filter(({ nodeId }) => !record.inSync.includes(nodeId) && inSync.includes(nodeId))
      .map((replica) => ({ ...replica, incarnation: 1 }));
    const { id, epoch } = after;
    const queueRef = { vhost: '/', name: 'q', id };
    const alter = {
      type: 'alter-in-sync',
      queue: queueRef,
      epoch,
      version: record.version,
      inSync,
      marked: [],
      added,
    } as const;
    assert.equal(apply(state, alter, index).reply.type, 'ok');
  }
  throw new Error(`the planner does not come to an end: ${seen.join(' ')}`);
}

function stateWith(policy: Policy | null, leader = 'A', all = nodes()): MetadataState {
  const state = new MetadataState();
  for (const { replicas: _r, leaders: _l, isLost: _i, ...row } of all) state.put('nodes', row);
  apply(state, putVhost(), 1);
  const placement = placeQueue(wishOf(policy), all, leader);
  apply(state, { type: 'declare-queue', queue: queue(), nodeId: leader, placement }, 2);
  return state;
}

describe('an existing queue', () => {
  test('without a policy nothing is done', () => {
    assert.deepEqual(settle(stateWith(null), null, nodes()), []);
  });

  test('a policy for a queue with one replica adds replicas, and the leader stays', () => {
    assert.deepEqual(settle(stateWith(null), { 'ha-mode': 'exactly', 'ha-params': 3 }, nodes()), ['A:ABC']);
  });

  test('when the policy is removed, the additional replicas are removed, and the leader stays', () => {
    assert.deepEqual(settle(stateWith({ 'ha-mode': 'exactly', 'ha-params': 3 }), null, nodes()), ['A:A']);
  });

  test('other nodes: the new replicas are filled before the old ones are removed, and the leader moves to a named node', () => {
    const state = stateWith({ 'ha-mode': 'nodes', 'ha-params': ['rabbit@a', 'rabbit@b'] });
    const steps = settle(state, { 'ha-mode': 'nodes', 'ha-params': ['rabbit@d', 'rabbit@c'] }, nodes());
    assert.deepEqual(steps, ['A:ABDC', 'D:ABDC', 'D:DC']);
  });

  test('no replica is removed before the new ones are in sync', () => {
    const state = stateWith({ 'ha-mode': 'nodes', 'ha-params': ['rabbit@a', 'rabbit@b'] });
    const steps = settle(state, { 'ha-mode': 'nodes', 'ha-params': ['rabbit@d', 'rabbit@c'] }, nodes(), false);
    assert.deepEqual(steps, ['A:ABDC']);
  });

  test('ha-mode exactly: lowering the number keeps the leader and the in-sync replicas', () => {
    const state = stateWith({ 'ha-mode': 'exactly', 'ha-params': 3 });
    const found = state.get('queues', rowKey('/', 'q'))!;
    const ref = { vhost: '/', name: 'q', id: found.id };
    apply(
      state,
      { type: 'alter-in-sync', queue: ref, epoch: 1, version: 1, inSync: ['A', 'C'], marked: [], added: [] },
      3,
    );
    assert.deepEqual(settle(state, { 'ha-mode': 'exactly', 'ha-params': 2 }, nodes(), false), ['A:AC']);
  });

  test('ha-mode exactly: a lost replica is replaced on another node, but a temporarily absent one is not', () => {
    const policy = { 'ha-mode': 'exactly', 'ha-params': 2 };
    const away = nodes({ B: { isUp: false } });
    assert.deepEqual(settle(stateWith(policy), policy, away), []);
    assert.deepEqual(settle(stateWith(policy), policy, nodes({ B: { isUp: false, isLost: true } })), ['A:ABC', 'A:AC']);
  });

  for (const [promotion, steps] of [
    ['when-synced', ['A:ABC']],
    ['always', ['A:ABC', 'A:AC']],
  ] as const) {
    test(`rule keep-confirmed: a lost replica that was not compared stays, unless its messages may be lost (${promotion})`, () => {
      const policy = { 'ha-mode': 'exactly', 'ha-params': 2, 'ha-promote-on-failure': promotion };
      const state = stateWith(policy);
      const found = state.get('queues', rowKey('/', 'q'))!;
      state.put('queues', { ...found, replication: { ...found.replication!, inSync: ['A'], uncompared: ['B'] } });
      assert.deepEqual(settle(state, policy, nodes({ B: { isUp: false, isLost: true } })), steps);
      if (promotion === 'always') return;
      assert.deepEqual(settle(state, policy, nodes()), [], 'its node is back, but the logs are not compared yet');
      const { id, epoch, replication } = state.get('queues', rowKey('/', 'q'))!;
      const added = [{ ...replication!.replicas[1]!, incarnation: 1 }];
      const change = { epoch, version: replication!.version, inSync: ['A', 'B', 'C'], marked: [], added };
      apply(state, { type: 'alter-in-sync', queue: { vhost: '/', name: 'q', id }, ...change }, 100);
      assert.deepEqual(settle(state, policy, nodes()), ['A:AB']);
    });
  }

  test('without a live leader, only ha-promote-on-failure takes effect', () => {
    const policy = { 'ha-mode': 'exactly', 'ha-params': 2 };
    const dead = nodes({ A: { isUp: false } });
    const found = stateWith(policy).get('queues', rowKey('/', 'q'))!;
    const stepTo = (next: Policy) => nextStep(found, replicationWish(found, next), dead);
    assert.equal(stepTo({ 'ha-mode': 'all' }), null);
    const { version, minInSync } = found.replication!;
    assert.deepEqual(stepTo({ 'ha-mode': 'all', 'ha-promote-on-failure': 'always' }), {
      type: 'set-replicas',
      queue: { vhost: '/', name: 'q', id: found.id },
      version,
      replicas: found.replication!.replicas.map(({ nodeId }) => nodeId),
      minInSync,
      promoteOnFailure: 'always',
    });
  });

  test('after any change of policies, the planner reaches the wanted state and stops', async () => {
    const names = fc.uniqueArray(fc.constantFrom('rabbit@a', 'rabbit@b', 'rabbit@c', 'rabbit@d', 'rabbit@x'), {
      minLength: 1,
    });
    const policy = fc.oneof(
      fc.constant(null),
      fc.constant({ 'ha-mode': 'all' }),
      fc.record({ 'ha-mode': fc.constant('exactly'), 'ha-params': fc.integer({ min: 1, max: 5 }) }),
      fc.record({ 'ha-mode': fc.constant('nodes'), 'ha-params': names }),
    );
    await fc.assert(
      fc.property(fc.array(policy, { minLength: 2, maxLength: 5 }), (policies) => {
        const state = stateWith(policies[0] ?? null);
        for (const next of policies.slice(1)) {
          settle(state, next, nodes());
          const found = state.get('queues', rowKey('/', 'q'))!;
          const wish = replicationWish(found, next);
          const held = found.replication?.replicas.length ?? 1;
          if (wish === null) assert.equal(held, 1);
          else if (wish.mode === 'all') assert.equal(held, 5);
          else if (wish.mode === 'exactly')
            assert.equal(
              held,
              Math.min(wish.count, 4 + (found.replication?.replicas.some((r) => r.nodeId === 'R') === true ? 1 : 0)),
            );
        }
      }),
    );
  });
});
