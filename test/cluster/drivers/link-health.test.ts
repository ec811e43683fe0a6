/**
 * Tests how long a node may be silent before its link ends.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LinkHealth } from '../../../cluster/drivers/peer/link-health.ts';
import type { Clock } from '../../../proto/base/clock.ts';

test('the silence time-out is doubled for a minute after a node was silent, and only for that node', () => {
  let nowMs = 5000;
  const clock = { monotonicMs: () => nowMs } as Clock;
  const life = new LinkHealth(clock, { lifeMs: 300, silenceMs: 600, stalledMs: 1000 }, new Map());
  assert.equal(life.silenceMsOf('b'), 600);
  life.onSilence('b');
  assert.deepEqual([life.silenceMsOf('b'), life.silenceMsOf('c')], [1200, 600]);
  nowMs += 60_000;
  assert.equal(life.silenceMsOf('b'), 600);
});

test('the stall time-out of a slow bulk connection is doubled, unless full-size packets were lost', () => {
  const life = new LinkHealth(
    { monotonicMs: () => 5000 } as Clock,
    { lifeMs: 300, silenceMs: 600, stalledMs: 1000 },
    new Map(),
  );
  life.onStalled('b');
  assert.deepEqual([life.stalledMsOf('b'), life.stalledMsOf('c')], [2000, 1000]);
  life.onLossy('b');
  assert.equal(life.stalledMsOf('b'), 1000);
});
