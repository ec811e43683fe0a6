/**
 * When V8's young generation may double, and that V8 still listens: its setting
 * is read while it runs, which no documentation promises.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { GrowthRule } from '../../node/host/young-generation.ts';

const MIB = 2 ** 20;

test('the young generation doubles while collections are short, and after a long one only when others were short for a while', () => {
  const rule = new GrowthRule();
  const factorAfter = (pauseMs: number): number => {
    rule.onCollection(pauseMs);
    return rule.factor(MIB, 0);
  };
  assert.deepEqual([0.5, 4, 4.1, 0.5].map(factorAfter), [2, 2, 1, 1]);
  factorAfter(16);
  let count = 1;
  while (factorAfter(1) === 1) count++;
  assert.equal(count, 69); // 16 ms count for 4 after two halvings
});

test('with messages that wait for the disk it becomes roomy at once, however long collections take', () => {
  const rule = new GrowthRule();
  rule.onCollection(16);
  assert.equal(rule.factor(4 * MIB, MIB), 8);
  assert.equal(rule.factor(16 * MIB, MIB), 1);
  assert.equal(rule.factor(4 * MIB, 1000), 1);
});

test('V8 stops doubling its young generation when it is told to, and goes on when it is told so', () => {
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
