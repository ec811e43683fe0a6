/**
 * Ranges of positions compared with a plain Set after random changes: the same members, in as few ranges as
 * possible.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PositionSet } from '../../proto/base/position-set.ts';
import { PAGE_RANGES_MAX } from '../../proto/base/range-list.ts';
import { SettledSet } from '../../storage/messages/settled-set.ts';
import { Random } from '../cluster/replication/model/random.ts';

const positionsMax = 40;

test('a position set has the same members as a plain Set after every change', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const random = new Random(seed);
    const ranges = new PositionSet();
    const plain = new Set<number>();
    for (let change = 0; change < 30; change++) {
      const first = random.below(positionsMax);
      const last = first + random.below(6) - 1;
      const isAdded = random.chance(0.6);
      if (isAdded) ranges.add(first, last);
      else ranges.remove(first, last);
      for (let at = first; at <= last; at++) {
        if (isAdded) plain.add(at);
        else plain.delete(at);
      }
      compare(ranges, plain);
    }
  }
});

const MANY = 20 * PAGE_RANGES_MAX;

test('a set of many pages has the same members as a plain Set, while it grows and shrinks', () => {
  const random = new Random(1);
  const ranges = new PositionSet();
  const plain = new Set<number>();
  const change = (isAdded: boolean, count: number): void => {
    const first = random.below(MANY);
    ranges[isAdded ? 'add' : 'remove'](first, first + count - 1);
    for (let at = first; at < first + count; at++) plain[isAdded ? 'add' : 'delete'](at);
  };
  for (let round = 0; round < 6; round++) {
    for (let i = 0; i < MANY; i++) change(random.chance(0.5), 1);
    assert.ok(ranges.rangeCount > 2 * PAGE_RANGES_MAX);
    compare(ranges, plain, 2 * MANY);
    for (let i = 0; i < round; i++) change(random.chance(0.5), random.below(MANY / 2));
    compare(ranges, plain, 2 * MANY);
  }
  ranges.clear();
  compare(ranges, new Set(), MANY);
});

test('positions that are settled in any order end in the watermark', () => {
  const random = new Random(1);
  const settled = new SettledSet(-1);
  const left = Array.from({ length: MANY }, (_, at) => at);
  let rangesMax = 0;
  while (left.length > 0) {
    const [position] = left.splice(random.below(left.length), 1) as [number];
    assert.ok(!settled.has(position));
    settled.add(position, position);
    assert.ok(settled.has(position));
    assert.equal(settled.low, (left[0] ?? MANY) - 1);
    rangesMax = Math.max(rangesMax, settled.rangeCount);
  }
  assert.ok(rangesMax > 2 * PAGE_RANGES_MAX);
  assert.equal(settled.rangeCount, 0);
});

function compare(ranges: PositionSet, plain: ReadonlySet<number>, last = positionsMax + 10): void {
  const expected: number[] = [];
  for (let at = 0; at <= last; at++) {
    assert.equal(ranges.has(at), plain.has(at));
    if (plain.has(at) && !plain.has(at - 1)) expected.push(at);
    if (plain.has(at) && !plain.has(at + 1)) expected.push(at);
  }
  assert.deepEqual(ranges.toRanges(), expected);
  assert.equal(ranges.size, plain.size);
  assert.equal(ranges.isEmpty, plain.size === 0);
  assert.deepEqual(ranges.copy().toRanges(), PositionSet.of(expected).toRanges());
}
