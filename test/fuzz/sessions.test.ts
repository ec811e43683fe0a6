/**
 * Goal: invalid frames of one client neither crash the node nor disturb other clients. Method: randomly mutated
 * sessions run one after the other against a node with a disk. A well-behaved client checks the node in between.
 * WARREN_FUZZ_SEED adds a seed, and WARREN_FUZZ_CASES sets the share of `casesInTests` that runs. Only the long run has
 * enough sessions to compare the memory in use.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { caseCount } from '../support/case-count.ts';
import { runTarget } from './core/run.ts';
import { FuzzedNode } from './targets/fuzzed-node.ts';
import { mqttSessionsOf } from './targets/mqtt-sessions.ts';
import { ofPlugins } from './targets/of-plugins.ts';
import { sessionsOf } from './targets/sessions.ts';

const SEEDS: readonly number[] = [3];
const GROWTH_BYTES_MAX = 24 * 2 ** 20;
const ownSeed = process.env['WARREN_FUZZ_SEED'];
const factor = Number(process.env['WARREN_FUZZ_CASES'] ?? caseCount({ short: 0.0625, long: 1 }));

for (const [protocol, targetOf] of [
  ['AMQP', sessionsOf],
  ['MQTT', mqttSessionsOf],
  ...ofPlugins.map((plugin) => [plugin.protocol, plugin.sessionsOf] as const),
] as const) {
  test(`malformed ${protocol} sessions end with an error code or a closed socket, disturb no other client and leak no memory`, async (context) => {
    const node = await FuzzedNode.start();
    context.after(() => node.stop());
    const target = targetOf(node);
    let accepted = 0;
    for (const seed of ownSeed === undefined ? SEEDS : [...SEEDS, Number(ownSeed)]) {
      accepted += (await runTarget(target, seed, Math.ceil(target.casesInTests * factor))).accepted;
    }
    assert.ok(accepted > 0, 'some sessions go on to their end');
    const [first = 0] = node.usedBytes;
    for (const [round, bytes] of node.usedBytes.entries()) {
      assert.ok(
        bytes < first + GROWTH_BYTES_MAX,
        `${bytes} bytes in use after round ${round}, ${first} after the first`,
      );
    }
  });
}
