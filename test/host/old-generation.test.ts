/**
 * The growth of the old generation between full collections. Also checks that V8 still reads the flag at run time,
 * which is undocumented.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { bufferFactor, growthPercentage } from '../../node/host/old-generation.ts';

const MEBIBYTE = 1024 * 1024;
const urlOf = (path: string) => JSON.stringify(new URL(`../../node/${path}.ts`, import.meta.url).href);

test('a small heap may grow by 24 MiB, a medium one may double, and a large one may grow by half', () => {
  const percentages = [0, 4, 16, 24, 48, 49, 96, 97].map((mebibytes) => growthPercentage(mebibytes * MEBIBYTE));
  assert.deepEqual(percentages, [600, 600, 150, 100, 50, 100, 100, 50]);
});

for (const [what, room, growth] of [
  ['is at most 192 MiB', 10_000, 192],
  ['takes at most a third of the room below the watermark', 120, 40],
  ['keeps its minimum without room', -50, 24],
] as const) {
  test(`the growth of buffers ${what}`, () => {
    assert.equal(256 * bufferFactor(256 * MEBIBYTE, room * MEBIBYTE), 256 + growth);
  });
}

/** Returns the full collections for 2,000 buffers of 1 MiB that outlive the young generation. */
function collectionsWith(roomBytes: number, liveCount: number, ...flags: string[]): number {
  const script = `
    import { constants, PerformanceObserver } from 'node:perf_hooks';
    import { setImmediate } from 'node:timers/promises';
    import { keepFullCollectionsRare } from ${urlOf('host/old-generation')};
    let count = 0;
    const isFull = ({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
    new PerformanceObserver((list) => (count += list.getEntries().filter(isFull).length)).observe({ entryTypes: ['gc'] });
    keepFullCollectionsRare(() => ${roomBytes});
    const inTransit = [];
    for (let turn = 0; turn < 2000; turn++) {
      inTransit[turn % ${liveCount}] = Buffer.allocUnsafeSlow(${MEBIBYTE});
      if (turn % 2 === 0) gc({ type: 'minor' });
      await setImmediate();
    }
    console.log(count);`;
  const words = [...flags, '--expose-gc', '--input-type=module', '-e', script];
  const { stdout, stderr } = spawnSync(process.execPath, words, { encoding: 'utf8' });
  assert.equal(stderr, '');
  return Number(stdout);
}

test('large buffers that outlive the young generation cause fewer full collections if there is room', () => {
  const [without, withRoom] = [collectionsWith(0, 100), collectionsWith(1024 * MEBIBYTE, 100)];
  assert.ok(withRoom < 0.75 * without, `${withRoom} full collections, and ${without} without room`);
});

test('buffers far above the limit of the heap cause at most a full collection for each 25 MiB', () => {
  const count = collectionsWith(1024 * MEBIBYTE, 500, '--max-old-space-size=100');
  assert.ok(count <= 80, `${count} full collections`);
});

test('a higher growth percentage delays the next full collection', () => {
  const script = `
    import { constants, PerformanceObserver } from 'node:perf_hooks';
    import { setImmediate } from 'node:timers/promises';
    import { setGrowthPercentage } from ${urlOf('host/old-generation')};
    let isFull = false;
    const look = (list) => {
      isFull ||= list.getEntries().some(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR);
    };
    new PerformanceObserver(look).observe({ entryTypes: ['gc'] });
    /** Returns how many objects are allocated and retained between two full collections. */
    const growth = async (percentage) => {
      setGrowthPercentage(percentage);
      gc();
      await setImmediate();
      await setImmediate();
      isFull = false;
      const kept = [];
      while (!isFull && kept.length < 5_000_000) {
        for (let count = 0; count < 10_000; count++) kept.push({ count });
        await setImmediate();
      }
      return kept.length;
    };
    console.log(JSON.stringify([await growth(0), await growth(1600)]));`;
  const { stdout, stderr } = spawnSync(process.execPath, ['--expose-gc', '--input-type=module', '-e', script], {
    encoding: 'utf8',
  });
  assert.equal(stderr, '');
  const [before, after] = JSON.parse(stdout);
  assert.ok(after > before * 2, `a full collection after ${before} objects, and after ${after}`);
});
