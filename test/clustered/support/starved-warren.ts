/**
 * A replacement for `bin/warren` that lets the node run only 100 ms of every second, as on an overloaded machine. The
 * nodes of `npm run cluster` run one after the other, so that each message waits for its receiver. Their order is
 * reversed every second, so that a node also runs twice without hearing from another one.
 */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { repositoryRoot } from '../../support/repository-root.ts';

const PERIOD_MS = 1000;
const RUNNING_MS = 100;

const words = process.argv.slice(2);
const nodeNumber = Number(/\d+/.exec(words[words.indexOf('--node-name') + 1]!));
const child = spawn(process.execPath, [join(repositoryRoot, 'bin/warren'), ...words], { stdio: 'inherit' });
child.once('exit', (code) => process.exit(code ?? 1));
process.once('SIGTERM', () => child.kill('SIGKILL'));
for (;;) {
  child.kill('SIGSTOP');
  const period = Math.ceil(Date.now() / PERIOD_MS);
  const place = period % 2 === 0 ? nodeNumber - 1 : 3 - nodeNumber;
  await delay(period * PERIOD_MS + 50 + 250 * place - Date.now());
  child.kill('SIGCONT');
  await delay(RUNNING_MS);
}
