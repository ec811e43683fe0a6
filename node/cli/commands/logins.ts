/**
 * warrenctl commands for logins: revoking a login, and the counters of login attempts. The commands for the counters
 * have RabbitMQ's names.
 */

import { flagOf, numberOf, textsOf } from '../../admin/admin-codec.ts';
import { type CliCommand, commandWith } from '../command.ts';
import { tableCell } from '../formatters.ts';
import { printWhole } from './list.ts';

const command = commandWith({ group: 'Access Control' });

function sourceTracking(verb: 'enable' | 'disable'): CliCommand {
  const bySource = verb === 'enable';
  return command({
    name: `${verb}_auth_attempt_source_tracking`,
    summary: `${bySource ? 'Starts' : 'Stops'} counting login attempts by address and user, until the node restarts`,
    banner: () => `${bySource ? 'Enabling' : 'Disabling'} authentication attempt source tracking ...`,
    run: ({ link }) => link.call('TrackLoginAttempts', { bySource }),
  });
}

export const loginCommands: readonly CliCommand[] = [
  command({
    name: 'revoke_login',
    usage: '<username>',
    summary: "Removes a user's password and cached logins, and closes the user's connections on all nodes",
    args: 1,
    banner: ([user]) => `Revoking the login of user "${user}" ...`,
    run: async ({ link, args, print, world }) => {
      const reply = await link.call('RevokeLogin', { name: args[0] });
      print(
        flagOf(reply, 'isPasswordRemoved')
          ? 'The password was removed. To set a new one: warrenctl change_password\n'
          : 'There is no internal user of this name. If another backend knows the user, disable the login there.\n',
      );
      print(`Closed connections: ${numberOf(reply, 'closedConnections')}\n`);
      const paused = numberOf(reply, 'pausedParameters');
      if (paused > 0) print(`Paused parameters of the user: ${paused}. Check them before you set them again.\n`);
      for (const node of textsOf(reply, 'silentNodes')) {
        print(`Node ${node} did not answer. If it is running, its connections are still open.\n`);
      }
      for (const text of textsOf(reply, 'warnings')) world.writeErr(`Warning: ${tableCell(text)}\n`);
    },
  }),
  command({
    name: 'list_node_auth_attempt_stats',
    usage: '[--by-source]',
    summary: 'Lists the login attempts on the node',
    banner: (_args, _options, nodeName) => `Listing authentication attempts for node "${nodeName}" ...`,
    run: (context) => printWhole(context, 'ListLoginAttempts', { bySource: context.options.own['bySource'] === true }),
  }),
  sourceTracking('enable'),
  sourceTracking('disable'),
];
