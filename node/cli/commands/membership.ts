/**
 * warrenctl commands for a node whose broker is stopped: join or leave a cluster, change the node type, or
 * start without the other nodes.
 *
 * Source: output of rabbitmqctl 3.10.
 */
import { flagOf } from '../../admin/admin-codec.ts';
import { type CliCommand, commandWith } from '../command.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';

const WRONG_TYPE = 'Bad argument: The node type must be either disc or ram.';

const command = commandWith({ group: 'Cluster', needs: () => 'stopped' });

export const membershipCommands: readonly CliCommand[] = [
  command({
    name: 'join_cluster',
    usage: '[--disc|--ram] <existing_cluster_member>',
    summary: 'Deletes everything this node has, and has it join the cluster of that member when it starts',
    args: 1,
    banner: ([member], _options, nodeName) => `Clustering node ${nodeName} with ${member}`,
    check: (_args, { own }) => {
      if (own['disc'] === true && own['ram'] === true) throw new CommandFailure(ExitCode.data, WRONG_TYPE);
    },
    run: async ({ link, args, options, nodeName, say }) => {
      const [member] = args;
      if (member === nodeName) {
        throw new CommandFailure(ExitCode.software, `Error: cannot cluster node with itself: ${nodeName}`);
      }
      const reply = await link.call('JoinCluster', { member, isRam: options.own['ram'] === true });
      if (!flagOf(reply, 'isChanged')) say('The node is already a member of this cluster');
    },
  }),
  command({
    name: 'change_cluster_node_type',
    usage: '<disc | ram>',
    summary: 'Has this node leave its cluster, delete everything it has, and join again as the other type',
    args: 1,
    banner: ([type], _options, nodeName) => `Turning ${nodeName} into a ${type} node`,
    check: ([type]) => {
      if (!['disc', 'disk', 'ram'].includes(type ?? '')) throw new CommandFailure(ExitCode.data, WRONG_TYPE);
    },
    run: async ({ link, args, say }) => {
      const reply = await link.call('ChangeClusterNodeType', { isRam: args[0] === 'ram' });
      if (!flagOf(reply, 'isChanged')) say(`Node type is already ${args[0]}`);
    },
  }),
  command({
    name: 'reset',
    summary: 'Has this node leave its cluster, and deletes everything it has',
    banner: (_args, _options, nodeName) => `Resetting node ${nodeName} ...`,
    run: ({ link }) => link.call('Reset', {}),
  }),
  command({
    name: 'force_reset',
    summary: 'Deletes everything this node has, without a word to its cluster',
    banner: (_args, _options, nodeName) => `Forcefully resetting node ${nodeName} ...`,
    run: ({ link }) => link.call('ForceReset', {}),
  }),
  command({
    name: 'force_boot',
    summary: 'Has this node go on alone, when most of the disc nodes are lost for good',
    run: async ({ link, say }) => {
      await link.call('ForceBoot', {});
      say('This node goes on without the others when it starts. None of them can come back with the disk it had.');
    },
  }),
];
