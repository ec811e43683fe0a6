/** Work queues in simulated clusters. `job-scenario` has the events, and `support/job-world` the checks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { caseCount } from '../support/case-count.ts';
import { chains } from './chain-scenario.ts';
import { jobs } from './job-scenario.ts';
import { keys } from './key-scenario.ts';

const EVENTS = [
  'worker crashed',
  'retry on time',
  'retry kept by a new leader',
  'poison job dead-lettered',
  'scheduled job delivered',
];

test('keys stay in order, retries back off and no job is lost, while workers and leaders fail', async () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= caseCount({ short: 3, long: 10 }); seed++) {
    const { counts } = await jobs(seed).catch((error: unknown) => {
      const how = `node test/sim/main.ts --scenario jobs --seeds 1 --trace --from ${seed}`;
      throw new Error(`a life has failed; to repeat it, run ${how}`, { cause: error });
    });
    for (const [what, count] of counts) if (count > 0) seen.add(what);
  }
  for (const what of EVENTS) assert.ok(seen.has(what), `there was no '${what}'`);
});

test('a queue has one message for each key and loses no confirmed one, while workers and leaders fail', async () => {
  let refusedCount = 0;
  for (let seed = 1; seed <= caseCount({ short: 2, long: 10 }); seed++) {
    const { counts } = await keys(seed).catch((error: unknown) => {
      const how = `node test/sim/main.ts --scenario keys --seeds 1 --trace --from ${seed}`;
      throw new Error(`a life has failed; to repeat it, run ${how}`, { cause: error });
    });
    refusedCount += counts.get('job refused') ?? 0;
  }
  assert.ok(refusedCount > 0);
});

test('no chain of jobs ends in queues that combine features, while workers and nodes fail', async () => {
  for (let seed = 1; seed <= caseCount({ short: 2, long: 6 }); seed++) {
    await chains(seed).catch((error: unknown) => {
      const how = `node test/sim/main.ts --scenario chains --seeds 1 --trace --from ${seed}`;
      throw new Error(`a life has failed; to repeat it, run ${how}`, { cause: error });
    });
  }
});
