/** The unit in which free blocks are counted. */
import assert from 'node:assert/strict';
import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { test } from 'node:test';
import { freeSpace } from '../../../storage/directory/free-space.ts';

const MIB = 1024 * 1024;

for (const [name, sizes, unitBytes] of [
  ['frsize, which is less than bsize on virtiofs', { bsize: MIB, frsize: 4096 }, 4096],
  ['bsize, if frsize is 0', { bsize: MIB, frsize: 0 }, MIB],
] as const) {
  test(`free blocks are counted in ${name}`, async (t) => {
    const statfs = t.mock.method(files, 'statfs', async () => ({ bavail: 1000, ...sizes }));
    syncBuiltinESMExports();
    t.after(() => {
      statfs.mock.restore();
      syncBuiltinESMExports();
    });
    assert.equal(await freeSpace('/data'), 1000 * unitBytes);
  });
}
