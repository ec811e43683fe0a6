/** Queues discard repeated sequences of an idempotent publisher. So ids must differ, and stamps must rise. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ACTIVE_SLOTS_MAX, slotIdOf } from '../../../../node/plugins/mqtt/exactly-once/incoming.ts';
import { RecordKind, readRecord, recordMessage } from '../../../../node/plugins/mqtt/exactly-once/journal-records.ts';
import { IDEMPOTENT_ID_MIN, RESTORED_ID_MIN } from '../../../../proto/entry/message.ts';

const JOURNALS = (RESTORED_ID_MIN - IDEMPOTENT_ID_MIN) / 65_536;

test('the first billion journals keep the ids that stored tables have for them', () => {
  for (const [id, slot] of [
    [1, 0],
    [JOURNALS - 1, 65_535],
  ] as const) {
    assert.equal(slotIdOf(id, slot), IDEMPOTENT_ID_MIN + id * 65_536 + slot);
  }
});

test('journals that use the same range of ids differ in their slots, for 100 years of 100 queues a second', () => {
  const ids: number[] = [];
  for (let id = JOURNALS - 1; id < 100 * 365 * 86_400 * 100; id += JOURNALS) {
    for (let slot = 0; slot < 2 * ACTIVE_SLOTS_MAX; slot++) ids.push(slotIdOf(id, slot));
  }
  assert.equal(new Set(ids).size, ids.length);
  assert.ok(ids.every((id) => id >= IDEMPOTENT_ID_MIN && id < RESTORED_ID_MIN));
});

test('stamps rise with the epoch although positions were lost, and fit into a record up to the last epoch', () => {
  const stampOf = (epoch: number, position: number) => readRecord(epoch, position, recordMessage([])).stamp;
  assert.equal(stampOf(3, 5), 3 * 2 ** 24 + 5);
  for (const epoch of [2 ** 21 - 1, 2 ** 21, 2 ** 23, 2 ** 32 - 2]) {
    const stamp = stampOf(epoch + 1, 2 ** 45);
    assert.ok(stamp > stampOf(epoch, 2 ** 45 + 8000));
    assert.equal(readRecord(1, 0, recordMessage([RecordKind.owner, stamp])).generation, stamp);
  }
});
