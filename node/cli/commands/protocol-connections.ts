/**
 * Makes the command that lists the connections of a protocol plugin. It selects rows of the list of all connections, and
 * has the columns of RabbitMQ 3.13.
 */
import { messagesOf, textsOf } from '../../admin/admin-codec.ts';
import type { Cell } from '../../admin/table.ts';
import { type CliCommand, type CommandContext, command } from '../command.ts';
import { type CliOptions, UsageMistake } from '../options.ts';
import { cellsOf } from './list.ts';

export interface ColumnSet {
  /** Columns of `list_connections`. */
  readonly common: readonly string[];
  /** Other names for columns of `list_connections`. */
  readonly renamed: Readonly<Record<string, string>>;
  /** Keys of the column `protocol_details`. Those that name Erlang processes are always empty. */
  readonly details: readonly string[];
  /** Columns that are shown only if the user names them. Even `--verbose` omits them. */
  readonly onRequest: readonly string[];
  readonly usual: readonly string[];
}

export const SOCKET_COLUMNS = [
  ...['protocol', 'host', 'port', 'peer_host', 'peer_port'],
  ...['ssl', 'ssl_cipher', 'ssl_hash', 'ssl_key_exchange', 'ssl_protocol'],
];
export const RENAMED_COLUMNS = { conn_name: 'name', connection_state: 'state' };

/** @param protocols beginnings of the column `protocol` */
export function connectionsCommand(name: string, protocols: readonly string[], set: ColumnSet): CliCommand {
  return command({
    name,
    group: 'Monitoring, observability and health checks',
    usage: '[--verbose] [--no-table-headers] [<column> ...]',
    summary: `Lists ${protocols.join(' and ')} connections of all nodes`,
    args: [0, Infinity],
    banner: () => `Listing ${protocols[0]} connections ...`,
    check: (args, options) => void columnsOf(set, args, options),
    run: (context) => list(protocols, set, context),
  });
}

/** @throws UsageMistake */
function columnsOf(set: ColumnSet, args: readonly string[], options: CliOptions): readonly string[] {
  const verbose = [...set.common, ...Object.keys(set.renamed), ...set.details].sort();
  const columns = namedColumns([...verbose, ...set.onRequest], args);
  if (options.own['verbose'] === true) return verbose;
  return columns.length > 0 ? columns : set.usual;
}

/** Returns the columns in the arguments of a command. @throws UsageMistake */
export function namedColumns(known: readonly string[], args: readonly string[]): readonly string[] {
  const columns = args.flatMap((word) => word.split(',')).filter((word) => word !== '');
  const unknown = columns.filter((column) => !known.includes(column));
  if (unknown.length > 0) {
    const expected = `${known.slice(0, -1).join(', ')} or ${known.at(-1)}`;
    throw new UsageMistake(`Info key(s) ${unknown.join(',')} are not supported; expected ${expected}`);
  }
  return columns;
}

async function list(protocols: readonly string[], set: ColumnSet, context: CommandContext): Promise<void> {
  const { args, options } = context;
  const { details, renamed } = set;
  const shown = columnsOf(set, args, options);
  const sources = shown.map((column) => (details.includes(column) ? 'protocol_details' : (renamed[column] ?? column)));
  const columns = [...new Set(['protocol', ...sources])];
  await printConnections(context, columns, shown, (cells) => {
    if (!protocols.some((protocol) => String(cells[0]).startsWith(protocol))) return [];
    return [shown.map((column, i) => cellOf(set, column, cells[columns.indexOf(sources[i]!)] ?? null))];
  });
}

/** Reads `columns` of all connections, and prints the rows that `rowsOf` makes of each, under the headers `shown`. */
export async function printConnections(
  { link, table, world }: CommandContext,
  columns: readonly string[],
  shown: readonly string[],
  rowsOf: (cells: readonly Cell[]) => Iterable<readonly Cell[]>,
): Promise<void> {
  const notes: string[] = [];
  table.begin(shown);
  for await (const page of link.stream('ListConnections', { columns })) {
    for (const cells of messagesOf(page, 'rows').map(cellsOf)) for (const row of rowsOf(cells)) table.row(row);
    notes.push(...textsOf(page, 'notes'));
  }
  table.end();
  for (const note of notes) world.writeErr(`Warning: ${note}\n`);
}

function cellOf({ details }: ColumnSet, column: string, source: Cell): Cell {
  return details.includes(column) ? (Reflect.get(Object(source), column) ?? null) : source;
}
