/** Which files of a plugins directory are plugins, and when their code is loaded. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { test } from 'node:test';
import { LinkFault } from '../../node/cli/admin-link.ts';
import { run } from '../cli/support/run-line.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { moduleText, objectText, startWithPlugins, writeFiles } from './support.ts';

/** Returns a module that creates the file `marker` when it is loaded. */
function marking(name: string, marker: string): string {
  return `import fs from 'node:fs'; fs.writeFileSync(${JSON.stringify(marker)}, ''); ${moduleText(name)}`;
}

test('files and packages of every kind are plugins, and other files are ignored', async (context) => {
  const first = writeFiles({
    'module.js': moduleText('module'),
    'script.js': `module.exports = ${objectText('script')};`,
    'compiled.cjs': `exports.__esModule = true; exports.default = ${objectText('compiled')};`,
    'folder-1.0.0/package.json': { name: 'folder', main: 'lib/main' },
    'folder-1.0.0/lib/main.js': "module.exports = require('library');",
    'folder-1.0.0/node_modules/library/index.js': `module.exports = ${objectText('folder')};`,
    '@acme/scoped/package.json': { name: '@acme/scoped', exports: { '.': { types: './a.d.ts', import: './a.mjs' } } },
    '@acme/scoped/a.mjs': moduleText('@acme/scoped'),
    'package.json': { dependencies: { installed: '1', '../../outside': '1' } },
    'node_modules/installed/package.json': { name: 'installed' },
    'node_modules/installed/index.js': "module.exports = require('hoisted');",
    'node_modules/hoisted/package.json': { name: 'hoisted' },
    'node_modules/hoisted/index.js': `module.exports = ${objectText('installed')};`,
    'rabbitmq_shovel-3.13.7.ez': 'PK',
    'amqp_client-3.13.7/ebin/amqp_client.app': '',
    '.hidden.js': '',
  });
  const second = writeFiles({ 'module.js': 'throw new Error("the first directory wins")', 'b.mjs': moduleText('b') });
  const plugins = ['module', 'script', 'compiled', 'folder', '@acme/scoped', 'installed', 'b'];
  const directories = [first, join(first, 'missing'), second].join(delimiter);
  const { states, control } = await startWithPlugins(context, {
    plugins,
    config: { 'warren.plugins_dir': directories },
  });
  assert.deepEqual(await states(), Object.fromEntries(plugins.map((name) => [name, 'running'])));
  assert.ok((await control('plugins directories')).out.includes(`Plugin archives directory: ${directories}\n`));
});

test('code is loaded when its plugin is enabled, also if it was copied after the start', async (context) => {
  const directory = writeFiles({});
  const marker = join(temporaryFolder('marker'), 'loaded');
  const { control } = await startWithPlugins(context, { config: { 'warren.plugins_dir': directory } });
  const manifest = { name: 'late', version: '1.2.3', description: 'Comes late', type: 'module' };
  writeFiles({ 'late/package.json': manifest, 'late/index.js': marking('late', marker) }, directory);
  assert.match((await control('plugins list -q -v late$')).out, /^\[ {2}\] late\n.*\t1\.2\.3\n.*\n.*\tComes late\n$/);
  assert.equal((await control('plugins is_enabled late')).code, 69);
  await control('plugins enable rabbitmq_event_exchange');
  assert.equal(existsSync(marker), false);

  assert.match((await control('plugins enable late')).out, /\nstarted 1 plugins\.\n$/);
  assert.equal(existsSync(marker), true);
  assert.equal((await control('plugins list -q late$')).out, '[E*] late 1.2.3\n');
  assert.equal((await control('plugins is_enabled late')).code, 0);
});

test('a name cannot leave the directory or replace a built-in plugin', async (context) => {
  const marker = join(temporaryFolder('marker'), 'loaded');
  const root = writeFiles({
    'outside.js': marking('outside', marker),
    'plugins/rabbitmq_event_exchange.js': marking('rabbitmq_event_exchange', marker),
  });
  const directory = join(root, 'plugins');
  const { control, states } = await startWithPlugins(context, {
    plugins: ['../outside', 'rabbitmq_event_exchange'],
    config: { 'warren.plugins_dir': directory },
  });
  assert.deepEqual(await states(), { '../outside': `it was not found in ${directory}` });
  assert.equal((await control(`plugins enable ${join(root, 'outside')}`)).code, 70);
  assert.match((await control('list_exchanges')).out, /amq\.rabbitmq\.event/);
  assert.equal(existsSync(marker), false);
});

test('a file of a ConfigMap is a plugin, also after Kubernetes has replaced its folder', async (context) => {
  const directory = writeFiles({ '..2026_01/a.js': moduleText('a') });
  symlinkSync('..2026_01', join(directory, '..data'));
  symlinkSync('..data/a.js', join(directory, 'a.js'));
  const config = { 'warren.plugins_dir': directory };
  const { control, states } = await startWithPlugins(context, { plugins: ['a'], config });
  rmSync(join(directory, '..2026_01'), { recursive: true });
  await control('stop_app');
  await control('start_app');
  assert.deepEqual(await states(), { a: 'running' });
});

test('offline commands find the plugins of RABBITMQ_PLUGINS_DIR, and load no code', async () => {
  const dataDir = temporaryFolder('offline');
  const marker = join(dataDir, 'loaded');
  const directory = writeFiles({ 'my-plugin.js': marking('my-plugin', marker) });
  const environment = { RABBITMQ_PLUGINS_DIR: directory, RABBITMQ_ERLANG_COOKIE: 'c' };
  const fault = new LinkFault('unreachable', 'down');
  const cli = (line: string) => run(['--data-dir', dataDir, 'plugins', ...line.split(' ')], { environment, fault });
  assert.equal((await cli('set --offline my-plugin')).err, '');
  assert.equal(readFileSync(join(dataDir, 'enabled_plugins'), 'utf8'), "['my-plugin'].\n");
  assert.equal((await cli('list -q -E')).out, '[E ] my-plugin unversioned\n');
  assert.equal((await cli('is_enabled --offline my-plugin')).code, 0);
  assert.equal(JSON.parse((await cli('directories --formatter json')).out).plugins_dir, directory);
  assert.equal(existsSync(marker), false);
});

test('enabling a plugin again starts the code that was loaded first', async (context) => {
  const directory = writeFiles({ 'a.js': moduleText('a', "version: '1'"), 'b.js': moduleText('b', 'api: 2') });
  const { control } = await startWithPlugins(context, {
    plugins: ['a', 'b'],
    config: { 'warren.plugins_dir': directory },
  });
  writeFiles({ 'a.js': moduleText('a', "version: '2'"), 'b.js': moduleText('b') }, directory);
  await control('plugins disable a');
  await control('plugins enable a');
  assert.equal((await control('plugins list -q ^a$')).out, '[E*] a 1\n');
  assert.match(
    (await control('plugins enable b')).err,
    /expected 1 \(changed code is loaded when the process restarts\)/,
  );
});
