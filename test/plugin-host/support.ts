/** Plugins directories, and nodes that use them. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { TestContext } from 'node:test';
import { type StartNodeOptions, startNode } from '../../node/index.ts';
import { controlOf } from '../cli/support/real-node.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

/** Writes files by their relative paths, objects as JSON. Returns the directory. */
export function writeFiles(files: Readonly<Record<string, string | object>>, directory = temporaryFolder('plugins')) {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), typeof content === 'string' ? content : JSON.stringify(content));
  }
  return directory;
}

/** Returns the source of a plugin object. `members` replace the default ones. */
export function objectText(name: string, members = ''): string {
  return `{ name: '${name}', api: 1, start() {}, ${members} }`;
}

export function moduleText(name: string, members = ''): string {
  return `export default ${objectText(name, members)};`;
}

export async function startWithPlugins(context: TestContext, options: StartNodeOptions) {
  const dataDir = temporaryFolder('plugins-data');
  const node = await startNode({ dataDir, admin: true, ...options });
  context.after(() => node.stop());
  const control = controlOf(node.ports.admin, join(dataDir, '.erlang.cookie'));
  /** Returns `running`, `off` or the reason of the failure for each listed plugin of a third party. */
  const states = async (): Promise<Record<string, string>> => {
    const { plugins } = JSON.parse((await control('plugins list --formatter json')).out);
    const rows: readonly { name: string; running: boolean; failure?: string }[] = plugins;
    return Object.fromEntries(
      rows
        .filter(({ name }) => !/^(rabbitmq|warren|pgsql|influxdb)_/.test(name))
        .map(({ name, running, failure }) => [name, failure ?? (running ? 'running' : 'off')]),
    );
  };
  return { node, control, states };
}
