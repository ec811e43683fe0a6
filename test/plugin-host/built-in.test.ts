/** Built-in plugins of the public interface: their switches, their settings, and their sections of classic files. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SystemTimers } from '../../node/base/timers.ts';
import { parseClassicConfig } from '../../node/config/classic/classic-config.ts';
import { keysSet, resolveConfig } from '../../node/config/config.ts';
import type { Host } from '../../node/plugin-api/index.ts';
import type { BuiltIn } from '../../node/plugin-host/built-in.ts';
import { configOf } from '../../node/plugin-host/built-in-settings.ts';
import { Catalogue } from '../../node/plugin-host/catalogue.ts';
import { ownSettings } from '../../node/plugin-host/own-settings.ts';
import { Plugins } from '../../node/plugin-host/plugins.ts';
import { PublicPlugins } from '../../node/plugin-host/public-plugins.ts';

const shop: BuiltIn = {
  name: 'shop',
  isOptional: true,
  settings: {
    size: { type: 'integer' },
    zones: { type: 'map' },
    keys: { type: 'map', isSecret: true },
    nested: { type: 'json' },
  },
  classic: (key, value) => (key === 'port' ? { 'listeners.tcp.1': value } : null),
};
const parse = (items: string) => parseClassicConfig([configOf(shop)!], `[{shop, [${items}]}].`, 'file');

test('a classic section sets the keys of a plugin, and enables it', () => {
  const { entries, warnings } = parse(
    '{size, 2}, {zones, [{<<"a.b">>, c}]}, {keys, [{a, "hush"}]}, {nested, [{a, {true, 1}}]}, {port, 25}, {old, 1}',
  );
  assert.deepEqual(warnings, ['file:1: shop.old has no effect here']);
  const config = resolveConfig([], entries);
  const { pluginEntries } = config.values;
  assert.deepEqual(ownSettings(pluginEntries, 'shop', shop.settings), {
    size: 2,
    zones: { __proto__: null, 'a.b': 'c' },
    keys: { __proto__: null, a: 'hush' },
    nested: [['a', [true, 1]]],
  });
  assert.deepEqual([entries.at(-1)?.key, entries.at(-1)?.text], ['plugins.shop.listeners.tcp.1', '25']);
  assert.match(JSON.stringify(pluginEntries), /"shop.zones.a.b":"c","shop.keys.a":"\*\*\*"/);
  assert.deepEqual(new Catalogue([shop]).ofSettings(keysSet(config)), ['shop']);
});

test('a classic value of the wrong form is a mistake', () => {
  assert.deepEqual(
    parse('{size, [1]}, {zones, [a]}, word').problems.map(({ text }) => text),
    [
      'shop.size: expected a single value',
      'shop.zones: expected a list of {name, value}',
      'shop: expected {key, value}',
    ],
  );
});

test('an optional plugin runs only while it is enabled, and a faulty one fails alone', async () => {
  const seen: string[] = [];
  const start = (host: Host): void => {
    seen.push('start');
    host.onStop(() => void seen.push('stop'));
  };
  const plugins = new Plugins(
    new Catalogue([
      { name: 'faulty', start: () => assert.fail('no') },
      { ...shop, start },
    ]),
    [],
  );
  const log = { debug() {}, info() {}, warn() {}, error() {} };
  await new PublicPlugins(
    plugins,
    { log, timers: new SystemTimers(), setFailure: (_, reason) => reason !== null && seen.push(reason) },
    { of: (run) => ({ onStop: (stop) => run.onStop(stop) }) as Host, checked: async () => {} },
  ).start();
  assert.deepEqual(seen.splice(0), ['start threw: no']);
  for (const action of ['enable', 'disable', 'enable'] as const) await plugins.change(action, ['shop']);
  assert.deepEqual(seen, ['start', 'stop', 'start']);
});
