/**
 * What a real LevelDB needs in a long run: its MANIFEST and LOG stay short, and no table has two versions of a key because
 * of a read (google/leveldb#320).
 */
import assert from 'node:assert/strict';
import { appendFileSync, existsSync, readFileSync, renameSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { CallOrder } from '../../../storage/database/call-order.ts';
import { DamageError, WriteBatch } from '../../../storage/database/key-value.ts';
import { LevelDatabase } from '../../../storage/database/level-database.ts';
import { readAll } from '../../../storage/database/read-all.ts';
import { RENEWAL_BYTES_MIN } from '../../../storage/database/renewal.ts';
import { called } from '../../../storage/database/steps.ts';
import { varints } from '../../../storage/database/varint.ts';
import { checkLevelFiles } from '../../../storage/level-files/check-files.ts';
import { logOf } from '../../../storage/level-files/log-scan.ts';
import { HISTORY_BYTES_MAX, tidyManifest } from '../../../storage/level-files/tidy-manifest.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';

const OPTIONS = { writeBufferBytes: 64 * 1024, createIfMissing: true };
const [FIRST, LAST] = [Buffer.of(0), Buffer.of(255)];
const BLOCK_BYTES = 32 * 1024;

const keyOf = (number: number): Buffer => Buffer.of(1, number >> 8, number);
const manifestOf = (path: string): string => join(path, readFileSync(join(path, 'CURRENT'), 'latin1').trim());
const close = (database: LevelDatabase): Promise<void> => called((done) => database.close(done));
const compact = (database: LevelDatabase): Promise<void> => called((done) => database.compact(FIRST, LAST, done));

function put(database: LevelDatabase, number: number, value: Buffer | string): Promise<void> {
  const batch = new WriteBatch();
  batch.add(keyOf(number), Buffer.from(value));
  return called((done) => database.write(batch, false, done));
}

/** Returns a database whose next write renews it, or one of those that follow. */
async function aged(): Promise<LevelDatabase> {
  const database = await LevelDatabase.open(temporaryFolder('old-age'), OPTIONS);
  truncateSync(join(database.path, 'LOG'), 2 * RENEWAL_BYTES_MIN);
  return database;
}

test('a database with a long LOG is renewed, and no read or write beside that fails or sees an old value', async () => {
  const database = await aged();
  const manifest = manifestOf(database.path);
  let count = 0;
  let isWriting = true;
  const keepReading = async (read: (number: number) => Promise<Buffer | null | undefined>): Promise<void> => {
    for (; isWriting; await nextTurn()) {
      const number = count - 1;
      if (number >= 0) assert.equal((await read(number))?.readUInt16BE(), number);
    }
  };
  const readers = Promise.all([
    keepReading(async (number) => (await database.get([keyOf(number)]))[0]),
    keepReading(async (number) => (await readAll(database, keyOf(number), keyOf(number + 1)))[0]?.value),
  ]);
  for (let after = 0; after < 10; count++) {
    assert.ok(count < 5000, 'no renewal');
    await put(database, count, Buffer.alloc(4096, keyOf(count).subarray(1)));
    if (manifestOf(database.path) !== manifest) after++;
  }
  isWriting = false;
  await readers;
  assert.ok(statSync(join(database.path, 'LOG')).size < RENEWAL_BYTES_MIN / 100);
  assert.equal((await readAll(database, FIRST, LAST)).length, count);
  await close(database);
  assert.deepEqual(await checkLevelFiles(database.path, true), []);
});

test('a renewal that fails is reported by every call, until the database is opened again', async () => {
  const database = await aged();
  await put(database, 0, 'kept');
  await compact(database);
  const [table] = database.tables();
  renameSync(table!.path, `${table!.path}.away`);
  await assert.rejects(async () => {
    for (let i = 0; i < 100_000; i++) await put(database, 1, 'new');
  }, DamageError);
  await assert.rejects(readAll(database, FIRST, LAST), DamageError);
  renameSync(`${table!.path}.away`, table!.path);
  await called((done) => database.reopen(done));
  assert.deepEqual((await database.get([keyOf(0)])).map(String), ['kept']);
  await close(database);
});

test('a compaction keeps no old version of a key for a read that is still open', async () => {
  const database = await LevelDatabase.open(temporaryFolder('old-age'), OPTIONS);
  await put(database, 0, 'the old version');
  await compact(database);
  // The read has its iterator, but its first step waits.
  const { level } = database as unknown as { level: { iterator(options: object): { nextv(count: number): unknown } } };
  const { iterator } = level;
  let resume = (): void => {};
  level.iterator = (options) => {
    const made = iterator.call(level, options);
    const nextv = made.nextv.bind(made);
    made.nextv = (count) => new Promise<void>((resolve) => (resume = resolve)).then(() => nextv(count));
    return made;
  };
  const range = { from: FIRST, until: LAST, isReverse: false, isKeysOnly: false, countMax: 9, bytesMax: 999 };
  const read = new Promise((resolve) => database.read(range, (_, pairs) => resolve(String(pairs[0]?.value))));
  await put(database, 0, 'the new version');
  await compact(database);
  const stored = Buffer.concat(database.tables().map(({ path }) => readFileSync(path)));
  assert.deepEqual([stored.includes('the old version'), stored.includes('the new version')], [false, true]);
  resume();
  assert.equal(await read, 'the old version');
  await close(database);
});

for (const [running, kind, waits] of [
  [['write'], 'lookup', true],
  [['lookup'], 'write', true],
  [['write', 'compaction'], 'scan', true],
  [['write'], 'scan', false],
  [['compaction'], 'scan', false],
  [['scan', 'compaction'], 'write', false],
  [['lookup'], 'lookup', false],
] as const) {
  test(`a ${kind} ${waits ? 'waits for' : 'begins beside'} a ${running.join(' and a ')}`, async () => {
    const order = new CallOrder();
    const ends: (() => void)[] = [];
    const call = (): Promise<void> => new Promise((resolve) => ends.push(resolve));
    for (const one of [...running, kind]) void (one === 'write' ? order.write(call, null) : order.run(one, call));
    await nextTurn();
    assert.equal(ends.length, running.length + (waits ? 0 : 1));
    ends[0]!();
    await nextTurn();
    assert.equal(ends.length, running.length + 1);
  });
}

test('a MANIFEST with a long history is replaced by its result, also if its last write is incomplete', async () => {
  const path = temporaryFolder('old-age');
  const database = await LevelDatabase.open(path, OPTIONS);
  for (let number = 0; number < 100; number++) await put(database, number % 80, Buffer.alloc(4096, number));
  const before = await readAll(database, FIRST, LAST);
  await close(database);
  const manifest = manifestOf(path);
  // Each table replaces the one before.
  const key = Buffer.concat([varints(12), Buffer.alloc(12, 1)]);
  const editOf = (number: number) => Buffer.concat([varints(6, 6, number - 1, 7, 6, number, 9), key, key]);
  const history = Buffer.concat(Array.from({ length: 20_000 }, (_, i) => editOf(1000 + i)));
  const edit = Buffer.concat([history, varints(6, 6, 20_999)]);
  const append = (record: Buffer): void => {
    appendFileSync(manifest, logOf(record));
    fillBlock(manifest);
  };
  fillBlock(manifest);
  while (statSync(manifest).size <= HISTORY_BYTES_MAX) append(edit);
  appendFileSync(manifest, logOf(edit).subarray(0, 50_000));
  assert.deepEqual(await checkLevelFiles(path, true), []);
  await tidyManifest(path);
  assert.deepEqual([statSync(manifest).size < 2000, existsSync(join(path, 'LOG'))], [true, false]);
  assert.deepEqual(await checkLevelFiles(path, true), []);
  const again = await LevelDatabase.open(path, { ...OPTIONS, createIfMissing: false });
  await put(again, 0, 'newer than all');
  await compact(again);
  assert.deepEqual(
    await readAll(again, FIRST, LAST),
    before.with(0, { key: keyOf(0), value: Buffer.from('newer than all') }),
  );
  await close(again);
});

/** Appends edits without an effect, up to the end of the file's last block. */
function fillBlock(manifest: string): void {
  const room = BLOCK_BYTES - (statSync(manifest).size % BLOCK_BYTES) - 7;
  assert.ok(room > 6);
  const filler = Buffer.alloc(room - (room % 2 === 0 ? 0 : 3), varints(9, 0));
  appendFileSync(manifest, logOf(room % 2 === 0 ? filler : Buffer.concat([filler, varints(6, 6, 0)])));
}
