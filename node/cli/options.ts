/**
 * The command line of warrenctl, with rabbitmqctl's options, which may be before or after the command's name.
 * In: words. Out: command, arguments, options, and the list of given options, or a UsageMistake.
 */
import { textOrNull } from '../../proto/base/json.ts';
import { Command, CommanderError, Option } from './commander.ts';
import { type FormatterName, formatterNames } from './formatters.ts';
import { withLongFlags } from './short-flags.ts';

export interface CliOptions {
  readonly node: string | null;
  readonly address: string | null;
  readonly cookieFile: string | null;
  readonly cookie: string | null;
  readonly dataDir: string;
  readonly isDataDirGiven: boolean;
  readonly vhost: string;
  readonly isQuiet: boolean;
  /** Suppresses banners and table headers. */
  readonly isSilent: boolean;
  readonly timeoutSeconds: number;
  /** Null if not given, because some commands have their own default. */
  readonly formatter: FormatterName | null;
  readonly hasTableHeaders: boolean;
  readonly isHelp: boolean;
  readonly isVersion: boolean;
  /** Options that only some commands have. */
  readonly own: Readonly<Record<string, string | true>>;
}

export interface ParsedLine {
  readonly command: string | null;
  readonly args: readonly string[];
  readonly options: CliOptions;
}

export class UsageMistake extends Error {
  constructor(text: string) {
    super(text);
    this.name = 'UsageMistake';
  }
}

/** The separator that joins the values of a repeated option. */
export const VALUE_SEPARATOR = '\n';

/** Options that only some commands have. Each entry is the flag (with its value, if any) and the option's name. */
const ownOptions: readonly (readonly [flags: string, name: string])[] = [
  ['--online', 'online'],
  ['--offline', 'offline'],
  ['-a, --all', 'all'],
  ['-d, --duration <seconds>', 'duration'],
  ['-P, --pid <pid>', 'pid'],
  ['-v, --verbose', 'verbose'],
  ['-m, --minimal', 'minimal'],
  ['-E, --enabled', 'enabled'],
  ['--implicitly-enabled', 'implicitlyEnabled'],
  ['--local', 'local'],
  ['--by-source', 'bySource'],
  ['--global', 'global'],
  ['--user <username>', 'user'],
  ['-e, --if-empty', 'ifEmpty'],
  ['-u, --if-unused', 'ifUnused'],
  ['--pre-hashed-password', 'preHashedPassword'],
  ['--description <text>', 'description'],
  ['--tags <tags>', 'tags'],
  ['--default-queue-type <type>', 'defaultQueueType'],
  ['--format <format>', 'format'],
  ['--priority <priority>', 'priority'],
  ['--apply-to <apply-to>', 'applyTo'],
  ['--vhost-pattern <pattern>', 'vhostPattern'],
  ['--queue-pattern <pattern>', 'queuePattern'],
  ['--errors-only', 'errorsOnly'],
  ['--skip-if-unchanged', 'skipIfUnchanged'],
  ['--skip-unsupported', 'skipUnsupported'],
  ['--dry-run', 'dryRun'],
  ['--used', 'used'],
  ['--idempotent', 'idempotent'],
  ['--within <period>', 'within'],
  ['--unit <unit>', 'unit'],
  ['--ids <ids>', 'ids'],
  ['--exchange <exchange>', 'exchange'],
  ['--routing-key <key>', 'routingKey'],
  ['--body <text>', 'body'],
  ['--count <count>', 'count'],
  ['-N, --number <count>', 'number'],
  ['--offset <count>', 'offset'],
  ['--truncate <bytes>', 'truncate'],
  ['--rate <count>', 'rate'],
  ['--to-queue <queue>', 'toQueue'],
  ['--to-exchange <exchange>', 'toExchange'],
  ['--to-routing-key <key>', 'toRoutingKey'],
  ['--to-origin', 'toOrigin'],
  ['--address-family <family>', 'addressFamily'],
  ['--listener-address <ip>', 'listenerAddress'],
  ['--object-type <type>', 'objectType'],
  ['--pattern <pattern>', 'pattern'],
  ['--queue-timeout <timeout>', 'queueTimeout'],
  ['--limit <count>', 'limit'],
  ['--per-connection-delay <ms>', 'perConnectionDelay'],
  ['--membership <membership>', 'membership'],
  ['--experimental', 'experimental'],
  ['--wait', 'wait'],
  ['--skip-wait', 'skipWait'],
  ['--json <key>', 'json'],
  ['--pem <key>', 'pem'],
  ['--pem-file <file>', 'pemFile'],
  ['--list-commands', 'listCommands'],
  ['--disc', 'disc'],
  ['--ram', 'ram'],
  ['--service-account <directory>', 'serviceAccount'],
  ['--queue <queue>', 'queue'],
];

/** Commands whose time limit is not 60 s by default, as in RabbitMQ. */
const DEFAULT_TIMEOUTS = new Map([
  ['await_startup', '300'],
  ['await_online_quorum_plus_one', '120'],
  ['await_online_synchronized_mirror', '120'],
  ['close_all_connections', 'infinity'],
  ['close_all_user_connections', 'infinity'],
  ['consume_event_stream', 'infinity'],
]);

/** Returns the flag that the user types, for example `--if-empty` for `ifEmpty`. */
export function flagOfOwnOption(name: string): string {
  return `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

function newProgram(): Command {
  const program = new Command('warrenctl')
    .argument('[words...]')
    .helpOption(false)
    .allowExcessArguments(true)
    .exitOverride()
    .configureOutput({ writeErr: () => {}, writeOut: () => {} })
    .addOption(new Option('-n, --node <node>'))
    .addOption(new Option('--address <address>'))
    .addOption(new Option('--cookie-file <file>'))
    .addOption(new Option('--erlang-cookie <cookie>'))
    .addOption(new Option('--data-dir <dir>'))
    .addOption(new Option('-p, --vhost <vhost>').default('/'))
    .addOption(new Option('-q, --quiet'))
    .addOption(new Option('-s, --silent'))
    .addOption(new Option('-l, --longnames'))
    .addOption(new Option('--script-name <name>'))
    .addOption(new Option('-t, --timeout <seconds>'))
    .addOption(new Option('--formatter <name>'))
    .addOption(new Option('--table-headers'))
    .addOption(new Option('--no-table-headers'))
    .addOption(new Option('-h, --help'))
    .addOption(new Option('--version'));
  for (const [flags] of ownOptions) program.addOption(new Option(flags));
  program.addOption(new Option('--header <name=value>').argParser(joined));
  return program;
}

function joined(value: string, former: unknown): string {
  return typeof former === 'string' ? `${former}${VALUE_SEPARATOR}${value}` : value;
}

/** Returns the first word that is neither an option nor its value, or ''. The options may be invalid. */
export function commandNameOf(words: readonly string[]): string {
  const withValue = newProgram().options.flatMap(({ required, short, long }) => (required ? [short, long] : []));
  return words.find((word, index) => !word.startsWith('-') && !withValue.includes(words[index - 1] ?? '')) ?? '';
}

/** @throws UsageMistake */
export function parseLine(words: readonly string[]): ParsedLine {
  const program = newProgram();
  try {
    program.parse([...withLongFlags(commandNameOf(words), words)], { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    throw new UsageMistake(textOf(error));
  }
  const given = program.opts<Record<string, unknown>>();
  const [command, ...args] = program.args;
  given['timeout'] ??= DEFAULT_TIMEOUTS.get(command ?? '') ?? '60';
  return { command: command ?? null, args, options: optionsOf(given) };
}

function textOf(error: CommanderError): string {
  const unknown = /unknown option '(.+?)'/.exec(error.message);
  if (unknown !== null) return `Invalid options for this command:\n${unknown[1]} : `;
  return error.message.replace(/^error: /, '');
}

function optionsOf(given: Readonly<Record<string, unknown>>): CliOptions {
  const own: Record<string, string | true> = {};
  for (const name of [...ownOptions.map(([, option]) => option), 'header']) {
    const value = given[name];
    if (typeof value === 'string' || value === true) own[name] = value;
  }
  const isSilent = given['silent'] === true;
  return {
    node: textOrNull(given['node']),
    address: textOrNull(given['address']),
    cookieFile: textOrNull(given['cookieFile']),
    cookie: textOrNull(given['erlangCookie']),
    dataDir: textOrNull(given['dataDir']) ?? './data',
    isDataDirGiven: given['dataDir'] !== undefined,
    vhost: textOrNull(given['vhost']) ?? '/',
    isQuiet: given['quiet'] === true || isSilent,
    isSilent,
    timeoutSeconds: timeoutOf(given['timeout']),
    formatter: formatterOf(given['formatter']),
    hasTableHeaders: given['tableHeaders'] !== false && !isSilent,
    isHelp: given['help'] === true,
    isVersion: given['version'] === true,
    own,
  };
}

function timeoutOf(value: unknown): number {
  const seconds = value === 'infinity' || value === '-1' ? 86_400 : Number(value);
  if (Number.isFinite(seconds) && seconds > 0 && seconds <= 86_400) return seconds;
  throw new UsageMistake(`timeout ${String(value)}: expected seconds from 1 to 86400, or infinity`);
}

function formatterOf(value: unknown): FormatterName | null {
  if (value === undefined) return null;
  const name = formatterNames.find((candidate) => candidate === value);
  if (name === undefined) {
    throw new UsageMistake(`Invalid formatter ${String(value)}, expected one of ${formatterNames.join(', ')}`);
  }
  return name;
}
