/**
 * Breaks one rule after the other, and runs the check that must detect it:
 * `node test/sim/planted/main.ts [--only PART-OF-NAME] [--sample 40 [--seed 1]] [--tries 5000] [--seconds 300]`.
 *
 * Prints one line for each rule: the number of lives or walks until the detection, or the test. It says `asserted` if an
 * assertion of the product has failed there, and `noticed` if only the test has. The exit code is 1 if a broken rule was
 * not detected.
 */
import '../../support/checking.ts';
import { spawnSync } from 'node:child_process';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { VIOLATION_PREFIX } from '../../../proto/base/invariant.ts';
import { Random } from '../../fuzz/core/random.ts';
import type { Catcher } from './fault.ts';
import { PLANTED } from './rules.ts';

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    /** Number of rules, which `seed` chooses. */
    sample: { type: 'string', default: 'Infinity' },
    seed: { type: 'string', default: '1' },
    /** Number of lives or walks for each rule. */
    tries: { type: 'string', default: '5000' },
    /** Limit for each rule. Random checks normally detect a broken rule within a minute. */
    seconds: { type: 'string', default: '300' },
  },
});

const file = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

function argumentsOf(by: Catcher): readonly string[] {
  if ('test' in by) return ['--test', '--test-reporter=tap', file(`../../${by.test}`)];
  const lives = [file('../main.ts'), '--seeds', values.tries, '--until-failure'];
  if ('lives' in by) return [...lives, '--scenario', by.lives];
  if ('habit' in by) return [...lives, '--habit', by.habit];
  const walks = file('../../cluster/replication/walk-main.ts');
  return [walks, '--only', by.walks, '--walks', values.tries, '--failures', '1'];
}

/** @returns the check that has detected the fault, or null */
function noticedBy(number: number, by: Catcher): string | null {
  const { stdout, stderr } = spawnSync(process.execPath, argumentsOf(by), {
    encoding: 'utf8',
    env: {
      ...process.env,
      WARREN_TEST_LONG: '1',
      WARREN_PLANTED: String(number),
      NODE_OPTIONS: `--import ${pathToFileURL(file('./hook.ts'))}`,
    },
    timeout: Number(values.seconds) * 1000,
    maxBuffer: 1 << 28,
  });
  const said = stderr + stdout; // the report of a test contains its errors
  if (said.includes('has not once')) throw new Error(said.slice(0, 500));
  const violation = new RegExp(`${VIOLATION_PREFIX}.*`).exec(said)?.[0];
  if ('test' in by) {
    const title = /^ *not ok \d+ - (.*)/m.exec(stdout)?.[1];
    return title === undefined ? null : violation === undefined ? title : `${title}: ${violation}`;
  }
  const found = /^\S+ (?:seed )?(\d+): (.{0,120})/m.exec(stdout);
  if (found === null) return violation ?? null; // a violation inside a promise ends the process
  return `${found[1]} ${'walks' in by ? 'walks' : 'lives'}: ${found[2]}`;
}

const random = new Random(Number(values.seed));
const chosen = [...PLANTED.entries()].filter(([, { name }]) => name.includes(values.only));
while (chosen.length > Number(values.sample)) chosen.splice(random.below(chosen.length), 1);

const counts = { asserted: 0, noticed: 0, MISSED: 0 };
for (const [number, { name, by }] of chosen) {
  const found = noticedBy(number, by);
  const result = found === null ? 'MISSED' : found.includes(VIOLATION_PREFIX) ? 'asserted' : 'noticed';
  counts[result]++;
  console.log(`${result.padEnd(8)}  ${name}  <- ${found ?? JSON.stringify(by)}`);
}
console.log(`assertions have noticed ${counts.asserted} of ${chosen.length} faults`);
console.log(`${counts.asserted + counts.noticed} passed, ${counts.MISSED} failed`);
process.exitCode = counts.MISSED === 0 ? 0 : 1;
