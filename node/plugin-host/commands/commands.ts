/**
 * `warrenctl plugins`, which is also installed as `rabbitmq-plugins`. It asks the running node, or works on the plugins
 * file if the node is down or `--offline` is given. Output and exit codes are those of rabbitmq-plugins 3.13.
 */

import { delimiter } from 'node:path';
import type { PluginAction } from '../../admin/plugin-operations.ts';
import { PLUGIN_ACTIONS } from '../../admin/service/plugin-methods.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { type CliCommand, command, type OfflineContext } from '../../cli/command.ts';
import { printResult } from '../../cli/commands/command-parts.ts';
import { CommandFailure, ExitCode } from '../../cli/exit-code.ts';
import { type CliOptions, UsageMistake } from '../../cli/options.ts';
import { nodeSettings } from '../../config/settings/node.ts';
import type { Catalogue } from '../catalogue.ts';
import { Installed } from '../installed.ts';
import { PluginsFile } from '../plugins-file.ts';
import { checkEnabled, listPlugins } from './list-plugins.ts';
import { fileTarget, nodeTarget, type PluginState, type PluginTarget } from './plugin-target.ts';

const VERBS = ['list', 'is_enabled', 'directories', 'autocomplete', ...PLUGIN_ACTIONS];

export function pluginsCommand(catalogue: Catalogue): CliCommand {
  return command({
    name: 'plugins',
    group: 'Plugins',
    usage:
      '(list [<pattern>] [-E] [-e] [-m] [-v] | enable|disable <plugin>...|--all | set [<plugin>...] | is_enabled <plugin>... | directories) [--offline | --online]',
    summary: 'Lists, enables and disables plugins, as rabbitmq-plugins does',
    args: [1, Number.POSITIVE_INFINITY],
    flags: ['--verbose', '--minimal', '--enabled', '--implicitly-enabled', '--if-empty'],
    needs: () => 'nothing',
    check,
    run: (context) => runOn(context, nodeTarget(catalogue, context.link)),
    runOffline: (context) => runOffline(catalogue, context),
  });
}

function check([verb = '', ...names]: readonly string[], { own }: CliOptions): void {
  if (!VERBS.includes(verb)) throw new UsageMistake(`${verb}: expected one of ${VERBS.join(', ')}`);
  if (own['online'] === true && own['offline'] === true) throw new UsageMistake('Cannot set both online and offline');
  if (own['all'] === true) {
    if (verb !== 'enable' && verb !== 'disable') throw new UsageMistake('--all is for enable and disable only');
    if (names.length > 0) throw new UsageMistake('Cannot set both --all and a list of plugins');
  } else if (names.length === 0 && !['list', 'set', 'directories', 'autocomplete'].includes(verb))
    throw new UsageMistake('not enough arguments.');
  if (verb === 'list' && names.length > 1) throw new UsageMistake('too many arguments.');
}

async function runOffline(catalogue: Catalogue, context: OfflineContext): Promise<void> {
  const { args, options, world, nodeName } = context;
  // Health checks use is_enabled, so it must fail for a node that is down.
  if (args[0] === 'is_enabled' && options.own['offline'] !== true) {
    throw new UsageMistake(`node ${nodeName} can't be reached; --offline reads its plugins file`);
  }
  try {
    const installed = new Installed(world.environment['RABBITMQ_PLUGINS_DIR'] || nodeSettings.pluginsDir.default);
    const file = new PluginsFile(world.environment, options.dataDir, catalogue.defaults());
    await runOn(context, fileTarget(catalogue, installed, file));
  } catch (error) {
    throw error instanceof AdminRefusal ? new CommandFailure(ExitCode.configuration, error.message) : error;
  }
}

async function runOn(context: OfflineContext, target: PluginTarget): Promise<void> {
  const [verb, ...names] = context.args;
  const action = PLUGIN_ACTIONS.find((known) => known === verb);
  if (action !== undefined) return change(context, target, action, names);
  if (verb === 'autocomplete') {
    const verbs = VERBS.filter((known) => known.startsWith(names[0] ?? '')).sort();
    return printResult(context, verbs, verbs);
  }
  if (verb === 'directories') return printDirectories(context, target);
  return verb === 'list' ? listPlugins(context, target, names[0]) : checkEnabled(context, target, names);
}

async function printDirectories(context: OfflineContext, target: PluginTarget): Promise<void> {
  const { file, directories } = await target.state();
  const path = directories.join(delimiter);
  context.say(`Listing plugin directories used by node ${context.nodeName}`);
  const lines = [
    `Plugin archives directory: ${path || '(none)'}`,
    'Plugin expansion directory: (none)',
    `Enabled plugins file: ${file || '(none)'}`,
  ];
  printResult(context, lines, {
    plugins_dir: path || null,
    plugins_expand_dir: null,
    enabled_plugins_file: file || null,
  });
}

async function change(
  { options, world, nodeName, say, print, isJson }: OfflineContext,
  target: PluginTarget,
  action: PluginAction,
  given: readonly string[],
): Promise<void> {
  const before = await target.state();
  const all = action === 'disable' ? before.configured : [...before.catalogue.available.keys()];
  const names = options.own['all'] === true ? all : given;
  say([`${action === 'disable' ? 'Disabling' : 'Enabling'} plugins on node ${nodeName}:`, ...names].join('\n'));
  const unknown = action === 'disable' ? [] : names.filter((name) => !before.catalogue.isKnown(name));
  if (unknown.length > 0) {
    const code = action === 'set' ? ExitCode.data : ExitCode.software;
    throw new CommandFailure(code, `The following plugins were not found: ${unknown.join(', ')}`);
  }
  await target.change(action, names);
  for (const warning of before.catalogue.warnings(names)) world.writeErr(`Warning: ${warning}\n`);
  const after = await target.state();
  const namesOf = ({ enabled, failures }: PluginState) => [...enabled, ...failures.keys()].sort();
  const result: ChangeResult = {
    mode: after.isRunning ? 'online' : 'offline',
    set: namesOf(after),
    enabled: after.enabled.filter((name) => !before.enabled.includes(name)),
    disabled: namesOf(before).filter((name) => !namesOf(after).includes(name)),
  };
  print(`${isJson ? resultJson(result) : resultLines(result, action, nodeName).join('\n')}\n`);
}

interface ChangeResult {
  readonly mode: 'online' | 'offline';
  /** All plugins that are enabled after the change. */
  readonly set: readonly string[];
  readonly enabled: readonly string[];
  readonly disabled: readonly string[];
}

function resultJson(result: ChangeResult): string {
  const online = result.mode === 'online' ? { started: result.enabled, stopped: result.disabled } : {};
  return JSON.stringify([result.set, { ...result, ...online }]);
}

function resultLines(
  { mode, set, enabled, disabled }: ChangeResult,
  action: PluginAction,
  nodeName: string,
): readonly string[] {
  const section = (what: string, names: readonly string[]): readonly string[] =>
    names.length === 0 ? [] : [`The following plugins have been ${what}:`, ...names.map((name) => `  ${name}`)];
  const lines = [
    ...(set.length === 0 ? ['All plugins have been disabled.'] : section('configured', set)),
    `Applying plugin configuration to ${nodeName}...`,
  ];
  if (enabled.length + disabled.length === 0) return [...lines, 'Plugin configuration unchanged.'];
  if (action !== 'set') lines.push(...section('enabled', enabled), ...section('disabled', disabled), '');
  if (mode === 'offline') {
    return [...lines, `set ${set.length} plugins.`, 'Offline change; changes will take effect at broker restart.'];
  }
  const counts = [];
  if (disabled.length > 0) counts.push(`stopped ${disabled.length} plugins`);
  if (enabled.length > 0) counts.push(`started ${enabled.length} plugins`);
  return [...lines, `${counts.join(' and ')}.`];
}
