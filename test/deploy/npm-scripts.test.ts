/**
 * The npm scripts in a fresh clone. The clone has the real scripts and deploy/tooling/setup.mjs. To be quick, it has no
 * dependencies, and small programs replace the build and the server.
 */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(npm|GIT)_/.test(name)));
const original = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8');
const run = (cwd: string, command: string, ...args: string[]): string =>
  execFileSync(command, args, { cwd, env, encoding: 'utf8', stdio: 'pipe' });

const build = `
  import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs';
  mkdirSync('dist/lib', { recursive: true });
  appendFileSync('dist/lib/builds', 'built;');
  writeFileSync('dist/stamp', '');`;
const server = `
  const timer = setTimeout(() => {}, 60_000);
  process.on('SIGTERM', () => { console.log('stopped'); clearTimeout(timer); });
  console.log('serving');`;

function freshClone(): string {
  const clone = temporaryFolder('clone');
  const { name, version, type, files, scripts } = JSON.parse(original('package.json'));
  for (const [path, text] of Object.entries({
    'package.json': JSON.stringify({ name, version, type, files, scripts }),
    'package-lock.json': JSON.stringify({ name, version, lockfileVersion: 3, packages: {} }),
    '.npmrc': original('.npmrc'),
    'deploy/tooling/setup.mjs': original('deploy/tooling/setup.mjs'),
    'deploy/tooling/build.mjs': build,
    'bin/check-node.mjs': original('bin/check-node.mjs'),
    'bin/warren': server,
  })) {
    mkdirSync(dirname(join(clone, path)), { recursive: true });
    writeFileSync(join(clone, path), text);
  }
  return clone;
}

test('npm ci does not build, and needs no sources', () => {
  const clone = freshClone();
  rmSync(join(clone, 'deploy'), { recursive: true });
  run(clone, 'npm', 'ci');
  assert.equal(existsSync(join(clone, 'dist')), false);
});

test('npm pack builds once', () => {
  const clone = freshClone();
  const tarball = run(clone, 'npm', 'pack', '--silent').trim();
  assert.equal(run(clone, 'tar', '-xzOf', tarball, 'package/dist/lib/builds'), 'built;');
});

test('a local or global installation from a git URL builds once, and outlasts the temporary clone of npm', () => {
  const clone = freshClone();
  run(clone, 'git', 'init');
  run(clone, 'git', 'add', '.');
  run(clone, 'git', '-c', 'user.name=test', '-c', 'user.email=test@example.com', 'commit', '--no-gpg-sign', '-mall');
  const project = temporaryFolder('project');
  writeFileSync(join(project, 'package.json'), '{}');
  for (const [options, modules] of [
    [[], 'node_modules'],
    [['-g', '--prefix', project], 'lib/node_modules'],
  ] as const) {
    run(project, 'npm', 'install', '--no-audit', '--allow-git=root', ...options, `git+${pathToFileURL(clone)}`);
    assert.equal(readFileSync(join(project, modules, 'warren-mq/dist/lib/builds'), 'utf8'), 'built;');
  }
});

test('a global installation of a checkout stays a link to it', () => {
  const [clone, prefix] = [freshClone(), temporaryFolder('prefix')];
  run(clone, 'npm', 'install', '--no-audit', '-g', '--prefix', prefix, '.');
  assert.equal(realpathSync(join(prefix, 'lib/node_modules/warren-mq')), realpathSync(clone));
});

test('npm start announces each step, and forwards SIGTERM to the server', async () => {
  const npm = spawn('npm', ['start', '--silent'], { cwd: freshClone(), env });
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) npm[name].on('data', (text) => (output[name] += text));
  npm.stdout.once('data', () => npm.kill('SIGTERM'));
  const [code] = await once(npm, 'close');
  assert.deepEqual([code, output.stdout], [0, 'serving\nstopped\n']);
  assert.match(output.stderr, /^setup: installing packages \.\.\.\n.* s\nsetup: building \.\.\.\n.* s\n/m);
});
