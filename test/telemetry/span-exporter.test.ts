/** Batches, retries and the limit of the span buffer, with timers that the test fires. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Warnings } from '../../node/alarms/warnings.ts';
import { silentLog } from '../../node/log.ts';
import type { Span } from '../../node/telemetry/otlp.ts';
import { BATCH_SPANS_MAX, SpanExporter } from '../../node/telemetry/span-exporter.ts';

const SPANS_MAX = 600;

/** @param answers the collector's answers to the first requests. It accepts all later requests. */
function setUp(answers: (number | 'unreachable' | 'silent')[]) {
  const timers = new Map<() => void, number>();
  const batches: number[] = [];
  const warnings = new Warnings(silentLog);
  const exporter = new SpanExporter({
    warnings,
    spansMax: SPANS_MAX,
    timers: {
      after: (delayMs, run) => {
        timers.set(run, delayMs);
        return { cancel: () => timers.delete(run) };
      },
    },
    send: (spans) => {
      batches.push(spans.length);
      const answer = answers.shift() ?? 200;
      if (answer === 'silent') return new Promise(() => {});
      return answer === 'unreachable' ? Promise.reject(new Error('refused')) : Promise.resolve(answer);
    },
  });
  const add = (count: number): void => {
    for (let i = 0; i < count; i++) if (exporter.admit()) exporter.add({} as Span);
  };
  /** Fires timers until there is none, and returns their delays. */
  const runTimers = async (): Promise<number[]> => {
    const delays: number[] = [];
    for (const [run, delayMs] of timers) {
      timers.delete(run);
      delays.push(delayMs);
      run();
      await nextTurn();
    }
    return delays;
  };
  return { exporter, batches, warnings, add, runTimers };
}

test('a full batch is sent at once, and the rest after a second', async () => {
  const { batches, add, runTimers } = setUp([]);
  add(BATCH_SPANS_MAX + 3);
  assert.deepEqual(await runTimers(), [0, 1000]);
  assert.deepEqual(batches, [BATCH_SPANS_MAX, 3]);
});

test('after a temporary failure the batch is repeated with a growing delay', async () => {
  const { exporter, warnings, add, runTimers } = setUp(['unreachable', 429, 502, 503, 504, 503, 503]);
  add(2);
  assert.deepEqual(await runTimers(), [1000, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]);
  assert.deepEqual([exporter.exported, exporter.dropped, warnings.list()], [2, 0, []]);
});

test('a refused batch is dropped with a warning', async () => {
  const { exporter, batches, warnings, add, runTimers } = setUp([400]);
  add(2);
  await runTimers();
  assert.deepEqual([exporter.exported, exporter.dropped, batches], [0, 2, [2]]);
  assert.match(warnings.list().join(), /status 400/);
});

test('a silent collector costs one buffer and one request, and delays a stop by two seconds', async () => {
  const { exporter, batches, add, runTimers } = setUp(['silent']);
  add(1);
  await runTimers();
  add(SPANS_MAX + 4);
  const stopped = exporter.stop();
  assert.deepEqual(await runTimers(), [2000]);
  await stopped;
  assert.deepEqual([exporter.dropped, batches], [5, [1]]);
});
