/**
 * The command line of warrenctl, with rabbitmqctl's options, which may be before or after the command's name.
 * In: words. Out: command, arguments, options, and the list of given options, or a UsageMistake.
 */
import { textOrNull } from '../../proto/base/text/json.ts';
import { Command, CommanderError, Option } from './commander.ts';
import { type FormatterName, formatterNames } from './formatters.ts';
import { withLongFlags, withShortFlag } from './short-flags.ts';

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

/** A command, as far as the parser knows it. */
export interface FlagOwner {
  readonly name: string;
  /** Its own options, such as `--limit <count>`. Their keys in `CliOptions.own` are the flags in camel case. */
  readonly flags: readonly string[];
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

/** Ends a flag that can be repeated, as in `--header <name=value> ...`. */
const REPEATED = ' ...';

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

/** An option of `help`, which is not a declared command. */
const HELP_FLAG = '--list-commands';

/** A flag of a usage line, with its value if it has one: `--limit <count>`, `--pid|-P <pid>`, `--format text|json`. */
const FLAG_IN_USAGE = /(--(?!no-)[a-z0-9-]+)(?:\|-\w)?(?: "?(<[^>]*>|[a-z]+)( \.\.\.)?)?/g;

/** Commands whose time limit is not 60 s by default, as in RabbitMQ. */
const DEFAULT_TIMEOUTS = new Map([
  ['await_startup', '300'],
  ['await_online_quorum_plus_one', '120'],
  ['await_online_synchronized_mirror', '120'],
  ['backup', 'infinity'],
  ['close_all_connections', 'infinity'],
  ['close_all_user_connections', 'infinity'],
  ['consume_event_stream', 'infinity'],
  ['decommission', 'infinity'],
  ['delete_mqtt_sessions', 'infinity'],
  ['migrate', 'infinity'],
  ['purge_queue', 'infinity'],
  ['rebalance', 'infinity'],
  ['restore', 'infinity'],
  ['standby', 'infinity'],
  ['upgrade', '600'],
]);

/** Returns the flag that the user types, for example `--if-empty` for `ifEmpty`. */
export function flagOfOwnOption(name: string): string {
  return `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

/** Returns the own options that a usage line names. */
export function flagsIn(usage: string): readonly string[] {
  return [...usage.matchAll(FLAG_IN_USAGE)].flatMap(([, flag = '', value, repeated = '']) => {
    if (isCommonFlag(flag)) return [];
    return value === undefined ? flag : `${flag} ${/^<[\w=-]+>$/.test(value) ? value : '<value>'}${repeated}`;
  });
}

export function isCommonFlag(flag: string): boolean {
  return COMMON_FLAGS.some((common) => common.split(' ').includes(flag));
}

/** Returns the options of all commands. A later flag replaces an earlier one of the same name. */
function ownOptionsOf(commands: readonly FlagOwner[]): readonly Option[] {
  const flags = [HELP_FLAG, ...commands.flatMap((command) => command.flags)];
  return [...new Map(flags.map((flag) => [flag.split(' ')[0], flag])).values()].map((flag) => {
    const option = new Option(withShortFlag(flag.replace(REPEATED, '')));
    if (flag.endsWith(REPEATED)) return option.argParser(joined);
    return option.required ? option.argParser((value, former) => only(option, value, former)) : option;
  });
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

function only({ long }: Option, value: string, former: unknown): string {
  if (former === undefined || former === value) return value;
  throw new UsageMistake(`${long} takes only one value`);
}

/** Returns the first word that is neither an option nor its value, or ''. The options may be invalid. */
export function commandNameOf(words: readonly string[], commands: readonly FlagOwner[]): string {
  const flags = [...COMMON_FLAGS, ...commands.flatMap((command) => command.flags.map(withShortFlag))];
  const withValue = flags.flatMap((flag) => (flag.includes('<') ? flag.split(' <')[0]!.split(', ') : []));
  return words.find((word, index) => !word.startsWith('-') && !withValue.includes(words[index - 1] ?? '')) ?? '';
}

/**
 * @param isCommonOnly true to read and check only the options that all commands have
 * @throws UsageMistake
 */
export function parseLine(words: readonly string[], commands: readonly FlagOwner[], isCommonOnly = false): ParsedLine {
  const name = commandNameOf(words, commands);
  const own = isCommonOnly ? [] : ownOptionsOf([...commands, ...commands.filter((command) => command.name === name)]);
  const program = newProgram(own).allowUnknownOption(isCommonOnly);
  try {
    program.parse([...withLongFlags(name, words)], { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    throw new UsageMistake(mistakeText(error));
  }
  const given = program.opts<Record<string, unknown>>();
  const [command, ...args] = program.args;
  given['timeout'] ??= DEFAULT_TIMEOUTS.get(command ?? '') ?? '60';
  return { command: command ?? null, args, options: optionsOf(given, own) };
}

function mistakeText(error: CommanderError): string {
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

const UINT32_MAX = 0xffff_ffff;

/** Returns the value of an own option, or null without it. @throws UsageMistake */
export function integerOf({ own }: CliOptions, name: string, min: number): number | null {
  const text = own[name];
  if (typeof text !== 'string') return null;
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= UINT32_MAX) return Number(text);
  throw new UsageMistake(`${flagOfOwnOption(name)} ${text}: expected an integer from ${min} to ${UINT32_MAX}`);
}
