/**
 * Tests what a start does with rows that were staged when the node stopped.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MetadataRow } from '../../../cluster/metadata/snapshot.ts';
import { stagedMark, stagedSlice, unfinishedRows, withRows } from '../../../cluster/metadata/staged-rows.ts';

const ADDED: MetadataRow = { table: 'queues', key: 'new', value: '{"id":8}' };
const REMOVED: MetadataRow = { table: 'queues', key: 'old', value: null };
const STORED = withRows(new Map(), [
  { table: 'queues', key: 'old', value: '{"id":7}' },
  { table: 'users', key: 'anna', value: '{}' },
]);
const STAGED = [stagedSlice(0, [ADDED]), stagedSlice(1, [REMOVED])];

function started(stored: readonly MetadataRow[]): Record<string, Record<string, string>> {
  const rows = withRows(STORED, stored);
  const after = [...withRows(rows, unfinishedRows(rows))].filter(([, values]) => values.size > 0);
  return Object.fromEntries(after.map(([table, values]) => [table, Object.fromEntries(values)]));
}

const before = { queues: { old: '{"id":7}' }, users: { anna: '{}' } };
const finished = { queues: { new: '{"id":8}' }, users: { anna: '{}' } };

test('a start moves staged rows to their tables if they are marked as complete, and deletes them otherwise', () => {
  assert.deepEqual(started([]), before);
  assert.deepEqual(started(STAGED), before);
  assert.deepEqual(started([...STAGED, stagedMark(9)]), finished);
  assert.deepEqual(started([ADDED, STAGED[1]!, stagedMark(9)]), finished, 'the first slice had moved');
});

test('the last change of a row wins, although a start reads the slices in the order of their keys', () => {
  const slices = [stagedSlice(2, [{ ...ADDED, value: null }, REMOVED]), stagedSlice(10, [ADDED])];
  assert.deepEqual(started([...slices.sort((a, b) => (a.key < b.key ? -1 : 1)), stagedMark(9)]), finished);
});

test('rows that an earlier build staged one by one are read', () => {
  const single = [ADDED, REMOVED].map(({ table, key, value }, index) => {
    return { table: 'staged', key: `row ${index}`, value: JSON.stringify([table, key, value]) };
  });
  assert.deepEqual(started([...single, stagedMark(9)]), finished);
});
