/** How the scripts in .ci choose their parts, and how they report times and failures. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';

const skip = process.platform === 'linux' ? false : 'the scripts need Bash and the GNU tools';
const SCRIPT = `set -u
  . .ci/parts.sh
  left() { part good 60 echo '2 passed, 0 failed'; part hangs 0.1 sleep 60; }
  right() { part bad 60 echo '3 passed, 4 failed'; part crashes 60 false; }
  job() { part setup 60 true; needed_by='good bad' part tools 60 true; side_by_side left right; }
  run_job "$@"`;

function run(...names: readonly string[]) {
  return spawnSync('bash', ['-c', SCRIPT, 'run', ...names], { cwd: repositoryRoot, encoding: 'utf8' });
}

for (const [names, parts, totals, status] of [
  [[], 'setup tools good hangs bad crashes', '5 passed, 6 failed', 1],
  [['good'], 'setup tools good', '2 passed, 0 failed', 0],
  [['crashes', 'hangs'], 'setup hangs crashes', '0 passed, 2 failed', 1],
] as const) {
  test(`with the arguments [${names}], these parts run and their times are listed: ${parts}`, { skip }, () => {
    const { stdout, status: actual } = run(...names);
    const listed = stdout.match(/^\w+(?=( +\d+){4}$)/gm)?.join(' ');
    assert.deepEqual([listed, stdout.split('\n').at(-2), actual], [parts, totals, status], stdout);
  });
}

test('an unknown part is refused before any part runs, and the error lists the names', { skip }, () => {
  const { stdout, stderr, status } = run('good', 'other');
  const error = "run: unknown part 'other', expected some of: setup tools good hangs bad crashes\n";
  assert.deepEqual([stdout, stderr, status], ['', error, 64]);
});
