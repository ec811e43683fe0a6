/**
 * Finds LevelDB's thread of this process and lowers its priority. There is only one test, because a process
 * has only one such thread.
 */
import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { getPriority } from 'node:os';
import { test } from 'node:test';
import { findBackgroundThread, lowerBackgroundThread } from '../../../storage/database/background-thread.ts';
import { LevelDatabase } from '../../../storage/database/level-database.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';

test('LevelDB’s thread gets a lower priority than the event loop, and other threads keep theirs', {
  skip: process.platform !== 'linux' && 'only Linux has a priority for each thread',
}, async (t) => {
  const folder = temporaryFolder('thread');
  const database = await LevelDatabase.open(folder, { writeBufferBytes: 64 * 1024, createIfMissing: true });
  t.after(() => new Promise((resolve) => database.close(resolve)));

  const own = getPriority();
  const thread = await findBackgroundThread(database);
  assert.ok(thread !== null, 'the thread was not found');
  assert.equal(getPriority(thread), own);
  lowerBackgroundThread(thread);
  assert.equal(getPriority(thread), Math.min(19, own + 5));
  const others = (await readdir('/proc/self/task')).map(Number).filter((id) => id !== thread);
  assert.deepEqual(new Set(others.map((id) => getPriority(id))), new Set([own]));

  assert.equal(await findBackgroundThread(database), null, 'it is there already: which one it is can not be told');
  assert.equal(getPriority(thread), Math.min(19, own + 5));
});
