/**
 * The growth of the young generation. Also checks that V8 still reads the flag at run time, which is undocumented.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { GrowthRule } from '../../node/host/young-generation.ts';

const MIB = 2 ** 20;

test('the young generation doubles only while recent collections were short', () => {
  const rule = new GrowthRule();
  const factorAfter = (pauseMs: number): number => {
    rule.onCollection(pauseMs);
    return rule.factor(MIB, 0);
  };
  assert.deepEqual([0.5, 4, 4.1, 0.5].map(factorAfter), [2, 2, 1, 1]);
  factorAfter(16);
  let count = 1;
  while (factorAfter(1) === 1) count++;
  assert.equal(count, 69); // after two halvings, 16 ms count as 4
});

test('a small young generation grows eightfold while messages wait for the disk, regardless of pauses', () => {
  const rule = new GrowthRule();
  rule.onCollection(16);
  assert.equal(rule.factor(4 * MIB, MIB), 8);
  assert.equal(rule.factor(16 * MIB, MIB), 1);
  assert.equal(rule.factor(4 * MIB, 1000), 1);
});

test('the young generation does not grow beyond 32 MiB', () => {
  const factors = [8, 16, 32, 128].map((mebibytes) => new GrowthRule().factor(mebibytes * MIB, MIB));
  assert.deepEqual(factors, [4, 2, 1, 1]);
});

test('V8 follows changes of the growth factor at run time', () => {
  const module = new URL('../../node/host/young-generation.js', import.meta.url).href;
  const script = `
    import { getHeapSpaceStatistics } from 'node:v8';
    import { setGrowthFactor } from ${JSON.stringify(module)};
    const mebibytes = () => getHeapSpaceStatistics().find((space) => space.space_name === 'new_space').space_size / 2 ** 20;
    const kept = [];
    const keep = () => { for (let count = 0; count < 1_000_000; count++) kept.push({ count }); };
    setGrowthFactor(1);
    keep();
    const before = mebibytes();
    keep();
    const held = mebibytes();
    setGrowthFactor(2);
    keep();
    console.log(JSON.stringify({ held: held / before, grown: mebibytes() > held }));`;
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' });
  assert.deepEqual([JSON.parse(stdout || 'null'), stderr], [{ held: 1, grown: true }, '']);
});
