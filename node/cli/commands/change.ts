/**
 * warrenctl's commands that change something: users, vhosts and connections. Texts are rabbitmqctl's.
 */

import { flagOf } from '../../admin/admin-codec.ts';
import { type CliCommand, type CommandContext, command } from '../command.ts';

export const changeCommands: readonly CliCommand[] = [
  command({
    name: 'add_user',
    group: 'Users',
    usage: '<username> [<password>] [<password_hash> --pre-hashed-password]',
    summary:
      'Creates a new user in the internal database. This user will have no permissions for any virtual hosts by default.',
    args: [1, 2],
    banner: ([name]) => `Adding user "${name}" ...`,
    run: addUser,
  }),
  command({
    name: 'change_password',
    group: 'Users',
    usage: '<username> <password>',
    summary: 'Changes the user password',
    args: [1, 2],
    banner: ([name]) => `Changing password for user "${name}" ...`,
    run: async (context) => {
      const password = await passwordOf(context);
      await context.link.call('ChangePassword', { name: context.args[0], password });
    },
  }),
  command({
    name: 'set_user_tags',
    group: 'Users',
    usage: '<username> <tag> [...]',
    summary: 'Sets user tags',
    args: [1, Number.POSITIVE_INFINITY],
    banner: ([name, ...tags]) => `Setting tags for user "${name}" to [${tags.join(', ')}] ...`,
    run: async ({ link, args }) => {
      const tags = args
        .slice(1)
        .flatMap((word) => word.split(','))
        .filter((tag) => tag !== '');
      await link.call('SetUserTags', { name: args[0], tags });
    },
  }),
  command({
    name: 'add_vhost',
    group: 'Virtual hosts',
    usage:
      '<vhost> [--description <description> --tags "<tag1>,<tag2>,<...>" --default-queue-type <quorum|classic|stream>]',
    summary: 'Creates a virtual host',
    args: 1,
    banner: ([name]) => `Adding vhost "${name}" ...`,
    run: ({ link, args: [name], options: { own } }) => {
      const tags = String(own['tags'] ?? '')
        .split(',')
        .map((tag) => tag.trim());
      return link.call('AddVhost', { name, ...own, tags: tags.filter((tag) => tag !== '') });
    },
  }),
  tracing('trace_on', 'Starting', 'enabled', true),
  tracing('trace_off', 'Stopping', 'disabled', false),
  command({
    name: 'close_connection',
    group: 'Connections',
    usage: '<connection pid or name> <explanation>',
    summary:
      'Closes a client connection on any node. Its name can also be the one that the client has given, or its MQTT client id',
    args: 2,
    banner: ([connection, reason]) => `Closing connection ${connection}, reason: ${reason}...`,
    run: async ({ link, args, say }) => {
      const [connection, reason] = args;
      const reply = await link.call('CloseConnection', { connection, reason });
      if (!flagOf(reply, 'isChanged')) say('There is no such connection: it may have been closed already.');
    },
  }),
];

/** Creates the command that turns the firehose of a vhost on or off. */
function tracing(name: string, verb: string, done: string, isTracing: boolean): CliCommand {
  return command({
    name,
    group: 'Virtual hosts',
    usage: '[--vhost <vhost>]',
    summary: `${verb} tracing: copies of all messages go to the exchange amq.rabbitmq.trace`,
    banner: (_args, { vhost }) => `${verb} tracing for vhost "${vhost}" ...`,
    run: async ({ link, options, print }) => {
      await link.call('SetTracing', { vhost: options.vhost, isTracing });
      print(`Trace ${done} for vhost ${options.vhost}\n`);
    },
  });
}

async function addUser(context: CommandContext): Promise<void> {
  const name = context.args[0];
  const secret = await passwordOf(context);
  const isHashed = context.options.own['preHashedPassword'] === true;
  await context.link.call('AddUser', isHashed ? { name, passwordHash: secret } : { name, password: secret });
  context.say(
    "Done. Don't forget to grant the user permissions to some virtual hosts! See 'rabbitmqctl help set_permissions' to learn more.",
  );
}

/**
 * Returns the password from an argument or from a line of standard input. Standard input keeps the password out of the
 * shell's history.
 */
export async function passwordOf(context: Pick<CommandContext, 'args' | 'world'>, index = 1): Promise<string> {
  const argument = context.args[index];
  if (argument !== undefined) return argument;
  context.world.writeErr('Password: \n');
  return (await context.world.readStdin()).split(/\r?\n/)[0]!;
}
