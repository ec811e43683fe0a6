/**
 * Smoke tests of the benchmarks, on Warren with the built-in load generator. The figures are not judged.
 */
import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

/** Runs a benchmark and checks that it leaves no temporary files. Returns its output and its `--json` file. */
async function measure(
  script: string,
  ...options: readonly string[]
): Promise<{ readonly out: string; readonly json: string }> {
  const folder = temporaryFolder('bench-test');
  const args = [join(repositoryRoot, script), '--load', 'perf', '--brokers', 'warren', '--json', join(folder, 'json')];
  const out = await new Promise<string>((resolve, reject) => {
    execFile(process.execPath, [...args, ...options], { env: { ...process.env, TMPDIR: folder } }, (error, stdout) =>
      error === null ? resolve(stdout) : reject(error),
    );
  });
  const left = readdirSync(folder).filter((name) => !name.startsWith('.warren-nodes-')); // shared by a user's nodes
  assert.deepEqual(left, ['json']);
  return { out, json: readFileSync(join(folder, 'json'), 'utf8') };
}

test('the speed table measures rates, a restart after kill -9 and a cold start, and leaves nothing behind', async () => {
  // C waits for the disk. In a fraction of a second, one slow sync can leave it without a delivery.
  const options = ['--rounds', '1', '--seconds', '3', '--scale', '0.001', '--only', 'C,H,L'];
  const { out, json } = await measure('bench/table.mjs', ...options);
  for (const row of ['**C** ', '**H** ', '**L** ']) assert.ok(out.includes(row), `no row ${row} in ${out}`);
  assert.doesNotMatch(out, /FAILED|target|verdict/);
  for (const figure of ['consumed_per_s', 'kill_restart_ms', 'start_ms']) {
    assert.match(json, new RegExp(`"${figure}": [1-9]`));
  }
});

test('the speed table reports a failed run, and ends with exit code 1', () => {
  const checkout = temporaryFolder('broken-checkout');
  mkdirSync(join(checkout, 'bin'));
  mkdirSync(join(checkout, 'dist/lib'), { recursive: true });
  writeFileSync(join(checkout, 'dist/lib/main.js'), '');
  writeFileSync(join(checkout, 'bin/warren'), 'process.exit(1)');
  const options = ['--load', 'perf', '--brokers', 'warren', '--rounds', '1', '--only', 'L', '--warren', checkout];
  const script = join(repositoryRoot, 'bench/table.mjs');
  const { stdout, stderr, status } = spawnSync(process.execPath, [script, ...options], { encoding: 'utf8' });
  assert.deepEqual([stdout.includes('FAILED'), status], [true, 1], stderr);
});

test('the scaling benchmark measures one step', async () => {
  const { out, json } = await measure('bench/scale.mjs', '--seconds', '0.3', '--only', 'queues', '--up-to', '1');
  assert.match(out, /\| 1 \| [\d.,]+ \|/);
  assert.match(json, /"ping_p99_us": [1-9]/);
});

for (const [option, status, stream, pattern] of [
  ['--help', 0, 'stdout', /^node bench\/compare\.mjs --against/],
  ['--round', 64, 'stderr', /^Unknown option '--round'.*\nnode bench\/compare\.mjs --against/],
  ['--only=Z', 64, 'stderr', /^--only: Z, expected some of A,B,.*\nnode bench\/compare\.mjs --against/],
] as const) {
  test(`a benchmark answers ${option} with its usage and exit code ${status}`, () => {
    const args = [join(repositoryRoot, 'bench/compare.mjs'), '--against', repositoryRoot, option];
    const result = spawnSync(process.execPath, args, { encoding: 'utf8' });
    assert.equal(result.status, status);
    assert.match(result[stream], pattern);
  });
}
