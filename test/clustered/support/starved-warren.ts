/**
 * A replacement for `bin/warren` that lets the node run only 100 ms of every second, as on an overloaded machine. The
 * nodes of `npm run cluster` run one after the other, so that each message waits for its receiver.
 */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { repositoryRoot } from '../../support/repository-root.ts';

const PERIOD_MS = 1000;
const RUNNING_MS = 100;

const words = process.argv.slice(2);
const offsetMs = 300 * Number(/\d+/.exec(words[words.indexOf('--node-name') + 1]!));
const child = spawn(process.execPath, [join(repositoryRoot, 'bin/warren'), ...words], { stdio: 'inherit' });
child.once('exit', (code) => process.exit(code ?? 1));
process.once('SIGTERM', () => child.kill('SIGKILL'));
for (;;) {
  child.kill('SIGSTOP');
  await delay(PERIOD_MS - ((Date.now() - offsetMs) % PERIOD_MS));
  child.kill('SIGCONT');
  await delay(RUNNING_MS);
}
