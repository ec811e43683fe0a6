/** warrenctl commands of MQTT. RabbitMQ does not have those for sessions and retained messages. */

import { type Fields, messagesOf, numberOf, textField, textsOf } from '../../admin/admin-codec.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { type CliCommand, command } from '../../cli/command.ts';
import { pass } from '../../cli/commands/health.ts';
import { printWhole } from '../../cli/commands/list.ts';
import {
  type ColumnSet,
  connectionsCommand,
  RENAMED_COLUMNS,
  SOCKET_COLUMNS,
} from '../../cli/commands/protocol-connections.ts';
import { printPreview } from '../../cli/declared-commands.ts';
import { CommandFailure, ExitCode } from '../../cli/exit-code.ts';
import { tableCell } from '../../cli/formatters.ts';
import { type CliOptions, UsageMistake } from '../../cli/options.ts';
import { CRITERIA, checkNarrowed, type Selection, selectionOf } from './operators/selection.ts';

const group = 'MQTT';
const SELECTION_USAGE =
  '[--vhost <vhost>] [--client-id <id>] [--search <text>] [--user <user>] [--state connected|offline] [--offline-for <duration>]';

const columns: ColumnSet = {
  common: [...SOCKET_COLUMNS, 'pid', 'user', 'vhost', 'recv_cnt', 'recv_oct', 'send_cnt', 'send_oct', 'send_pend'],
  renamed: RENAMED_COLUMNS,
  details: [
    ...['client_id', 'clean_sess', 'will_msg', 'exchange', 'prefetch', 'user_property', 'ssl_login_name'],
    ...['messages_unacknowledged', 'messages_unconfirmed', 'retainer_pid'],
  ],
  onRequest: ['subscriptions'],
  usual: ['client_id', 'conn_name'],
};

export const mqttCommands: readonly CliCommand[] = [
  connectionsCommand('list_mqtt_connections', ['MQTT'], columns),
  connectionsCommand('list_web_mqtt_connections', ['Web MQTT'], columns),
  command({
    name: 'list_mqtt_sessions',
    group,
    usage: SELECTION_USAGE,
    summary: 'Lists the sessions of MQTT clients, connected or not. A duration is a number with s, m, h or d',
    check: (_args, options) => checkSelection(options),
    banner: (_args, { vhost }) => `Listing MQTT sessions in vhost "${vhost}" ...`,
    run: (context) => printWhole(context, 'ListMqttSessions', selectionRequest(context.options)),
  }),
  command({
    name: 'delete_mqtt_sessions',
    group,
    usage: `${SELECTION_USAGE} [--dry-run]`,
    summary: 'Deletes the selected MQTT sessions with their queues, wills and subscriptions',
    check: (_args, options) => checkSelection(options, checkNarrowed),
    banner: (_args, { vhost, own }) =>
      own['dryRun'] === true ? null : `Deleting MQTT sessions in vhost "${vhost}" ...`,
    run: async (context) => {
      const { link, options, print, isJson, world } = context;
      const request = selectionRequest(options);
      if (options.own['dryRun'] === true)
        return printPreview(context, await link.call('PreviewDeleteMqttSessions', request));
      const reply = await link.call('DeleteMqttSessions', request);
      print(`${isJson ? JSON.stringify({ deleted: numberOf(reply, 'count') }) : textField(reply, 'summary')}\n`);
      for (const text of textsOf(reply, 'warnings')) world.writeErr(`Warning: ${tableCell(text)}\n`);
    },
  }),
  command({
    name: 'list_retained_messages',
    group,
    usage: '[<topic filter>]',
    summary: 'Lists the topics that have a retained MQTT message',
    args: [0, 1],
    banner: (_args, { vhost }) => `Listing retained messages in vhost "${vhost}" ...`,
    run: (context) =>
      printWhole(context, 'ListRetainedMessages', { vhost: context.options.vhost, filter: context.args[0] ?? '' }),
  }),
  command({
    name: 'clear_retained_messages',
    group,
    usage: '<topic filter>',
    summary: 'Deletes the retained MQTT messages that match a topic filter',
    args: 1,
    banner: ([filter], { vhost }) => `Deleting retained messages that match "${filter}" in vhost "${vhost}" ...`,
    run: async ({ link, args, options, print }) => {
      const reply = await link.call('ClearRetainedMessages', { vhost: options.vhost, filter: args[0] });
      print(`Deleted messages: ${numberOf(reply, 'count')}\n`);
    },
  }),
  command({
    name: 'decommission_mqtt_node',
    group: 'Deprecated',
    usage: '<node>',
    summary: 'Checks that the node is a member; MQTT has no separate list of nodes',
    args: 1,
    banner: (args) => `Removing node ${args[0]} from the list of MQTT nodes...`,
    run: async (context) => {
      const [node] = context.args;
      const members = messagesOf(await context.link.call('ClusterStatus', {}), 'members');
      if (!members.some(({ name }) => name === node)) {
        throw new CommandFailure(ExitCode.unavailable, `node ${node} is not a member of the cluster`);
      }
      pass(context, `MQTT has no separate list of nodes; forget_cluster_node removes ${node} completely`, {});
    },
  }),
];

function selectionRequest({ vhost, own }: CliOptions): Fields {
  return { vhost, ...Object.fromEntries(CRITERIA.flatMap((name) => (name in own ? [[name, own[name]]] : []))) };
}

/** @throws UsageMistake */
function checkSelection(options: CliOptions, check = (_selection: Selection): void => {}): void {
  try {
    check(selectionOf([options.vhost], selectionRequest(options)));
  } catch (error) {
    throw error instanceof AdminRefusal ? new UsageMistake(error.message) : error;
  }
}
