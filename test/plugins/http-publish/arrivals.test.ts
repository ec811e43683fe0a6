/** New connections have priority over requests, but never starve them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Arrivals, HOLD_MS_MAX } from '../../../node/plugins/http-publish/arrivals.ts';

test('a request waits for the first turn without a new connection, or for the time limit', async () => {
  for (const [connections, turns] of [
    [0, 0],
    [3, 3],
    [Infinity, HOLD_MS_MAX],
  ] as const) {
    let turn = 0;
    let begunAt = -1;
    const arrivals = new Arrivals({ monotonicMs: () => turn });
    for (; begunAt < 0; turn++) {
      if (turn < connections) arrivals.onConnection();
      if (turn === 0) arrivals.begin({ begin: () => (begunAt = turn) });
      await nextTurn();
    }
    assert.equal(begunAt, turns);
  }
});
