/** The target of the plugin commands: a running node, or the plugins file of a node that is not contacted. */
import { flagOf, messagesOf, textField, textsOf } from '../../admin/admin-codec.ts';
import type { PluginAction } from '../../admin/plugin-operations.ts';
import type { AdminLink } from '../../cli/admin-link.ts';
import type { Catalogue } from '../catalogue.ts';
import type { Installed } from '../installed.ts';
import { Plugins } from '../plugins.ts';
import type { PluginsFile } from '../plugins-file.ts';

export interface PluginState {
  readonly catalogue: Catalogue;
  readonly directories: readonly string[];
  /** The reason for each plugin that has failed. */
  readonly failures: ReadonlyMap<string, string>;
  /** Empty if the node has no plugins file. */
  readonly file: string;
  readonly configured: readonly string[];
  readonly enabled: readonly string[];
  /** False in offline mode, and while the broker is stopped. */
  readonly isRunning: boolean;
}

export interface PluginTarget {
  readonly isOnline: boolean;
  state(): Promise<PluginState>;
  change(action: PluginAction, names: readonly string[]): Promise<void>;
}

export function nodeTarget(catalogue: Catalogue, link: AdminLink): PluginTarget {
  return {
    isOnline: true,
    state: async () => {
      const reply = await link.call('ListPlugins', {});
      const thirdParties = messagesOf(reply, 'thirdParties').map((plugin) => ({
        name: textField(plugin, 'name'),
        version: textField(plugin, 'version'),
        description: textField(plugin, 'description'),
        requires: textsOf(plugin, 'requires'),
      }));
      return {
        catalogue: catalogue.with(thirdParties),
        directories: textsOf(reply, 'directories'),
        failures: new Map(messagesOf(reply, 'failures').map((it) => [textField(it, 'name'), textField(it, 'reason')])),
        configured: textsOf(reply, 'configured'),
        enabled: textsOf(reply, 'enabled'),
        file: textField(reply, 'file'),
        isRunning: flagOf(reply, 'isRunning'),
      };
    },
    change: async (action, names) => void (await link.call('ChangePlugins', { action, names })),
  };
}

/** @throws AdminRefusal if the file is invalid */
export function fileTarget(catalogue: Catalogue, installed: Installed, file: PluginsFile): PluginTarget {
  const plugins = new Plugins(catalogue, file.read(), installed, file);
  return {
    isOnline: false,
    state: async () => ({
      catalogue: plugins.catalogue,
      directories: plugins.directories,
      failures: plugins.failures,
      file: file.path,
      configured: plugins.configured(),
      enabled: plugins.enabled(),
      isRunning: false,
    }),
    change: (action, names) => plugins.change(action, names),
  };
}
