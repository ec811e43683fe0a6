/**
 * Goal: a cluster of three nodes in which one link is cut serves every queue to every client.
 *
 * Method: three simulated brokers lead queues, and a client on every node uses every queue. One link is cut
 * in both directions or in one. The longest wait for a confirm is measured in simulated time.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BrokerWorld } from './support/broker-world.ts';
import type { QueuePlan } from './support/ledger.ts';
import type { SimNode } from './support/sim-node.ts';
import { SimPulse } from './support/sim-pulse.ts';

const PAUSE_MS_MAX = 5000;
const CUT_MS = 7000;
const PAIRS = [
  [0, 1],
  [0, 2],
  [1, 2],
] as const;

const PLANS: readonly Pick<QueuePlan, 'name' | 'type' | 'policy'>[] = [
  { name: 'all', type: 'classic', policy: { 'ha-mode': 'all' } },
  { name: 'two', type: 'classic', policy: { 'ha-mode': 'exactly', 'ha-params': 2 } },
  { name: 'quorum', type: 'quorum', policy: null },
];

async function serve(seed: number): Promise<{ world: BrokerWorld; nodes: readonly SimNode[]; pulses: SimPulse[] }> {
  const world = new BrokerWorld(seed, {
    replicaLagMaxMs: 2000,
    tailBytesMax: 1_000_000,
    windowBytesMax: 1_000_000,
    isLevel: false,
  });
  const nodes = ['a@h', 'b@h', 'c@h'].map((name) => world.addNode(name));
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
  const pulses = nodes.flatMap((node) =>
    world.plans.map(({ name }) => new SimPulse(world.connectTo(world.brokerOf(node)!), name, () => world.events.nowMs)),
  );
  await world.live(1000);
  return { world, nodes, pulses };
}

for (const isOneWay of [false, true]) {
  const what = isOneWay ? 'one direction of a link' : 'a link';
  test(`${what} is cut in a cluster of three: no client waits longer than 5 s for any queue`, async () => {
    for (const [seed, [one, other]] of PAIRS.entries()) {
      const { world, nodes, pulses } = await serve(seed + 1);
      const ends = [nodes[one]!.name, nodes[other]!.name] as const;
      for (const [from, to] of isOneWay ? [ends] : [ends, ends.toReversed() as [string, string]]) {
        world.network.block(from, to);
      }
      await world.live(CUT_MS);
      world.network.unblockAll();
      await world.live(2000);
      for (const pulse of pulses) {
        const waitedMs = Math.round(pulse.pauseMs);
        assert.ok(waitedMs < PAUSE_MS_MAX, `${ends.join(' to ')} cut: ${pulse.name} waited ${waitedMs} ms`);
        assert.ok(pulse.confirmed > 100, `${pulse.name}: ${pulse.confirmed} confirmed`);
      }
    }
  });
}
