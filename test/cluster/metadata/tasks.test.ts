/** Who owns a task, and how long the queues of an exchange exist. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apply } from '../../../cluster/metadata/apply.ts';
import type { Command } from '../../../cluster/metadata/commands.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import { declareExchange, declareQueue, deleteExchange, putVhost, registerNode } from '../builders.ts';

/** The first of `commands` has the index 10. */
function after(commands: readonly Command[]): MetadataState {
  const state = new MetadataState();
  const nodes = ['a', 'b'].map((nodeId) => registerNode({ nodeId, name: nodeId, incarnation: 1 }));
  for (const [index, command] of [...nodes, putVhost(), ...commands].entries()) apply(state, command, index + 7);
  return state;
}

test('a task changes its owner only if that node has released it, is down, is stalled or has restarted', () => {
  const assign = { type: 'assign-tasks', nodeId: 'a', incarnation: 1, claimed: [], released: [] } as const;
  const claim = (nodeId: string): Command => ({ ...assign, nodeId, claimed: ['t'] });
  const release = (epoch: number): Command => ({ ...assign, released: [{ key: 't', epoch }] });
  const down = (nodeId: string): Command => ({ type: 'node-down', nodeId, incarnation: 1 });
  const cases: readonly (readonly [between: readonly Command[], owner: string, isTakenOver: boolean])[] = [
    [[], 'a', false],
    [[release(10)], 'b', false],
    [[release(9)], 'a', false], // a late release of an earlier epoch
    [[down('a')], 'b', true],
    [[registerNode({ nodeId: 'a', name: 'a', incarnation: 2 })], 'b', true],
    [[{ ...assign, nodeId: 'b', claimed: ['t'], stalled: ['a'] }], 'b', true],
    [[{ ...assign, nodeId: 'b', claimed: ['t'], stalled: ['c'] }], 'a', false],
    [[down('a'), down('b')], 'a', false],
  ];
  for (const [between, ...expected] of cases) {
    const record = after([claim('a'), ...between, claim('b')]).get('tasks', 't');
    assert.deepEqual([record?.nodeId, record?.isTakenOver], expected, JSON.stringify(between));
  }
});

test('a queue of an exchange does not outlive it, even if its declaration arrives late', () => {
  const [exchange, queue] = [declareExchange({ name: 'x' }), declareQueue({ name: 'amq.warren.q', exchange: 'x' })];
  assert.equal(after([exchange, queue]).size('queues'), 1);
  assert.equal(after([exchange, queue, deleteExchange('x')]).size('queues'), 0);
  assert.equal(after([exchange, deleteExchange('x'), queue]).size('queues'), 0);
});
