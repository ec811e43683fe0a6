/** Commands for the memory, the disk and the statistics of a running node. */
import { type Fields, textsOf } from '../../admin/admin-codec.ts';
import { diskFraction, memoryFraction } from '../../config/settings/limits.ts';
import { byteSize } from '../../config/values.ts';
import { type CliCommand, commandWith } from '../command.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';
import { UsageMistake } from '../options.ts';

const command = commandWith({ group: 'Nodes' });

export const resourceCommands: readonly CliCommand[] = [
  command({
    name: 'set_vm_memory_high_watermark',
    usage: '<fraction> | absolute <value>',
    summary: 'Sets the limit of the memory alarm until the broker restarts',
    args: [1, 2],
    check: (args) => void memoryLimit(args),
    banner: ([share, size], _options, nodeName) =>
      `Setting memory threshold on ${nodeName} to ${size === undefined ? share : `${size} bytes`} ...`,
    run: ({ link, args }) => link.call('SetMemoryLimit', memoryLimit(args)),
  }),
  command({
    name: 'set_disk_free_limit',
    usage: '<disk_limit> | mem_relative <fraction>',
    summary: 'Sets the limit of the disk alarm until the broker restarts',
    args: [1, 2],
    check: (args) => void diskLimit(args),
    banner: ([size, share], _options, nodeName) =>
      `Setting disk free limit on ${nodeName} to ${share === undefined ? `${size} bytes` : `${share} times the total RAM`} ...`,
    run: ({ link, args }) => link.call('SetDiskLimit', diskLimit(args)),
  }),
  command({
    name: 'deactivate_free_disk_space_monitoring',
    summary: 'Ignores the disk limit until the broker restarts. A full disk still blocks publishers',
    banner: (_args, _options, nodeName) => `Deactivating free disk space monitoring on node ${nodeName}...`,
    run: ({ link }) => link.call('SetDiskMonitoring', { isOn: false }),
  }),
  command({
    name: 'activate_free_disk_space_monitoring',
    summary: 'Applies the disk limit again',
    banner: (_args, _options, nodeName) => `[Re-]activating free disk space monitoring on node ${nodeName}...`,
    run: ({ link }) => link.call('SetDiskMonitoring', { isOn: true }),
  }),
  command({
    name: 'force_gc',
    summary: 'Collects all garbage, which pauses the node briefly',
    needs: () => 'nothing',
    banner: (_args, _options, nodeName) => `Will ask all processes on node ${nodeName} to schedule a full sweep GC`,
    run: ({ link }) => link.call('CollectGarbage', {}),
  }),
  command({
    name: 'reset_stats_db',
    usage: '[--all]',
    summary: 'Drops the rates and histories of the node, or of all nodes',
    banner: (_args, options, nodeName) =>
      `Resetting statistics database ${options.own['all'] === true ? 'in all nodes' : `on node ${nodeName}`}`,
    run: async ({ link, options, nodeName, world }) => {
      const reply = await link.call('ResetStatistics', { name: options.own['all'] === true ? '' : nodeName });
      for (const name of textsOf(reply, 'names')) world.writeErr(`Warning: node ${name} did not answer\n`);
    },
  }),
];

function memoryLimit(args: readonly string[]): Fields {
  return limitOf(args, 'absolute', args.length === 1 ? memoryFraction : byteSize);
}

function diskLimit(args: readonly string[]): Fields {
  return limitOf(args, 'mem_relative', args.length === 1 ? byteSize : diskFraction);
}

/** @param keyword the word that may precede the value */
function limitOf(args: readonly string[], keyword: string, type: typeof byteSize): Fields {
  if (args.length === 2 && args[0] !== keyword) throw new UsageMistake(`${args[0]}: expected ${keyword}`);
  const value = args.at(-1)!;
  if (value === keyword) throw new UsageMistake('not enough arguments.');
  if (type.parse(value) === null) throw new CommandFailure(ExitCode.data, `${value}: expected ${type.expected}`);
  return { value, isRelative: type !== byteSize };
}
