/** Windows refuses to replace a file that is open. The stores must not take that for a failed disk. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { open, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { renameOver } from '../../storage/database/file-names.ts';
import { DiskFiles } from '../../storage/segments/disk-files.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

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
