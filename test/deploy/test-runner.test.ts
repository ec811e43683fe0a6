/** Which test files `deploy/test.mjs` runs for its arguments. The selected files are small ones. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';

const runner = join(repositoryRoot, 'deploy/test.mjs');

function listTests(...values: readonly string[]): string[] {
  const output = execFileSync(process.execPath, [runner, '--list', ...values], { encoding: 'utf8' });
  return output.trim().replaceAll('\\', '/').split('\n').sort();
}

function runTests(...values: readonly string[]): { files: readonly string[]; errors: string; status: number | null } {
  const { stdout, stderr, status } = spawnSync(process.execPath, [runner, ...values], { encoding: 'utf8' });
  const files = [...stdout.matchAll(/^ok {3}(\S+): /gm)].map(([, path]) => path!).sort();
  return { files, errors: stderr, status };
}

const varint = 'test/storage/database/varint.test.js';
const snappy = 'test/storage/level-files/snappy.test.js';

for (const { what, values } of [
  { what: 'several values', values: ['--only', 'database/varint', 'snappy'] },
  { what: 'a repeated option', values: ['--only', 'database/varint', '--only', 'snappy'] },
  { what: 'the paths that it prints', values: ['--only', varint, snappy] },
  {
    what: 'paths of sources',
    values: ['--only', './test/storage/database/varint.test.ts', snappy.replace('.js', '.ts')],
  },
]) {
  test(`--only accepts ${what}`, () => {
    assert.deepEqual(runTests(...values), { files: [varint, snappy], errors: '', status: 0 });
  });
}

test('every file is in one of the two tiers, and exactly the files with a sample of their cases are in both', () => {
  const [short, long] = [listTests(), listTests('--long')];
  const all = readdirSync(join(repositoryRoot, 'dist/test'), { recursive: true })
    .map((name) => `test/${String(name).replaceAll('\\', '/')}`)
    .filter((path) => path.endsWith('.test.js') && !/^test\/(clients-apt|quiet|ui|upgrade)\//.test(path))
    .sort();
  assert.deepEqual([...new Set([...short, ...long])].sort(), all);
  assert.deepEqual(
    short.filter((path) => long.includes(path)),
    all.filter((path) => /^import .*\/case-count\.js/m.test(readFileSync(join(repositoryRoot, 'dist', path), 'utf8'))),
  );
});

test('--only and --folder find the files of both tiers', () => {
  const image = 'test/deploy/image.test.js';
  assert.ok(!listTests().includes(image));
  for (const tier of [[], ['--long']]) assert.deepEqual(listTests(...tier, '--only', image, varint), [image, varint]);
  assert.ok(listTests('--folder', 'deploy').includes(image));
});

test('a selection without a test file names the values', () => {
  const { errors, status } = runTests('--folder', 'storage', '--only', 'no-such-file');
  assert.deepEqual([errors, status], ['test: no test file in test/storage with no-such-file in its path\n', 1]);
});
