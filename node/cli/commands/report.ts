/** warrenctl commands for bug reports: `environment`, `log_tail` and `report`. They print no secrets. */

import { textsOf } from '../../admin/admin-codec.ts';
import { hideCredentials } from '../../config/secret.ts';
import { NodeRefusal } from '../admin-link.ts';
import { type CliCommand, type CommandContext, command } from '../command.ts';
import { createTableSink } from '../formatters.ts';
import { UsageMistake } from '../options.ts';
import { vhostNames } from './command-parts.ts';
import { printWhole } from './list.ts';

const group = 'Monitoring, observability and health checks';

/** The command lines that a report consists of. Parameters are left out, because any of their fields may be a secret. */
const CLUSTER_SECTIONS = [
  'status',
  'cluster_status',
  'environment',
  'list_feature_flags',
  'list_users',
  'list_node_auth_attempt_stats',
  'list_connections name user vhost state channels ssl auth_mechanism timeout send_pend',
  'list_channels name user vhost confirm consumer_count prefetch_count messages_unacknowledged messages_unconfirmed',
];
const VHOST_SECTIONS = [
  'list_queues name type durable state policy arguments messages_ready messages_unacknowledged message_bytes consumers',
  'list_exchanges name type durable auto_delete internal policy arguments',
  'list_bindings',
  'list_consumers',
  'list_permissions',
  'list_topic_permissions',
  'list_policies',
  'list_operator_policies',
  'list_vhost_limits',
];

type CommandFinder = (name: string) => CliCommand | null;

export function reportCommands(find: CommandFinder): readonly CliCommand[] {
  return [
    command({
      name: 'environment',
      group,
      summary: 'Lists the value of every setting of the node, without secrets',
      banner: (_args, _options, nodeName) => `Application environment of node ${nodeName} ...`,
      run: (context) => printWhole(context, 'ListSettings', {}),
    }),
    command({
      name: 'log_tail',
      group,
      usage: '[--number <count>]',
      summary: 'Prints the latest lines of the log of the node, 50 by default',
      check: (_args, { own: { number = '0' } }) => {
        if (!/^\d{1,9}$/.test(String(number))) throw new UsageMistake(`${number}: expected a number of lines`);
      },
      banner: (_args, _options, nodeName) => `Last log lines on node ${nodeName} ...`,
      run: async ({ link, options, print, isJson }) => {
        const lines = textsOf(await link.call('TailLog', { count: Number(options.own['number'] ?? 50) }), 'lines');
        print(`${isJson ? JSON.stringify(lines) : lines.join('\n')}\n`);
      },
    }),
    command({
      name: 'report',
      group,
      summary: 'Prints status, settings, clients and the objects of all virtual hosts, without secrets',
      banner: (_args, _options, nodeName) => `Reporting server status of node ${nodeName} ...`,
      run: async (context) => {
        for (const line of CLUSTER_SECTIONS) await printSection(context, find, line, null);
        for (const vhost of await vhostNames(context)) {
          for (const line of VHOST_SECTIONS) await printSection(context, find, line, vhost);
        }
      },
    }),
  ];
}

async function printSection(
  context: CommandContext,
  find: CommandFinder,
  line: string,
  vhost: string | null,
): Promise<void> {
  const [name = '', ...args] = line.split(' ');
  const section = find(name);
  if (section === null) throw new Error(`the report names the unknown command ${name}`);
  const print = (text: string): void => context.print(hideCredentials(text));
  print(`\n== ${name}${vhost === null ? '' : ` --vhost ${JSON.stringify(vhost)}`}\n`);
  const options = { ...context.options, formatter: null, vhost: vhost ?? context.options.vhost };
  const table = createTableSink({ formatter: 'table', hasHeaders: true, write: print });
  try {
    await section.run({ ...context, args, options, print, table, isJson: false });
  } catch (error) {
    // A report is needed most when something is broken, so it continues after a refusal.
    if (!(error instanceof NodeRefusal)) throw error;
    print(`Error: ${error.message}\n`);
  }
}
