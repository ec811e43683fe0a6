/**
 * warrenctl commands for permissions: of a user in a vhost, and for routing keys of a topic exchange. The
 * texts are those of rabbitmqctl.
 */
import { type CliCommand, commandWith } from '../command.ts';
import { createTableSink } from '../formatters.ts';
import { printWhole } from './list.ts';

const command = commandWith({ group: 'Access Control' });

export const accessCommands: readonly CliCommand[] = [
  command({
    name: 'list_user_permissions',
    usage: '[--no-table-headers] <username>',
    summary: 'Lists permissions of a user across all virtual hosts',
    args: 1,
    banner: ([user]) => `Listing permissions for user "${user}" ...`,
    run: (context) => printWhole(context, 'ListUserPermissions', { user: context.args[0] }),
  }),
  command({
    name: 'list_topic_permissions',
    usage: '[--vhost <vhost>] [--no-table-headers]',
    summary: 'Lists topic permissions in a virtual host',
    banner: (_args, { vhost }) => `Listing topic permissions for vhost "${vhost}" ...`,
    run: (context) => printWhole(context, 'ListTopicPermissions', { vhost: context.options.vhost }),
  }),
  command({
    name: 'list_user_topic_permissions',
    usage: '[--no-table-headers] <username>',
    summary: 'Lists topic permissions of a user across all virtual hosts',
    args: 1,
    banner: ([user]) => `Listing topic permissions for user "${user}" ...`,
    run: (context) => {
      const { options, print: write } = context;
      // rabbitmqctl prints no header here.
      const table = createTableSink({ formatter: options.formatter ?? 'table', hasHeaders: false, write });
      return printWhole({ ...context, table }, 'ListUserTopicPermissions', { user: context.args[0] });
    },
  }),
];
