/**
 * Table tests for the functions that derive one time from the clocks of several nodes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { agreedTime, clockDifferences, resumedTime } from '../../../cluster/time/agreement.ts';

const HOUR_MS = 3_600_000;
/** A current time, so that rounding errors would show. */
const T = 1_700_000_000_000;

const AGREED: readonly (readonly [what: string, clocks: readonly number[], count: number, expected: number | null])[] =
  [
    ['one clock of one', [T], 1, T],
    ['one clock of two', [T], 2, null],
    ['one clock of three', [T], 3, null],
    ['two clocks that agree', [T + 300, T], 2, T],
    ['two clocks that differ', [T, T + 1001], 2, null],
    ['two of three known, and they agree', [T, T + 1000], 3, T],
    ['one of three is ahead', [T, T + HOUR_MS, T + 10], 3, T],
    ['one of three is behind', [T, T + 10, T - HOUR_MS], 3, T],
    ['all three differ', [T, T + HOUR_MS, T + 2 * HOUR_MS], 3, null],
    ['two of four agree', [T, T, T + HOUR_MS, T - HOUR_MS], 4, null],
    ['three of five agree', [T, T + 2, T + 1, T + HOUR_MS, T + HOUR_MS], 5, T],
  ];

for (const [what, clocks, count, expected] of AGREED) {
  test(`the time of a majority of clocks: ${what}`, () => assert.equal(agreedTime(clocks, count), expected));
}

const RESUMED: readonly (readonly [
  what: string,
  clocks: readonly number[],
  voterCount: number,
  reachedMs: number,
  expected: number,
])[] = [
  ['the downtime counts if a majority of the clocks agrees', [T, T, T + HOUR_MS], 3, T - HOUR_MS, T],
  ['the downtime does not count if no majority agrees', [T, T + HOUR_MS], 2, T - 500, T - 500],
  ['a majority has clocks that were set back: the time never goes back', [T - HOUR_MS, T - HOUR_MS, T], 3, T, T],
  ['no majority agrees, and no node has a note: the earliest clock counts', [T + HOUR_MS, T], 2, 0, T],
];

for (const [what, clocks, voterCount, reachedMs, expected] of RESUMED) {
  test(`after all nodes were down, ${what}`, () => assert.equal(resumedTime(clocks, voterCount, reachedMs), expected));
}

const DIFFERENCES: readonly (readonly [
  what: string,
  clocks: Readonly<Record<string, number>>,
  expected: Readonly<Record<string, number>>,
])[] = [
  ['one node', { a: T }, {}],
  ['clocks within a second', { a: T, b: T + 999, c: T + 500 }, {}],
  ['one that is ahead', { a: T, b: T + HOUR_MS, c: T }, { b: HOUR_MS }],
  ['one that is behind', { a: T, b: T, c: T - 2500.4 }, { c: -2500 }],
  ['of two nodes, the one further from the message time', { a: T - 3000, b: T + 500 }, { a: -3500 }],
  ['three nodes that all differ', { a: T + HOUR_MS, b: T, c: T + 2000 }, { a: HOUR_MS, c: 2000 }],
];

for (const [what, clocks, expected] of DIFFERENCES) {
  test(`clocks that differ from the majority: ${what}`, () => {
    const found = clockDifferences(new Map(Object.entries(clocks)), T);
    assert.deepEqual(Object.fromEntries(found.map(({ nodeId, aheadMs }) => [nodeId, aheadMs])), expected);
  });
}
