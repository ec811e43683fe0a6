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
  /** The authority of `warren.admin_tls.port`, or null to connect without TLS. */
  readonly caFile: string | null;
  readonly dataDir: string;
  readonly isDataDirGiven: boolean;
  readonly vhost: string;
  readonly isVhostGiven: boolean;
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

const HEADER_FLAG = '--header <name=value>';

/** Options that all commands have. */
const COMMON_FLAGS: readonly string[] = [
  '-n, --node <node>',
  '--address <address>',
  '--cookie-file <file>',
  '--erlang-cookie <cookie>',
  '--cacertfile <file>',
  '--data-dir <dir>',
  '-p, --vhost <vhost>',
  '-q, --quiet',
  '-s, --silent',
  '-l, --longnames',
  '--script-name <name>',
  '-t, --timeout <seconds>',
  '--formatter <name>',
  '--table-headers',
  '--no-table-headers',
  '-h, --help',
  '--version',
];

/** Options that only some commands have. Their keys in `CliOptions.own` are the long flags in camel case. */
const OWN_FLAGS: readonly string[] = [
  '--online',
  '--offline',
  '-a, --all',
  '-d, --duration <seconds>',
  '-P, --pid <pid>',
  '-v, --verbose',
  '-m, --minimal',
  '-E, --enabled',
  '--implicitly-enabled',
  '--local',
  '--by-source',
  '--global',
  '--user <username>',
  '-e, --if-empty',
  '-u, --if-unused',
  '--pre-hashed-password',
  '--description <text>',
  '--tags <tags>',
  '--default-queue-type <type>',
  '--format <format>',
  '--priority <priority>',
  '--apply-to <apply-to>',
  '--vhost-pattern <pattern>',
  '--queue-pattern <pattern>',
  '--errors-only',
  '--skip-if-unchanged',
  '--skip-unsupported',
  '--dry-run',
  '--used',
  '--idempotent',
  '--within <period>',
  '--unit <unit>',
  '--ids <ids>',
  '--exchange <exchange>',
  '--routing-key <key>',
  '--body <text>',
  '--count <count>',
  '-N, --number <count>',
  '--offset <count>',
  '--truncate <bytes>',
  '--rate <count>',
  '--to-queue <queue>',
  '--to-exchange <exchange>',
  '--to-routing-key <key>',
  '--to-origin',
  '--address-family <family>',
  '--listener-address <ip>',
  '--object-type <type>',
  '--pattern <pattern>',
  '--queue-timeout <timeout>',
  '--limit <count>',
  '--per-connection-delay <ms>',
  '--membership <membership>',
  '--experimental',
  '--wait',
  '--skip-wait',
  '--json <key>',
  '--pem <key>',
  '--pem-file <file>',
  '--list-commands',
  '--disc',
  '--ram',
  '--service-account <directory>',
  '--queue <queue>',
  HEADER_FLAG,
];

/** Commands whose time limit is not 60 s by default, as in RabbitMQ. */
const DEFAULT_TIMEOUTS = new Map([
  ['await_startup', '300'],
  ['await_online_quorum_plus_one', '120'],
  ['await_online_synchronized_mirror', '120'],
  ['backup', 'infinity'],
  ['close_all_connections', 'infinity'],
  ['close_all_user_connections', 'infinity'],
  ['consume_event_stream', 'infinity'],
  ['rebalance', 'infinity'],
  ['restore', 'infinity'],
]);

/** Returns the flag that the user types, for example `--if-empty` for `ifEmpty`. */
export function flagOfOwnOption(name: string): string {
  return `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

/** Returns the keys in `CliOptions.own` of the options that a usage line names. */
export function ownOptionsIn(usage: string): readonly string[] {
  const flags = (usage.match(/--[a-z0-9-]+/g) ?? []).filter((flag) => !isCommonFlag(flag));
  return flags.map((flag) => new Option(flag).attributeName());
}

export function isCommonFlag(flag: string): boolean {
  return COMMON_FLAGS.some((common) => common.split(' ').includes(flag));
}

/** Returns the options for a command that has the additional `flags`. They replace own options of the same name. */
function ownOptionsOf(flags: readonly string[]): readonly Option[] {
  const options = [...OWN_FLAGS, ...flags].map((flag) =>
    flag === HEADER_FLAG ? new Option(flag).argParser(joined) : new Option(flag),
  );
  return [...new Map(options.map((option) => [option.long, option])).values()];
}

function newProgram(own: readonly Option[]): Command {
  const program = new Command('warrenctl')
    .argument('[words...]')
    .helpOption(false)
    .allowExcessArguments(true)
    .exitOverride()
    .configureOutput({ writeErr: () => {}, writeOut: () => {} });
  for (const option of [...COMMON_FLAGS.map((flag) => new Option(flag)), ...own]) program.addOption(option);
  return program;
}

function joined(value: string, former: unknown): string {
  return typeof former === 'string' ? `${former}${VALUE_SEPARATOR}${value}` : value;
}

/** Returns the first word that is neither an option nor its value, or ''. The options may be invalid. */
export function commandNameOf(words: readonly string[]): string {
  const withValue = newProgram(ownOptionsOf([])).options.flatMap(({ required, short, long }) =>
    required ? [short, long] : [],
  );
  return words.find((word, index) => !word.startsWith('-') && !withValue.includes(words[index - 1] ?? '')) ?? '';
}

/**
 * @param flags the additional options of the command. With null, only the common options are read and checked.
 * @throws UsageMistake
 */
export function parseLine(words: readonly string[], flags: readonly string[] | null = []): ParsedLine {
  const own = flags === null ? [] : ownOptionsOf(flags);
  const program = newProgram(own).allowUnknownOption(flags === null);
  try {
    program.parse([...withLongFlags(commandNameOf(words), words)], { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    throw new UsageMistake(textOf(error));
  }
  const given = program.opts<Record<string, unknown>>();
  const [command, ...args] = program.args;
  given['timeout'] ??= DEFAULT_TIMEOUTS.get(command ?? '') ?? '60';
  return { command: command ?? null, args, options: optionsOf(given, own) };
}

function textOf(error: CommanderError): string {
  const unknown = /unknown option '(.+?)'/.exec(error.message);
  if (unknown !== null) return `Invalid options for this command:\n${unknown[1]} : `;
  return error.message.replace(/^error: /, '');
}

function optionsOf(given: Readonly<Record<string, unknown>>, ownOptions: readonly Option[]): CliOptions {
  const own: Record<string, string | true> = {};
  for (const name of ownOptions.map((option) => option.attributeName())) {
    const value = given[name];
    if (typeof value === 'string' || value === true) own[name] = value;
  }
  const isSilent = given['silent'] === true;
  return {
    node: textOrNull(given['node']),
    address: textOrNull(given['address']),
    cookieFile: textOrNull(given['cookieFile']),
    cookie: textOrNull(given['erlangCookie']),
    caFile: textOrNull(given['cacertfile']),
    dataDir: textOrNull(given['dataDir']) ?? './data',
    isDataDirGiven: given['dataDir'] !== undefined,
    vhost: textOrNull(given['vhost']) ?? '/',
    isVhostGiven: textOrNull(given['vhost']) !== null,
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
