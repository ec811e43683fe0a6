/**
 * warrenctl commands for parameters, the cluster name, features, password hashes and the metadata of virtual hosts.
 * The texts are those of rabbitmqctl, but do not repeat passwords or the values of parameters.
 */
import { newPasswordHash } from '../../access/password-hash.ts';
import { textOf } from '../../admin/admin-codec.ts';
import { type CliCommand, command, type OfflineContext } from '../command.ts';
import { UsageMistake } from '../options.ts';
import { passwordOf } from './change.ts';
import { printWhole } from './list.ts';

export const administrationCommands: readonly CliCommand[] = [
  command({
    name: 'hash_password',
    group: 'Users',
    usage: '[<password>]',
    summary: 'Prints a salted hash of a password, made with the algorithm of the node, or SHA-256 if it is down',
    args: [0, 1],
    run: async (context) => {
      const password = await passwordToHash(context);
      context.print(`${textOf(await context.link.call('HashPassword', { password }), 'passwordHash')}\n`);
    },
    runOffline: async (context) =>
      context.print(`${newPasswordHash(await passwordToHash(context), null).passwordHash}\n`),
  }),
  command({
    name: 'update_vhost_metadata',
    group: 'Virtual hosts',
    usage:
      '<vhost> [--description <description>] [--tags "<tag1>,<tag2>"] [--default-queue-type <quorum|classic|stream>]',
    summary: 'Changes the description, tags or default queue type of a virtual host',
    args: 1,
    check: (_args, { own }) => {
      if (Object.keys(own).length === 0)
        throw new UsageMistake('expected --description, --tags or --default-queue-type');
    },
    banner: ([name]) => `Updating metadata of vhost "${name}" ...`,
    run: ({ link, args: [name], options }) => link.call('UpdateVhost', { name, ...options.own }),
  }),
  command({
    name: 'list_parameters',
    group: 'Parameters',
    usage: '[--vhost <vhost>] [--no-table-headers]',
    summary: 'Lists the parameters of a virtual host',
    banner: (_args, { vhost }) => `Listing runtime parameters for vhost "${vhost}" ...`,
    run: (context) => printWhole(context, 'ListParameters', { vhost: context.options.vhost }),
  }),
  command({
    name: 'list_global_parameters',
    group: 'Parameters',
    usage: '[--no-table-headers]',
    summary: 'Lists the global parameters',
    banner: () => 'Listing global runtime parameters ...',
    run: (context) => printWhole(context, 'ListGlobalParameters', {}),
  }),
  command({
    name: 'set_cluster_name',
    group: 'Cluster',
    usage: '<name>',
    summary: 'Renames the cluster',
    args: 1,
    banner: ([name]) => `Setting cluster name to ${name} ...`,
    run: ({ link, args: [name] }) =>
      link.call('SetGlobalParameter', { name: 'cluster_name', valueJson: JSON.stringify(name) }),
  }),
  command({
    name: 'list_deprecated_features',
    group: 'Feature flags',
    usage: '[--used] [<column> ...]',
    summary: 'Lists the features that RabbitMQ 3.13 has deprecated',
    args: [0, Number.POSITIVE_INFINITY],
    banner: () => 'Listing deprecated features ...',
    run: (context) =>
      printWhole(context, 'ListDeprecatedFeatures', {
        columns: context.args,
        onlyUsed: context.options.own['used'] === true,
      }),
  }),
];

async function passwordToHash(context: OfflineContext): Promise<string> {
  const password = await passwordOf(context, 0);
  if (password === '') throw new UsageMistake('password cannot be empty');
  return password;
}
