/** warrenctl commands for the log of a node. They also work while the broker is stopped. */
import { setTimeout as pause } from 'node:timers/promises';
import { numberOf, textsOf } from '../../admin/admin-codec.ts';
import { severity } from '../../config/settings/log.ts';
import { type CliCommand, type CommandContext, commandWith } from '../command.ts';
import { UsageMistake } from '../options.ts';

const command = commandWith({ group: 'Monitoring, observability and health checks', needs: () => 'nothing' });
const POLL_MS = 200;

export const logCommands: readonly CliCommand[] = [
  command({
    name: 'set_log_level',
    usage: '<log_level>',
    summary: 'Sets the level of the console log and of all log files until the process ends',
    args: 1,
    check: ([level = '']) => {
      if (severity.parse(level) === null) throw new UsageMistake(`${level}: expected ${severity.expected}`);
    },
    banner: ([level]) => `Setting log level to "${level}" ...`,
    run: ({ link, args: [level] }) => link.call('SetLogLevel', { level }),
  }),
  command({
    name: 'rotate_logs',
    summary: 'Reopens the log files, and rotates those that keep archives',
    banner: (_args, _options, nodeName) => `Rotating logs for node ${nodeName} ...`,
    run: ({ link }) => link.call('RotateLogs', {}),
  }),
  command({
    name: 'log_location',
    usage: '[--all]',
    summary: 'Prints the path of the main log file, or all outputs of the log',
    banner: (_args, _options, nodeName) => `Log file location(s) on node ${nodeName} ...`,
    run: async ({ link, options, print, isJson, nodeName }) => {
      const all = textsOf(await link.call('LogLocations', {}), 'locations');
      const paths = options.own['all'] === true ? all : all.slice(0, 1);
      print(`${isJson ? JSON.stringify({ result: 'ok', node_name: nodeName, paths }) : paths.join('\n')}\n`);
    },
  }),
  command({
    name: 'log_tail_stream',
    usage: '[--duration <seconds>]',
    summary: 'Prints new lines of the log of the node as they are written',
    check: (_args, { own: { duration = '0' } }) => {
      if (!/^\d{1,9}$/.test(String(duration))) throw new UsageMistake(`${duration}: expected a number of seconds`);
    },
    banner: (_args, { own: { duration } }, nodeName) =>
      `Streaming logs from node ${nodeName}${duration === undefined ? '' : ` for ${duration} seconds`} ...`,
    run: followLog,
  }),
];

async function followLog({ link, options, print, world, isJson }: CommandContext): Promise<void> {
  const untilMs = performance.now() + Number(options.own['duration'] ?? Infinity) * 1000;
  let nextId = numberOf(await link.call('FollowLog', {}), 'nextId');
  while (performance.now() < untilMs && world.isOutputClosed?.() !== true) {
    await pause(POLL_MS);
    const reply = await link.call('FollowLog', { fromId: nextId });
    const lines = textsOf(reply, 'lines');
    const skipped = numberOf(reply, 'nextId') - nextId - lines.length;
    if (skipped > 0) world.writeErr(`${skipped} lines were skipped, because the node logs faster than they are read\n`);
    for (const line of lines) print(`${isJson ? JSON.stringify(line) : line}\n`);
    nextId = numberOf(reply, 'nextId');
  }
}
