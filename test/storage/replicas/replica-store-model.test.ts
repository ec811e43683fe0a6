/**
 * Goal: after any calls and a crash, the log is in the state that it had after one of the calls. That call is the last
 * synced one or a later one. The number and size of the messages in each lane are exact.
 *
 * Method: random calls on the log in the database, compared with the simulated log.
 */
import { test } from 'node:test';
import * as fc from 'fast-check';
import { SimReplicaState } from '../../support/storage/sim-replica-store.ts';
import { LevelReplicaDisk, MemoryReplicaDisk } from './replica-support.ts';
import { ReplicaWorld, replicaCall } from './replica-world.ts';

test('after a crash, a replica is in the state that it had after one of the calls, and its counts are exact', async () => {
  await fc.assert(
    fc.property(fc.array(replicaCall, { minLength: 1, maxLength: 60 }), async (calls) => {
      const world = new ReplicaWorld();
      await world.start(await LevelReplicaDisk.open(), new SimReplicaState());
      for (const step of calls) await world.run(step);
      await world.finish();
    }),
    { numRuns: Number(process.env['REPLICA_RUNS'] ?? 60) },
  );
});

test('a replica in memory answers like one on a disk', async () => {
  await fc.assert(
    fc.property(fc.array(replicaCall, { minLength: 1, maxLength: 60 }), async (calls) => {
      const world = new ReplicaWorld();
      await world.start(new MemoryReplicaDisk(), new SimReplicaState());
      for (const step of calls) await world.run(step);
      await world.finish();
    }),
    { numRuns: Number(process.env['REPLICA_RUNS'] ?? 60) },
  );
});
