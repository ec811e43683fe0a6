/** Delays beyond the limit of `setTimeout`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SystemTimers, TIMEOUT_MS_MAX } from '../../node/base/timers.ts';

test('a timer of 50 days runs at its time, and can be cancelled after 25 days', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const timers = new SystemTimers();
  const runs: string[] = [];
  timers.after(2 * TIMEOUT_MS_MAX + 5, () => runs.push('kept'));
  const cancelled = timers.after(2 * TIMEOUT_MS_MAX, () => runs.push('cancelled'));
  t.mock.timers.tick(TIMEOUT_MS_MAX);
  cancelled.cancel();
  for (const ms of [TIMEOUT_MS_MAX, 4]) t.mock.timers.tick(ms);
  assert.equal(runs.length, 0);
  t.mock.timers.tick(1);
  assert.deepEqual(runs, ['kept']);
});
