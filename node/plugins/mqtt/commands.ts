/** warrenctl commands for retained MQTT messages. RabbitMQ does not have them. */
import { numberOf } from '../../admin/admin-codec.ts';
import { type CliCommand, command } from '../../cli/command.ts';
import { printWhole } from '../../cli/commands/list.ts';

const group = 'MQTT';

export const retainedCommands: readonly CliCommand[] = [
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
];
