/**
 * Breaks one rule after the other, and runs the check that must detect it:
 * `node dist/test/sim/planted/main.js [--only PART-OF-NAME] [--tries 5000] [--seconds 300]`.
 *
 * Prints one line for each rule: the number of lives or walks until the detection, or the test. The exit code
 * is 1 if a broken rule was not detected.
 */
import { spawnSync } from 'node:child_process';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import type { Catcher } from './fault.ts';
import { PLANTED } from './rules.ts';

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    /** Number of lives or walks for each rule. */
    tries: { type: 'string', default: '5000' },
    /** Limit for each rule. Random checks normally detect a broken rule within a minute. */
    seconds: { type: 'string', default: '300' },
  },
});

const file = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

function argumentsOf(by: Catcher): readonly string[] {
  if ('test' in by) return ['--test', '--test-reporter=tap', file(`../../${by.test}`)];
  if ('lives' in by) return [file('../main.js'), '--scenario', by.lives, '--seeds', values.tries, '--until-failure'];
  const walks = file('../../cluster/replication/walk-main.js');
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
      NODE_OPTIONS: `--import ${pathToFileURL(file('./register.js'))}`,
    },
    timeout: Number(values.seconds) * 1000,
    maxBuffer: 1 << 28,
  });
  const said = stderr + stdout; // the report of a test contains its errors
  if (said.includes('has not once')) throw new Error(said.slice(0, 500));
  if ('test' in by) return /^ *not ok \d+ - (.*)/m.exec(stdout)?.[1] ?? null;
  const found = /^\S+ (?:seed )?(\d+): (.{0,120})/m.exec(stdout);
  return found === null ? null : `${found[1]} ${'lives' in by ? 'lives' : 'walks'}: ${found[2]}`;
}

let [passed, missed] = [0, 0];
for (const [number, { name, by }] of PLANTED.entries()) {
  if (!name.includes(values.only)) continue;
  const noticed = noticedBy(number, by);
  if (noticed === null) missed++;
  else passed++;
  console.log(`${noticed === null ? 'MISSED ' : 'noticed'}  ${name}  <- ${noticed ?? JSON.stringify(by)}`);
}
console.log(`${passed} passed, ${missed} failed`);
process.exitCode = missed === 0 ? 0 : 1;
