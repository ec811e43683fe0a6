/**
 * warrenctl's cluster commands: show the members, wait until enough of them are running, and remove a lost node.
 *
 * Source: the output of rabbitmqctl 3.10 for a cluster of two nodes, one of them stopped.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { votersMissingText } from '../../../cluster/raft-driver/missing-voters.ts';
import { type Fields, flagOf, mapOf, messagesOf, numberOf, textField, textsOf } from '../../admin/admin-codec.ts';
import { LinkFault, NodeRefusal } from '../admin-link.ts';
import { type CliCommand, type CommandContext, command } from '../command.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';
import { bold, tableCell } from '../formatters.ts';

const POLL_MS = 200;
const OFFLINE_WITHOUT_FLAG =
  "{:offline_node_no_offline_flag, 'You are trying to remove a node from an offline node. That is dangerous, but can be done with the --offline flag. Please consult the manual for warrenctl for more information.'}";

export const clusterCommands: readonly CliCommand[] = [
  command({
    name: 'enable_feature_flag',
    group: 'Feature flags',
    usage: '<all | feature_flag>',
    summary: 'Enables a feature flag and the others of this release. The upgrade then cannot be rolled back',
    args: 1,
    flags: ['--experimental'],
    banner: ([name]) => (name === 'all' ? 'Enabling all feature flags ...' : `Enabling feature flag "${name}" ...`),
    run: enableFeatureFlag,
  }),
  command({
    name: 'cluster_status',
    group: 'Cluster',
    usage: '[--timeout <timeout>]',
    summary: 'Displays all the nodes in the cluster grouped by node type, together with the currently running nodes',
    banner: (_args, _options, nodeName) => `Cluster status of node ${nodeName} ...`,
    run: async ({ link, nodeName, isJson, print, world }) => {
      const status = await link.call('ClusterStatus', {});
      const members = messagesOf(status, 'members').map(memberOf);
      const clusterName = textField(status, 'clusterName');
      const flags = messagesOf(status, 'featureFlags').map((flag) => ({
        name: textField(flag, 'name'),
        state: flagOf(flag, 'isEnabled') ? 'enabled' : 'disabled',
      }));
      print(
        isJson
          ? `${JSON.stringify(clusterJson(clusterName, members, flags, nodeName))}\n`
          : clusterText(clusterName, members, flags, world.isTerminal),
      );
    },
  }),
  command({
    name: 'await_online_nodes',
    group: 'Cluster',
    usage: '<count> [--timeout <timeout>]',
    summary: 'Waits for <count> nodes to join the cluster',
    args: 1,
    banner: ([count], { timeoutSeconds }, nodeName) =>
      `Will wait for at least ${count} nodes to join the cluster of ${nodeName}. Timeout: ${Math.trunc(timeoutSeconds)} seconds.`,
    check: ([count]) => {
      if (!/^[1-9]\d{0,5}$/.test(count ?? '')) {
        throw new CommandFailure(ExitCode.data, 'Bad argument: Argument must be a positive integer');
      }
    },
    run: awaitOnlineNodes,
  }),
  command({
    name: 'forget_cluster_node',
    group: 'Cluster',
    usage: '[--offline] [--dry-run] <existing_cluster_member_node>',
    summary: 'Removes a node that is down from the cluster, with the queues that only it holds, and names them',
    args: 1,
    needs: (options) => (options.own['offline'] === true ? 'stopped' : 'nothing'),
    banner: ([name], { own }) =>
      `${own['dryRun'] === true ? 'Previewing the removal of' : 'Removing'} node ${name} from the cluster`,
    run: forgetClusterNode,
  }),
];

async function enableFeatureFlag({ link, args, nodeName }: CommandContext): Promise<void> {
  const flags = messagesOf(await link.call('ClusterStatus', {}), 'featureFlags');
  if (args[0] !== 'all' && !flags.some((flag) => textField(flag, 'name') === args[0])) {
    throw new CommandFailure(ExitCode.usage, `This feature flag is not supported by node ${nodeName}`);
  }
  try {
    await link.call('EnableFeatureFlag', { name: args[0] });
  } catch (error) {
    if (!(error instanceof NodeRefusal) || error.kind !== 'invalid') throw error;
    throw new CommandFailure(ExitCode.unavailable, error.message);
  }
}

async function forgetClusterNode({ link, args, options, print, say }: CommandContext): Promise<void> {
  const isDryRun = options.own['dryRun'] === true;
  const method = options.own['offline'] === true ? 'ForgetClusterNodeOffline' : 'ForgetClusterNode';
  try {
    const effects = textsOf(await link.call(isDryRun ? `Preview${method}` : method, { name: args[0] }), 'effects');
    // Names come from clients and can contain control characters.
    for (const effect of effects) print(`${tableCell(effect)}\n`);
    if (isDryRun && effects.length === 0) say('No queue depends on this node.');
    if (isDryRun) say('This was a dry run. Nothing was changed.');
  } catch (error) {
    if (!(error instanceof NodeRefusal) || error.kind !== 'app-stopped') throw error;
    throw new CommandFailure(ExitCode.unavailable, OFFLINE_WITHOUT_FLAG);
  }
}

async function awaitOnlineNodes({ link, args, options, nodeName }: CommandContext): Promise<void> {
  const wanted = Number(args[0]);
  const untilMs = performance.now() + options.timeoutSeconds * 1000;
  for (let running = -1; running < wanted;) {
    if (running >= 0) await pause(POLL_MS);
    try {
      running = textsOf(await link.call('RunningNodes', {}), 'names').length;
    } catch (error) {
      // The call has the same deadline as this command, so its timeout is reported below.
      if (!(error instanceof LinkFault) || error.kind !== 'timeout') throw error;
    }
    if (running < wanted && performance.now() >= untilMs) {
      const text = `Error: timed out while waiting. Not enough nodes joined ${nodeName}'s cluster.`;
      throw new CommandFailure(ExitCode.software, text);
    }
  }
}

interface FeatureFlag {
  readonly name: string;
  readonly state: string;
}

interface Member {
  readonly name: string;
  readonly isRam: boolean;
  readonly isRunning: boolean;
  readonly isDrained: boolean;
  /** Null if the member did not answer. */
  readonly report: Fields | null;
}

function memberOf(fields: Fields): Member {
  const report = fields['report'];
  return {
    name: textField(fields, 'name'),
    isRam: flagOf(fields, 'isRam'),
    isRunning: flagOf(fields, 'isRunning'),
    isDrained: flagOf(fields, 'isDrained'),
    report: typeof report === 'object' && report !== null ? (report as Fields) : null, // a message is an object of fields
  };
}

/** Returns RabbitMQ's text that says whether a node is drained. */
const maintenanceOf = ({ isDrained }: Member): string => `${isDrained ? '' : 'not '}under maintenance`;

const namesOf = (members: readonly Member[]): readonly string[] => members.map(({ name }) => name);

/** Returns the status with rabbitmqctl's JSON keys, plus Warren's version. @param asked the node whose view this is */
function clusterJson(
  clusterName: string,
  members: readonly Member[],
  flags: readonly FeatureFlag[],
  asked: string,
): Record<string, unknown> {
  const running = members.filter(({ isRunning }) => isRunning);
  const byName = (read: (member: Member, report: Fields) => unknown): Record<string, unknown> =>
    Object.fromEntries(
      members.flatMap((member) => {
        const { name, report } = member;
        return report === null ? [] : [[name, read(member, report)]];
      }),
    );
  return {
    alarms: alarmLines(members),
    cluster_name: clusterName,
    disk_nodes: namesOf(members.filter(({ isRam }) => !isRam)),
    feature_flags: flags,
    listeners: byName(({ name }, report) =>
      messagesOf(report, 'listeners').map((listener) => ({
        interface: textField(listener, 'interface'),
        node: name,
        port: numberOf(listener, 'port'),
        protocol: textField(listener, 'protocol'),
        purpose: textField(listener, 'purpose'),
      })),
    ),
    maintenance_status: Object.fromEntries(running.map((member) => [member.name, maintenanceOf(member)])),
    node_tags: byName((_member, report) => mapOf(report, 'tags')),
    partitions: {},
    ram_nodes: namesOf(members.filter(({ isRam }) => isRam)),
    running_nodes: namesOf(running),
    warnings: byName(({ name }, report) => [
      ...(name === asked ? voterLines(members) : []),
      ...textsOf(report, 'warnings'),
    ]),
    versions: byName((_member, report) => ({
      erlang_version: textField(report, 'runtime'),
      rabbitmq_name: 'RabbitMQ',
      rabbitmq_version: textField(report, 'rabbitmqVersion'),
      warren_version: textField(report, 'warrenVersion'),
    })),
  };
}

function clusterText(
  clusterName: string,
  members: readonly Member[],
  flags: readonly FeatureFlag[],
  isTerminal: boolean,
): string {
  const running = members.filter(({ isRunning }) => isRunning);
  const ram = namesOf(members.filter(({ isRam }) => isRam));
  const versions = running.map(({ name, report }) =>
    report === null
      ? `${name}: (did not answer)`
      : `${name}: RabbitMQ ${textField(report, 'rabbitmqVersion')} (Warren ${textField(report, 'warrenVersion')}) on ${textField(report, 'runtime')}`,
  );
  const listeners = members.flatMap(({ name, report }) =>
    messagesOf(report ?? {}, 'listeners').map(
      (listener) =>
        `Node: ${name}, interface: ${textField(listener, 'interface')}, port: ${numberOf(listener, 'port')}, protocol: ${textField(listener, 'protocol')}, purpose: ${textField(listener, 'purpose')}`,
    ),
  );
  const tags = members.flatMap(({ name, report }) =>
    Object.entries(mapOf(report ?? {}, 'tags')).map(([tag, value]) => `Node: ${name}, ${tag}: ${value}`),
  );
  const sections: readonly (readonly [string, readonly string[]])[] = [
    ['Basics', [`Cluster name: ${clusterName}`]],
    ['Disk Nodes', namesOf(members.filter(({ isRam }) => !isRam))],
    ...(ram.length === 0 ? [] : [['RAM Nodes', ram] as const]),
    ['Running Nodes', namesOf(running)],
    ...(tags.length === 0 ? [] : [['Node Tags', tags] as const]),
    ['Versions', versions],
    ['Maintenance status', running.map((member) => `Node: ${member.name}, status: ${maintenanceOf(member)}`)],
    ['Alarms', alarmLines(members)],
    ['Warnings', [...voterLines(members), ...warningLines(members)]],
    ['Network Partitions', []],
    ['Listeners', listeners],
    ['Feature flags', flags.map(({ name, state }) => `Flag: ${name}, state: ${state}`)],
  ];
  const shown = sections.map(
    ([title, lines]) => `${bold(title, isTerminal)}\n\n${(lines.length === 0 ? ['(none)'] : lines).join('\n')}\n`,
  );
  return shown.join('\n');
}

function alarmLines(members: readonly Member[]): readonly string[] {
  return members.flatMap(({ name, report }) => resourceAlarmLines(name, textsOf(report ?? {}, 'alarms')));
}

/** Returns the warning about missing voters (disc nodes), if any. Scripts search for this line. */
function voterLines(members: readonly Member[]): readonly string[] {
  const voters = members.filter(({ isRam }) => !isRam);
  const missingCount = voters.filter(({ isRunning }) => !isRunning).length;
  return missingCount === 0 ? [] : [votersMissingText(missingCount, voters.length)];
}

/** Returns each warning with the name of its node, because several nodes may report the same one. */
function warningLines(members: readonly Member[]): readonly string[] {
  return members.flatMap(({ name, report }) =>
    textsOf(report ?? {}, 'warnings').map((text) => `Node: ${name}, warning: ${tableCell(text)}`),
  );
}

/** @param alarms memory, disk */
export function resourceAlarmLines(nodeName: string, alarms: readonly string[]): readonly string[] {
  return alarms.map((alarm) => `${alarm === 'memory' ? 'Memory' : 'Free disk space'} alarm on node ${nodeName}`);
}
