/** The reads of all queues share a limit. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Database, READS_MAX } from '../../../storage/database/database.ts';
import { readSlice } from '../../../storage/database/read-all.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { DATABASE_OPTIONS, Events, Space, turnQueue } from '../support.ts';

test('of a thousand reads, only a few run at a time, and they begin in order', async () => {
  const kv = new SimDatabase((run) => void setImmediate(run));
  const database = await Database.open(kv, turnQueue(), new Events(), new Space(), DATABASE_OPTIONS);
  const read = kv.read.bind(kv);
  const begun: number[] = [];
  let [running, most] = [0, 0];
  kv.read = (range, done) => {
    begun.push(range.from.readUInt16BE());
    most = Math.max(most, ++running);
    read(range, (...result) => {
      running--;
      done(...result);
    });
  };
  const numbers = Array.from({ length: 1000 }, (_, i) => i);
  await Promise.all(numbers.map((i) => readSlice(database, Buffer.of(i >> 8, i), Buffer.of(255))));
  assert.deepEqual([most, begun], [READS_MAX, numbers]);
});
