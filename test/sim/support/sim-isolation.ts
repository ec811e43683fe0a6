/** Separates a node from all others for so long that it goes on leading well after it was replaced (rule 57). */
import type { BrokerWorld } from './broker-world.ts';
import type { SimNode } from './sim-node.ts';

const ISOLATED_MS = 4500;

export async function isolate(world: BrokerWorld, node: SimNode, isPaused: boolean): Promise<void> {
  await world.live(500); // the queues fill
  world.tally(isPaused ? 'fault: long pause of a leader' : 'fault: long partition of a leader');
  world.ledger.faultsAtMs.push(world.nowMs);
  world.texts.push(`${world.nowMs.toFixed(1)} ${node.name} is ${isPaused ? 'paused' : 'cut off'}`);
  if (isPaused) node.pause();
  for (const { name } of world.nodes.filter((other) => other !== node && !isPaused)) {
    world.network.block(node.name, name);
    world.network.block(name, node.name);
  }
  await world.live(ISOLATED_MS);
  node.resume();
  world.network.unblockAll();
}
