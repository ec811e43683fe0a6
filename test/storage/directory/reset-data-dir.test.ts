/**
 * A reset deletes either all data of the node or nothing, also if the process ends during the reset. Other
 * files stay.
 */
import assert from 'node:assert/strict';
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { DatabaseLocked } from '../../../storage/database/level-database.ts';
import { DATA_DIR_DEFAULTS, type DataDir, openDataDir } from '../../../storage/directory/data-dir.ts';
import { readMembership, resetDataDir } from '../../../storage/directory/reset-data-dir.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';

const options = DATA_DIR_DEFAULTS;

async function close(directory: DataDir): Promise<void> {
  directory.messagesSpace.stop();
  directory.raftSpace.stop();
  for (const database of [directory.messages, directory.raft]) {
    await new Promise<void>((resolve) => database.close(() => resolve()));
  }
  await directory.unlock();
}

/** Returns a directory that was used once, with a cookie and a node name. */
async function used(): Promise<{ readonly path: string; readonly diskId: string }> {
  const path = temporaryFolder('reset');
  const directory = await openDataDir(path, options);
  await close(directory);
  await writeFile(join(path, '.erlang.cookie'), 'cookie');
  await writeFile(join(path, 'node-name'), 'rabbit@a\n');
  return { path, diskId: directory.diskId };
}

async function reopened(path: string): Promise<DataDir> {
  const directory = await openDataDir(path, options);
  await close(directory);
  return directory;
}

test('after a reset, the node is new, and keeps its cookie and its instruction to join a cluster', async () => {
  const { path, diskId } = await used();
  await resetDataDir(path, 'join them');
  assert.deepEqual((await readdir(path)).sort(), ['.erlang.cookie', 'lock', 'membership']);
  assert.equal(await readMembership(path), 'join them');
  const directory = await reopened(path);
  assert.ok(directory.isNew && directory.diskId !== diskId);
  await resetDataDir(path, '');
  assert.equal(await readMembership(path), '');
});

test('a reset takes effect with its first step, and the next start finishes an interrupted reset', async () => {
  const { path } = await used();
  await writeFile(join(path, 'reset'), 'join them\n');
  await rm(join(path, 'raft'), { recursive: true });
  assert.equal(await readMembership(path), 'join them');
  assert.ok((await reopened(path)).isNew);
  assert.equal(await readFile(join(path, 'membership'), 'utf8'), 'join them\n');
  assert.ok(!(await readdir(path)).includes('reset'));
  assert.ok(!(await reopened(path)).isNew, 'once');
});

test('a directory in use is not reset', async () => {
  const { path } = await used();
  const directory = await openDataDir(path, options);
  await assert.rejects(resetDataDir(path, ''), DatabaseLocked);
  await close(directory);
  assert.ok(!(await reopened(path)).isNew);
});
