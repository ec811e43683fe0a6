/**
 * Faults of a cluster whose nodes have wrong clocks.
 *
 * The messages of the load have a TTL too, but consumers take most of them at
 * once. So the fault publishes messages to a queue without consumers, and counts
 * them after nodes were restarted.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { withChannel } from './clients.ts';
import type { ChaosNode } from './cluster.ts';
import { patiently } from './patiently.ts';
import { type Fault, kill, READY_MS, shuffled, type World } from './world.ts';

/** A clock error that exceeds the TTL of the load's messages. */
const DAY_MS = 24 * 3_600_000;
const TTL_MS = 600_000;
const COUNT = 200;
/** The name matches a policy of the load that puts a replica on each node. */
const QUEUE = 'all.clocks';

export const clockFaults: readonly Fault[] = [
  {
    name: 'nodes with different clocks',
    outage: 'all nodes may be killed',
    run: async (world) => {
      const offsets = offsetsFor(world);
      await patiently(READY_MS, () => publish(world.nodes[0]!));
      for (const [node, offsetMs] of offsets) writeFileSync(node.clockFile, String(offsetMs));
      const killed = await kill(world, world.random.pick([1, world.nodes.length]));
      const count = await patiently(READY_MS, () => takeAll(world.nodes[0]!));
      for (const node of world.nodes) rmSync(node.clockFile, { force: true });
      // A change of leader during the publishes can store messages twice.
      if (count < COUNT) throw new Error(`${COUNT - count} of ${COUNT} messages expired before their TTL`);
      const days = [...offsets].map(([node, offsetMs]) => `${node.name} +${offsetMs / DAY_MS} days`);
      return `${days.join(', ')}; killed: ${killed}`;
    },
  },
];

/** Returns a clock offset for each node. Either one clock is ahead, or no two clocks agree. */
function offsetsFor({ nodes, random }: World): ReadonlyMap<ChaosNode, number> {
  const count = random.pick([1, nodes.length]);
  const wrong = shuffled(random, nodes).slice(0, count);
  return new Map(wrong.map((node, i) => [node, (i + 1) * DAY_MS]));
}

function publish(node: ChaosNode): Promise<void> {
  return withChannel(node.url, async (channel) => {
    await channel.assertQueue(QUEUE, { durable: true });
    await channel.purgeQueue(QUEUE); // an earlier attempt may have been interrupted
    for (let i = 0; i < COUNT; i++) {
      channel.sendToQueue(QUEUE, Buffer.from(String(i)), { persistent: true, expiration: TTL_MS });
    }
    await channel.waitForConfirms();
  });
}

/** Deletes the queue, and returns the number of messages that it had. */
function takeAll(node: ChaosNode): Promise<number> {
  return withChannel(node.url, async (channel) => {
    const { messageCount } = await channel.checkQueue(QUEUE);
    await channel.deleteQueue(QUEUE);
    return messageCount;
  });
}
