/**
 * While LevelDB's compactions lag, queues with a growing backlog must wait, and other queues must not.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { WriteBatch } from '../../../storage/database/key-value.ts';
import { LevelDatabase } from '../../../storage/database/level-database.ts';
import { writeNow } from '../../../storage/database/write-now.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { LevelReplicaDisk, publish, QUEUE, ReplicaListener } from '../replicas/replica-support.ts';
import { DATABASE_OPTIONS, finished, until } from '../support.ts';

const BODY_BYTES = 60_000;
const BACKLOG_COUNT = 20;

/** Returns a database that is about to stop. One queue has a backlog, and its next message is held back. */
async function braking() {
  const patience = { pause: (run: () => void) => void setImmediate(run).unref(), nowMs: () => 0 };
  const kv = Object.assign(new SimDatabase((run) => void setImmediate(run)), { isStopping: false });
  const backlog = await LevelReplicaDisk.open(kv, QUEUE, { ...DATABASE_OPTIONS, patience });
  for (let position = 0; position < BACKLOG_COUNT; position++)
    backlog.log.append(publish(position, true, 1, 0, BODY_BYTES));
  await backlog.written();
  kv.isStopping = true;
  const listener = new ReplicaListener();
  const quiet = backlog.replicas.open(QUEUE + 1, listener);
  let position = 0;
  /** Stores a message of the other queue, and returns whether the last message of the backlog is stored by then. */
  const isStoredWithNeighbour = async (): Promise<boolean> => {
    quiet.append(publish(position));
    await until(() => listener.stored.at(-1) === position);
    position++;
    return backlog.listener.stored.at(-1) === BACKLOG_COUNT;
  };
  backlog.log.append(publish(BACKLOG_COUNT));
  assert.equal(await isStoredWithNeighbour(), false);
  return { kv, backlog, isStoredWithNeighbour };
}

test('a growing backlog waits for the compactions, while another queue commits and the disk counts as idle', async () => {
  const { kv, backlog, isStoredWithNeighbour } = await braking();
  assert.equal(await isStoredWithNeighbour(), false);
  assert.equal(backlog.store.database.isWriting, false);
  kv.isStopping = false;
  await backlog.written();
  assert.equal((await backlog.crash(true)).log.recovered.last, BACKLOG_COUNT);
});

test('a backlog that only shrinks does not wait', async () => {
  const { kv, backlog } = await braking();
  kv.isStopping = false;
  await backlog.written();
  kv.isStopping = true;
  backlog.log.commit(BACKLOG_COUNT, []);
  backlog.log.settle(0, 0);
  await backlog.written();
  assert.equal((await backlog.crash(true)).log.isLive(0), false);
});

test('a commit that waits for advancing compactions does not count as waiting for the disk', async (t) => {
  const { kv, backlog } = await braking();
  const { database } = backlog.store;
  const write = t.mock.method(kv, 'write', () => {});
  kv.isStopping = false;
  await until(() => write.mock.callCount() === 1);
  assert.equal(database.isWriting, true);
  kv.isStopping = true;
  assert.equal(database.isWriting, false);
  Object.assign(kv, { isLastWriteJournaled: true });
  assert.equal(database.isWriting, true);
});

test('a stop writes the backlog', async () => {
  const { backlog } = await braking();
  await backlog.store.close();
  assert.equal(backlog.listener.stored.at(-1), BACKLOG_COUNT);
});

test('LevelDB reports that it is about to stop, and the end of that without another write', async (t) => {
  const level = await LevelDatabase.open(temporaryFolder('brake'), { writeBufferBytes: 65_536, createIfMissing: true });
  t.after(() => finished((done) => level.close(done)));
  const [batch, value] = [new WriteBatch(), randomBytes(8192)];
  // Random keys make each compaction rewrite a whole level, so it takes much longer than a write.
  for (let writes = 0; !level.isStopping; writes++) {
    assert.ok(writes < 5000, 'the compactions have kept up');
    for (let i = 0; i < 10; i++) batch.add(randomBytes(8), value);
    await writeNow(level, batch);
  }
  assert.equal(level.isCongested, true);
  await until(() => !level.isCongested && !level.isStopping);
});
