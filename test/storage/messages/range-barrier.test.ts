/** A barrier after a settled range, as a purge has it. The store must read the edges of the range first. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { LevelMessageStore } from '../../../storage/messages/level-message-store.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { DATABASE_OPTIONS, Events, Listener, queued, Space, settledDown, turnQueue, until } from '../support.ts';

test('a barrier waits for the reads of a range without keeping the node busy, and holds up no other queue', async () => {
  const kv = new SimDatabase(setImmediate);
  const store = await LevelMessageStore.open(kv, turnQueue(), new Events(), new Space(), DATABASE_OPTIONS);
  const [listener, otherListener] = [new Listener(), new Listener()];
  const [log, other] = [store.open(7, 1, listener), store.open(8, 1, otherListener)];
  for (let position = 0; position < 10; position++) log.append(queued(position, { body: Buffer.alloc(1) }));
  await settledDown(log, listener);
  const read = kv.read.bind(kv);
  const held: (() => void)[] = [];
  kv.read = (...call) => void held.push(() => read(...call));
  log.settleRange(0, 2, 5, 4, 4);
  log.barrier(listener, 1);
  other.append(queued(0));
  await settledDown(other, otherListener);

  let commitCount = 0;
  store.database.onCommitStarts = () => commitCount++;
  for (let turn = 0; turn < 20; turn++) await nextTurn();
  assert.deepEqual([commitCount, listener.barriers.includes(1)], [0, false]);
  kv.read = read;
  for (const run of held) run();
  await until(() => listener.barriers.includes(1), 'the barrier');
  await store.close();
});
