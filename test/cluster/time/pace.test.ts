/** When a member wakes up, and how many ticks each wake-up stands for. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pace } from '../../../cluster/time/pace.ts';

function resting() {
  let nowMs = 0;
  const state = { isCalm: true };
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs };
  const every = (intervalMs: number, run: () => void): (() => void) => {
    timer = { intervalMs, run, dueMs: nowMs + intervalMs };
    return () => {
      timer = null;
    };
  };
  let timer: { intervalMs: number; run: () => void; dueMs: number } | null = null;
  const pace = new Pace({ every }, clock, () => state.isCalm);
  const runs: string[] = [];
  pace.every(50, (times) => runs.push(`${times} at ${nowMs}`));
  const runUntil = (endMs: number): void => {
    while (nowMs < endMs) {
      if (++nowMs !== timer?.dueMs) continue;
      timer.dueMs += timer.intervalMs;
      timer.run();
    }
  };
  runUntil(50);
  runs.length = 0;
  return { pace, state, runs, runUntil };
}

test('a calm member wakes up five times a second, until a wake-up finds it otherwise', () => {
  const { state, runs, runUntil } = resting();
  runUntil(300);
  state.isCalm = false;
  runUntil(550);
  assert.deepEqual(runs, ['4 at 250', '4 at 450', '1 at 500', '1 at 550']);
});

for (const [atMs, expected] of [
  [60, ['1 at 110', '1 at 160', '4 at 360']],
  [150, ['3 at 200', '1 at 250']],
  [240, ['4 at 250', '1 at 300', '1 at 350']],
] as const) {
  test(`work that arrives ${atMs - 50} ms into a rest gets a tick within 50 ms, and no tick is lost`, () => {
    const { pace, runs, runUntil } = resting();
    runUntil(atMs);
    pace.wake(75);
    runUntil(400);
    assert.deepEqual(runs, expected);
  });
}

test('a job with a longer interval gets its share of the ticks', () => {
  const { pace, runUntil } = resting();
  const counts: number[] = [];
  pace.every(100, (times) => counts.push(times));
  runUntil(250);
  pace.wake();
  runUntil(450);
  assert.deepEqual(counts, [2, 1, 1]);
});
