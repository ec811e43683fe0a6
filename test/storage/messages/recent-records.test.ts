/** The memory for the latest records of a replica depends on its live messages, not on those that have passed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bodyBytesAt, RecentBudget, RecentRecords } from '../../../storage/messages/recent-records.ts';

test('records that pass old messages are freed, and the old ones are still found', () => {
  const budget = new RecentBudget();
  const recent = new RecentRecords(budget);
  const old = [0, 7, 5000];
  for (let position = 0; position < 10_000; position++) {
    recent.add([{ position, epoch: 1, bodyBytes: position + 1, bytes: Buffer.alloc(0) }], 0, 1);
    if (old.includes(position)) continue;
    const record = recent.recordOf(position);
    record.live--;
    recent.drop(record);
  }
  const { records } = recent as unknown as { records: unknown[] };
  assert.ok(records.length < 100, `${records.length} records are kept`);
  for (const position of old) assert.equal(bodyBytesAt(recent.recordOf(position), position), position + 1);
  assert.deepEqual([...old.map(() => recent.shift()?.key), recent.shift(), budget.bytes], [...old, null, 0]);
});
