/**
 * Tests which nodes must have applied a change before the client gets its answer.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AppliedWatch } from '../../../cluster/raft-driver/applied-watch.ts';

test('answers skip a lagging node until it has caught up, or until this node has been isolated itself', () => {
  const watch = new AppliedWatch();
  watch.setLive(['b', 'c'].map((nodeId) => ({ nodeId, incarnation: 1 })));
  const answered: number[] = [];
  const change = (index: number): void =>
    watch.defer(index, { release: () => answered.push(index), abandon: () => assert.fail('abandoned') });
  change(1);
  watch.report('b', 1, 1);
  for (let tick = 0; tick < 9; tick++) watch.tick();
  assert.deepEqual([answered, watch.isBehind('c')], [[], false]);
  watch.tick();
  assert.deepEqual([answered, watch.isBehind('c')], [[1], true]);
  watch.report('b', 1, 2);
  change(2);
  assert.deepEqual(answered, [1, 2]);
  watch.waitForAll();
  watch.report('b', 1, 3);
  change(3);
  assert.deepEqual(answered, [1, 2], 'c may have had everything all the time');
  watch.report('c', 1, 3);
  assert.deepEqual(answered, [1, 2, 3]);
});
