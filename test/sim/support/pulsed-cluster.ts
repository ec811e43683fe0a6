/** Simulated brokers that each lead three kinds of queues. A `SimPulse` on every node uses every queue. */
import { BrokerWorld } from './broker-world.ts';
import type { QueuePlan } from './ledger.ts';
import type { SimNode } from './sim-node.ts';
import { SimPulse } from './sim-pulse.ts';

const PLANS: readonly Pick<QueuePlan, 'name' | 'type' | 'policy'>[] = [
  { name: 'all', type: 'classic', policy: { 'ha-mode': 'all' } },
  { name: 'two', type: 'classic', policy: { 'ha-mode': 'exactly', 'ha-params': 2 } },
  { name: 'quorum', type: 'quorum', policy: null },
];

interface Served {
  readonly world: BrokerWorld;
  readonly nodes: readonly SimNode[];
}

/** Returns the brokers with their queues, without clients. */
export async function serveQueues(seed: number, nodeCount: number): Promise<Served> {
  const world = new BrokerWorld(seed, {
    replicaLagMaxMs: 2000,
    tailBytesMax: 1_000_000,
    windowBytesMax: 1_000_000,
    isLevel: false,
  });
  const nodes = [...'abcde'.slice(0, nodeCount)].map((name) => world.addNode(`${name}@h`));
  for (const node of nodes) world.start(node, nodes);
  const isServing = (): boolean => world.isAtRest(nodes) && nodes.every((node) => world.brokerOf(node) !== null);
  await world.liveUntil(isServing, 15_000, 'founding');
  for (const node of nodes) {
    for (const kind of PLANS) {
      const name = `${kind.name} of ${node.name}`;
      const plan = { ...kind, name, arguments: [], isLossy: false, deadLetters: null, purgedUntilMs: -1 };
      world.plans.push(plan);
      world.setPolicy(plan);
      await world.live(20);
      world.declare(plan, world.connectTo(world.brokerOf(node)!));
    }
  }
  await world.liveUntil(() => world.plans.every(({ name }) => world.definitionOf(name) !== null), 5000, 'queues');
  await world.live(1000);
  return { world, nodes };
}

export async function serve(seed: number, nodeCount = 3): Promise<Served & { pulses: SimPulse[] }> {
  const { world, nodes } = await serveQueues(seed, nodeCount);
  const pulses = nodes.flatMap((node) =>
    world.plans.map(({ name }) => new SimPulse(world.connectTo(world.brokerOf(node)!), name, () => world.events.nowMs)),
  );
  await world.live(1000);
  return { world, nodes, pulses };
}
