/** Uncaught errors of plugins: which stacks blame a plugin, and what happens to a real process. */
import assert from 'node:assert/strict';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { suspectsOf } from '../../node/plugin-host/suspects.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { warrenctl } from '../support/broker/warrenctl.ts';
import { eventually, waitFor } from '../support/wait-for.ts';
import { moduleText, writeFiles } from './support.ts';

const packageOf = (name: string, path: string, libraries: string | null = null) => ({
  name,
  version: '',
  description: '',
  path,
  libraries,
});

test('a plugin is blamed only if the stack has nothing but its files and Node.js', () => {
  const besideWarren = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
  const packages = [
    packageOf('file', '/p (1)/file.js'),
    packageOf('a', '/p/node_modules/a', '/p/node_modules'),
    packageOf('b', '/p/node_modules/b', '/p/node_modules'),
    packageOf('c', join(besideWarren, 'c'), besideWarren),
  ];
  const timer = 'listOnTimeout (node:internal/timers:581:17)';
  for (const [frames, expected] of [
    [['Timeout._onTimeout (file:///p%20(1)/file.js:1:2)', timer], 'file'],
    [['file:///p%20(1)/file.js:1:2', timer], 'file'],
    [['/p (1)/file.js:1:2'], 'file'],
    [['JSON.parse (<anonymous>)', 'f (/p (1)/file.js:1:2)', 'async load (/warren/main.js:1:2)'], 'file'],
    [['f (/p/node_modules/lib/x.js:1:2)', '/p/node_modules/b/index.js:3:4'], 'b'],
    [['f (/p/node_modules/lib/x.js:1:2)', timer], 'a b'],
    [['f (/p/node_modules/a/x.js:1:2)', 'route (/warren/main.js:1:2)'], ''],
    [['invariant (/warren/main.js:1:2)', 'f (/p/node_modules/a/x.js:1:2)'], ''],
    [['f (/p (1)/file.json:1:2)'], ''],
    [[`f (${besideWarren}/level/x.js:1:2)`], ''],
    [[timer], ''],
  ] as const) {
    const error = Object.assign(new Error(), { stack: ['Error: x', ...frames].join('\n    at ') });
    assert.equal(suspectsOf(error, packages).join(' '), expected, frames.join());
  }
  assert.deepEqual(suspectsOf('text', packages), []);

  const stackOf = (message: string, ...frames: string[]) =>
    Object.assign(new Error(message), { stack: [`Error: ${message}`, ...frames].join('\n    at ') });
  const [own, broker] = ['f (/p (1)/file.js:1:2)', 'f (/warren/main.js:1:2)'];
  assert.deepEqual(suspectsOf(stackOf('x', own, broker), packages, true), ['file']);
  assert.deepEqual(suspectsOf(stackOf('x', broker, own), packages, true), []);
  assert.deepEqual(suspectsOf(stackOf(`text of a client\n    at ${broker}`, own), packages), ['file']);
});

test('an uncaught error of a plugin fails it and its dependents, and any other ends the process', async (context) => {
  const onSignal = (code: string) => `start(host) { process.once('SIGUSR2', () => { ${code} }); }`;
  const directory = writeFiles({
    'timer.js': moduleText('timer', onSignal("setInterval(() => { throw new Error('tick'); }, 1);")),
    'user.js': moduleText('user', "requires: ['timer']"),
    'floating.js': moduleText('floating', "start() { Promise.reject(new Error('lost')); }"),
    'late.js': moduleText('late', onSignal("setImmediate(() => host.exchangeType({ name: 'x-late' }));")),
    'anonymous.js': moduleText('anonymous', onSignal("throw 'no stack';")),
    enabled_plugins: '[user,floating,late].',
  });
  const dataDir = join(directory, 'data');
  const environment = {
    RABBITMQ_PLUGINS_DIR: directory,
    RABBITMQ_ENABLED_PLUGINS_FILE: join(directory, 'enabled_plugins'),
  };
  const node = await WarrenProcess.start({ dataDir, environment });
  context.after(() => node.stop());
  const plugins = (...words: string[]) => warrenctl(['--data-dir', dataDir, '-q', 'plugins', ...words]);
  process.kill(node.pid, 'SIGUSR2');
  await eventually(
    `[E ] floating unversioned (failed: uncaught error: lost)
[E ] late     unversioned (failed: uncaught error: exchange type 'x-late' has no function createTable)
[e ] timer    unversioned (failed: uncaught error: tick)
[E ] user     unversioned (failed: it requires timer, which has failed)
`,
    () => plugins('list', '-e'),
  );
  await plugins('enable', 'anonymous');
  process.kill(node.pid, 'SIGUSR2');
  await waitFor(() => !node.isRunning);
  assert.equal(await node.stop(), 1);
  assert.equal(node.output.split('plugin timer has an uncaught error').length, 2);
});
