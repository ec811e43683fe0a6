/** `rabbitmq-server -detached`, as the npm package installs it. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

const cwd = temporaryFolder('detached');
for (const name of ['warren', 'warrenctl', 'rabbitmq-server', 'rabbitmqctl']) {
  symlinkSync(join(repositoryRoot, 'bin', name), join(cwd, name));
}
const env = { ...process.env, RABBITMQ_ENABLED_PLUGINS_FILE: '/dev/null' };
const run = (name: string, ...words: readonly string[]) =>
  spawnSync(join(cwd, name), [...words, '--data-dir', 'my data'], { cwd, env, encoding: 'utf8' });

test('a detached node keeps running after the command has returned', async (context) => {
  const started = run('rabbitmq-server', 'start', '-detached', '--port', '127.0.0.1:0', '--ready-file', 'ready');
  assert.equal(started.status, 0, started.stderr);
  await eventually(true, () => existsSync(join(cwd, 'ready')));
  const { pid } = JSON.parse(readFileSync(join(cwd, 'ready'), 'utf8'));
  context.after(() => process.kill(pid, 'SIGKILL'));
  // These commands write to the log, whose reader has ended.
  for (const command of ['stop_app', 'start_app']) assert.equal(run('rabbitmqctl', command).status, 0);
});

test('a detached start that fails has the message and the exit code of the node', () => {
  const { status, stderr } = run('rabbitmq-server', '-detached', '--set', 'heartbeat=often');
  assert.equal(status, 78);
  assert.match(stderr, /heartbeat/);
});
