/** Commands that RabbitMQ 3.13 keeps for old scripts. They have no effect in RabbitMQ or in Warren. */
import { type CliCommand, command, localCommand } from '../command.ts';
import { pass } from '../commands/health.ts';

const group = 'Deprecated';

export const deprecatedCommands: readonly CliCommand[] = [
  localCommand({
    name: 'hipe_compile',
    group,
    usage: '<directory>',
    summary: 'Changes nothing, as in RabbitMQ 3.13',
    args: 1,
    run: async ({ say }) => say('This command is a no-op. Warren needs no compilation'),
  }),
  localCommand({
    name: 'rename_cluster_node',
    group,
    usage: '<oldnode> <newnode> ...',
    summary: 'Changes nothing, as in RabbitMQ 3.13',
    args: [2, Number.POSITIVE_INFINITY],
    run: async ({ say }) =>
      say('DEPRECATED. This command is a no-op. Add a node with the new name, then remove the old one'),
  }),
  command({
    name: 'update_cluster_nodes',
    group,
    usage: '<seed_node>',
    summary: 'Changes nothing, as in RabbitMQ 3.13',
    args: 1,
    needs: () => 'nothing',
    run: async ({ say }) => say('DEPRECATED. This command is a no-op. A node learns the members when it starts'),
  }),
  command({
    name: 'node_health_check',
    group,
    summary: 'Passes if the broker runs, as in RabbitMQ 3.13',
    banner: () => 'This command is DEPRECATED and is a no-op. Use check_running and check_local_alarms',
    run: async (context) => pass(context, 'Health check passed', {}),
  }),
];
