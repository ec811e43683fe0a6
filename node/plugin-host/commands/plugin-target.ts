/** The target of the plugin commands: a running node, or the plugins file of a node that is not contacted. */
import { flagOf, textOf, textsOf } from '../../admin/admin-codec.ts';
import { type PluginAction, Plugins } from '../plugins.ts';
import type { PluginsFile } from '../plugins-file.ts';
import type { AdminLink } from '../../cli/admin-link.ts';

export interface PluginState {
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

export function nodeTarget(link: AdminLink): PluginTarget {
  return {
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
export function fileTarget(file: PluginsFile): PluginTarget {
  const plugins = new Plugins(file.read(), file);
  return {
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
