/**
 * warrenctl commands for members of quorum queues. In RabbitMQ they belong to rabbitmq-queues.
 *
 * Source: output of rabbitmq-queues 3.10.8 for a cluster of three.
 */
import { type Fields, messagesOf, numberOf, textOf } from '../../admin/admin-codec.ts';
import type { CliCommand, CommandContext } from '../command.ts';
import { createTableSink } from '../formatters.ts';
import { type CliOptions, UsageMistake } from '../options.ts';
import { choiceOption } from './command-parts.ts';

const group = 'Quorum queues';
const patternOptions = ['vhostPattern', 'queuePattern', 'errorsOnly'];

export const memberCommands: readonly CliCommand[] = [
  {
    name: 'quorum_status',
    group,
    usage: '[--vhost <vhost>] <queue>',
    summary: 'Displays quorum status of a quorum queue',
    argsMin: 1,
    argsMax: 1,
    ownOptions: [],
    hasVhost: true,
    banner: ([name], _options, nodeName) => `Status of quorum queue ${name} on node ${nodeName} ...`,
    check: () => {},
    run: quorumStatus,
  },
  {
    name: 'add_member',
    group,
    usage: '[--vhost <vhost>] <queue> <node> [--timeout <timeout>]',
    summary: 'Adds a quorum queue member (replica) on the given node.',
    argsMin: 2,
    argsMax: 2,
    ownOptions: ['membership'],
    hasVhost: true,
    banner: ([name, node]) => `Adding a replica for queue ${name} on node ${node}...`,
    check: (_args, options) => checkMembership(options),
    run: ({ link, args, options }) => call(link.call('AddMember', requestOf(args, options.vhost))),
  },
  {
    name: 'delete_member',
    group,
    usage: '[--vhost <vhost>] <queue> <node>',
    summary: 'Removes a quorum queue member (replica) on the given node.',
    argsMin: 2,
    argsMax: 2,
    ownOptions: [],
    hasVhost: true,
    banner: ([name, node]) => `Removing a replica of queue ${name} on node ${node}...`,
    check: () => {},
    run: ({ link, args, options }) => call(link.call('DeleteMember', requestOf(args, options.vhost))),
  },
  {
    name: 'grow',
    group,
    usage: '<node> <all | even> [--vhost-pattern <pattern>] [--queue-pattern <pattern>]',
    summary: 'Grows quorum queue clusters by adding a member (replica) on the specified node for all matching queues',
    argsMin: 2,
    argsMax: 2,
    ownOptions: [...patternOptions, 'membership'],
    hasVhost: false,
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
  },
  {
    name: 'shrink',
    group,
    usage: '<node> [--errors-only]',
    summary: 'Shrinks quorum queue clusters by removing any members (replicas) on the given node.',
    argsMin: 1,
    argsMax: 1,
    ownOptions: ['errorsOnly'],
    hasVhost: false,
    banner: ([node]) => `Shrinking quorum queues on ${node}...`,
    check: () => {},
    run: async (context) => report(context, await context.link.call('Shrink', { node: context.args[0] })),
  },
];

function requestOf([name, node]: readonly string[], vhost: string): Fields {
  return { vhost, name, node };
}

async function call(answer: Promise<Fields>): Promise<void> {
  await answer;
}

async function quorumStatus({ link, args, options, print, table }: CommandContext): Promise<void> {
  const reply = await link.call('QuorumStatus', { vhost: options.vhost, name: args[0] });
  const { formatter, hasTableHeaders: hasHeaders } = options;
  const sink = formatter === null ? createTableSink({ formatter: 'pretty_table', hasHeaders, write: print }) : table;
  sink.begin(['Node Name', 'Raft State', 'Log Index', 'Commit Index', 'Snapshot Index', 'Term', 'Machine Version']);
  for (const member of messagesOf(reply, 'members')) sink.row(memberCells(member));
  sink.end();
}

/**
 * Returns a row of `quorum_status`. Snapshot and machine version are undefined, because a queue's log is not
 * a raft log.
 */
function memberCells(member: Fields): readonly (string | number)[] {
  const role = textOf(member, 'role');
  const head = [textOf(member, 'nodeName'), role];
  if (role === 'nodedown') return [...head, '', '', '', '', ''];
  const known = (name: string): string | number => (numberOf(member, name) < 0 ? '' : numberOf(member, name));
  return [...head, known('logEnd'), known('committed'), 'undefined', numberOf(member, 'epoch'), 'undefined'];
}

function report({ options, print, table }: CommandContext, reply: Fields): void {
  const all = messagesOf(reply, 'queues').map((queue) => ({ queue, error: textOf(queue, 'error') }));
  const shown = options.own['errorsOnly'] === true ? all.filter(({ error }) => error !== '') : all;
  if (shown.length === 0 && (options.formatter ?? 'table') === 'table') {
    print('\n');
    return;
  }
  table.begin(['vhost', 'name', 'size', 'result']);
  for (const { queue, error } of shown) {
    const result = error === '' ? 'ok' : `error: ${error}`;
    table.row([textOf(queue, 'vhost'), textOf(queue, 'name'), numberOf(queue, 'size'), result]);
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
