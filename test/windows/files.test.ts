/** Windows refuses to replace a file that is open. Warren must not take that for a failed disk. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { open, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { renameOver } from '../../storage/database/file-names.ts';
import { DiskFiles } from '../../storage/segments/disk-files.ts';
import { LocalCluster } from '../clustered/support/local-cluster.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { waitFor } from '../support/wait-for.ts';

function twoFiles(): { folder: string; next: string; state: string } {
  const folder = temporaryFolder('names');
  const [next, state] = [join(folder, '1.new'), join(folder, '1.state')];
  writeFileSync(next, 'new');
  writeFileSync(state, 'old');
  return { folder, next, state };
}

test('the state of a stream is replaced although a read has left it open', async (context) => {
  const { folder, state } = twoFiles();
  const files = await DiskFiles.open(folder);
  context.after(() => files.close());
  await new Promise((resolve) => files.read('1.state', 0, 3, resolve));
  await promisify(files.move.bind(files))('1.new', '1.state');
  assert.equal(readFileSync(state, 'utf8'), 'new');
});

test('a file that stays open is not replaced, and the attempts end', async (context) => {
  const { next, state } = twoFiles();
  const reader = await open(state);
  context.after(() => reader.close());
  await assert.rejects(rename(next, state), { code: 'EPERM' });
  await assert.rejects(renameOver(next, state), { code: 'EPERM' });
  assert.equal(readFileSync(state, 'utf8'), 'old');
});

test('warren cluster waits for a reader of its ready file, and outlives one that stays', async (context) => {
  const cluster = new LocalCluster(context);
  await cluster.start('--nodes', '1');
  const [file, next] = [join(cluster.folder, 'ready.json'), join(cluster.folder, 'ready.json.part')];
  const reader = await open(file);
  try {
    cluster.startEnded();
    await waitFor(() => cluster.said.includes('EPERM'));
    assert.match(cluster.said, /^cluster: EPERM/m);
    await rm(next);
    cluster.startEnded();
    await waitFor(() => existsSync(next));
  } finally {
    await reader.close();
  }
  await waitFor(() => !existsSync(next));
});
