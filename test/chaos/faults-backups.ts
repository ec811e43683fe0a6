/**
 * Faults that restore an outdated backup on one node. The node must not serve clients from that backup, because the
 * messages that it confirmed would be lost.
 */
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Fault, READY_MS, startAll } from './world.ts';

export const backupFaults: readonly Fault[] = [
  {
    name: 'a backup from before the node joined',
    run: async (world) => {
      const node = world.random.pick(world.nodes);
      const latest = join(node.folder, 'disk', 'latest');
      await node.end('SIGTERM');
      renameSync(node.dataFolder, latest);
      node.startAlone();
      await node.ready(READY_MS);
      await node.end('SIGTERM');
      node.start();
      const why = await node.refusal(READY_MS);
      if (why === null) throw new Error(`${node.name} serves with a backup from before it joined the cluster`);
      rmSync(node.dataFolder, { recursive: true });
      renameSync(latest, node.dataFolder);
      await startAll([node]);
      return `${node.name}: ${why}`;
    },
  },
];
