/** Periodic jobs share the wake-ups of one timer. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { SharedTimer } from '../../node/base/repeaters.ts';

function mocked(context: TestContext) {
  context.mock.timers.enable({ apis: ['setInterval'] });
  let nowMs = 0;
  const shared = new SharedTimer(() => nowMs);
  const repeater = shared.repeater(true);
  const runs: string[] = [];
  return {
    shared,
    runs,
    every: (intervalMs: number) => repeater.every(intervalMs, () => runs.push(`${intervalMs} at ${nowMs}`)),
    /** @param pausedMs time that passes before, without a timer */
    pass: (ms: number, pausedMs = 0): void => {
      nowMs += pausedMs;
      for (let i = 0; i < ms; i++) {
        nowMs++;
        context.mock.timers.tick(1);
      }
    },
  };
}

test('jobs that begin at different times run together, until each one is stopped', (context) => {
  const { runs, every, pass } = mocked(context);
  const stop = every(50);
  pass(17);
  every(100);
  pass(83);
  stop();
  pass(100);
  assert.deepEqual(runs, ['50 at 50', '50 at 100', '100 at 100', '100 at 200']);
});

test('after a pause of the process, a job runs once at the next tick', (context) => {
  const { runs, every, pass } = mocked(context);
  every(250);
  pass(300, 1000);
  assert.deepEqual(runs, ['250 at 1050', '250 at 1300']);
});

test('the timer slows down for a single job of 200 ms, and longer jobs run with it', (context) => {
  const { runs, every, pass } = mocked(context);
  every(250);
  const stop = every(50);
  pass(50);
  stop();
  every(200);
  pass(400);
  assert.deepEqual(runs, ['50 at 50', '250 at 250', '200 at 250', '250 at 450', '200 at 450']);
});

test('the delay of each tick is reported, and a change of the interval is no delay', (context) => {
  const { shared, every, pass } = mocked(context);
  const delays: number[] = [];
  const stopWatching = shared.watchDelay((delayMs) => delays.push(delayMs));
  const stop = every(50);
  pass(50);
  pass(70, 30);
  stop();
  every(200);
  pass(400);
  stopWatching();
  pass(200);
  assert.deepEqual(delays, [0, 30, 0, 0]);
});

test('an interval that is no multiple of 50 ms is exact', (context) => {
  const { runs, every, pass } = mocked(context);
  every(20);
  pass(50);
  assert.deepEqual(runs, ['20 at 20', '20 at 40']);
});

test('only referenced jobs keep the process alive', () => {
  const count = (): number => process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length;
  const before = count();
  const shared = new SharedTimer(() => 0);
  const stops = [true, false].map((isReferenced) => shared.repeater(isReferenced).every(50, () => {}));
  assert.equal(count(), before + 1);
  for (const stop of stops) {
    stop();
    assert.equal(count(), before);
  }
});
