/** warrenctl's commands for the node itself: ping, version, status, stop, stop_app and start_app. */
import { setTimeout as pause } from 'node:timers/promises';
import { type Fields, flagOf, mapOf, messagesOf, numberOf, textField, textsOf } from '../../admin/admin-codec.ts';
import { PING_PASSED } from '../../admin/port-check.ts';
import { type CliCommand, type CommandContext, command } from '../command.ts';
import { bold, tableCell } from '../formatters.ts';
import { sizeFormat } from './command-parts.ts';

export const nodeCommands: readonly CliCommand[] = [
  command({
    name: 'ping',
    group: 'Monitoring, observability and health checks',
    summary: 'Checks that the node OS process is up and CLI tools can authenticate with it',
    banner: (_args, options, nodeName) =>
      `Will ping ${nodeName}. This only checks if the OS process is running and registered with epmd. Timeout: ${options.timeoutSeconds * 1000} ms.`,
    needs: () => 'nothing',
    run: async ({ link, print }) => {
      await link.call('Ping', {});
      print(`${PING_PASSED}\n`);
    },
  }),
  command({
    name: 'status',
    group: 'Monitoring, observability and health checks',
    usage: '[--unit <unit>] [--timeout <timeout>]',
    summary: 'Displays status of a node',
    banner: (_args, _options, nodeName) => `Status of node ${nodeName} ...`,
    run: async (context) => {
      const status = await context.link.call('Status', {});
      context.print(context.isJson ? `${JSON.stringify(statusJson(status))}\n` : statusText(status, context));
    },
  }),
  command({
    name: 'stop',
    group: 'Nodes',
    usage: '[--idempotent] [<pidfile>]',
    summary: 'Stops the node: its process ends.',
    args: [0, 1],
    banner: (_args, _options, nodeName) => `Stopping and halting node ${nodeName} ...`,
    needs: () => 'nothing',
    run: stop,
  }),
  command({
    name: 'shutdown',
    group: 'Nodes',
    usage: '[--wait | --no-wait]',
    summary: 'Stops the node, and waits until it does not answer any more',
    flags: ['--skip-wait'],
    banner: (_args, _options, nodeName) => `Shutting down RabbitMQ node ${nodeName} ...`,
    needs: () => 'nothing',
    run: stop,
  }),
  command({
    name: 'stop_app',
    group: 'Nodes',
    summary: 'Stops the broker; the process goes on and takes commands',
    needs: () => 'nothing',
    banner: (_args, _options, nodeName) => `Stopping rabbit application on node ${nodeName} ...`,
    run: ({ link }) => link.call('StopApp', {}),
  }),
  command({
    name: 'start_app',
    group: 'Nodes',
    summary: 'Starts the broker in a process where it was stopped',
    needs: () => 'nothing',
    banner: (_args, _options, nodeName) => `Starting node ${nodeName} ...`,
    run: ({ link }) => link.call('StartApp', {}),
  }),
];

/** Asks the process to stop, and waits until it stops answering. */
async function stop({ link, options }: CommandContext): Promise<void> {
  await link.call('Stop', {});
  if (options.own['skipWait'] === true) return;
  const untilMs = performance.now() + options.timeoutSeconds * 1000;
  while (performance.now() < untilMs) {
    await pause(100);
    try {
      await link.call('Ping', {});
    } catch {
      return; // expected: it no longer answers
    }
  }
}

/** Returns the status with rabbitmqctl's JSON keys, plus Warren's name and version. */
function statusJson(status: Fields): Record<string, unknown> {
  return {
    pid: numberOf(status, 'pid'),
    os: textField(status, 'os'),
    uptime: numberOf(status, 'uptimeSeconds'),
    is_under_maintenance: flagOf(status, 'isDrained'),
    rabbitmq_version: textField(status, 'rabbitmqVersion'),
    product_name: 'RabbitMQ',
    warren_version: textField(status, 'warrenVersion'),
    node_name: textField(status, 'nodeName'),
    cluster_name: textField(status, 'clusterName'),
    erlang_version: textField(status, 'runtime'),
    active_plugins: textsOf(status, 'plugins'),
    data_directory: textField(status, 'dataDirectory'),
    config_files: textsOf(status, 'configFiles'),
    log_files: textsOf(status, 'logFiles'),
    alarms: textsOf(status, 'alarms'),
    warnings: textsOf(status, 'warnings'),
    tags: mapOf(status, 'tags'),
    memory: {
      strategy: 'rss',
      total: { rss: numberOf(status, 'memoryUsedBytes'), heap: numberOf(status, 'heapUsedBytes') },
    },
    vm_memory_high_watermark_limit: numberOf(status, 'memoryLimitBytes'),
    heap_limit: numberOf(status, 'heapLimitBytes'),
    file_descriptors: {
      total_limit: numberOf(status, 'descriptorLimit'),
      total_used: numberOf(status, 'descriptorsUsed'),
      sockets_limit: numberOf(status, 'socketLimit'),
      sockets_used: numberOf(status, 'socketsUsed'),
    },
    disk_free: numberOf(status, 'diskFreeBytes'),
    disk_free_limit: numberOf(status, 'diskLimitBytes'),
    totals: {
      connection_count: numberOf(status, 'connections'),
      queue_count: numberOf(status, 'queues'),
      virtual_host_count: numberOf(status, 'vhosts'),
    },
    listeners: messagesOf(status, 'listeners').map((listener) => ({
      node: textField(status, 'nodeName'),
      interface: textField(listener, 'interface'),
      port: numberOf(listener, 'port'),
      protocol: textField(listener, 'protocol'),
      purpose: textField(listener, 'purpose'),
    })),
  };
}

export function listenerLine(listener: Fields): string {
  const [host, protocol, purpose] = ['interface', 'protocol', 'purpose'].map((name) => textField(listener, name));
  return `Interface: ${host}, port: ${numberOf(listener, 'port')}, protocol: ${protocol}, purpose: ${purpose}`;
}

function statusText(status: Fields, { options, world: { isTerminal } }: CommandContext): string {
  const sizeOf = (name: string): string => sizeFormat(options)(numberOf(status, name));
  const countOf = (name: string): string => (numberOf(status, name) < 0 ? 'unknown' : String(numberOf(status, name)));
  const files = textsOf(status, 'configFiles').map((file) => ` * ${file}`);
  const plugins = textsOf(status, 'plugins').map((name) => ` * ${name}`);
  const alarms = textsOf(status, 'alarms');
  const warnings = textsOf(status, 'warnings').map((text) => tableCell(text)); // they have names from clients
  const tags = Object.entries(mapOf(status, 'tags')).map(([name, value]) => `${name}: ${value}`);
  const listeners = messagesOf(status, 'listeners').map(listenerLine);
  const sections: readonly (readonly [string, readonly string[]])[] = [
    [
      'Runtime',
      [
        `OS PID: ${numberOf(status, 'pid')}`,
        `OS: ${textField(status, 'os')}`,
        `Uptime (seconds): ${numberOf(status, 'uptimeSeconds')}`,
        `Is under maintenance?: ${flagOf(status, 'isDrained')}`,
        `RabbitMQ version: ${textField(status, 'rabbitmqVersion')}`,
        `Warren version: ${textField(status, 'warrenVersion')}`,
        `Node name: ${textField(status, 'nodeName')}`,
        `Cluster name: ${textField(status, 'clusterName')}`,
        `Runtime: ${textField(status, 'runtime')}`,
      ],
    ],
    ['Plugins', plugins.length === 0 ? ['(none)'] : plugins],
    ['Data directory', [`Node data directory: ${textField(status, 'dataDirectory')}`]],
    ['Config files', files.length === 0 ? ['(none)'] : files],
    ['Log file(s)', textsOf(status, 'logFiles').map((file) => ` * ${file}`)],
    ['Alarms', alarms.length === 0 ? ['(none)'] : alarms],
    ['Warnings', warnings.length === 0 ? ['(none)'] : warnings],
    ...(tags.length === 0 ? [] : [['Tags', tags] as const]),
    [
      'Memory',
      [
        `Total memory used: ${sizeOf('memoryUsedBytes')}`,
        'Calculation strategy: rss',
        `Memory high watermark: ${sizeOf('memoryLimitBytes')}`,
        `Heap used: ${sizeOf('heapUsedBytes')}, limit: ${sizeOf('heapLimitBytes')}`,
      ],
    ],
    [
      'File Descriptors',
      [
        `Total: ${countOf('descriptorsUsed')}, limit: ${countOf('descriptorLimit')}`,
        `Sockets: ${countOf('socketsUsed')}, limit: ${countOf('socketLimit')}`,
      ],
    ],
    [
      'Free Disk Space',
      [
        `Low free disk space watermark: ${sizeOf('diskLimitBytes')}`,
        `Free disk space: ${numberOf(status, 'diskFreeBytes') < 0 ? 'unknown' : sizeOf('diskFreeBytes')}`,
      ],
    ],
    [
      'Totals',
      [
        `Connection count: ${numberOf(status, 'connections')}`,
        `Queue count: ${numberOf(status, 'queues')}`,
        `Virtual host count: ${numberOf(status, 'vhosts')}`,
      ],
    ],
    ['Listeners', listeners.length === 0 ? ['(none)'] : listeners],
  ];
  return `${sections.map(([title, lines]) => `${bold(title, isTerminal)}\n\n${lines.join('\n')}\n`).join('\n')}`;
}
