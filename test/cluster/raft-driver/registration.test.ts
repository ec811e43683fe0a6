/**
 * The feature level with which a node registers. If a cluster is founded while nodes of an earlier release
 * wait to join, it must not begin above their level.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apply } from '../../../cluster/metadata/apply.ts';
import type { Command } from '../../../cluster/metadata/commands.ts';
import type { NodeDefinition } from '../../../cluster/metadata/definitions.ts';
import { FEATURE_LEVEL, FIRST_FEATURE_LEVEL, featureLevelOf } from '../../../cluster/metadata/features.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import { MetadataUnavailable } from '../../../cluster/metadata-client.ts';
import { Registration } from '../../../cluster/raft-driver/registration.ts';
import { node } from '../builders.ts';

const FOUNDING = { clusterId: 'c', name: 'c', defaults: [] };

/**
 * @param port 0: the node does not listen for other nodes
 * @param beforeApply runs between the submission of a command and its effect
 */
function register(state: MetadataState, nodeId: string, port: number, holdsFeatures = false, beforeApply = () => {}) {
  const incarnation = (state.get('nodes', nodeId)?.incarnation ?? 0) + 1;
  let index = state.size('nodes') * 10;
  const starts = { all: [], save: () => {} };
  const registration = new Registration(
    { node: node({ nodeId, incarnation }), holdsFeatures },
    () => port,
    state,
    starts,
    (command, sink) => {
      beforeApply();
      sink.resolve(apply(state, command, ++index).reply);
    },
  );
  let end: Error | null | undefined;
  registration.begin(FOUNDING, (error) => {
    end = error;
  });
  registration.onLeader('self', true);
  assert.equal(end, null);
}

test('a single node enables all features immediately, but in a new cluster the controller enables them', () => {
  const alone = new MetadataState();
  register(alone, 'a', 0);
  assert.equal(featureLevelOf(alone), FEATURE_LEVEL);
  const cluster = new MetadataState();
  register(cluster, 'a', 25_672);
  assert.equal(featureLevelOf(cluster), FIRST_FEATURE_LEVEL);
  apply(cluster, { type: 'raise-feature-level', level: FEATURE_LEVEL }, 5);
  register(cluster, 'b', 25_672);
  assert.equal(cluster.size('nodes'), 2);
});

/** Returns the metadata of the single node `a`, as a release of level 8 has left it. */
function upgraded(): MetadataState {
  const state = new MetadataState();
  apply(state, { type: 'found-cluster', ...FOUNDING }, 1);
  apply(state, { type: 'register-node', node: node({ nodeId: 'a' }), featureLevel: 8 }, 2);
  return state;
}

test('a single node that holds the features keeps its level, unless it is new', () => {
  for (const [state, holdsFeatures, level] of [
    [upgraded(), true, 8],
    [upgraded(), false, FEATURE_LEVEL],
    [new MetadataState(), true, FEATURE_LEVEL],
  ] as const) {
    register(state, 'a', 0, holdsFeatures);
    assert.equal(featureLevelOf(state), level);
  }
});

test('a node that holds the features starts although they are enabled during its registration', () => {
  const state = upgraded();
  register(state, 'b', 25_672, true, () => void apply(state, { type: 'raise-feature-level', level: FEATURE_LEVEL }, 3));
  assert.equal(state.size('nodes'), 2);
});

test('tags enter the log only with the feature node_zones, without a restart, and each start replaces them', () => {
  const state = new MetadataState();
  register(state, 'a', 25_672);
  const log: Command[] = [];
  let failuresLeft = 0;
  const start = (changes: Partial<NodeDefinition>): Registration => {
    const starts = { all: [], save: () => {} };
    const registration = new Registration(
      { node: node({ nodeId: 'b', ...changes }) },
      () => 25_672,
      state,
      starts,
      (command, sink) => {
        if (failuresLeft-- > 0) sink.reject(new MetadataUnavailable('no majority', false));
        else sink.resolve(apply(state, command, 20 + log.push(command)).reply);
      },
    );
    registration.begin(null, assert.ifError);
    registration.onLeader('other', true);
    return registration;
  };
  const tagsAfterTicks = (registration: Registration) => {
    for (let i = 0; i < 20; i++) registration.tick();
    return state.get('nodes', 'b')!.tags;
  };
  const first = start({ incarnation: 1, tags: { az: 'east' } });
  assert.equal(tagsAfterTicks(first), undefined);
  assert.doesNotMatch(JSON.stringify(log), /tag|east/);

  apply(state, { type: 'raise-feature-level', level: FEATURE_LEVEL }, 21);
  failuresLeft = 1;
  assert.deepEqual(tagsAfterTicks(first), { az: 'east' });
  assert.deepEqual(tagsAfterTicks(start({ incarnation: 2, tags: { az: 'west' } })), { az: 'west' });
  assert.equal(tagsAfterTicks(start({ incarnation: 3 })), undefined);
  assert.deepEqual(
    log.map(({ type }) => type),
    ['register-node', 'tag-node', 'register-node', 'register-node'],
  );
});
