/** The commands of rabbitmq-upgrade, and the checks that say whether a node may stop. */
import { setTimeout as pause } from 'node:timers/promises';
import { resourceText } from '../../../proto/base/text/resource-text.ts';
import { type Fields, messagesOf } from '../../admin/admin-codec.ts';
import { LinkFault } from '../admin-link.ts';
import { type CliCommand, type CommandContext, commandWith } from '../command.ts';
import { failCheck } from '../commands/command-parts.ts';
import { pass } from '../commands/health.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';

const command = commandWith({ group: 'Upgrade' });
const POLL_MS = 500;
const CHECKS = {
  quorum: {
    none: 'queues/streams with minimum quorum',
    problem: (node: string) => `will become unavailable if node ${node} stops`,
  },
  mirror: {
    none: 'classic mirrored queues without online synchronised mirrors',
    problem: (node: string) => `would lose its only synchronised replica if node ${node} is stopped`,
  },
  sync: {
    none: 'queues with promotable replicas',
    problem: (node: string) => `has not finished synchronising with ${node}`,
  },
};
type Check = keyof typeof CHECKS;

export const upgradeCommands: readonly CliCommand[] = [
  command({
    name: 'drain',
    summary: "Starts maintenance mode: closes the node's client ports and connections, and moves its queue leaders",
    banner: (_args, _options, nodeName) =>
      `Will put node ${nodeName} into maintenance mode. The node will no longer serve any client traffic!`,
    run: ({ link }) => link.call('SetMaintenanceMode', { isOn: true }),
  }),
  command({
    name: 'revive',
    summary: 'Ends maintenance mode, or a decommission that is not complete',
    banner: (_args, _options, nodeName) =>
      `Will put node ${nodeName} back into regular operating mode. The node will again serve client traffic and host primary queue replicas.`,
    run: ({ link }) => link.call('SetMaintenanceMode', { isOn: false }),
  }),
  command({
    name: 'post_upgrade',
    summary: 'Distributes the leaders of all queues evenly',
    banner: () => 'Executing post upgrade tasks...\nRebalancing queue masters...',
    run: ({ link }) => link.call('Rebalance', { type: 'all', isLeadersOnly: true }),
  }),
  command({
    name: 'check_if_node_is_quorum_critical',
    summary:
      'Health check that fails if a quorum queue or stream has no majority of complete replicas without the node',
    banner: (_args, _options, nodeName) =>
      `Checking if node ${nodeName} is critical for quorum of any queues/streams ...`,
    run: (context) => checkQueues(context, 'quorum'),
  }),
  command({
    name: 'check_if_node_is_mirror_sync_critical',
    summary: 'Health check that fails if a mirrored queue has too few synchronised replicas without the node',
    banner: (_args, _options, nodeName) =>
      `Checking if node ${nodeName} is critical for data safety of any classic mirrored queues ...`,
    run: (context) => checkQueues(context, 'mirror'),
  }),
  command({
    name: 'check_if_new_quorum_queue_replicas_have_finished_initial_sync',
    summary: 'Health check that fails if a replica of a quorum queue or stream on the node is not in sync',
    banner: (_args, _options, nodeName) => `Checking if node ${nodeName} runs promotable replicas of any queues ...`,
    run: (context) => checkQueues(context, 'sync'),
  }),
  command({
    name: 'await_online_quorum_plus_one',
    usage: '[--timeout <timeout>]',
    summary: 'Waits until all quorum queues and streams have a majority of complete replicas without the node',
    banner: (_args, options) =>
      `Will wait for a quorum + 1 of nodes to be online for all quorum queues and streams for ${options.timeoutSeconds} seconds...`,
    run: (context) =>
      awaitQueues(
        context,
        'quorum',
        'no quorum + 1 online replicas came online for at least some quorum queues or streams',
      ),
  }),
  command({
    name: 'await_online_synchronized_mirror',
    usage: '[--timeout <timeout>]',
    summary: 'Waits until all mirrored queues have enough synchronised replicas without the node',
    banner: (_args, options) =>
      `Will wait for a synchronised mirror be online for all classic mirrored queues for ${options.timeoutSeconds} seconds...`,
    run: (context) =>
      awaitQueues(context, 'mirror', 'no synchronised mirror came online for at least some classic mirrored queues'),
  }),
];

async function failingQueues({ link }: CommandContext, check: Check): Promise<readonly Fields[]> {
  return messagesOf(await link.call('CriticalQueues', { name: check }), 'queues');
}

async function checkQueues(context: CommandContext, check: Check): Promise<void> {
  const { none, problem } = CHECKS[check];
  const queues = (await failingQueues(context, check)).map(({ vhost, name }) => ({
    name,
    virtual_host: vhost,
    readable_name: resourceText('queue', String(name), String(vhost)),
  }));
  const lines = queues.map((queue) => `${queue.readable_name} ${problem(context.nodeName)}`);
  if (lines.length > 0) failCheck(context, lines, { queues });
  pass(context, `Node ${context.nodeName} reported no ${none}`, {});
}

/** Polls until the check passes or the time limit of the link is reached. */
async function awaitQueues(context: CommandContext, check: Check, failure: string): Promise<void> {
  try {
    while ((await failingQueues(context, check)).length > 0) await pause(POLL_MS);
  } catch (error) {
    const isLate = error instanceof LinkFault && error.kind === 'timeout';
    throw isLate ? new CommandFailure(ExitCode.unavailable, `time is up, ${failure}`) : error;
  }
}
