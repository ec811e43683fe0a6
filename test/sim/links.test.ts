/**
 * Goal: a cluster of three nodes in which one link is cut serves every queue to every client.
 *
 * Method: three simulated brokers lead queues, and a client on every node uses every queue. One link is cut
 * in both directions or in one. The longest wait for a confirm is measured in simulated time.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sampleOf } from '../support/case-count.ts';
import { serve } from './support/pulsed-cluster.ts';

const PAUSE_MS_MAX = 5000;
const CUT_MS = 7000;
const PAIRS = [
  [0, 1],
  [0, 2],
  [1, 2],
] as const;

for (const isOneWay of [false, true]) {
  const what = isOneWay ? 'one direction of a link' : 'a link';
  test(`${what} is cut in a cluster of three: no client waits longer than 5 s for any queue`, async () => {
    for (const [seed, [one, other]] of sampleOf([...PAIRS.entries()])) {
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
