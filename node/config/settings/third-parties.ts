/** Collects the keys `plugins.NAME.KEY`. They are checked later, because only the code of a plugin declares them. */
import { HIDDEN } from '../secret.ts';
import type { Entry, Setting } from '../setting.ts';
import { textMap } from '../setting-collections.ts';

export class PluginEntries {
  /** Lowest layer first. */
  readonly entries: readonly Entry[];
  /** The keys that are known not to be secret. All other values are hidden. */
  readonly shownKeys = new Set<string>();

  constructor(entries: readonly Entry[]) {
    this.entries = entries;
  }

  toJSON(): Readonly<Record<string, string>> {
    const shown = ({ key, text }: Entry) => [key.slice('plugins.'.length), this.shownKeys.has(key) ? text : HIDDEN];
    return Object.fromEntries(this.entries.map(shown));
  }
}

export const pluginEntries: Setting<PluginEntries> = {
  ...textMap(
    'plugins',
    'Settings of [plugins](../operating/plugins.md): `plugins.NAME.KEY = value`. An unknown key or an invalid value fails that plugin, not the node. A value is shown only if its plugin declares it as not secret.',
  ),
  default: new PluginEntries([]),
  matches: (key) => /^plugins\.[^.]+\.[^.]/.test(key),
  resolve: (entries) => new PluginEntries(entries),
};
