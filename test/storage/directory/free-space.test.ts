/** The free space of file systems that report unusual figures. */
import assert from 'node:assert/strict';
import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { test } from 'node:test';
import { freeSpace } from '../../../storage/directory/free-space.ts';

const MIB = 1024 * 1024;
const PIB = 2 ** 50;
const USUAL = { bsize: 4096, frsize: 4096, blocks: 2000, bavail: 1000 };

for (const [claim, sizes, bytes] of [
  ['blocks are counted in frsize, which is less than bsize on virtiofs', { bsize: MIB }, 1000 * 4096],
  ['blocks are counted in bsize if frsize is 0', { bsize: MIB, frsize: 0 }, 1000 * MIB],
  ['a full disk has no space', { bavail: 0 }, 0],
  ['a negative count of blocks is no space', { bavail: 2 ** 64 - 4096 }, 0],
  ['a volume of 8 EiB counts as 1 PiB', { blocks: 2 ** 51, bavail: 2 ** 51 }, PIB],
  ['a volume with the largest count of blocks counts as 1 PiB', { blocks: 2 ** 64, bavail: 2 ** 64 }, PIB],
  ['a volume without a size is not full', { blocks: 0, bavail: 0 }, PIB],
  ['a volume without a size of blocks is not full', { bsize: 0, frsize: 0 }, PIB],
] as const) {
  test(claim, async (t) => {
    const statfs = t.mock.method(files, 'statfs', async () => ({ ...USUAL, ...sizes }));
    syncBuiltinESMExports();
    t.after(() => {
      statfs.mock.restore();
      syncBuiltinESMExports();
    });
    assert.equal(await freeSpace('/data'), bytes);
  });
}
