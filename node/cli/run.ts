/**
 * Runs one warrenctl command: parses and checks the command line, finds address and cookie, connects, prints,
 * and converts every result into rabbitmqctl's exit codes. Files, output and transport are injected.
 */

import { APP_MUST_BE_STOPPED, APP_MUST_RUN } from '../base/admin-refusal.ts';
import { rabbitmqVersion, warrenVersion } from '../base/version.ts';
import { nearest } from '../config/did-you-mean.ts';
import { withoutSecrets } from '../config/process-title.ts';
import { LinkFault, NodeRefusal } from './admin-link.ts';
import { allCommands } from './all-commands.ts';
import type { CliCommand, CliWorld, CommandContext } from './command.ts';
import { askForCommands } from './declared-commands.ts';
import { CommandFailure, ExitCode } from './exit-code.ts';
import { bold, createTableSink, escapeHighControls, isForPeople } from './formatters.ts';
import {
  type CliOptions,
  commandNameOf,
  flagOfOwnOption,
  type ParsedLine,
  parseLine,
  UsageMistake,
} from './options.ts';
import { type ConnectedNode, connect, connectUnlessOffline } from './reach/connect.ts';
import { guessedName } from './reach/find-node.ts';
import { whyUnavailable } from './unavailable.ts';

const usageHead = 'warrenctl [--node <node>] [--address <host:port>] [--timeout <timeout>] [--quiet]';

/** Words that `runCli` handles itself. */
const OWN_WORDS: readonly string[] = ['help', 'version', 'start'];

/** The first word that bin/rabbitmq-streams passes. */
const STREAMS_SCRIPT = '--script-name=rabbitmq-streams';

/** Returns whether warrenctl knows the name without asking a node. */
export function isKnownName(name: string, commands: readonly CliCommand[]): boolean {
  return OWN_WORDS.includes(name) || commandOf(commands, name) !== null || whyUnavailable(name) !== null;
}

export async function runCli(given: readonly string[], world: CliWorld, commands = allCommands([])): Promise<ExitCode> {
  const words = given[0] === STREAMS_SCRIPT ? forStreams(given.slice(1), commands) : given;
  const first = commandNameOf(words, commands);
  const name = first === 'help' ? commandNameOf(words.slice(words.indexOf(first) + 1), commands) : first;
  if (name === '' || isKnownName(name, commands)) return runLine(words, world, commands);
  let added: readonly CliCommand[] = [];
  let fault: Error | null = null;
  try {
    added = await askForCommands(parseLine(words, commands, true).options, world);
  } catch (error) {
    if (error instanceof UsageMistake) return usageFailure(world, words, error.message, null);
    if (!(error instanceof LinkFault || error instanceof NodeRefusal || error instanceof CommandFailure)) throw error;
    fault = error;
  }
  const found = commandOf(added, name);
  if (found !== null) return runLine(words, world, [...commands, found]);
  const code = unknownCommand(world, [...commands, ...added], name);
  if (fault !== null) world.writeErr(`The node could not be asked for the commands of its plugins: ${fault.message}\n`);
  return code;
}

/** In rabbitmq-streams, `grow` and `shrink` apply to streams. */
function forStreams(words: readonly string[], commands: readonly CliCommand[]): readonly string[] {
  const name = commandNameOf(
    words.filter((word) => word !== 'help'),
    commands,
  );
  return name === 'grow' || name === 'shrink' ? words.with(words.indexOf(name), `${name}_streams`) : words;
}

async function runLine(words: readonly string[], world: CliWorld, commands: readonly CliCommand[]): Promise<ExitCode> {
  const first = commandNameOf(words, commands);
  const advice = whyUnavailable(first);
  if (advice !== null) {
    world.writeErr(`${advice}\n`);
    return ExitCode.unavailable;
  }
  let line: ParsedLine;
  try {
    line = parseLine(words, commands);
  } catch (error) {
    if (!(error instanceof UsageMistake)) throw error;
    return usageFailure(world, words, error.message, commandOf(commands, first));
  }
  const { command: name, args, options } = line;
  if (options.isVersion) {
    world.writeOut(`warrenctl ${warrenVersion} (RabbitMQ ${rabbitmqVersion})\n`);
    return ExitCode.ok;
  }
  if (name === null || name === 'help' || options.isHelp)
    return help(world, commands, name === 'help' ? args[0] : name);
  if (name === 'version') {
    world.writeOut(`${rabbitmqVersion}\n`);
    return ExitCode.ok;
  }
  if (name === 'start') {
    world.writeErr(`Error:\n${startHint(options)}\n`);
    return ExitCode.usage;
  }
  const command = commandOf(commands, name);
  if (command === null) return unknownCommand(world, commands, name);
  const mistake = mistakeOf(command, args, options);
  if (mistake !== null) return usageFailure(world, words, mistake, command);
  return execute(command, words, args, options, world);
}

async function execute(
  command: CliCommand,
  words: readonly string[],
  args: readonly string[],
  options: CliOptions,
  world: CliWorld,
): Promise<ExitCode> {
  const formatter = options.formatter ?? 'table';
  const isChatty = !options.isQuiet && isForPeople(formatter);
  const say = (text: string): void => {
    if (isChatty) world.writeOut(`${text}\n`);
  };
  let node: ConnectedNode | null = null;
  let isBannerDue = true;
  const showBanner = (nodeName: string): void => {
    const banner = isBannerDue ? command.banner(args, options, nodeName) : null;
    isBannerDue = false;
    if (banner !== null) say(banner);
  };
  try {
    command.check(args, options, world);
    const print = (text: string): void => world.writeOut(escapeHighControls(text));
    const common = { args, options, world, say, print, isJson: formatter === 'json' };
    const open = command.runOffline === undefined ? connect : connectUnlessOffline;
    node = command.isLocal === true ? null : await open(options, world);
    if (node === null) {
      await command.runOffline?.({ ...common, nodeName: guessedName(options, world) });
      return ExitCode.ok;
    }
    const { link, nodeName, appState } = node;
    const unmet = whyNotNow(command, appState, options);
    if (unmet !== null) return usageFailure(world, words, unmet, command, 'Error');
    showBanner(nodeName);
    const table = createTableSink({ formatter, hasHeaders: options.hasTableHeaders, write: print });
    const context: CommandContext = { ...common, link, nodeName, table };
    await command.run(context);
    return ExitCode.ok;
  } catch (error) {
    if (error instanceof LinkFault) showBanner(guessedName(options, world));
    if (error instanceof LinkFault && error.kind === 'unreachable' && options.own['idempotent'] === true)
      return ExitCode.ok;
    return failure(error, command, words, options, world);
  } finally {
    node?.link.close();
  }
}

/** Returns why the command can't run now, or null. @param state state of the broker; '' if it is running */
function whyNotNow(command: CliCommand, state: string, options: CliOptions): string | null {
  const need = command.needs?.(options) ?? 'running';
  if (need === 'running' && state === 'starting') {
    return `${APP_MUST_RUN} It is starting, and waits for other nodes: its log says for whom`;
  }
  if (need === 'running' && state !== '') return APP_MUST_RUN;
  return need === 'stopped' && state !== 'stopped' ? APP_MUST_BE_STOPPED : null;
}

function failure(
  error: unknown,
  command: CliCommand,
  words: readonly string[],
  options: CliOptions,
  world: CliWorld,
): ExitCode {
  if (error instanceof UsageMistake) return usageFailure(world, words, error.message, command);
  if (error instanceof NodeRefusal && error.kind === 'bad-columns') {
    return usageFailure(world, words, error.message, command);
  }
  if (error instanceof NodeRefusal && (error.kind === 'app-running' || error.kind === 'app-stopped')) {
    return usageFailure(world, words, error.message, command, 'Error');
  }
  if (error instanceof CommandFailure && error.exitCode === ExitCode.data && !error.isBare) {
    usageFailure(world, words, error.message, command);
    return ExitCode.data;
  }
  const { code, text, isBare } = judge(error, command, options);
  world.writeErr(isBare ? `${text}\n` : `Error:\n${text}\n`);
  return code;
}

interface Verdict {
  readonly code: ExitCode;
  readonly text: string;
  readonly isBare: boolean;
}

function judge(error: unknown, command: CliCommand, options: CliOptions): Verdict {
  if (error instanceof NodeRefusal) return judgeRefusal(error, command);
  if (error instanceof CommandFailure) return { code: error.exitCode, text: error.message, isBare: error.isBare };
  if (error instanceof LinkFault) return judgeFault(error, command, options);
  // a bug, or a file that can't be written
  const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return { code: ExitCode.software, text, isBare: false };
}

const isAboutOneUser = /_user_(limits|permissions|topic_permissions)$/;

/**
 * Returns the exit code of a refusal. rabbitmqctl uses different codes for the same reason, depending on the
 * command.
 */
function judgeRefusal({ kind, message }: NodeRefusal, command: CliCommand): Verdict {
  const verdict = (code: ExitCode, isBare = false): Verdict => ({ code, text: message, isBare });
  switch (kind) {
    case 'no-user':
      return verdict(isAboutOneUser.test(command.name) ? ExitCode.unavailable : ExitCode.noUser);
    case 'exists':
      return verdict(ExitCode.software);
    case 'no-vhost':
      return command.name.endsWith('_permissions') && !command.name.startsWith('list_')
        ? verdict(ExitCode.unavailable)
        : verdict(ExitCode.data, true);
    case 'no-queue':
      return verdict(command.name === 'delete_queue' ? ExitCode.usage : ExitCode.unavailable);
    case 'bad-definitions':
    case 'protected':
      return verdict(ExitCode.data);
    case 'bad-columns':
      return verdict(ExitCode.usage);
    default:
      return verdict(ExitCode.unavailable);
  }
}

function judgeFault({ kind, message }: LinkFault, command: CliCommand, options: CliOptions): Verdict {
  if (kind === 'timeout') return { code: ExitCode.temporary, text: message, isBare: false };
  if (kind === 'wrong-cookie') {
    const text = `${message}. Give the node's own with --cookie-file FILE or --data-dir DIR`;
    return { code: ExitCode.noPermission, text, isBare: false };
  }
  if (kind === 'failed') return { code: ExitCode.software, text: message, isBare: false };
  const hint =
    command.name === 'start_app'
      ? startHint(options)
      : `${message}. Is it running? Start it with: warren --data-dir DIR`;
  return { code: ExitCode.unavailable, text: hint, isBare: false };
}

function startHint(options: CliOptions): string {
  const dataDir = options.dataDir === './data' ? '' : ` --data-dir ${options.dataDir}`;
  return `a node's process is not started by warrenctl; type: warren${dataDir}`;
}

function commandOf(commands: readonly CliCommand[], name: string): CliCommand | null {
  return commands.find((command) => command.name === name) ?? null;
}

function mistakeOf(command: CliCommand, args: readonly string[], options: CliOptions): string | null {
  if (args.length < command.argsMin) return 'not enough arguments.';
  if (args.length > command.argsMax) return 'too many arguments.';
  const accepted = command.flags.map((flag) => flag.split(' ')[0]);
  const foreign = Object.keys(options.own).filter((name) => !accepted.includes(flagOfOwnOption(name)));
  if (foreign.length === 0) return null;
  const lines = foreign.map((name) => `${flagOfOwnOption(name)} : ${String(options.own[name])}`);
  return `Invalid options for this command:\n${lines.join('\n')}`;
}

function usageFailure(
  world: CliWorld,
  words: readonly string[],
  text: string,
  command: CliCommand | null,
  head = 'Error (argument validation)',
): ExitCode {
  const usage = command === null ? `${usageHead} <command> [<command options>]` : usageOf(command);
  world.writeErr(
    `${head}: ${text}\nArguments given:\n\t${withoutSecrets(words)}\n\n${bold('Usage', world.isTerminal)}\n\n${usage}\n`,
  );
  return ExitCode.usage;
}

function usageOf(command: CliCommand): string {
  return `${usageHead} ${command.name}${command.usage === '' ? '' : ` ${command.usage}`}`;
}

function unknownCommand(world: CliWorld, commands: readonly CliCommand[], name: string): ExitCode {
  const suggestion = nearest(
    name,
    commands.map((command) => command.name),
  );
  const hint = suggestion === null ? '' : `Did you mean '${suggestion}'? \n`;
  world.writeErr(`\nCommand '${name}' not found. \n${hint}\nUse 'warrenctl help' to see all commands\n`);
  return ExitCode.usage;
}

async function help(
  world: CliWorld,
  commands: readonly CliCommand[],
  name: string | null | undefined,
): Promise<ExitCode> {
  if (name !== null && name !== undefined) {
    const command = commandOf(commands, name);
    if (command === null) return unknownCommand(world, commands, name);
    const { columnHelp } = await import('./column-help.ts');
    world.writeOut(
      `\n${bold('Usage', world.isTerminal)}\n\n${usageOf(command)}\n\n${command.summary}\n${command.details ?? columnHelp(name)}`,
    );
    return ExitCode.ok;
  }
  const groups = [...new Set(commands.map((command) => command.group))];
  const sections = groups.map((group) => {
    const own = commands.filter((command) => command.group === group);
    const lines = own.map((command) => `   ${command.name.padEnd(29)} ${command.summary}`);
    return `${bold(group, world.isTerminal)}:\n\n${lines.join('\n')}\n`;
  });
  world.writeOut(
    `\n${bold('Usage', world.isTerminal)}\n\n${usageHead} <command> [<command options>]\n\nAvailable commands:\n\n${sections.join('\n')}\nUse 'warrenctl help <command>' to learn more about a specific command\n`,
  );
  return ExitCode.ok;
}
