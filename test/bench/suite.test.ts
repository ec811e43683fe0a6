/** The runner and the option table of the benchmarks, in small scripts whose subjects are numbers instead of brokers. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const support = pathToFileURL(join(repositoryRoot, 'bench/support')).href;
const source = `
import { less, more, neutral } from '${support}/figures.mjs';
import * as option from '${support}/option-table.mjs';
import { runSuite } from '${support}/suite.mjs';
const kinds = { a: { missing: () => null }, b: { missing: () => null }, c: { missing: () => 'c is not installed' } };
const options = option.read('node suite.mjs [options]', {
  only: option.someOf(['plain', 'broken', 'partial'], 'scenarios', 'plain'),
  brokers: option.brokers(kinds),
  rounds: option.rounds(3),
  seconds: option.seconds(1),
  mixed: option.flag('interleaves'),
});
const order = [];
await runSuite({
  options,
  scenarios: options.only.map((title) => ({ title })),
  figures: [more('rate', '/s', 'value'), less('time', 'ms', 'value'), neutral('share', '%', 'value')],
  isInterleaved: options.mixed,
  start: (title) => ({ title, discard: () => order.push('discard ' + title) }),
  run(subject, { title }, round) {
    order.push(title + ' ' + subject.title);
    if (title === 'broken' && subject.title === 'a' && round === 2) throw new Error('lost a message');
    if (title === 'partial' && subject.title === 'b') return null;
    return { value: [9000, 1000, 2000][round - 1] / (subject.title === 'a' ? 1 : 4) };
  },
});
console.log(order.join(', '));`;

function runScript(...words: readonly string[]) {
  const script = join(temporaryFolder('suite'), 'suite.mjs');
  writeFileSync(script, source);
  const { status, stdout, stderr } = spawnSync(process.execPath, [script, ...words], { encoding: 'utf8' });
  const lines = stdout.trim().split('\n');
  return { status, stderr, table: lines.filter((line) => line.startsWith('|')), order: lines.at(-1) };
}

test('installed brokers take turns, and the table says how many times better the median of the first is', () => {
  const { status, stderr, table, order } = runScript('--brokers', 'c,b,a');
  assert.equal(status, 0, stderr);
  assert.match(stderr, /^skipped: c is not installed\n/);
  assert.equal(order, 'plain a, plain b, plain b, plain a, plain a, plain b, discard a, discard b');
  assert.deepEqual(table, [
    '| scenario | a | b | better by |',
    '| --- | --- | --- | --- |',
    '| plain: rate | 2,000/s | 500/s | 4x |',
    '| plain: time | 2,000 ms | 500 ms | 0.25x |',
    '| plain: share | 2,000 % | 500 % | - |',
  ]);
});

test('a failed run is reported and gives exit code 1, and the other runs still happen', () => {
  const { status, stderr, table } = runScript('--only', 'broken,partial');
  assert.equal(status, 1);
  assert.match(stderr, /^broken, a, round 2: FAILED: lost a message$/m);
  const rates = table.filter((line) => line.includes('rate'));
  assert.deepEqual(rates, ['| broken: rate | FAILED | 500/s | - |', '| partial: rate | 2,000/s | - | - |']);
});

test('interleaved scenarios take turns, too', () => {
  const { order } = runScript('--only', 'plain,partial', '--brokers', 'a', '--rounds', '2', '--mixed');
  assert.equal(order, 'plain a, partial a, partial a, plain a, discard a');
});

for (const [word, expected] of [
  ['--rounds=1.5', '--rounds: 1.5, expected a whole number from 1'],
  ['--seconds=soon', '--seconds: soon, expected a number above 0'],
  ['--brokers=c', '--brokers: c, expected some of a,b,c, and one of them installed'],
] as const) {
  test(`a benchmark refuses ${word} with the reason and its usage`, () => {
    const { status, stderr } = runScript(word);
    assert.equal(status, 64);
    assert.ok(stderr.includes(`${expected}\nnode suite.mjs [options]\n  --only LIST     scenarios (plain)\n`), stderr);
  });
}
