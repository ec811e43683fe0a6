/** A read of a few messages takes little from the disk. A queue makes many such reads for its groups and dead letters. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { KeyRange, ReadDone } from '../../../storage/database/key-value.ts';
import { RECORD_BYTES_MAX } from '../../../storage/messages/chain.ts';
import { LevelMessageStore } from '../../../storage/messages/level-message-store.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { LevelReplicaDisk, publish } from '../replicas/replica-support.ts';
import {
  DATABASE_OPTIONS,
  Events,
  Listener,
  positions,
  queued,
  readLane,
  Space,
  settledDown,
  turnQueue,
} from '../support.ts';

const COUNT = 600;
const BODY_BYTES = 2000;
const MIB = 1024 * 1024;

function countReads(t: TestContext, kv: SimDatabase): { bytes: number } {
  const counted = { bytes: 0 };
  const read = kv.read.bind(kv);
  t.mock.method(kv, 'read', (range: KeyRange, done: ReadDone) =>
    read(range, (error, pairs, isEnd) => {
      for (const { value } of pairs) counted.bytes += value.length;
      done(error, pairs, isEnd);
    }),
  );
  return counted;
}

async function filledReplica(): Promise<LevelReplicaDisk> {
  const disk = await LevelReplicaDisk.open();
  for (let at = 0; at < COUNT; at++) disk.log.append(publish(at, true, 1, 0, BODY_BYTES));
  disk.log.commit(COUNT - 1, []);
  await disk.written();
  return disk;
}

test('an ordinary log reads at most one record beyond the requested range', async (t) => {
  const kv = new SimDatabase((run) => void setImmediate(run));
  const listener = new Listener();
  const store = await LevelMessageStore.open(kv, turnQueue(), new Events(), new Space(), DATABASE_OPTIONS);
  const log = store.open(1, 1, listener);
  for (let at = 0; at < COUNT; at++) log.append(queued(2 * at, { body: Buffer.alloc(BODY_BYTES) }));
  await settledDown(log, listener);
  const counted = countReads(t, kv);
  for (let at = 0; at < 2 * COUNT; at += 2) {
    counted.bytes = 0;
    const { items, isEnd } = await readLane(log, listener, 0, at, at + 2, 1000, MIB);
    assert.deepEqual([positions(items), isEnd], [[at], true]);
    assert.ok(counted.bytes < 3 * RECORD_BYTES_MAX, `${counted.bytes} bytes for the message at ${at}`);
  }
});

test('a replica reads no record beyond the requested range', async (t) => {
  const disk = await filledReplica();
  const counted = countReads(t, disk.kv);
  const { last, entries } = await disk.read(40, 40, MIB, 0);
  assert.deepEqual([last, entries.map(({ position }) => position)], [40, [40]]);
  assert.ok(counted.bytes < 2 * RECORD_BYTES_MAX, `${counted.bytes} bytes`);
});

test('the limit of a read from a lane of a replica includes the settled messages between the others', async () => {
  const disk = await filledReplica();
  for (let at = 0; at < COUNT; at++) if (at % 10 !== 0) disk.log.settle(at, at);
  const { last, entries } = await disk.read(0, COUNT, 25 * BODY_BYTES, 0);
  assert.deepEqual([last, entries.map(({ position }) => position)], [29, [0, 10, 20]]);
});
