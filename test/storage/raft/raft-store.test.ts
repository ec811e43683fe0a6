/**
 * The store of the metadata log. It returns exactly what was saved and synced, and reports lost and damaged
 * entries and rows.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DamageError, type KeyValueDatabase } from '../../../storage/database/key-value.ts';
import { LevelDatabase } from '../../../storage/database/level-database.ts';
import { LevelRaftStore } from '../../../storage/raft/level-raft-store.ts';
import { MemoryRaftStore } from '../../../storage/raft/memory-raft-store.ts';
import { ENTRY_PREFIX } from '../../../storage/raft/raft-records.ts';
import type { RaftEntry, RaftSave, RaftStore } from '../../../storage/raft/raft-store-api.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { DATABASE_OPTIONS, Events, Space, turnQueue } from '../support.ts';

const schedule = (run: () => void): void => {
  setImmediate(run);
};

function openStore(kv: KeyValueDatabase): Promise<LevelRaftStore> {
  return LevelRaftStore.open(kv, turnQueue(), new Events(), new Space(), { ...DATABASE_OPTIONS, name: 'metadata log' });
}

function entries(first: number, last: number, term: number): RaftEntry[] {
  return Array.from({ length: last - first + 1 }, (_, i) => {
    return { index: first + i, term, type: 0, data: `{"command":${first + i},"ü":"${term}"}` };
  });
}

function saved(store: RaftStore, save: RaftSave): Promise<void> {
  return new Promise((resolve) => store.save(save, true, resolve));
}

test('hard state, entries and rows survive a crash if they were reported as saved', async () => {
  const kv = new SimDatabase(schedule);
  const store = await openStore(kv);
  assert.deepEqual(store.load(), {
    hardState: null,
    entries: [],
    firstIndex: 1,
    compactedTerm: 0,
    appliedIndex: 0,
    rows: new Map(),
  });
  await saved(store, { hardState: { term: 3, vote: 2, commit: 0 }, entries: entries(1, 5, 3) });
  store.saveRows(
    [
      { table: 'queues', key: '/\0orders', value: '{"id":4}' },
      { table: 'users', key: 'ü', value: '1' },
    ],
    4,
  );
  store.saveRows(
    [
      { table: 'users', key: 'gone', value: '1' },
      { table: 'users', key: 'gone', value: null },
    ],
    5,
  );
  await saved(store, { hardState: { term: 3, vote: 2, commit: 5 } });
  const loaded = (await openStore(kv.crash())).load();
  assert.deepEqual(loaded.hardState, { term: 3, vote: 2, commit: 5 });
  assert.deepEqual(loaded.entries, entries(1, 5, 3));
  assert.equal(loaded.appliedIndex, 5);
  assert.deepEqual(
    [...loaded.rows].map(([table, rows]) => [table, [...rows]]),
    [
      ['queues', [['/\0orders', '{"id":4}']]],
      ['users', [['ü', '1']]],
    ],
  );
});

test('an entry that is saved again replaces the old one and all later ones', async () => {
  const kv = new SimDatabase(schedule);
  const store = await openStore(kv);
  await saved(store, { entries: entries(1, 9, 1) });
  await saved(store, { entries: entries(4, 5, 2) });
  store.save({ truncateFrom: 5, entries: entries(5, 6, 3) }, false, null);
  await saved(store, { entries: entries(6, 7, 4) });
  const loaded = (await openStore(kv.crash())).load();
  assert.deepEqual(loaded.entries, [
    ...entries(1, 3, 1),
    ...entries(4, 4, 2),
    ...entries(5, 5, 3),
    ...entries(6, 7, 4),
  ]);
});

test('a compacted log begins after the compacted index, also if several commits delete the entries', async () => {
  const kv = new SimDatabase(schedule);
  const store = await openStore(kv);
  await saved(store, { entries: entries(1, 3000, 1) });
  store.saveRows([], 2500);
  assert.throws(() => store.compact(2501, 1), /only applied entries are compacted/);
  store.compact(2500, 1);
  await saved(store, {});
  const early = (await openStore(kv.crash(9))).load();
  assert.equal(early.firstIndex, 2501);
  assert.equal(early.compactedTerm, 1);
  assert.deepEqual(early.entries, entries(2501, 3000, 1));
});

test('a snapshot from another node moves the log forward', async () => {
  const kv = new SimDatabase(schedule);
  const store = await openStore(kv);
  await saved(store, { entries: entries(1, 3, 1) });
  store.saveRows([{ table: 'users', key: 'new', value: '2' }], 100);
  store.compact(100, 7);
  await saved(store, { entries: entries(101, 102, 7) });
  const loaded = (await openStore(kv.crash())).load();
  assert.deepEqual([...loaded.rows.get('users')!], [['new', '2']]);
  assert.deepEqual([loaded.firstIndex, loaded.compactedTerm, loaded.appliedIndex], [101, 7, 100]);
  assert.deepEqual(loaded.entries, entries(101, 102, 7));
});

test('a snapshot far ahead of the log deletes the stored entries, and no indexes that the node never had', async () => {
  const kv = new SimDatabase(schedule);
  const store = await openStore(kv);
  await saved(store, { entries: entries(1, 3000, 1) });
  const deleted: number[] = [];
  const write = kv.write.bind(kv);
  kv.write = (batch, ...rest) => {
    for (let i = 0; i < batch.length; i++) {
      const key = batch.keys[i]!;
      if (key[0] === ENTRY_PREFIX && batch.values[i] === null) deleted.push(key.readUIntBE(1, 6));
    }
    write(batch, ...rest);
  };
  const index = 2 ** 32;
  store.saveRows([], index);
  store.compact(index, 7);
  for (let i = 1; i <= 5; i++) await saved(store, { entries: entries(index + i, index + i, 7) });
  assert.deepEqual([deleted.length, Math.max(...deleted)], [3000, 3000]);
  assert.deepEqual((await openStore(kv.crash())).load().entries, entries(index + 1, index + 5, 7));
});

test('every changed value, and every lost entry or row, is reported', async () => {
  const kv = new SimDatabase(schedule);
  const store = await openStore(kv);
  store.saveRows(
    [
      { table: 'users', key: 'a', value: '1' },
      { table: 'users', key: 'b', value: '2' },
    ],
    1,
  );
  await saved(store, { hardState: { term: 1, vote: 1, commit: 1 }, entries: entries(1, 4, 1) });
  for (let index = 0; index < kv.size; index++) {
    const changed = kv.crash();
    changed.flip(index, 7 + index);
    await assert.rejects(openStore(changed), DamageError, `value ${kv.keyAt(index)}`);
    const lost = kv.crash();
    lost.lose(index);
    const key = kv.keyAt(index).toString('latin1');
    if (key.startsWith('e') || key.startsWith('r') || key === 'g')
      await assert.rejects(openStore(lost), DamageError, key);
  }
});

test('a hundred thousand rows load in few reads', async (context) => {
  const path = temporaryFolder('raft');
  const options = { writeBufferBytes: 4 * 1024 * 1024, createIfMissing: true };
  const store = await openStore(await LevelDatabase.open(path, options));
  const rows = Array.from({ length: 100_000 }, (_, i) => {
    return { table: 'queues', key: `/\0queue ${i}`, value: `{"id":${i},"vhost":"/","arguments":[]}` };
  });
  store.saveRows(rows, 1);
  await store.close();
  const kv = await LevelDatabase.open(path, { ...options, createIfMissing: false });
  const { mock: reads } = context.mock.method(kv, 'read');
  const again = await openStore(kv);
  assert.equal(again.load().rows.get('queues')!.size, 100_000);
  await again.close();
  assert.ok(reads.callCount() > 0 && reads.callCount() < 100, `${reads.callCount()} reads`);
});

test('the store in memory answers in a later turn stage, in order', async () => {
  const store = new MemoryRaftStore(turnQueue());
  const told: number[] = [];
  store.save({}, true, () => told.push(1));
  const second = new Promise<void>((resolve) => {
    store.save({}, false, () => {
      told.push(2);
      resolve();
    });
  });
  assert.deepEqual(told, []);
  await second;
  assert.deepEqual(told, [1, 2]);
});
