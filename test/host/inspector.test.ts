/** By default, Node.js opens its inspector on SIGUSR1. Every local user could then run code in the broker. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const warren = join(repositoryRoot, 'bin/warren');

test('SIGUSR1 does not open the inspector', async () => {
  const ports = ['distribution', 'management.tcp', 'prometheus.tcp'].flatMap((name) => ['--set', `${name}.port=0`]);
  const args = ['--inspect-port=0', warren, '--port', '0', ...ports];
  const child = spawn(process.execPath, args, { cwd: temporaryFolder('inspector'), env: {} });
  const closed = once(child, 'close');
  child.stdout.once('data', () => child.kill('SIGUSR1'));
  let reaction = '';
  createInterface(child.stderr).on('line', (line) => {
    if (!/SIGUSR1|Debugger/.test(line)) return;
    reaction += line;
    child.kill('SIGKILL');
  });
  await closed;
  assert.match(reaction, /SIGUSR1 is ignored/);
  assert.doesNotMatch(reaction, /Debugger/);
});
