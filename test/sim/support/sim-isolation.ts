/** Separates a node from all others for so long that it goes on leading well after it was replaced (rule 57). */
import type { BrokerWorld } from './broker-world.ts';
import type { SimNode } from './sim-node.ts';

const ISOLATED_MS = 4500;
const GET_MS = 100;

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
  await getFromAll(world, node);
  world.network.unblockAll();
}

/** Asks each queue for a message through `node`, and returns it. `HandOuts` sees which leader delivers. */
async function getFromAll(world: BrokerWorld, node: SimNode): Promise<void> {
  const part = world.brokerOf(node);
  if (part === null) return;
  const connection = world.connectTo(part);
  for (const { name } of world.plans) {
    const queue = connection.find(name);
    const holder = connection.nextHolderId;
    world.handOuts.unread.delete(name);
    queue?.get(holder, false, { onQueueReply: () => {} }, 0);
    connection.later(GET_MS, () => queue?.release(holder));
  }
  await world.live(GET_MS);
}
