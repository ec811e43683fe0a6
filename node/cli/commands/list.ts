/**
 * The list commands of warrenctl: table, banner and columns of each.
 */
import { cellFromMessage, type Fields, messagesOf, textsOf } from '../../admin/admin-codec.ts';
import type { Cell } from '../../admin/table.ts';
import { type CliCommand, type CommandContext, command, type Declaration } from '../command.ts';

const monitoring = 'Monitoring, observability and health checks';

export const listCommands: readonly CliCommand[] = [
  columnList('ListQueues', {
    name: 'list_queues',
    group: monitoring,
    usage:
      '[--vhost <vhost>] [--online] [--offline] [--local] [--no-table-headers] [<column>, ...] [--timeout <timeout>]',
    summary: 'Lists queues and their properties',
    banner: (_args, options) =>
      `Timeout: ${options.timeoutSeconds.toFixed(1)} seconds ...\nListing queues for vhost ${options.vhost} ...`,
  }),
  columnList('ListExchanges', {
    name: 'list_exchanges',
    group: monitoring,
    usage: '[--vhost <vhost>] [--no-table-headers] [<column>, ...]',
    summary: 'Lists exchanges',
    banner: (_args, options) => `Listing exchanges for vhost ${options.vhost} ...`,
  }),
  columnList('ListBindings', {
    name: 'list_bindings',
    group: monitoring,
    usage: '[--vhost <vhost>] [--no-table-headers] [<column> ...]',
    summary: 'Lists all bindings on a vhost',
    banner: (_args, options) => `Listing bindings for vhost ${options.vhost}...`,
  }),
  columnList('ListConnections', {
    name: 'list_connections',
    group: monitoring,
    usage: '[--no-table-headers] [<column> ...]',
    summary: 'Lists client connections of all nodes',
    banner: () => 'Listing connections ...',
  }),
  columnList('ListChannels', {
    name: 'list_channels',
    group: monitoring,
    usage: '[--no-table-headers] [<column> ...]',
    summary: 'Lists all channels of all nodes',
    banner: () => 'Listing channels ...',
  }),
  columnList('ListConsumers', {
    name: 'list_consumers',
    group: monitoring,
    usage: '[--vhost <vhost>] [--no-table-headers] [<column> ...]',
    summary: 'Lists all consumers for a vhost',
    banner: (_args, options) => `Listing consumers in vhost ${options.vhost} ...`,
  }),
  wholeList('ListUsers', {
    name: 'list_users',
    group: 'Users',
    usage: '[--no-table-headers]',
    summary: 'List user names and tags',
    banner: () => 'Listing users ...',
  }),
  columnList('ListVhosts', {
    name: 'list_vhosts',
    group: 'Access Control',
    usage: '[--no-table-headers] [<column> ...]',
    summary: 'Lists virtual hosts',
    banner: () => 'Listing vhosts ...',
  }),
  wholeList('ListPermissions', {
    name: 'list_permissions',
    group: 'Access Control',
    usage: '[--vhost <vhost>] [--no-table-headers]',
    summary: 'Lists user permissions in a virtual host',
    banner: (_args, options) => `Listing permissions for vhost "${options.vhost}" ...`,
  }),
  columnList('ListFeatureFlags', {
    name: 'list_feature_flags',
    group: 'Feature flags',
    usage: '[<column> ...]',
    summary: 'Lists features that need every member of the cluster, and whether they are enabled',
    banner: () => 'Listing feature flags ...',
  }),
  wholeList('ListPolicies', {
    name: 'list_policies',
    group: 'Policies',
    usage: '[--vhost <vhost>] [--no-table-headers]',
    summary: 'Lists all policies in a virtual host',
    banner: (_args, options) => `Listing policies for vhost "${options.vhost}" ...`,
  }),
  wholeList('ListOperatorPolicies', {
    name: 'list_operator_policies',
    group: 'Policies',
    usage: '[--vhost <vhost>] [--no-table-headers]',
    summary: 'Lists operator policy overrides for a virtual host',
    banner: (_args, options) => `Listing operator policy overrides for vhost "${options.vhost}" ...`,
  }),
];

/** Creates the command for a list whose arguments select the columns. */
function columnList(method: string, declaration: Omit<Declaration, 'run'>): CliCommand {
  const run = (context: CommandContext): Promise<number> => {
    const { vhost, own } = context.options;
    const columns = context.args.flatMap((word) => word.split(',')).filter((word) => word !== '');
    const scope = { onlyOnline: own['online'], onlyOffline: own['offline'], onlyLocal: own['local'] };
    return printList(context, method, { vhost, columns, ...scope });
  };
  return command({ ...declaration, args: [0, Infinity], run });
}

function wholeList(method: string, declaration: Omit<Declaration, 'run'>): CliCommand {
  return command({ ...declaration, run: (context) => printWhole(context, method, { vhost: context.options.vhost }) });
}

/** @returns the number of rows */
export async function printList(
  { link, table, world }: Pick<CommandContext, 'link' | 'table' | 'world'>,
  method: string,
  request: Fields,
): Promise<number> {
  let isBegun = false;
  let count = 0;
  const notes: string[] = [];
  for await (const page of link.stream(method, request)) {
    if (!isBegun) table.begin(textsOf(page, 'columns'));
    isBegun = true;
    const rows = messagesOf(page, 'rows');
    for (const row of rows) table.row(cellsOf(row));
    count += rows.length;
    notes.push(...textsOf(page, 'notes'));
  }
  if (isBegun) table.end();
  // Print the warnings in every output format. Programs read only standard output, so they are not disturbed.
  for (const note of notes) world.writeErr(`Warning: ${note}\n`);
  return count;
}

/** Prints a list without selectable columns. Like rabbitmqctl, it prints an empty line if there are no rows. */
export async function printWhole(context: CommandContext, method: string, request: Fields): Promise<void> {
  const count = await printList(context, method, request);
  if (count === 0 && (context.options.formatter ?? 'table') === 'table') context.print('\n');
}

export function cellsOf(row: Fields): readonly Cell[] {
  return messagesOf(row, 'cells').map(cellFromMessage);
}
