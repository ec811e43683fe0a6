/** Truncated and unreadable tables are named, and the checks for them are limited. */
import assert from 'node:assert/strict';
import { statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { TableSizes, tablesOf } from '../../../storage/database/table-sizes.ts';
import { beginRun, endRun, isCrashLoop } from '../../../storage/directory/unfinished-runs.ts';
import { checkTable } from '../../../storage/level-files/table-check.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';

test('the tables of all levels are found in the listing of LevelDB', () => {
  const listing =
    "--- level 0 ---\n 7:120['a 1:2[' @ 1 : 1 .. 'b' @ 2 : 1]\n--- level 1 ---\n 1234567:9['c' @ 3 : 1]\n";
  assert.deepEqual(tablesOf('db', listing), [
    { path: join('db', '000007.ldb'), bytes: 120 },
    { path: join('db', '1234567.ldb'), bytes: 9 },
  ]);
});

test('a large database is checked in rounds with pauses, and a deleted table is not damage', () => {
  const folder = temporaryFolder('sizes');
  const path = join(folder, '000001.ldb');
  writeFileSync(path, 'short');
  const deleted = Array.from({ length: 200 }, () => ({ path: join(folder, 'deleted'), bytes: 9 }));
  const sizes = new TableSizes(() => [{ path, bytes: 9 }, ...deleted]);
  sizes.check(0);
  sizes.check(100);
  const damage = { name: 'DamageError', message: `table ${path} has 5 bytes, 9 were written` };
  assert.throws(() => sizes.check(200), damage);
  assert.throws(() => sizes.check(201), damage);
});

test('writes list the tables once a second, and reads every 20 ms', () => {
  const listingsIn3Seconds = (isWrite: boolean): number => {
    let count = 0;
    const sizes = new TableSizes(() => {
      count++;
      return [];
    });
    for (let nowMs = 0; nowMs < 3000; nowMs++) sizes.check(nowMs, isWrite);
    return count;
  };
  assert.deepEqual([true, false].map(listingsIn3Seconds), [3, 150]);
});

test('a table that the system cannot read is named', async () => {
  const path = temporaryFolder('unreadable'); // a directory can be opened, but not read
  writeFileSync(join(path, 'a name that gives the directory a size on every file system'), '');
  const damage = await checkTable(path, statSync(path).size, null);
  assert.ok(damage?.startsWith(`table ${path} can not be read: EISDIR`), String(damage));
});

test('only three recent runs without a stop are a crash loop', async () => {
  const cases = [
    { steps: [0, 1, 2], isLoop: true },
    { steps: [0, 1], isLoop: false },
    { steps: [-20, 1, 2], isLoop: false },
    { steps: [0, 1, 'stop', 2], isLoop: false },
    { steps: [0, 1, 2, 3], isLoop: false }, // the last start has checked the files
  ] as const;
  const minute = (count: number): number => (100 + count) * 60_000;
  for (const { steps, isLoop } of cases) {
    const folder = temporaryFolder('runs');
    for (const step of steps) await (step === 'stop' ? endRun(folder) : beginRun(folder, minute(step)));
    assert.equal(await isCrashLoop(folder, minute(4)), isLoop, steps.join());
  }
});
