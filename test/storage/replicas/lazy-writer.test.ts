/**
 * Tests which commit writes the watermark and the applied settles of a replica. The test controls the timers.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Operation, OperationKind } from '../../../proto/entry/operation.ts';
import { LevelMessageStore } from '../../../storage/messages/level-message-store.ts';
import type { LevelReplicaLog } from '../../../storage/replicas/level-replica-log.ts';
import { LevelReplicaStore } from '../../../storage/replicas/level-replica-store.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { DATABASE_OPTIONS, Events, Space, turnQueue, until } from '../support.ts';
import { publish, ReplicaListener, turns } from './replica-support.ts';

/** Opens two logs. The first has a stored message, whose watermark and settle are not written. */
async function withWriter() {
  const kv = new SimDatabase((run) => void setImmediate(run));
  const store = await LevelMessageStore.open(kv, turnQueue(), new Events(), new Space(), DATABASE_OPTIONS);
  const timers: (() => void)[] = [];
  const delaysMs: number[] = [];
  const replicas = await LevelReplicaStore.open(kv, store, (delayMs, run) => {
    timers.push(run);
    delaysMs.push(delayMs);
  });
  const [log, other] = [1, 2].map((queueId) => replicas.open(queueId, new ReplicaListener()));
  const append = async (to: LevelReplicaLog, position: number): Promise<void> => {
    to.append(publish(position));
    await until(() => to.isWritten);
  };
  const endTimers = async (): Promise<void> => {
    for (const run of timers.splice(0)) run();
    await turns(10);
  };
  await append(log!, 0);
  log!.commit(0, []);
  log!.settle(0, 0);
  const before = store.database.commits;
  const commits = (): number => store.database.commits - before;
  return { log: log!, other: other!, append, endTimers, timers, delaysMs, commits };
}

test('the marks of a busy queue cause no commit', async () => {
  const { log, append, endTimers, commits } = await withWriter();
  for (let position = 1; position <= 5; position++) {
    await append(log, position);
    log.commit(position, []);
    log.settle(position, position);
    await endTimers();
  }
  assert.deepEqual([commits(), log.isWritten], [5, false]);
});

test('the marks of an idle queue join the next commit of another queue', async () => {
  const { log, other, append, endTimers, commits } = await withWriter();
  await endTimers();
  await append(other, 0);
  assert.equal(log.isWritten, true);
  await endTimers();
  assert.equal(commits(), 1);
});

test('marks get a commit of their own if no other one follows, and then no timer is left', async () => {
  const { log, endTimers, timers, commits } = await withWriter();
  await endTimers();
  assert.equal(commits(), 0);
  await endTimers();
  assert.deepEqual([commits(), log.isWritten, timers.length], [1, true, 0]);
});

test('a watermark that confirms a message is due soon, and one that only applies settles waits for seconds', async () => {
  const { log, endTimers, delaysMs } = await withWriter();
  await endTimers();
  assert.equal(delaysMs.at(-1), 20);
  await endTimers();
  log.append(Operation.of(OperationKind.settle, 1, 1, true, [0, 0]));
  await until(() => log.isWritten);
  log.commit(1, []);
  await endTimers();
  assert.deepEqual([delaysMs.at(-1), log.isWritten], [2000, false]);
  await endTimers();
  assert.equal(log.isWritten, true);
});

test('the timer of marks that have joined a commit does not cut the wait of later marks short', async () => {
  const { log, other, append, endTimers, timers, commits } = await withWriter();
  await endTimers();
  const [outdated] = timers.splice(0);
  await append(other, 0);
  other.commit(0, []);
  await endTimers();
  outdated!();
  await turns(10);
  assert.deepEqual([commits(), log.isWritten, other.isWritten], [1, true, false]);
});
