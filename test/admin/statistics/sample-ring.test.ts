/**
 * Compares a ring with a list of all samples, for the period that the ring covers. The steps are random pushes,
 * extensions, and moves between stores of different sizes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { SampleRing } from '../../../node/admin/statistics/sample-ring.ts';
import { SampleStore } from '../../../node/admin/statistics/sample-store.ts';

const WIDTH = 2;
const STEP_MS = 1000;

/** Every sample ever taken: [time, value]. The value holds until the next sample. */
type Model = [timeMs: number, value: number][];

const step = fc.oneof(
  fc.record({ type: fc.constant('push' as const), value: fc.integer({ min: 0, max: 3 }) }),
  fc.record({ type: fc.constant('move' as const), size: fc.integer({ min: 0, max: 2 }) }),
  fc.constant({ type: 'extend' as const }),
);

const rowOf = (value: number) => Float64Array.of(value, -value);

test('a ring returns the correct value for every moment that it covers', async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 60 }), (steps) => {
      const stores = [1, 3, 8].map((rows) => new SampleStore(WIDTH, rows));
      const ring = new SampleRing(stores[1]!);
      const neighbour = new SampleRing(stores[1]!);
      neighbour.push(1, rowOf(7));
      const model: Model = [];
      let nowMs = 0;
      for (const action of steps) {
        if (action.type === 'move') {
          ring.moveTo(stores[action.size]!);
          continue;
        }
        nowMs += STEP_MS;
        if (action.type === 'push' || model.length === 0 || ring.rows > 1) {
          const value = action.type === 'push' ? action.value : (model.at(-1)?.[1] ?? 0);
          ring.push(nowMs, rowOf(value));
          model.push([nowMs, value]);
        } else {
          ring.extend(nowMs);
        }
        assert.ok(ring.isSame(rowOf(model.at(-1)![1])));
      }
      check(ring, model, nowMs);
      const row = new Float64Array(WIDTH);
      neighbour.readNewest(row);
      assert.deepEqual(row, rowOf(7), 'another ring in the same store is untouched');
    }),
    { numRuns: 500 },
  );
});

function check(ring: SampleRing, model: Model, nowMs: number): void {
  const row = new Float64Array(WIDTH);
  let known = 0;
  for (let timeMs = 0; timeMs <= nowMs; timeMs += STEP_MS / 2) {
    if (!ring.readAt(timeMs, row)) {
      assert.equal(known, 0, 'what is newer than a known moment is known');
      continue;
    }
    known++;
    const sample = model.findLast(([sampledMs]) => sampledMs <= timeMs);
    assert.deepEqual(row, rowOf(sample?.[1] ?? Number.NaN), `at ${timeMs}`);
  }
  assert.ok(known > 0 || model.length === 0);
}

test('a store reuses the memory of released rings', () => {
  const store = new SampleStore(WIDTH, 3);
  const rings = Array.from({ length: 50_000 }, () => new SampleRing(store));
  const { bytes } = store;
  for (const ring of rings.splice(0, 25_000)) ring.end();
  for (let i = 0; i < 25_000; i++) rings.push(new SampleRing(store));
  assert.equal(store.bytes, bytes);
  assert.equal(store.count, 50_000);
  for (const ring of rings) ring.end();
  assert.equal(store.bytes, 0);
});
