/** A standby of a simulated cluster. `standby-scenario` has the events and the checks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../fuzz/core/random.ts';
import { declareMissing, repair } from './broker-scenario.ts';
import { standby } from './standby-scenario.ts';
import { BrokerWorld } from './support/broker-world.ts';
import { SINGLE } from './support/sim-backlog.ts';
import { SimStandby } from './support/sim-standby.ts';

const EVENTS = ['complete round', 'incomplete round', 'scan', 'takeover checked'];

test('a takeover at any moment has every live message in its order, and repeats only recent ones', async () => {
  const { counts } = await standby(1).catch((error: unknown) => {
    const how = 'node test/sim/main.ts --scenario standby --seeds 1 --trace';
    throw new Error(`a life has failed; to repeat it, run ${how}`, { cause: error });
  });
  for (const what of EVENTS) assert.ok(counts.has(`standby: ${what}`), `there was no '${what}'`);
});

test('the rounds wait for a queue that is down, then skip it, and include it again when it is back', async () => {
  const world = new BrokerWorld(1, { replicaLagMaxMs: 500, tailBytesMax: 5000, windowBytesMax: 3000, isLevel: false });
  const nodes = ['a@h', 'b@h', 'c@h'].map((name) => world.addNode(name));
  await repair(world, nodes);
  world.plans.push(SINGLE);
  await declareMissing(world);
  const site = Object.assign(new SimStandby(world, new Random(1)), { isFaulty: false, skipMs: 4000 });
  /** Returns the skipped queues of a round of the last second, or null if there was none. */
  const skippedAfter = async (forMs: number): Promise<readonly string[] | null> => {
    await world.live(forMs);
    const { roundAtMs, skipped } = (await site.takeOver())!;
    return roundAtMs > world.nowMs - 1000 ? skipped : null;
  };
  assert.deepEqual(await skippedAfter(2000), []);
  nodes.find(({ nodeId }) => nodeId === world.definitionOf(SINGLE.name)!.leader)!.kill();
  assert.equal(await skippedAfter(3000), null);
  assert.deepEqual(await skippedAfter(7000), [SINGLE.name]);
  await repair(world, nodes);
  assert.deepEqual(await skippedAfter(3000), []);
});
