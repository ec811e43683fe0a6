/**
 * A lost CURRENT file of LevelDB is restored without changing the database. This also holds if a crash has left old
 * tables with deleted data, which LevelDB's own repair would bring back.
 */
import assert from 'node:assert/strict';
import { copyFileSync, readdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { WriteBatch } from '../../../storage/database/key-value.ts';
import { LevelDatabase } from '../../../storage/database/level-database.ts';
import { readAll } from '../../../storage/database/read-all.ts';
import { restoreCurrent } from '../../../storage/level-files/current.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { finished } from '../support.ts';

const base = temporaryFolder('current');

const [A, B, Z] = [Buffer.from('a'), Buffer.from('b'), Buffer.from('z')] as const;

async function change(database: LevelDatabase, edit: (batch: WriteBatch) => void): Promise<void> {
  const batch = new WriteBatch();
  edit(batch);
  await finished((done) => database.write(batch, true, done));
  await finished((done) => database.compact(A, Z, done));
}

/** Creates a database with `b` and a deleted `a`. A table that still contains `a` is left over. */
async function filled(path: string): Promise<void> {
  const database = await LevelDatabase.open(path, { writeBufferBytes: 64 * 1024, createIfMissing: true });
  await change(database, (batch) => {
    batch.put(A, Buffer.alloc(100));
    batch.put(B, Buffer.alloc(100));
  });
  const [table] = readdirSync(path).filter((name) => name.endsWith('.ldb'));
  const copy = join(base, 'copy');
  copyFileSync(join(path, table!), copy);
  await change(database, (batch) => batch.delete(A));
  await finished((done) => database.close(done));
  copyFileSync(copy, join(path, table!));
}

for (const { what, lose } of [
  { what: 'is gone', lose: (path: string) => rmSync(join(path, 'CURRENT')) },
  { what: 'is empty', lose: (path: string) => truncateSync(join(path, 'CURRENT')) },
  {
    what: 'is missing and there is an incomplete MANIFEST',
    lose: (path: string) => {
      rmSync(join(path, 'CURRENT'));
      writeFileSync(join(path, 'MANIFEST-999999'), Buffer.alloc(20, 7));
    },
  },
]) {
  test(`if CURRENT ${what}, nothing is lost and deleted data stays deleted`, async () => {
    const path = temporaryFolder('data');
    await filled(path);
    lose(path);
    assert.equal(await restoreCurrent(path), true);
    const database = await LevelDatabase.open(path, { writeBufferBytes: 64 * 1024, createIfMissing: false });
    assert.deepEqual(
      (await readAll(database, A, Z)).map(({ key }) => key),
      [B],
    );
    await finished((done) => database.close(done));
  });
}

test('nothing is restored if CURRENT is correct, or if there is no usable MANIFEST', async () => {
  const path = temporaryFolder('data');
  await filled(path);
  assert.equal(await restoreCurrent(path), false);
  for (const name of readdirSync(path)) if (/^(CURRENT|MANIFEST-\d+)$/.test(name)) rmSync(join(path, name));
  assert.equal(await restoreCurrent(path), false);
  assert.ok(!readdirSync(path).includes('CURRENT'));
});
