/**
 * warrenctl commands that list the limits of vhosts and users. The texts are those of rabbitmqctl.
 */
import { cellFromMessage, messagesOf } from '../../admin/admin-codec.ts';
import { type CliCommand, type CommandContext, command } from '../command.ts';
import { type CliOptions, UsageMistake } from '../options.ts';
import { printWhole } from './list.ts';

export const limitCommands: readonly CliCommand[] = [
  command({
    name: 'list_vhost_limits',
    group: 'Virtual hosts',
    usage: '[--vhost <vhost>] [--global] [--no-table-headers]',
    summary: 'Displays configured virtual host limits',
    banner: (_args, options) =>
      isGlobal(options) ? 'Listing limits for all vhosts ...' : `Listing limits for vhost "${options.vhost}" ...`,
    run: (context) =>
      isGlobal(context.options)
        ? printWhole(context, 'ListVhostLimits', {})
        : printLimits(context, 'ListVhostLimits', { vhost: context.options.vhost }, context.isJson ? '{}' : ''),
  }),
  command({
    name: 'list_user_limits',
    group: 'Users',
    usage: '[--user <username>] [--global]',
    summary: 'Displays configured user limits',
    banner: (_args, options) =>
      isGlobal(options) ? 'Listing limits for all users ...' : `Listing limits for user "${userOf(options)}" ...`,
    run: (context) =>
      isGlobal(context.options)
        ? printWhole(context, 'ListUserLimits', {})
        : printLimits(context, 'ListUserLimits', { user: userOf(context.options) }, '{}'),
  }),
];

const isGlobal = ({ own }: CliOptions): boolean => own['global'] === true;
const userOf = ({ own }: CliOptions): string => String(own['user'] ?? 'guest');

/** Prints only the JSON with the limits of one vhost or user. */
async function printLimits(
  { link, print }: CommandContext,
  method: string,
  owner: Readonly<Record<string, string>>,
  none: string,
): Promise<void> {
  // Refuse an empty name, because the node would list the limits of all vhosts or users.
  if (Object.values(owner).includes('')) throw new UsageMistake(`${Object.keys(owner)[0]} cannot be empty`);
  let limits = none;
  for await (const page of link.stream(method, { ...owner, columns: ['limits'] })) {
    for (const row of messagesOf(page, 'rows')) limits = String(cellFromMessage(messagesOf(row, 'cells')[0]!));
  }
  print(`${limits}\n`);
}
