/**
 * The interface of a warrenctl command, and the context in which it runs.
 */
import type { Fields } from '../admin/admin-codec.ts';
import type { NodeRecord } from '../admin/reach/node-records.ts';
import type { AdminLink, LinkOptions } from './admin-link.ts';
import type { TableSink } from './formatters.ts';
import { type CliOptions, type FlagOwner, flagsIn } from './options.ts';

/** The environment of the process, injected: variables, files, standard input and output, connections. */
export interface CliWorld {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly hostName: string;
  /** True if both outputs go to a terminal that shows bold text. */
  readonly isTerminal: boolean;
  writeOut(text: string): void;
  writeErr(text: string): void;
  /** Returns true after a write to standard output has failed, as in `warrenctl log_tail_stream | head`. */
  isOutputClosed?(): boolean;
  /** @throws Error with a code such as ENOENT. */
  readFile(path: string): string;
  writeFile(path: string, content: string): void;
  /** Returns true for a regular file, which can be read twice. */
  isFile(path: string): boolean;
  /** For these two, `-` is standard input or output. A file appears only when it is complete. */
  readBytes(path: string): AsyncIterable<Buffer>;
  writeBytes(path: string, parts: AsyncIterable<Buffer>): Promise<void>;
  /** Returns whether a TCP connection to this port succeeds. The connection is closed immediately. */
  canConnect(host: string, port: number, patienceMs: number): Promise<boolean>;
  /** Returns everything from standard input. */
  readStdin(): Promise<string>;
  /** Returns the running nodes of this user on this machine. */
  localNodes(): readonly NodeRecord[];
  isProcessRunning(pid: number): boolean;
  openLink(options: LinkOptions): Promise<AdminLink>;
}

export interface CommandContext {
  readonly args: readonly string[];
  readonly options: CliOptions;
  readonly link: AdminLink;
  /** The name that the node reported. */
  readonly nodeName: string;
  readonly world: CliWorld;
  /** Prints text for people. Suppressed by -q and by output formats for programs. */
  say(text: string): void;
  print(text: string): void;
  readonly table: TableSink;
  readonly isJson: boolean;
}

/** The context of a command that runs without a node. `nodeName` is the name that the node probably has. */
export type OfflineContext = Omit<CommandContext, 'link' | 'table'>;

export interface CliCommand extends FlagOwner {
  readonly group: string;
  /** The arguments after the command's name, for the usage line. */
  readonly usage: string;
  readonly summary: string;
  /** Text for `help NAME`, after the summary. */
  readonly details?: string;
  readonly argsMin: number;
  readonly argsMax: number;
  /** Returns the state that the broker must have: running (the default), stopped, or any ('nothing'). */
  needs?(options: CliOptions): 'running' | 'stopped' | 'nothing';
  /** Returns the text that is printed before the command does anything. */
  banner(args: readonly string[], options: CliOptions, nodeName: string): string | null;
  /** Checks everything that does not need the node. @throws CommandFailure, UsageMistake */
  check(args: readonly string[], options: CliOptions, world: CliWorld): void;
  run(context: CommandContext): Promise<unknown>;
  /** Runs instead of `run` with `--offline`, or if the node of this machine is down. */
  runOffline?(context: OfflineContext): Promise<void>;
  /** True if `runOffline` always runs. No connection to a node is opened. */
  readonly isLocal?: true;
}

export interface Declaration extends Partial<Omit<CliCommand, 'argsMin' | 'argsMax'>> {
  readonly name: string;
  readonly group: string;
  readonly summary: string;
  /** The number of arguments, or its range. */
  readonly args?: number | readonly [min: number, max: number];
  run(context: CommandContext): Promise<unknown>;
}

/** Creates a command. By default, it has no arguments or banner. It accepts the options of `usage` and of `flags`. */
export function command({ args = 0, usage = '', flags = [], ...rest }: Declaration): CliCommand {
  const [argsMin, argsMax] = typeof args === 'number' ? [args, args] : args;
  const defaults = { banner: () => null, check: () => {} };
  return { ...defaults, ...rest, usage, flags: [...flagsIn(usage), ...flags], argsMin, argsMax };
}

/** Returns a function like `command`, for commands that have these fields in common. */
export function commandWith(common: Pick<Declaration, 'group' | 'needs'>) {
  return (declaration: Omit<Declaration, 'group'> & { readonly group?: string }): CliCommand =>
    command({ ...common, ...declaration });
}

/** Creates a command that needs no node. */
export function localCommand(
  declaration: Omit<Declaration, 'run'> & { run(context: OfflineContext): Promise<void> },
): CliCommand {
  return command({ ...declaration, isLocal: true, runOffline: declaration.run });
}

export type { Fields };
