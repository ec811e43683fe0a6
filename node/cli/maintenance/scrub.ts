/** Commands that check the stored data of a running node. */
import { setTimeout as pause } from 'node:timers/promises';
import { type Fields, flagOf, numberOf, textField, textsOf } from '../../admin/admin-codec.ts';
import { type CliCommand, commandWith } from '../command.ts';
import { failCheck, printResult } from '../commands/command-parts.ts';

const command = commandWith({ group: 'Nodes' });
const POLL_MS = 200;

export const scrubCommands: readonly CliCommand[] = [
  command({
    name: 'scrub',
    summary: 'Checks all stored data of the node and waits for the result. Fails if data is damaged',
    banner: (_args, _options, nodeName) => `Checking the stored data of node ${nodeName} ...`,
    run: async (context) => {
      let status = await context.link.call('StartScrub', {});
      while (flagOf(status, 'isRunning')) {
        await pause(POLL_MS);
        status = await context.link.call('ScrubStatus', {});
      }
      const { lines, json } = reportOf(status);
      if (json.damage_count > 0 || json.state === 'failed') failCheck(context, lines, json);
      printResult(context, lines, json);
    },
  }),
  command({
    name: 'scrub_status',
    summary: 'Shows the progress of the scrub, its schedule, and the damage that it has found',
    run: async (context) => {
      const { lines, json } = reportOf(await context.link.call('ScrubStatus', {}));
      printResult(context, lines, json);
    },
  }),
];

function reportOf(status: Fields) {
  const timeOf = (name: string): string | null =>
    numberOf(status, name) === 0 ? null : new Date(numberOf(status, name)).toISOString();
  const failure = textField(status, 'failure');
  const json = {
    state: flagOf(status, 'isRunning') ? 'running' : failure === '' ? 'idle' : 'failed',
    failure: failure === '' ? null : failure,
    read_bytes: numberOf(status, 'readBytes'),
    completed_at: timeOf('completedAtMs'),
    next_at: timeOf('nextAtMs'),
    damage_count: numberOf(status, 'damageCount'),
    damage: textsOf(status, 'damage'),
  };
  const lines = [
    `State: ${json.state}${failure === '' ? '' : ` (${failure})`}`,
    `Read: ${json.read_bytes} bytes`,
    `Last completed: ${json.completed_at ?? 'never'}`,
    `Next: ${json.next_at ?? 'not scheduled'}`,
    `Damaged files and records: ${json.damage_count}`,
    ...json.damage.map((text) => ` * ${text}`),
  ];
  return { lines, json };
}
