/** How plugins of third parties start, stop and fail. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startNode } from '../../node/index.ts';
import type { Host, Plugin } from '../../node/plugin-api/index.ts';
import type { Operable } from '../../node/wiring/node-options.ts';
import { FakeTimers } from '../amqp091/support/fakes.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually, waitFor } from '../support/wait-for.ts';
import { moduleText, startWithPlugins, writeFiles } from './support.ts';

const forever = (): Promise<void> => new Promise(() => {});

/** Returns a plugin that notes its starts and stops in `events`. */
function noting(name: string, events: string[], requires: readonly string[] = []): Plugin {
  const start = (host: Host): void => {
    events.push(`start ${name}`);
    host.onStop(() => void events.push(`stop ${name}`));
  };
  return { name, api: 1, requires, start };
}

test('a plugin that cannot start is listed with the reason, and the node runs', async (context) => {
  const cases: readonly (readonly [name: string, source: string | null, reason: RegExp])[] = [
    ['missing', null, /^it was not found in \//],
    ['syntax', 'export default {', /^the import of \S+syntax\.js threw: Unexpected end/],
    ['library', "import 'nothing';", /threw: Cannot find package 'nothing'/],
    ['empty', 'export {};', /^its default export is undefined, expected an object/],
    ['newer', moduleText('newer', 'api: 2, start: null'), /^its API version \(api\) is 2, expected 1$/],
    ['renamed', moduleText('other'), /^name is 'other', expected 'renamed'/],
    ['idle', moduleText('idle', 'start: undefined'), /^start is undefined, expected a function$/],
    ['loose', moduleText('loose', "requires: 'a'"), /^requires is 'a', expected a list/],
    ['throws', moduleText('throws', "start() { throw new Error('no\\nway'); }"), /^start threw: no way$/],
    ['odd', moduleText('odd', 'async start() { throw Object.create(null); }'), /^start threw: .*null prototype/],
    ['needy', moduleText('needy', "requires: ['throws']"), /^it requires throws, which has failed$/],
    ['erlang', moduleText('erlang', "requires: ['rabbitmq_top']"), /rabbitmq_top, which Warren does not have$/],
    ['circle', moduleText('circle', "requires: ['circle']"), /form a circle: circle, circle$/],
  ];
  const files = cases.flatMap(([name, source]) => (source === null ? [] : [[`${name}.js`, source]]));
  const directory = writeFiles({
    ...Object.fromEntries(files),
    'json/package.json': '{',
    'good.js': moduleText('good'),
  });
  const { node, states, control } = await startWithPlugins(context, {
    plugins: [...cases.map(([name]) => name), 'json', 'good', 'rabbitmq_top', 'rabbitmq_community'],
    config: { 'warren.plugins_dir': directory, 'management.tcp.port': 0 },
  });
  const { good, ...failed } = await states();
  assert.equal(good, 'running');
  for (const [name, , reason] of cases) assert.match(failed[name]!, reason);
  assert.match(failed['json']!, /^the import of \S+json threw: .*JSON/);

  assert.equal(
    (await control('plugins list -q throws')).out,
    '[E ] throws unversioned (failed: start threw: no way)\n',
  );
  assert.match((await control('plugins is_enabled throws')).err, /plugin throws has failed: start threw: no way/);
  assert.match((await control('explain cluster')).out, /plugin circle has failed: its requirements/);
  const [facts] = await new ApiClient(node.ports.management!).ok('GET', '/api/nodes');
  const listed = facts.failed_plugins.map(({ name, reason }: Record<string, string>) => [name, reason]);
  assert.deepEqual(Object.fromEntries(listed), failed);
  assert.deepEqual([facts.enabled_plugins.includes('good'), facts.enabled_plugins.includes('throws')], [true, false]);
  assert.ok(facts.warnings.includes('plugin throws has failed: start threw: no way'));
});

test('enable reports a failure and tries again, and other commands leave a failed plugin alone', async (context) => {
  let starts = 0;
  const start = (): void => assert.ok(++starts > 3, `attempt ${starts}`);
  const { control, states } = await startWithPlugins(context, { plugins: [{ name: 'shy', api: 1, start }] });
  const hasWarning = async () => (await control('status')).out.includes('plugin shy has failed');
  assert.equal((await control('plugins enable rabbitmq_event_exchange')).code, 0);
  const { code, err } = await control('plugins enable shy');
  assert.deepEqual([code, await states(), await hasWarning()], [69, { shy: 'start threw: attempt 2' }, true]);
  assert.match(err, /plugin shy is enabled, but has failed: start threw: attempt 2/);

  assert.match((await control('plugins disable shy')).out, /\nstopped 1 plugins\.\n$/);
  assert.deepEqual([await states(), await hasWarning()], [{ shy: 'off' }, false]);
  assert.equal((await control('plugins enable shy')).code, 69);
  assert.equal((await control('plugins enable shy')).code, 0);
  assert.deepEqual([await states(), await hasWarning()], [{ shy: 'running' }, false]);
});

test('a required plugin starts first and stops last, also around stop_app', async (context) => {
  const events: string[] = [];
  const { control } = await startWithPlugins(context, { plugins: [noting('a', events, ['b']), noting('b', events)] });
  assert.deepEqual(events.splice(0), ['start b', 'start a']);
  for (const [line, expected] of [
    ['stop_app', ['stop a', 'stop b']],
    ['plugins set a', []],
    ['start_app', ['start b', 'start a']],
    ['plugins disable b', ['stop a', 'stop b']],
    ['plugins enable a', ['start b', 'start a']],
    ['plugins set b', ['stop a']],
  ] as const) {
    assert.deepEqual([(await control(line)).code, events.splice(0)], [0, expected], line);
  }
});

test('the code of a plugin enables the plugins that it requires', async (context) => {
  const directory = writeFiles({
    'a.js': moduleText('a', "requires: ['b', 'rabbitmq_mqtt']"),
    'b.js': moduleText('b'),
  });
  const config = { 'warren.plugins_dir': directory };
  const { control } = await startWithPlugins(context, { config });
  await control('plugins enable a');
  assert.match((await control('plugins list -q -e')).out, /^\[E\*\] a .*\n\[e\*\] b .*\n\[e\*\] rabbitmq_mqtt .*\n$/);
  assert.match((await control('status')).out, /protocol: mqtt/);
  const { node, states } = await startWithPlugins(context, { config, plugins: ['a'] });
  assert.deepEqual([typeof node.ports.mqtt, await states()], ['number', { a: 'running', b: 'running' }]);
});

test('a start that hangs fails after 10 s, its registrations are undone, and later ones are ignored', async (context) => {
  const pluginTimers = new FakeTimers();
  const events: string[] = [];
  const hosts: Host[] = [];
  const operables: Operable[] = [];
  const start = (host: Host): Promise<void> => {
    hosts.push(host);
    host.metrics('early', () => []);
    host.onStop(() => void events.push('early stop'));
    return forever();
  };
  const starting = startWithPlugins(context, {
    plugins: [{ name: 'slow', api: 1, start }],
    testing: { pluginTimers, onOperable: (operable) => void operables.push(operable) },
  });
  await waitFor(() => hosts.length === 1);
  pluginTimers.advance(9999);
  await new Promise(setImmediate);
  assert.equal(events.length, 0);
  pluginTimers.advance(1);
  const { states } = await starting;
  hosts[0]!.metrics('late', () => []);
  hosts[0]!.onStop(() => void events.push('late stop'));
  assert.deepEqual(await states(), { slow: 'start did not finish within 10 s' });
  assert.deepEqual(events, ['early stop', 'late stop']);
  assert.deepEqual(
    ['early', 'late'].filter((family) => operables[0]!.added.metrics.has(family)),
    [],
  );
});

test('an import that hangs fails after 10 s', async (context) => {
  const pluginTimers = new FakeTimers();
  const directory = writeFiles({ 'slow.mjs': 'await new Promise(() => {});' });
  const { control, states } = await startWithPlugins(context, {
    config: { 'warren.plugins_dir': directory },
    testing: { pluginTimers },
  });
  const enabling = control('plugins enable slow');
  await eventually({ slow: `the import of ${directory}/slow.mjs did not finish within 10 s` }, () => {
    pluginTimers.advance(10_000);
    return states();
  });
  assert.equal((await enabling).code, 69);
});

test('a stop function that throws or hangs blocks neither other plugins nor the stop of the node', async () => {
  const pluginTimers = new FakeTimers();
  const events: string[] = [];
  const start = (host: Host): void => {
    host.onStop(() => {
      events.push('hang');
      return forever();
    });
    host.onStop(() => assert.fail('no stop'));
  };
  const node = await startNode({
    plugins: [noting('a', events), { name: 'b', api: 1, start }],
    testing: { pluginTimers },
  });
  const stopping = node.stop();
  await waitFor(() => events.includes('hang'));
  pluginTimers.advance(10_000);
  await stopping;
  assert.deepEqual(events, ['start a', 'hang', 'stop a']);
});

test('startNode refuses a plugin object without a name of its own', async () => {
  for (const names of [[''], ['../a'], ['rabbitmq_management'], ['a', 'a']]) {
    const plugins = names.map((name) => noting(name, []));
    await assert.rejects(startNode({ plugins }), { name: 'StartError', message: /name/ });
  }
});
