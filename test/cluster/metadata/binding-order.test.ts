/** The stored order of bindings is the order of their commands, in a batch too, and a restart does not repeat a number. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apply } from '../../../cluster/metadata/apply.ts';
import type { Command } from '../../../cluster/metadata/commands.ts';
import { FEATURE_LEVEL } from '../../../cluster/metadata/features.ts';
import { rowsToSave } from '../../../cluster/metadata/snapshot.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import { vhost } from '../../broker/support/world.ts';
import { binding, exchange } from '../builders.ts';

const bind = (source: string, routingKey: string): Command => ({
  type: 'declare-binding',
  binding: binding({ source, routingKey, destinationKind: 'exchange', destination: 'amq.fanout' }),
});

function stateAt(featureLevel: number): MetadataState {
  const state = new MetadataState();
  state.put('cluster', { clusterId: 'c', name: 'c', featureLevel });
  apply(state, { type: 'put-vhost', vhost: vhost('/'), mode: 'put' }, 1);
  apply(state, { type: 'declare-exchange', exchange: exchange({ name: 'ring', type: 'x-consistent-hash' }) }, 2);
  return state;
}

const ordersOf = (state: MetadataState) => [...state.rows('bindings')].map(({ order }) => order);

test('only the bindings of a type of a plugin get an order, which rises also after a batch', () => {
  const state = stateAt(FEATURE_LEVEL);
  const commands = [bind('ring', '3'), bind('amq.direct', 'k'), bind('ring', '1'), bind('ring', '2')];
  const { changes } = apply(state, { type: 'batch', commands }, 3);
  assert.equal(rowsToSave(state, changes).find(({ key }) => key === 'lastQueueId')?.value, '5');
  apply(state, bind('ring', '4'), 4);
  apply(state, bind('ring', '3'), 5);
  assert.deepEqual(ordersOf(state), [3, undefined, 4, 5, 6]);
});

test('no order is stored while a member of an earlier release would store none', () => {
  const state = stateAt(3);
  apply(state, bind('ring', '1'), 3);
  assert.deepEqual([ordersOf(state), state.lastQueueId], [[undefined], 0]);
});
