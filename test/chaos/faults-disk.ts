/**
 * Simulates a disk that loses writes after reporting them as synced. This happens in a power failure if the disk cache
 * ignores syncs, or when a snapshot of one machine is restored. The other replicas are complete, so no confirmed
 * message may be lost.
 */
import { existsSync, readdirSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { tearCommitNote } from '../support/power/torn-note.ts';
import { type Fault, READY_MS, replaceDisk, shuffled, untilComplete, type World } from './world.ts';

export const diskFaults: readonly Fault[] = [
  {
    name: 'a disk lost its last writes while all nodes were down',
    outage: 'all nodes are killed',
    run: async (world) => {
      const node = world.random.pick(world.nodes);
      await untilComplete(world, node);
      await Promise.all(world.nodes.map((one) => one.end('SIGKILL')));
      const lost = loseWrites(world, join(node.dataFolder, 'messages'));
      tearCommitNote(node.dataFolder);
      for (const one of shuffled(world.random, world.nodes)) one.start();
      const others = world.nodes.filter((one) => one !== node);
      await Promise.all(others.map((one) => one.ready(READY_MS)));
      const said = await node.refusal(READY_MS);
      if (said === null) return `${node.name}, ${lost} bytes`;
      // The node detects a truncated older log, and the loss of commits from before its last start.
      if (!said.includes('damage')) throw new Error(`${node.name} does not start: ${said}`);
      await replaceDisk(node, others[0]!);
      return `${node.name}, ${lost} bytes: ${said}`;
    },
  },
];

/**
 * Truncates the journal of a database at a random offset. Or it empties the journal, which has the latest writes, and
 * truncates each write-ahead log. Returns the number of bytes removed.
 */
function loseWrites({ random }: World, folder: string): number {
  let lost = 0;
  const hasJournal = existsSync(join(folder, 'journal'));
  const losesLogs = !hasJournal || random.below(2) === 0;
  for (const name of readdirSync(folder).filter((file) => file === 'journal' || (losesLogs && file.endsWith('.log')))) {
    const path = join(folder, name);
    const { size } = statSync(path);
    const left = losesLogs && name === 'journal' ? 0 : random.below(size + 1);
    truncateSync(path, left);
    lost += size - left;
  }
  return lost;
}
