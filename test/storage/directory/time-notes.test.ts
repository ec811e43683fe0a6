/**
 * The file with the message time. A start reads the last note that was written completely.
 */
import assert from 'node:assert/strict';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { TIME_FILE, TimeFile } from '../../../storage/directory/time-notes.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';

test('a start reads the last note of the previous run', async () => {
  const path = temporaryFolder('time');
  const file = await TimeFile.open(path);
  assert.equal(file.last, null);
  for (let timeMs = 1; timeMs <= 5; timeMs++) file.save({ timeMs, wallMs: 1_700_000_000_000 });
  await file.whenSaved();
  assert.deepEqual((await TimeFile.open(path)).last, { timeMs: 5, wallMs: 1_700_000_000_000 });
});

test('an unreadable note is ignored', async () => {
  const path = temporaryFolder('time');
  for (const text of ['', '17', '17 x', '1 2 3', '-5 17', '1e3 17', '\0\0\0']) {
    await writeFile(join(path, TIME_FILE), text);
    assert.equal((await TimeFile.open(path)).last, null, JSON.stringify(text));
  }
});

test('a note that cannot be written does not stop the node, and the next one is written', async () => {
  const path = temporaryFolder('time');
  const file = await TimeFile.open(path);
  await rm(path, { recursive: true });
  file.save({ timeMs: 1, wallMs: 2 });
  await file.whenSaved();
  await mkdir(path);
  file.save({ timeMs: 3, wallMs: 4 });
  await file.whenSaved();
  assert.deepEqual((await TimeFile.open(path)).last, { timeMs: 3, wallMs: 4 });
});
