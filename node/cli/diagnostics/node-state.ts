/** Commands of rabbitmq-diagnostics that report the state of a node. */
import { type Fields, flagOf, messagesOf, numberOf, textField, textsOf } from '../../admin/admin-codec.ts';
import { type CliCommand, type CommandContext, commandWith } from '../command.ts';
import { resourceAlarmLines } from '../commands/cluster.ts';
import {
  failCheck,
  MONITORING,
  printResult,
  printRows,
  readRows,
  sizeFormat,
  vhostNames,
} from '../commands/command-parts.ts';
import { pass } from '../commands/health.ts';
import { listenerLine } from '../commands/node.ts';

const command = commandWith({ group: MONITORING });

export const nodeStateCommands: readonly CliCommand[] = [
  command({
    name: 'alarms',
    summary: 'Lists the memory and disk alarms of all nodes',
    banner: (_args, _options, nodeName) => `Asking node ${nodeName} to report any known resource alarms ...`,
    run: async (context) => {
      const { lines, json } = await readAlarms(context);
      printResult(context, lines.length > 0 ? lines : [noAlarms(context)], { result: 'ok', ...json });
    },
  }),
  command({
    name: 'check_alarms',
    summary: 'Health check that fails if any node has a memory or disk alarm',
    banner: (_args, _options, nodeName) => `Asking node ${nodeName} to report any local resource alarms ...`,
    run: async (context) => {
      const { lines, json } = await readAlarms(context);
      if (lines.length > 0) failCheck(context, lines, json);
      pass(context, noAlarms(context), {});
    },
  }),
  command({
    name: 'listeners',
    summary: 'Lists the ports of the node',
    banner: (_args, _options, nodeName) => `Asking node ${nodeName} to report its protocol listeners ...`,
    run: async (context) => {
      const { link, nodeName: node } = context;
      const found = messagesOf(await link.call('Status', {}), 'listeners');
      const listeners = found.map(({ certificates: _certificates, ...listener }) => ({ node, ...listener }));
      printResult(context, listeners.map(listenerLine), { listeners, node, result: 'ok' });
    },
  }),
  command({
    name: 'is_running',
    summary: 'Says whether the broker is running; succeeds in both cases',
    needs: () => 'nothing',
    banner: (_args, _options, nodeName) => `Asking node ${nodeName} for its status ...`,
    run: (context) =>
      printState(context, '', [
        'is fully booted and running',
        'is not running or has not fully booted yet (check with is_booting)',
      ]),
  }),
  command({
    name: 'is_booting',
    summary: 'Says whether the broker is starting; succeeds in both cases',
    needs: () => 'nothing',
    banner: (_args, _options, nodeName) => `Asking node ${nodeName} for its boot status ...`,
    run: (context) =>
      printState(context, 'starting', [
        'is booting',
        'is fully booted (check with is_running), stopped or has not started booting yet',
      ]),
  }),
  command({
    name: 'server_version',
    summary: 'Prints the RabbitMQ version that the node is compatible with',
    needs: () => 'nothing',
    banner: (_args, _options, nodeName) => `Asking node ${nodeName} for its RabbitMQ version...`,
    run: async (context) => {
      const value = textField(await context.link.call('Version', {}), 'rabbitmqVersion');
      printResult(context, [value], { result: 'ok', value });
    },
  }),
  command({
    name: 'check_if_any_deprecated_features_are_used',
    summary: 'Health check that fails if a feature is in use that RabbitMQ 3.13 has deprecated',
    banner: () => 'Checking if any deprecated features are used ...',
    run: async (context) => {
      const rows = await readRows(context, 'ListDeprecatedFeatures', { onlyUsed: true });
      const names = rows.map(({ name }) => String(name));
      if (names.length > 0) failCheck(context, names, { deprecated_features: names });
      pass(context, 'Cluster reported no deprecated features in use', {});
    },
  }),
  command({
    name: 'memory_breakdown',
    usage: '[--unit <unit>]',
    summary: 'Shows what the memory of the node is used for',
    check: (_args, options) => void sizeFormat(options),
    banner: (_args, _options, nodeName) => `Reporting memory breakdown on node ${nodeName}...`,
    run: printMemory,
  }),
  command({
    name: 'metadata_store_status',
    summary: "Shows the node's role and position in the metadata log",
    banner: (_args, _options, nodeName) => `Status of metadata store on node ${nodeName} ...`,
    run: printMetadataStore,
  }),
  command({
    name: 'check_if_metadata_store_is_initialized',
    summary: 'Health check that passes if the broker runs, because it loads the metadata first',
    banner: metadataBanner,
    run: async (context) => passMetadata(context),
  }),
  command({
    name: 'check_if_metadata_store_is_initialized_with_data',
    summary: 'Health check that fails if the metadata has no virtual host',
    banner: metadataBanner,
    run: async (context) => {
      const message = `Metadata store on node ${context.nodeName} has no virtual hosts`;
      if ((await vhostNames(context)).length === 0) failCheck(context, [message], { message });
      passMetadata(context);
    },
  }),
  command({
    name: 'has_reached_target_cluster_size',
    summary: 'Health check that fails if the cluster has fewer members than cluster_formation.target_cluster_size_hint',
    banner: (_args, _options, nodeName) => `Checking if target cluster size has been reached on node ${nodeName} ...`,
    run: async (context) => {
      const size = await context.link.call('ClusterSize', {});
      const [members, target] = [numberOf(size, 'members'), numberOf(size, 'target')];
      const message = `Target cluster size has not been reached: the cluster has ${members} of ${target} nodes`;
      if (members < target) failCheck(context, [message], { message, target });
      pass(context, `Target cluster size has been reached on node ${context.nodeName}`, {});
    },
  }),
  command({
    name: 'discover_peers',
    group: 'Cluster',
    summary: 'Lists the nodes that the configured peer discovery finds',
    banner: () => 'Discovering peers nodes ...',
    run: async (context) => {
      const names = textsOf(await context.link.call('DiscoverPeers', {}), 'names');
      printResult(context, names.length > 0 ? names : ['No peers discovered'], names);
    },
  }),
];

function metadataBanner(_args: unknown, _options: unknown, nodeName: string): string {
  return `Checking if metadata store on node ${nodeName} has finished initializing ...`;
}

function passMetadata(context: CommandContext): void {
  pass(context, `Metadata store on node ${context.nodeName} has completed its initialization`, {});
}

async function readAlarms({ link, nodeName, world }: CommandContext): Promise<{ lines: string[]; json: Fields }> {
  const alarms = messagesOf(await link.call('ClusterStatus', {}), 'members').flatMap((member) => {
    const node = textField(member, 'name');
    const { report } = member;
    if (typeof report === 'object' && report !== null) {
      return textsOf({ ...report }, 'alarms').map((resource) => ({ type: 'resource_limit', resource, node }));
    }
    if (flagOf(member, 'isRunning')) world.writeErr(`Warning: node ${node} did not answer\n`);
    return [];
  });
  const lines = alarms.flatMap(({ node, resource }) => resourceAlarmLines(node, [resource]));
  return { lines, json: { alarms, node: nodeName } };
}

function noAlarms({ nodeName }: CommandContext): string {
  return `Node ${nodeName} reported no alarms, local or clusterwide`;
}

async function printState(context: CommandContext, state: string, [yes, no]: readonly [string, string]): Promise<void> {
  const result = textField(await context.link.call('Ping', {}), 'appState') === state;
  const message = `RabbitMQ on node ${context.nodeName} ${result ? yes : no}`;
  printResult(context, [message], { message, result });
}

async function printMemory(context: CommandContext): Promise<void> {
  const parts = messagesOf(await context.link.call('MemoryBreakdown', {}), 'parts');
  const total = parts.reduce((sum, part) => sum + numberOf(part, 'bytes'), 0);
  const shares = parts.map((part) => {
    const bytes = numberOf(part, 'bytes');
    return [textField(part, 'name'), { bytes, percentage: Number(((100 * bytes) / total).toFixed(2)) }] as const;
  });
  shares.sort(([, a], [, b]) => b.bytes - a.bytes);
  const size = sizeFormat(context.options);
  const lines = shares.map(([name, { bytes, percentage }]) => `${name}: ${size(bytes)} (${percentage}%)`);
  printResult(context, lines, Object.fromEntries(shares));
}

async function printMetadataStore(context: CommandContext): Promise<void> {
  const status = await context.link.call('MetadataStoreStatus', {});
  const row = {
    'Node Name': context.nodeName,
    'Raft State': textField(status, 'role'),
    Membership: flagOf(status, 'isVoter') ? 'voter' : 'non_voter',
    'Last Log Index': numberOf(status, 'lastIndex'),
    'Last Applied': numberOf(status, 'appliedIndex'),
    'Commit Index': numberOf(status, 'committedIndex'),
    Term: numberOf(status, 'term'),
  };
  printRows(context, Object.keys(row), [row]);
}
