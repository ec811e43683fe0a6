/**
 * Starts and stops the plugins of third parties as they are enabled and disabled. The fault of such a plugin never
 * stops the node: the plugin is listed as failed, and stays so until it is enabled again or the broker restarts.
 */
import { errorText } from '../../proto/base/error-text.ts';
import type { Host, Plugin } from '../plugin-api/index.ts';
import { PluginRun, type RunContext } from './plugin-run.ts';
import type { Plugins } from './plugins.ts';

export class ThirdParties {
  private readonly plugins: Plugins;
  private readonly context: RunContext;
  private readonly hostOf: (run: PluginRun) => Host;
  private readonly runs = new Map<string, PluginRun>();

  constructor(plugins: Plugins, context: RunContext, hostOf: (run: PluginRun) => Host) {
    this.plugins = plugins;
    this.context = context;
    this.hostOf = hostOf;
  }

  async follow(): Promise<void> {
    for (const [name, run] of [...this.runs].reverse()) {
      if (this.plugins.isEnabled(name)) continue;
      this.runs.delete(name);
      await run.stop();
    }
    for (const plugin of this.plugins.catalogue.objects) {
      if (this.plugins.isEnabled(plugin.name) && !this.runs.has(plugin.name)) await this.start(plugin);
    }
  }

  async stop(): Promise<void> {
    for (const run of [...this.runs.values()].reverse()) await run.stop();
  }

  private async start(plugin: Plugin): Promise<void> {
    const run = new PluginRun(plugin.name, this.context);
    this.runs.set(plugin.name, run);
    try {
      await run.call('start', () => plugin.start(this.hostOf(run)));
    } catch (error) {
      run.fail(errorText(error));
    }
  }
}
