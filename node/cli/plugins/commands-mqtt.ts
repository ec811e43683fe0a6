/**
 * The lists of MQTT connections. They select rows of the list of all connections, and have the columns of RabbitMQ 3.13.
 */
import { messagesOf, textsOf } from '../../admin/admin-codec.ts';
import type { Cell } from '../../admin/operations.ts';
import { type CliCommand, type CommandContext, command } from '../command.ts';
import { cellsOf } from '../commands/list.ts';
import { type CliOptions, UsageMistake } from '../options.ts';

/** Columns of `list_connections`. */
const COMMON = [
  ...['pid', 'protocol', 'user', 'vhost', 'host', 'port', 'peer_host', 'peer_port'],
  ...['recv_cnt', 'recv_oct', 'send_cnt', 'send_oct', 'send_pend'],
  ...['ssl', 'ssl_cipher', 'ssl_hash', 'ssl_key_exchange', 'ssl_protocol'],
];
const RENAMED: Readonly<Record<string, string>> = { conn_name: 'name', connection_state: 'state' };
/** Keys of the column `protocol_details`. `retainer_pid` is an Erlang process, so it is always empty. */
const DETAILS = [
  ...['client_id', 'clean_sess', 'will_msg', 'exchange', 'prefetch', 'user_property', 'ssl_login_name'],
  ...['messages_unacknowledged', 'messages_unconfirmed', 'retainer_pid'],
];
const ALL = [...COMMON, ...Object.keys(RENAMED), ...DETAILS].sort();

export const mqttCommands = [
  listCommand('list_mqtt_connections', 'MQTT'),
  listCommand('list_web_mqtt_connections', 'Web MQTT'),
];

function listCommand(name: string, protocol: string): CliCommand {
  return command({
    name,
    group: 'Monitoring, observability and health checks',
    usage: '[--verbose] [--no-table-headers] [<column> ...]',
    summary: `Lists ${protocol} connections of all nodes`,
    args: [0, Infinity],
    ownOptions: ['verbose'],
    banner: () => `Listing ${protocol} connections ...`,
    check: (args, options) => void columnsOf(args, options),
    run: (context) => list(protocol, context),
  });
}

/** @throws UsageMistake */
function columnsOf(args: readonly string[], options: CliOptions): readonly string[] {
  const columns = args.flatMap((word) => word.split(',')).filter((word) => word !== '');
  const unknown = columns.filter((column) => !ALL.includes(column) && column !== 'subscriptions');
  if (unknown.length > 0) {
    throw new UsageMistake(
      `Info key(s) ${unknown.join(',')} are not supported; expected ${ALL.join(', ')} or subscriptions`,
    );
  }
  if (options.own['verbose'] === true) return ALL;
  return columns.length > 0 ? columns : ['client_id', 'conn_name'];
}

async function list(protocol: string, { args, options, link, table, world }: CommandContext): Promise<void> {
  const shown = columnsOf(args, options);
  const sources = shown.map((column) => (DETAILS.includes(column) ? 'protocol_details' : (RENAMED[column] ?? column)));
  const columns = [...new Set(['protocol', ...sources])];
  const notes: string[] = [];
  table.begin(shown);
  for await (const page of link.stream('ListConnections', { columns })) {
    for (const cells of messagesOf(page, 'rows').map(cellsOf)) {
      if (!String(cells[0]).startsWith(protocol)) continue;
      table.row(shown.map((column, i) => cellOf(column, cells[columns.indexOf(sources[i]!)] ?? null)));
    }
    notes.push(...textsOf(page, 'notes'));
  }
  table.end();
  for (const note of notes) world.writeErr(`Warning: ${note}\n`);
}

function cellOf(column: string, source: Cell): Cell {
  return DETAILS.includes(column) ? (Reflect.get(Object(source), column) ?? null) : source;
}
