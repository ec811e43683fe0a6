/** The warrenctl commands of AMQP 1.0. Sessions and links have the columns of the HTTP API. */
import { type ListedSession, linkCount, sessionsOf } from '../../admin/tables/listed-sessions.ts';
import { count } from '../../base/words.ts';
import { type CliCommand, type CommandContext, command } from '../../cli/command.ts';
import {
  type ColumnSet,
  connectionsCommand,
  namedColumns,
  printConnections,
  RENAMED_COLUMNS,
  SOCKET_COLUMNS,
} from '../../cli/commands/protocol-connections.ts';

interface SessionList {
  readonly noun: 'sessions' | 'links';
  readonly usual: readonly string[];
  readonly others: readonly string[];
  rowsOf(session: ListedSession): readonly object[];
}

const connections: ColumnSet = {
  common: [
    ...SOCKET_COLUMNS,
    ...['pid', 'name', 'container_id', 'user', 'vhost', 'state', 'auth_mechanism', 'connected_at', 'client_properties'],
    ...['channels', 'channel_max', 'frame_max', 'timeout', 'recv_oct', 'recv_cnt', 'send_oct', 'send_cnt'],
    ...['peer_cert_subject', 'peer_cert_issuer', 'peer_cert_validity'],
  ],
  renamed: RENAMED_COLUMNS,
  details: [],
  onRequest: [],
  usual: ['pid', 'container_id', 'user', 'state'],
};

const sessions: SessionList = {
  noun: 'sessions',
  usual: ['container_id', 'channel_number', 'links', 'incoming_window', 'remote_incoming_window'],
  others: [
    ...['handle_max', 'next_incoming_id', 'next_outgoing_id', 'remote_outgoing_window'],
    ...['outgoing_unsettled_deliveries', 'window_closed_since'],
  ],
  rowsOf: (session) => [{ ...session, links: linkCount(session) + session.omitted_links }],
};

const links: SessionList = {
  noun: 'links',
  usual: ['container_id', 'link_name', 'direction', 'address', 'credit'],
  others: [
    ...['channel_number', 'handle', 'delivery_count', 'max_message_size', 'snd_settle_mode', 'unconfirmed_messages'],
    ...['queue_name', 'send_settled', 'no_credit_since'],
  ],
  rowsOf: ({ channel_number, incoming_links, outgoing_links }) => [
    ...incoming_links.map((link) => ({ ...link, channel_number, direction: 'incoming', address: link.target_address })),
    ...outgoing_links.map((link) => ({ ...link, channel_number, direction: 'outgoing', address: link.source_address })),
  ],
};

export const amqp10Commands = [
  connectionsCommand('list_amqp10_connections', ['AMQP 1-0', 'Web AMQP 1-0'], connections),
  listCommand(sessions),
  listCommand(links),
];

function listCommand(list: SessionList): CliCommand {
  const known = ['conn_name', 'user', 'vhost', ...list.usual, ...list.others].sort();
  return command({
    name: `list_amqp10_${list.noun}`,
    group: 'Monitoring, observability and health checks',
    usage: '[--verbose] [--no-table-headers] [<column> ...]',
    summary: `Lists the AMQP 1.0 ${list.noun} of all nodes`,
    args: [0, Infinity],
    banner: () => `Listing AMQP 1.0 ${list.noun} ...`,
    check: (args) => void namedColumns(known, args),
    run: (context) => {
      const named = context.options.own['verbose'] === true ? known : namedColumns(known, context.args);
      return print(list, named.length > 0 ? named : list.usual, context);
    },
  });
}

async function print(list: SessionList, shown: readonly string[], context: CommandContext): Promise<void> {
  let omitted = 0;
  await printConnections(context, ['name', 'container_id', 'user', 'vhost', 'sessions'], shown, function* (cells) {
    const [conn_name, container_id, user, vhost, cell] = cells;
    for (const session of sessionsOf(cell) ?? []) {
      omitted += session.omitted_links;
      for (const own of list.rowsOf(session)) {
        const row = { conn_name, container_id, user, vhost, ...own };
        yield shown.map((column) => Reflect.get(row, column) ?? null);
      }
    }
  });
  if (list === links && omitted > 0) {
    context.world.writeErr(`Warning: the list omits ${count(omitted, 'link')} of connections with many links\n`);
  }
}
