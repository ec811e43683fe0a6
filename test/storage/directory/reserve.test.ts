/** Who gets which part of the reserve, and when it is restored. The file is real, and the free space is simulated. */
import assert from 'node:assert/strict';
import { readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { zstdCompressSync } from 'node:zlib';
import { Reserve } from '../../../storage/directory/reserve.ts';
import { DiskSpaceWatch } from '../../../storage/directory/space-watch.ts';
import { noSpaceError } from '../../support/storage/sim-database.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';

const MIB = 1024 * 1024;

/** Sizes are in MiB. What the reserve releases becomes free, until `fill` takes it. */
function diskWith(t: TestContext, reserveMib: number | null, freeMib: number) {
  const folder = temporaryFolder('reserve');
  const file = join(folder, 'reserve');
  if (reserveMib !== null) {
    writeFileSync(file, '');
    truncateSync(file, reserveMib * MIB);
  }
  const held = (): number => (statSync(file, { throwIfNoEntry: false })?.size ?? 0) / MIB;
  let totalMib = held() + freeMib;
  const reserve = new Reserve(folder, async () => (totalMib - held()) * MIB);
  t.after(() => rmSync(file, { force: true }));
  const setFree = (mib: number): void => {
    totalMib = held() + mib;
  };
  return { reserve, file, held, setFree };
}

test('the reserve is written when 48 MiB would remain, uses real space, and is reported once', async (t) => {
  const { reserve, file, held, setFree } = diskWith(t, null, 111);
  let told = 0;
  reserve.whenRestored(() => told++);
  await reserve.look();
  assert.deepEqual([held(), told], [0, 0]);
  setFree(112);
  await reserve.look();
  await reserve.look();
  assert.deepEqual([held(), told], [64, 1]);
  assert.ok(statSync(file).blocks * 512 >= 64 * MIB);
});

test('the reserve cannot be compressed, and one of zeros is replaced at a start that has room for that', async (t) => {
  const { reserve, file, held, setFree } = diskWith(t, 64, 111);
  await reserve.removeZeros();
  assert.equal(held(), 64);
  setFree(112);
  await reserve.removeZeros();
  assert.equal(await reserve.prepareStart(), false);
  reserve.whenRestored(() => {});
  await reserve.look();
  assert.ok(zstdCompressSync(readFileSync(file)).length >= 64 * MIB);
  await reserve.removeZeros();
  assert.equal(held(), 64);
});

for (const [name, { freed, needed, isTaken }, expected] of [
  ['a failed write gets the first half', { freed: 0, needed: 8, isTaken: false }, [32, true]],
  ['another program does not get the second half', { freed: 0, needed: 8, isTaken: true }, [32, false]],
  ['unfinished files count as free', { freed: 9, needed: 8, isTaken: true }, [32, true]],
  ['a compaction that has used the first half gets the second', { freed: 30, needed: 1, isTaken: true }, [1, true]],
] as const) {
  test(name, async (t) => {
    const { reserve, held, setFree } = diskWith(t, 64, 0);
    const watch = new DiskSpaceWatch(reserve, '', async () => ({ freedBytes: freed * MIB, neededBytes: needed * MIB }));
    let isWritable = false;
    watch.whenWritable(() => {
      isWritable = true;
    });
    await reserve.look();
    if (isTaken) setFree(0);
    await watch.look();
    watch.stop();
    assert.deepEqual([held(), isWritable], expected);
  });
}

test('a start releases the next part if it has little space, and knows whether the disk is full', async (t) => {
  for (const [before, free, after, isFull] of [
    [64, 24, 64, false],
    [64, 0, 32, true],
    [32, 30, 32, true],
    [32, 0, 1, true],
    [32, 80, 32, false],
    [null, 0, 0, false],
  ] as const) {
    const { reserve, held } = diskWith(t, before, free);
    assert.deepEqual([await reserve.prepareStart(), held()], [isFull, after], `${before} with ${free} free`);
  }
});

test('a step of the start is repeated with more of the reserve, until none is left', async (t) => {
  const { reserve, held } = diskWith(t, 64, 0);
  await assert.rejects(
    reserve.lendTo(() => Promise.reject(new Error('locked'))),
    /locked/,
  );
  const seen: number[] = [];
  const step = (): Promise<void> => {
    seen.push(held());
    return Promise.reject(noSpaceError());
  };
  await assert.rejects(reserve.lendTo(step), /No space/);
  assert.deepEqual([...seen.slice(0, 4), seen.at(-1)], [64, 32, 1, 0.5, 0]);
});

test('a stop takes the second half back, as far as it is free', async (t) => {
  for (const [free, after] of [
    [11, 11],
    [60, 32],
  ] as const) {
    const { reserve, held, setFree } = diskWith(t, 32, 0);
    await reserve.prepareStart();
    setFree(free);
    await reserve.close();
    assert.equal(held(), after);
  }
});

test('messages get 8 MiB of the released space, and any space beyond it', async (t) => {
  const { reserve, setFree } = diskWith(t, 64, 0);
  t.after(() => reserve.close());
  await reserve.release();
  const admitted = (...mibs: number[]) => mibs.map((mib) => reserve.admits(mib * MIB));
  assert.deepEqual(admitted(9, 7, 2, 0), [false, true, false, true]);
  setFree(42);
  await reserve.look();
  assert.deepEqual(admitted(11, 6, 6, 4), [false, true, false, true]);
});
