/** `npm install -g` from a git URL. npm clones the sources, builds them and deletes the clone. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { bodies, clientOf, LocalCluster, publish, take } from '../clustered/support/local-cluster.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const folder = temporaryFolder('git-install');
/** Without the variables that npm sets for the scripts of this project, and those that select a git repository. */
const foreign = /^(npm_(package|lifecycle|config_local_prefix|command|execpath)|INIT_CWD|GIT_(DIR|INDEX|WORK))/;
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !foreign.test(name)));
const run = (command: string, ...words: readonly string[]): string =>
  execFileSync(command, words, { cwd: folder, env, encoding: 'utf8', stdio: 'pipe' });

/** Returns the URL of a new repository with the files of this checkout, including uncommitted changes. */
function repositoryUrl(): string {
  const repository = join(folder, 'warren.git');
  run('git', 'init', '--bare', repository);
  const git = ['-C', repositoryRoot, '--git-dir', repository, '--work-tree', '.'];
  run('git', ...git, 'add', '.');
  run('git', ...git, '-c', 'user.name=test', '-c', 'user.email=test@example.com', 'commit', '--no-gpg-sign', '-qmall');
  return `git+${pathToFileURL(repository)}`;
}

test('a global installation from a git URL runs a cluster whose queue survives the loss of a node', async (context) => {
  const prefix = join(folder, 'global');
  const options = ['-g', '--prefix', prefix, '--prefer-offline', '--no-audit', '--no-fund'];
  run('npm', 'install', ...options, '--allow-git=root', repositoryUrl());
  run('npm', 'ls', '--all', ...options); // fails if a dependency is missing

  const cluster = new LocalCluster(context, join(prefix, 'bin/warren'));
  const [first, second] = await cluster.start();
  assert.ok(first !== undefined && second !== undefined);
  const { channel } = await clientOf(context, first);
  await channel.assertQueue('hello', { arguments: { 'x-queue-type': 'quorum' } });
  await publish(channel, 'hello', bodies(3));
  const address = ['--cookie-file', first.cookieFile, '--address', `127.0.0.1:${first.ports.admin}`];
  assert.match(run(join(prefix, 'bin/warrenctl'), ...address, 'list_queues', 'name'), /^hello$/m);

  await cluster.end(first, 'SIGKILL');
  const received = await take((await clientOf(context, second)).channel, 'hello', 3);
  assert.deepEqual(
    received.map(([body]) => body),
    bodies(3),
  );
});
