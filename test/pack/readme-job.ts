/** Runs the first example of the README on an installed package, with the changes that the section "Install" names. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { PATIENT_CLUSTER } from '../clustered/support/local-cluster.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

export const README = readFileSync(join(repositoryRoot, 'README.md'), 'utf8');

/** @param environment its PATH has the installed programs */
export async function runReadmeJob(context: TestContext, environment: NodeJS.ProcessEnv): Promise<void> {
  // With its own TMPDIR, `-n warren1` cannot find the node of another test.
  const cwd = temporaryFolder('readme');
  const options = { cwd, env: { ...environment, TMPDIR: cwd } };
  /** Resolves with the output of a shell as soon as it matches. The shell may go on until the test ends. */
  const type = (script: string, expected: RegExp): Promise<string> => {
    const shell = spawn('sh', ['-euc', script], options);
    const ended = once(shell, 'exit');
    context.after(() => shell.kill() && ended);
    return new Promise((resolve, reject) => {
      let said = '';
      for (const stream of [shell.stdout, shell.stderr]) {
        stream.on('data', (part) => {
          said += part;
          if (expected.test(said)) resolve(said);
        });
      }
      shell.on('close', () => reject(new Error(`${script}\nexpected ${expected}, found:\n${said}`)));
    });
  };

  const hints = await type(`exec warren cluster ${PATIENT_CLUSTER.join(' ')}`, /^Ctrl-C stops/m);
  assert.doesNotMatch(hints, /undefined/, 'a protocol has no port');
  await type(/^ +(warrenctl .* cluster_status)$/m.exec(hints)![1]!, /warren3@localhost/);

  let job = /```sh\n(.*?)```/s.exec(README)![1]!;
  for (const [, installed, own] of README.matchAll(/`([^`]+)` for `(bin\/warrenctl|examples)`/g)) {
    job = job.replaceAll(own!, () => installed!);
  }
  await type(job, /^Still here$/m);

  const explain = (): Promise<string> => type('warrenctl -n warren2 explain cluster || true; echo end', /^end$/m);
  await eventually(true, async () => (await explain()).includes('Start the node: '));
  const advice = /Start the node: (.*)/.exec(await explain())![1]!;
  assert.match(advice, /^kill -USR2 \d+$/);
  await type(`${advice}; warrenctl -n warren2 await_online_nodes 3; echo online`, /^online$/m);
}
