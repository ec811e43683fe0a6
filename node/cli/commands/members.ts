/**
 * warrenctl commands for members of quorum queues. In RabbitMQ they belong to rabbitmq-queues.
 *
 * Source: output of rabbitmq-queues 3.10.8 for a cluster of three.
 */
import { type Fields, messagesOf, numberOf, textField } from '../../admin/admin-codec.ts';
import { type CliCommand, type CommandContext, commandWith } from '../command.ts';
import { type CliOptions, UsageMistake } from '../options.ts';
import { choiceOption, printBordered } from './command-parts.ts';

const command = commandWith({ group: 'Quorum queues' });

export const memberCommands: readonly CliCommand[] = [
  command({
    name: 'quorum_status',
    usage: '[--vhost <vhost>] <queue>',
    summary: 'Displays quorum status of a quorum queue',
    args: 1,
    banner: ([name], _options, nodeName) => `Status of quorum queue ${name} on node ${nodeName} ...`,
    run: quorumStatus,
  }),
  command({
    name: 'add_member',
    usage: '[--vhost <vhost>] <queue> <node> [--timeout <timeout>]',
    summary: 'Adds a quorum queue member (replica) on the given node.',
    args: 2,
    flags: ['--membership <membership>'],
    banner: ([name, node]) => `Adding a replica for queue ${name} on node ${node}...`,
    check: (_args, options) => checkMembership(options),
    run: ({ link, args: [name, node], options: { vhost } }) => link.call('AddMember', { vhost, name, node }),
  }),
  command({
    name: 'grow',
    usage: '<node> <all | even> [--vhost-pattern <pattern>] [--queue-pattern <pattern>]',
    summary: 'Grows quorum queue clusters by adding a member (replica) on the specified node for all matching queues',
    args: 2,
    flags: ['--errors-only', '--membership <membership>'],
    banner: ([node, strategy]) => `Growing ${strategy} quorum queues on ${node}...`,
    check: ([, strategy], options) => {
      checkMembership(options);
      if (strategy !== 'all' && strategy !== 'even') {
        throw new UsageMistake(`"strategy '${strategy}' is not recognised."`);
      }
    },
    run: async (context) => {
      const { vhostPattern = '', queuePattern = '' } = context.options.own;
      const [node, strategy] = context.args;
      const request = { node, isEven: strategy === 'even', vhostPattern, queuePattern };
      report(context, await context.link.call('Grow', request));
    },
  }),
  command({
    name: 'shrink',
    usage: '<node> [--errors-only]',
    summary: 'Shrinks quorum queue clusters by removing any members (replicas) on the given node.',
    args: 1,
    banner: ([node]) => `Shrinking quorum queues on ${node}...`,
    run: async (context) => report(context, await context.link.call('Shrink', { node: context.args[0] })),
  }),
];

async function quorumStatus(context: CommandContext): Promise<void> {
  const reply = await context.link.call('QuorumStatus', { vhost: context.options.vhost, name: context.args[0] });
  const columns = ['Node Name', 'Raft State', 'Log Index', 'Commit Index', 'Snapshot Index', 'Term', 'Machine Version'];
  printBordered(context, columns, messagesOf(reply, 'members').map(memberCells));
}

/**
 * Returns a row of `quorum_status`. Snapshot and machine version are undefined, because a queue's log is not
 * a raft log.
 */
function memberCells(member: Fields): readonly (string | number)[] {
  const role = textField(member, 'role');
  const head = [textField(member, 'nodeName'), role];
  if (role === 'nodedown') return [...head, '', '', '', '', ''];
  const known = (name: string): string | number => (numberOf(member, name) < 0 ? '' : numberOf(member, name));
  return [...head, known('logEnd'), known('committed'), 'undefined', numberOf(member, 'epoch'), 'undefined'];
}

function report({ options, print, table }: CommandContext, reply: Fields): void {
  const all = messagesOf(reply, 'queues').map((queue) => ({ queue, error: textField(queue, 'error') }));
  const shown = options.own['errorsOnly'] === true ? all.filter(({ error }) => error !== '') : all;
  if (shown.length === 0 && (options.formatter ?? 'table') === 'table') {
    print('\n');
    return;
  }
  table.begin(['vhost', 'name', 'size', 'result']);
  for (const { queue, error } of shown) {
    const result = error === '' ? 'ok' : `error: ${error}`;
    table.row([textField(queue, 'vhost'), textField(queue, 'name'), numberOf(queue, 'size'), result]);
  }
  table.end();
}

/**
 * Checks the requested membership. `non_voter` is not supported, because a new member counts as a voter as soon as it
 * has caught up.
 */
function checkMembership(options: CliOptions): void {
  choiceOption(options, 'membership', ['promotable', 'voter']);
}
