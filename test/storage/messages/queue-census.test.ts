/**
 * Goal: the number of queues in each commit reveals a queue that is gone, and never reports an intact database.
 *
 * Method: a simulated disk. accept-loss.test.ts has the case after a normal stop.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMMIT_PREFIX, COMMIT_VALUE_BYTES_MIN } from '../../../storage/database/commit-record.ts';
import { WriteBatch } from '../../../storage/database/key-value.ts';
import { Prefix, queueKey } from '../../../storage/database/message-keys.ts';
import { readAll } from '../../../storage/database/read-all.ts';
import { writeNow } from '../../../storage/database/write-now.ts';
import { LevelMessageStore } from '../../../storage/messages/level-message-store.ts';
import type { QueueLog } from '../../../storage/messages/message-store.ts';
import { QueueCensus } from '../../../storage/messages/queue-census.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { DATABASE_OPTIONS, Events, Listener, queued, Space, settledDown, turnQueue, until } from '../support.ts';

const GONE = /all messages of 1 of 1 queue are lost/;

function open(kv: SimDatabase): Promise<LevelMessageStore> {
  return LevelMessageStore.open(kv, turnQueue(), new Events(), new Space(), DATABASE_OPTIONS);
}

/** Returns a running store with one queue that has one confirmed message. */
async function running(): Promise<{ kv: SimDatabase; store: LevelMessageStore; log: QueueLog }> {
  const kv = new SimDatabase((run) => setImmediate(run));
  const store = await open(kv);
  const listener = new Listener();
  const log = store.open(7, 1, listener);
  log.append(queued(0));
  await settledDown(log, listener);
  return { kv, store, log };
}

function withoutQueues(kv: SimDatabase): SimDatabase {
  const prefixes: readonly number[] = [Prefix.queue, Prefix.records];
  for (let i = kv.size - 1; i >= 0; i--) if (prefixes.includes(kv.keyAt(i)[0]!)) kv.lose(i);
  return kv;
}

const BATCHES = [
  { name: 'a new record', queueId: 3, isDeleted: false, count: 3, isSync: true },
  { name: 'a changed record', queueId: 2, isDeleted: false, count: 2, isSync: false },
  { name: 'a deleted record', queueId: 2, isDeleted: true, count: 1, isSync: false },
  { name: 'a record that is deleted again', queueId: 3, isDeleted: true, count: 2, isSync: false },
];

for (const { name, queueId, isDeleted, count, isSync } of BATCHES) {
  test(`${name} leaves ${count} of 2 queues, and needs ${isSync ? 'a' : 'no'} sync`, () => {
    const batch = new WriteBatch();
    if (isDeleted) batch.delete(queueKey(queueId));
    else batch.put(queueKey(queueId), Buffer.alloc(8));
    assert.equal(new QueueCensus([1, 2]).countAfter(batch), count);
    assert.equal(batch.isSync, isSync);
  });
}

test('a queue is missed after a crash that directly follows its first commit', async () => {
  const { kv } = await running();
  await assert.rejects(open(withoutQueues(kv.crash())), GONE);
});

for (const [name, unsyncedKept, isFound] of [
  ['keeps', Infinity, false],
  ['loses', 0, true],
] as const) {
  test(`a removed queue is not missed after a crash that ${name} the deletion`, async () => {
    const { kv, log } = await running();
    log.remove();
    await until(() => kv.bytesOf(Prefix.queue) === 0, 'the deletion of the record');
    const store = await open(kv.crash(unsyncedKept));
    assert.equal(store.stateOf(7) !== null, isFound);
    await store.close();
  });
}

test('traces without a count are accepted, and the first start counts the queues', async () => {
  const { kv, store } = await running();
  await store.close();
  const batch = new WriteBatch();
  for (const { key, value } of await readAll(kv, Buffer.of(COMMIT_PREFIX), Buffer.of(COMMIT_PREFIX + 1))) {
    batch.put(key, Buffer.from(value.subarray(0, COMMIT_VALUE_BYTES_MIN)));
  }
  await writeNow(kv, batch);
  await (await open(kv)).close();
  await assert.rejects(open(withoutQueues(kv.crash())), GONE);
});
