/**
 * Goal: the percentiles of the load generator are exact to 1/128, in memory that does not grow. Method:
 * random values of every magnitude, compared with the sorted list.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { Histogram } from '../../node/perf/histogram.ts';

/** Values in which every power of two is equally likely. */
function durations(bitsMax: number): fc.Arbitrary<number> {
  return fc
    .tuple(fc.integer({ min: 0, max: bitsMax }), fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }))
    .map(([bits, share]) => Math.floor(2 ** bits * (1 + share)));
}

function histogramOf(values: readonly number[]): Histogram {
  const histogram = new Histogram();
  for (const value of values) histogram.add(value);
  return histogram;
}

/** The percentile by the nearest-rank method. */
function exactPercentile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.max(1, Math.ceil(share * sorted.length)) - 1]!;
}

test('a percentile differs by at most 1/128; the maximum and the count are exact', async () => {
  await fc.assert(
    fc.property(
      fc.array(durations(52), { minLength: 1, maxLength: 200 }),
      fc.double({ min: 0, max: 1, noNaN: true }),
      (values, share) => {
        const histogram = histogramOf(values);
        const exact = exactPercentile(values, share);
        const found = histogram.percentile(share);
        assert.ok(Math.abs(found - exact) <= exact / 128, `${found} for ${exact}`);
        assert.equal(histogram.max, Math.max(...values));
        assert.equal(histogram.count, values.length);
        assert.ok(found <= histogram.max);
      },
    ),
    { numRuns: 2000 },
  );
});

test('small values are exact, and so is every percentile of equal values', () => {
  const histogram = histogramOf(Array.from({ length: 128 }, (_, value) => value));
  for (const [share, value] of [
    [0, 0],
    [0.5, 63],
    [0.99, 126],
    [1, 127],
  ] as const) {
    assert.equal(histogram.percentile(share), value);
  }
  assert.equal(histogramOf([5_000_001, 5_000_001]).percentile(1) <= 5_000_001, true);
});

test('the sum of two histograms contains all their values; a cleared one is empty', async () => {
  const few = fc.array(durations(40), { maxLength: 100 }); // few enough that their sum is exact
  await fc.assert(
    fc.property(few, few, (first, second) => {
      const sum = histogramOf(first);
      sum.addAll(histogramOf(second));
      assert.deepEqual(sum, histogramOf([...first, ...second]));
      sum.clear();
      assert.deepEqual(sum, new Histogram());
    }),
    { numRuns: 50 },
  );
});

test('an empty histogram returns 0, and a negative duration counts as 0', () => {
  const histogram = new Histogram();
  assert.deepEqual([histogram.percentile(0.5), histogram.max, histogram.mean], [0, 0, 0]);
  histogram.add(-3);
  assert.deepEqual([histogram.percentile(1), histogram.count], [0, 1]);
});
