/**
 * A disk that reported writes as synced and has lost them: a power failure with a
 * lying cache, or a restored snapshot of one machine. The other replicas are
 * complete, so nothing that was confirmed may be lost.
 */
import { readdirSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { patiently } from './patiently.ts';
import { type Fault, READY_MS, replaceDisk, shuffled, type World } from './world.ts';

export const diskFaults: readonly Fault[] = [
  {
    name: 'a disk lost its last writes while all nodes were down',
    outage: 'all nodes are killed',
    run: async (world) => {
      const node = world.random.pick(world.nodes);
      // Only one disk of each queue may fail, so wait until all replicas are complete.
      await patiently(READY_MS, async () => {
        const states = await node.control('list_queues', 'name', 'state');
        if (/unsynchronised|syncing|down/.test(states)) throw new Error(`replicas lack messages: ${states}`);
      });
      await Promise.all(world.nodes.map((one) => one.end('SIGKILL')));
      const lost = loseWrites(world, join(node.dataFolder, 'messages'));
      for (const one of shuffled(world.random, world.nodes)) one.start();
      const others = world.nodes.filter((one) => one !== node);
      await Promise.all(others.map((one) => one.ready(READY_MS)));
      const said = await node.refusal(READY_MS);
      if (said === null) return `${node.name}, ${lost} bytes`;
      // The truncated file was not the last one, so the node has noticed.
      if (!said.includes('damaged')) throw new Error(`${node.name} does not start: ${said}`);
      await replaceDisk(node, others[0]!);
      return `${node.name}, ${lost} bytes: ${said}`;
    },
  },
];

/** Truncates the write-ahead log of a database at any place. @returns how much is gone */
function loseWrites({ random }: World, folder: string): number {
  let lost = 0;
  for (const name of readdirSync(folder).filter((file) => file.endsWith('.log'))) {
    const path = join(folder, name);
    const { size } = statSync(path);
    const left = random.below(size + 1);
    truncateSync(path, left);
    lost += size - left;
  }
  return lost;
}
