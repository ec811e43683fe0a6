/** The packages install the names of RabbitMQ's tools without touching the programs of other packages. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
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
