/** When samples are taken, and how far back they reach. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { layouts } from '../../../node/admin/statistics/layouts.ts';
import { Sampling } from '../../../node/admin/statistics/sampling.ts';
import { TieredSamples, tiersOf } from '../../../node/admin/statistics/tiered-samples.ts';

test('a timer that fires early does not cause a second sample a moment later', (context) => {
  context.mock.timers.enable({ apis: ['setTimeout'] });
  const pass = context.mock.fn(() => [].values());
  const sampling = new Sampling({ pass }, { wallMs: () => 9999 }, 5000);
  sampling.start();
  context.mock.timers.tick(5000);
  assert.equal(pass.mock.callCount(), 1);
  context.mock.timers.tick(1);
  assert.equal(pass.mock.callCount(), 2);
  sampling.stop();
});

test('a history of one day reaches back a whole day', () => {
  const dayMs = 86_400_000;
  const samples = new TieredSamples(tiersOf(layouts.exchanges, [{ ageSeconds: 86_400, intervalSeconds: 1800 }], 5000));
  for (let ms = dayMs; ms <= 3 * dayMs; ms += 5000) samples.push(ms, Float64Array.of(ms, 0));
  const row = new Float64Array(2);
  assert.ok(samples.readAt(2 * dayMs, row));
  assert.equal(row[0], 2 * dayMs);
});
