/** A standby of a simulated cluster. `standby-scenario` has the events and the checks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { standby } from './standby-scenario.ts';

const EVENTS = ['complete round', 'incomplete round', 'scan', 'takeover checked'];

test('a takeover at any moment has every live message in its order, and repeats only recent ones', async () => {
  const seen = new Set<string>();
  for (const seed of [1, 2]) {
    const { counts } = await standby(seed).catch((error: unknown) => {
      const how = `node test/sim/main.ts --scenario standby --seeds 1 --trace --from ${seed}`;
      throw new Error(`a life has failed; to repeat it, run ${how}`, { cause: error });
    });
    for (const what of counts.keys()) seen.add(what);
  }
  for (const what of EVENTS) assert.ok(seen.has(`standby: ${what}`), `there was no '${what}'`);
});
