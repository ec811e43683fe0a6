/** The lines that the web UI computes from samples. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { levelLine, rateLine } from '../../../node/plugins/management/ui/charts/series.ts';

const STYLE = { label: 'Published', color: 'in' } as const;

test('a rate is the change per second between two samples, and is never negative after a restart', () => {
  const samples = [100, 150, 5, 30].map((sample, i) => ({ sample, timestamp: i * 5000 })).reverse();
  const { points, current } = rateLine({ publish: 31, publish_details: { rate: 5, samples } }, 'publish', STYLE);
  assert.deepEqual([Object.fromEntries(points), current], [{ 5000: 10, 15000: 5 }, 5]);
});

test('a counter that the API left out has an empty line', () => {
  for (const lineOf of [levelLine, rateLine]) {
    assert.deepEqual(lineOf(undefined, 'publish', STYLE), { ...STYLE, current: null, points: new Map() });
  }
});
