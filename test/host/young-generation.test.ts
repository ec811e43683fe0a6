/**
 * The growth of the young generation. Also checks that V8 still reads the flag at run time, which is undocumented.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { GrowthRule } from '../../node/host/young-generation.ts';

const MIB = 2 ** 20;

test('the young generation grows only while collections are frequent, and only to 16 MiB', () => {
  const cases = [
    { count: 40, everyMs: 10, quietMs: 0, mebibytes: 2, factor: 2 },
    { count: 39, everyMs: 10, quietMs: 0, mebibytes: 2, factor: 1 },
    { count: 400, everyMs: 200, quietMs: 0, mebibytes: 8, factor: 2 },
    { count: 400, everyMs: 250, quietMs: 0, mebibytes: 8, factor: 1 },
    { count: 400, everyMs: 10, quietMs: 8000, mebibytes: 8, factor: 1 },
    { count: 400, everyMs: 10, quietMs: 0, mebibytes: 16, factor: 1 },
  ];
  for (const row of cases) {
    const { count, everyMs, quietMs, mebibytes, factor } = row;
    const rule = new GrowthRule();
    for (let i = 1; i <= count; i++) rule.onCollection(i * everyMs);
    assert.equal(rule.factor(mebibytes * MIB, count * everyMs + quietMs), factor, JSON.stringify(row));
  }
});

/** Runs `script` in a new process that starts with a growth factor of 1. Returns its output, parsed as JSON. */
function run(script: string): unknown {
  const module = new URL('../../node/host/young-generation.ts', import.meta.url).href;
  const prelude = `
    import { setImmediate as nextTurn } from 'node:timers/promises';
    import { getHeapSpaceStatistics } from 'node:v8';
    import { keepCollectionsShort, setGrowthFactor } from ${JSON.stringify(module)};
    // The capacity right after a collection. V8 exceeds it while marking, and releases the empty half at times.
    const mebibytes = () => {
      gc({ type: 'minor' });
      const space = getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space');
      return Math.round((space.space_used_size + space.space_available_size) / 2 ** 20);
    };
    const kept = [];
    const keep = (total) => { for (let count = 0; count < total; count++) kept.push({ count }); };
    setGrowthFactor(1);
    const before = mebibytes();`;
  const args = ['--expose-gc', '--input-type=module', '-e', prelude + script];
  const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  assert.equal(stderr, '');
  return JSON.parse(stdout);
}

test('V8 follows changes of the growth factor at run time', () => {
  const result = run(`
    keep(1_000_000);
    const held = mebibytes();
    setGrowthFactor(2);
    keep(1_000_000);
    console.log(JSON.stringify({ held: held / before, grown: mebibytes() > held }));`);
  assert.deepEqual(result, { held: 1, grown: true });
});

test('the young generation stays small during a little work, and stops growing under a lasting load', () => {
  const result = run(`
    const load = async (turns) => { for (; turns > 0; turns--) await nextTurn(keep(10_000)); };
    keepCollectionsShort();
    await load(10);
    const held = mebibytes();
    await load(400);
    console.log(JSON.stringify({ held: held / before, grown: mebibytes() }));`);
  assert.deepEqual(result, { held: 1, grown: 8 });
});
