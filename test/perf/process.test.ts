/**
 * Goal: `warren perf` as a process: output streams, Ctrl-C, exit codes. Method: the entry point of `warren`
 * in a process of its own, against a node in this one.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { startNode } from '../../node/index.ts';
import { repositoryRoot } from '../support/repository-root.ts';

const warren = join(repositoryRoot, 'bin/warren');

interface Ended {
  readonly code: number | null;
  readonly out: string;
}

function startPerf(context: TestContext, args: readonly string[]): { child: ChildProcess; ended: Promise<Ended> } {
  const child = spawn(process.execPath, [warren, 'perf', ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  context.after(() => child.kill('SIGKILL'));
  let out = '';
  child.stdout.on('data', (part) => void (out += part));
  const ended = new Promise<Ended>((resolve) => child.on('close', (code) => resolve({ code, out })));
  return { child, ended };
}

test('Ctrl-C ends the run early with a summary, and all published messages have arrived', async (context) => {
  const node = await startNode();
  context.after(() => node.stop());
  const line = ['--port', String(node.ports.amqp), '--size', '16', '--duration', '3600', '--json'];
  const { child, ended } = startPerf(context, line);
  child.stderr?.once('data', () => child.kill('SIGINT'));
  const { code, out } = await ended;
  assert.equal(code, 0);
  const figures: Readonly<Record<string, unknown>> = JSON.parse(out);
  assert.equal(figures['interrupted'], true);
  assert.ok(Number(figures['published_per_s']) > 0);
  assert.equal(figures['consumed'], figures['published']);
});

test('wrong usage ends the process with exit code 64', async (context) => {
  assert.deepEqual(await startPerf(context, ['--ping', '--churn', '1']).ended, { code: 64, out: '' });
});
