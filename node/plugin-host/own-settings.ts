/** Reads the keys `plugins.NAME.*` of one plugin: those that it declares, and those of its ports. */
import { errorText } from '../../proto/base/error-text.ts';
import { isObject } from '../../proto/base/json.ts';
import { fieldMistake, inputOfTexts } from '../admin/declared/input.ts';
import type { Entry, Problem } from '../config/setting.ts';
import { tcpPortSettings } from '../config/settings/ports.ts';
import type { PluginEntries } from '../config/settings/third-parties.ts';
import { type PortPlan, tcpPlans } from '../network/ports/port-plans.ts';
import type { Log, SettingFields, Settings } from '../plugin-api/index.ts';

const TYPES = ['string', 'integer', 'boolean', 'json'];
const PORT_KEY = /^(listeners\.|tcp_listen_options\.|proxy_protocol$)/;

/** @throws Error for an invalid declaration, an unknown key or an invalid value. It never quotes a value. */
export function ownSettings(all: PluginEntries, plugin: string, fields: SettingFields = {}): Settings<SettingFields> {
  if (!isObject(fields)) throw new Error('settings: expected an object');
  for (const [key, field] of Object.entries<SettingFields[string]>(fields)) {
    const mistake = PORT_KEY.test(key) ? 'the key belongs to the ports of a plugin' : fieldMistake(key, field, TYPES);
    if (mistake !== null) throw new Error(`setting ${key}: ${mistake}`);
    if (!field.isSecret) all.shownKeys.add(`plugins.${plugin}.${key}`);
  }
  const texts = entriesOf(all, plugin).flatMap(([key, { text }]) => (PORT_KEY.test(key) ? [] : [[key, text] as const]));
  try {
    return inputOfTexts(fields, texts);
  } catch (refusal) {
    throw new Error(`plugins.${plugin}.${errorText(refusal)}`);
  }
}

/** @throws Error for an unknown key or an invalid value */
export function ownPorts(all: PluginEntries, plugin: string, protocol: string): readonly PortPlan[] {
  const prefix = `plugins.${plugin}`;
  const entries = entriesOf(all, plugin).flatMap(([key, entry]) => (PORT_KEY.test(key) ? entry : []));
  const declared = Object.entries(tcpPortSettings(prefix, 0, 0));
  const problems: Problem[] = [];
  const values = declared.map(([name, setting]) => {
    const own = entries.filter(({ key }) => setting.matches(key));
    return [name, setting.resolve(own, problems)];
  });
  if (problems[0] !== undefined) throw new Error(problems[0].text);
  for (const { key } of entries) {
    const isKnown = declared.some(([, setting]) => setting.matches(key));
    if (!isKnown) throw new Error(`${key}: unknown key, expected ${declared.map(([, { key }]) => key).join(', ')}`);
    all.shownKeys.add(key);
  }
  const plans = tcpPlans(protocol, Object.fromEntries(values));
  // A plugin has no default port.
  return plans.flatMap((plan) => (plan.address.isExplicit ? { ...plan, key: plan.key.replace(protocol, prefix) } : []));
}

/** For a plugin that has started without a listener. @throws Error if it has a key of a port */
export function refusePorts(all: PluginEntries, plugin: string): void {
  const entry = entriesOf(all, plugin).find(([key]) => PORT_KEY.test(key))?.[1];
  if (entry !== undefined) throw new Error(`${entry.key}: unknown key, because the plugin has no listener`);
}

/** Warns of keys whose plugin is not installed, because its name may be misspelt. */
export function warnOfUnusedSettings(
  { entries }: PluginEntries,
  installed: readonly { name: string }[],
  log: Log,
): void {
  for (const { key } of entries) {
    const isUsed = installed.some(({ name }) => key.startsWith(`plugins.${name}.`));
    if (!isUsed) log.warn(`${key} has no effect: there is no such plugin`);
  }
}

/** Returns the entries of a plugin with their keys below its prefix. */
function entriesOf({ entries }: PluginEntries, plugin: string): readonly (readonly [string, Entry])[] {
  const prefix = `plugins.${plugin}.`;
  return entries.filter(({ key }) => key.startsWith(prefix)).map((entry) => [entry.key.slice(prefix.length), entry]);
}
