/**
 * Goal: the invariants of replicated queues hold in every state that faults lead to, and the queue recovers afterwards.
 *
 * Method: seeded random walks through the model in ./model, which uses the classes of cluster/replication and real
 * frames. A failure names the configuration and the seed. To repeat it, run walk-main with --only, --seed, --walks 1
 * and --trace.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { caseCount } from '../../support/case-count.ts';
import { configurations, walk } from './model/walks.ts';

const walks = Number(process.env['WARREN_WALKS'] ?? caseCount({ short: 25, long: 150 }));
const firstSeed = Number(process.env['WARREN_WALK_SEED'] ?? 1);

for (const name of configurations.keys()) {
  test(`no confirmed message is lost, and the queue recovers: ${name}`, () => {
    for (let seed = firstSeed; seed < firstSeed + walks; seed++) {
      const failure = walk(name, seed, null);
      assert.equal(failure, null, failure === null ? '' : `${name}, seed ${seed}: ${failure.stack}`);
    }
  });
}
