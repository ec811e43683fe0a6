/** The unit in which free blocks are counted, with an injected statfs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { freeSpaceReader } from '../../../storage/directory/free-space.ts';

const MIB = 1024 * 1024;

for (const [name, platform, sizes, answer, unitBytes, questions] of [
  ['frsize, if Node.js reports it', 'linux', { bsize: MIB, frsize: 4096 }, null, 4096, 0],
  ['the answer of stat on virtiofs', 'linux', { bsize: MIB }, '4096\n', 4096, 1],
  ['the answer of stat if frsize is 0', 'linux', { bsize: MIB, frsize: 0 }, '4096\n', 4096, 1],
  ['the answer of stat on NFS', 'linux', { bsize: MIB }, `${MIB}\n`, MIB, 1],
  ['bsize, if that is the usual one', 'linux', { bsize: 4096 }, null, 4096, 0],
  ['bsize, if there is no stat', 'linux', { bsize: MIB }, null, MIB, 1],
  ['bsize, if stat prints no number', 'linux', { bsize: MIB }, '?\n', MIB, 1],
  ['bsize on Windows', 'win32', { bsize: 65_536 }, null, 65_536, 0],
] as const) {
  test(`free blocks are counted in ${name}`, async () => {
    let bavail = 1000;
    let asked = 0;
    const read = freeSpaceReader('/data', {
      platform,
      statfs: async () => ({ bavail, ...sizes }),
      askUnit: async () => {
        asked++;
        return answer ?? Promise.reject(new Error('spawn stat ENOENT'));
      },
    });
    assert.equal(await read(), 1000 * unitBytes);
    bavail = 7;
    assert.deepEqual([await read(), asked], [7 * unitBytes, questions]);
  });
}
