/** `warren cluster` explains its options. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';

for (const [word, code, start] of [
  ['--help', 0, /^Usage: warren cluster/],
  ['--nodez', 64, /^cluster: Unknown option '--nodez'/],
  ['--nodes', 64, /^cluster: Option '--nodes <value>' argument missing/],
  ['3', 64, /^cluster: Unexpected argument '3'/],
] as const) {
  test(`${word} prints the usage without a stack trace, and exits with ${code}`, () => {
    const words = [join(repositoryRoot, 'bin/warren'), 'cluster', word];
    const { status, stdout, stderr } = spawnSync(process.execPath, words, { encoding: 'utf8' });
    const output = code === 0 ? stdout : stderr;
    assert.equal(status, code);
    assert.match(output, start);
    assert.match(output, /--data-dir DIR/);
    assert.doesNotMatch(output, /^\s+at /m);
  });
}
