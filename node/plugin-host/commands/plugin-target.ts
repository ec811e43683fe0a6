/** The target of the plugin commands: a running node, or the plugins file of a node that is not contacted. */
import { flagOf, textOf, textsOf } from '../../admin/admin-codec.ts';
import type { PluginAction } from '../../admin/operations.ts';
import type { AdminLink } from '../../cli/admin-link.ts';
import type { Catalogue } from '../catalogue.ts';
import { Plugins } from '../plugins.ts';
import type { PluginsFile } from '../plugins-file.ts';

export interface PluginState {
  /** Empty if the node has no plugins file. */
  readonly file: string;
  readonly configured: readonly string[];
  readonly enabled: readonly string[];
  /** False in offline mode, and while the broker is stopped. */
  readonly isRunning: boolean;
}

export interface PluginTarget {
  readonly catalogue: Catalogue;
  readonly isOnline: boolean;
  state(): Promise<PluginState>;
  change(action: PluginAction, names: readonly string[]): Promise<void>;
}

export function nodeTarget(catalogue: Catalogue, link: AdminLink): PluginTarget {
  return {
    catalogue,
    isOnline: true,
    state: async () => {
      const reply = await link.call('ListPlugins', {});
      return {
        configured: textsOf(reply, 'configured'),
        enabled: textsOf(reply, 'enabled'),
        file: textOf(reply, 'file'),
        isRunning: flagOf(reply, 'isRunning'),
      };
    },
    change: async (action, names) => void (await link.call('ChangePlugins', { action, names })),
  };
}

/** @throws AdminRefusal if the file is invalid */
export function fileTarget(catalogue: Catalogue, file: PluginsFile): PluginTarget {
  const plugins = new Plugins(catalogue, file.read(), file);
  return {
    catalogue,
    isOnline: false,
    state: async () => ({
      file: file.path,
      configured: plugins.configured(),
      enabled: plugins.enabled(),
      isRunning: false,
    }),
    change: (action, names) => plugins.change(action, names),
  };
}
