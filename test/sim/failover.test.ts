/**
 * Goal: the failover after a crash waits for no timer, and a living node still has time to link again.
 *
 * Method: clients on every node use the queues of every node. The longest wait for a confirm is measured in simulated
 * time. Its bound is less than a tick, and the faults occur at different times between two ticks.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { serve } from './support/pulsed-cluster.ts';

const PAUSE_MS_MAX = 30;
/** The size of the cluster for each seed. */
const NODE_COUNTS = [3, 3, 3, 3, 3, 5];

for (const isController of [true, false]) {
  const who = isController ? 'the controller' : 'another node than the controller';
  test(`${who} is killed: no client of the other nodes waits ${PAUSE_MS_MAX} ms for a confirm`, async () => {
    for (const [seed, nodeCount] of NODE_COUNTS.entries()) {
      const { world, nodes, pulses } = await serve(seed + 1, nodeCount);
      await world.live(9 * seed);
      const victim = nodes.find((node) => (node === world.controller) === isController)!;
      victim.kill();
      await world.live(300);
      for (const { name, pauseMs } of pulses.filter((pulse) => !pulse.name.endsWith(victim.name))) {
        assert.ok(pauseMs < PAUSE_MS_MAX, `seed ${seed + 1}, ${victim.name} killed: ${name} waited ${pauseMs} ms`);
      }
    }
  });

  test(`${who} has time to link again if its links are reset, and only one node finds its port closed`, async () => {
    for (const finder of [0, 1]) {
      const { world, nodes } = await serve(1);
      const victim = nodes.find((node) => (node === world.controller) === isController)!;
      const others = nodes.filter((node) => node !== victim);
      for (const { name } of others) {
        world.network.breakLink(victim.name, name, true);
        world.network.block(victim.name, name);
      }
      await world.live(2);
      others[finder]!.network!.onPortClosed(victim.nodeId);
      await world.live(40);
      for (const node of others)
        assert.notEqual(world.partOf(node)!.member.metadata.view.get('nodes', victim.nodeId)!.isUp, false);
    }
  });
}
