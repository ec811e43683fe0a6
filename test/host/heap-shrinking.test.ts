/** When the heap is shrunk after a load peak. Also checks that V8 still reads the flags at run time, which is undocumented. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { ShrinkRule } from '../../node/host/heap-shrinking.ts';

const MIB = 2 ** 20;

for (const [name, counts, youngMib, oldMib, seconds] of [
  ['a busy node keeps its heap', [9, 9, 3, 1, 1, 3], 16, 30, []],
  ['the heap shrinks three seconds after the load has fallen', [9, 9, 1, 1, 1], 16, 30, [5]],
  ['the same number of collections is more load in a larger young generation', [1, 1, 1, 0, 0], 32, 30, [5]],
  ['after three attempts, further ones are 15 seconds apart', Array(40).fill(0), 16, 30, [3, 6, 9, 18, 33]],
  ['a small young generation is left alone', [0, 0, 0, 0], 4, 30, []],
  ['a smaller one shrinks with more collections', [3, 2, 2, 2], 8, 30, [4]],
  ['a large old generation is not compacted', [0, 0, 0, 0], 32, 100, []],
] as const) {
  test(name, () => {
    const rule = new ShrinkRule();
    const shrunk = counts.flatMap((count, i) => (rule.look(count, youngMib * MIB, () => oldMib * MIB) ? [i + 1] : []));
    assert.deepEqual(shrunk, seconds);
  });
}

test('V8 shrinks the young generation of a process that keeps allocating', () => {
  const url = (path: string): string => JSON.stringify(new URL(`../../node/${path}.js`, import.meta.url).href);
  const script = `
    import { setImmediate as nextTurn } from 'node:timers/promises';
    import { garbageCollector } from ${url('base/garbage-collector')};
    import { setGrowthFactor, youngBytes } from ${url('host/young-generation')};
    const collector = garbageCollector();
    const kept = [];
    const keep = (total) => { for (let count = 0; count < total; count++) kept.push({ count }); };
    keep(800_000);
    setGrowthFactor(1);
    const before = youngBytes();
    collector.collectAll(); // nothing has grown since this collection
    collector.shrink();
    for (let turn = 0; turn < 20_000 && youngBytes() > before / 4; turn++) await nextTurn(new Array(5000).fill(turn));
    console.log(youngBytes() <= before / 4);`;
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' });
  assert.deepEqual([stdout, stderr], ['true\n', '']);
});
