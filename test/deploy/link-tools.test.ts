/** The packages install the names of RabbitMQ's tools without touching the programs of other packages. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const ALL = [
  'rabbitmq-diagnostics',
  'rabbitmq-plugins',
  'rabbitmq-queues',
  'rabbitmq-server',
  'rabbitmq-streams',
  'rabbitmq-upgrade',
  'rabbitmqadmin',
  'rabbitmqctl',
];

test('tools are linked and removed again, unless another package has them', () => {
  for (const { foreign, linked, left } of [
    { foreign: 'sbin/other', linked: ALL, left: [] },
    { foreign: 'sbin/rabbitmqctl', linked: [], left: [] },
    { foreign: 'bin/rabbitmqadmin', linked: ALL, left: ['rabbitmqadmin'] },
  ]) {
    const root = temporaryFolder('tools');
    const bin = join(root, 'bin');
    for (const name of ['bin', 'sbin']) mkdirSync(join(root, name));
    writeFileSync(join(root, foreign), 'foreign');
    const run = (...words: readonly string[]) => {
      execFileSync(process.execPath, [join(repositoryRoot, 'bin/link-tools.mjs'), ...words, bin], { env: {} });
      return readdirSync(bin).sort();
    };
    assert.deepEqual([run(), run('--remove')], [linked, left], foreign);
    assert.equal(readFileSync(join(root, foreign), 'utf8'), 'foreign');
  }
});

test('warren link-tools uses the folder of the PATH that has warren, and names each reason why it cannot link', () => {
  const bin = temporaryFolder('tools');
  const warren = join(repositoryRoot, 'bin/warren');
  symlinkSync(warren, join(bin, 'warren'));
  for (const [words, PATH, code, text] of [
    [[], '', 64, /not on the PATH, expected the folder of warrenctl/],
    [['--delete'], bin, 64, /unexpected argument --delete/],
    [[bin, 'other'], bin, 64, /unexpected argument other/],
    [[join(bin, 'missing')], bin, 1, /no such file or directory.*missing/],
    [[], bin, 0, /has rabbitmq-diagnostics, /],
  ] as const) {
    const { status, output } = spawnSync(process.execPath, [warren, 'link-tools', ...words], { env: { PATH } });
    assert.equal(status, code);
    assert.match(output.join(''), text);
    assert.deepEqual(readdirSync(bin).sort(), [...(code === 0 ? ALL : []), 'warren']);
  }
});

test('the npm script links the tools beside warrenctl, in a local and in a global installation', () => {
  const { scripts } = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8'));
  for (const programs of ['lib/node_modules/.bin', 'bin']) {
    const root = temporaryFolder('tools');
    const cwd = join(root, 'lib/node_modules/warren-mq');
    cpSync(join(repositoryRoot, 'bin'), join(cwd, 'bin'), { recursive: true });
    cpSync(join(repositoryRoot, 'package.json'), join(cwd, 'package.json'));
    mkdirSync(join(root, programs));
    symlinkSync(join(cwd, 'bin/warrenctl'), join(root, programs, 'warrenctl'));
    symlinkSync(process.execPath, join(root, 'node'));
    execFileSync('/bin/sh', ['-c', scripts.postinstall], { cwd, env: { PATH: root } });
    assert.deepEqual(readdirSync(join(root, programs)).sort(), [...ALL, 'warrenctl']);
  }
});
