/**
 * A power failure may lose one unsynced commit and keep a later one. The record of a removed queue is therefore deleted
 * only after the deletion of its messages is synced. Otherwise, messages could remain without their queue's record,
 * which looks like damage.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { WriteBatch, WriteDone } from '../../../storage/database/key-value.ts';
import { Prefix, queueIdOf } from '../../../storage/database/message-keys.ts';
import { LevelMessageStore } from '../../../storage/messages/level-message-store.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { DATABASE_OPTIONS, Events, Listener, queued, Space, settledDown, turnQueue, until } from '../support.ts';

const QUEUE = 7;
/** More messages than one step of a deletion removes. */
const MESSAGES = 1200;

interface Commit {
  /** The key prefixes of the queue that this commit deletes. */
  readonly deleted: ReadonlySet<number>;
  readonly isSync: boolean;
}

class RecordingDatabase extends SimDatabase {
  readonly commits: Commit[] = [];

  override write(batch: WriteBatch, isSync: boolean, done: WriteDone): void {
    const deleted = batch.keys.filter(
      (key, i) => batch.values[i] === null && key.length >= 7 && queueIdOf(key) === QUEUE,
    );
    this.commits.push({ deleted: new Set(deleted.map((key) => key[0]!)), isSync });
    super.write(batch, isSync, done);
  }
}

test("a removed queue's record is deleted after the deletion of its messages is synced", async () => {
  const kv = new RecordingDatabase((run) => {
    setImmediate(run);
  });
  const events = new Events();
  const store = await LevelMessageStore.open(kv, turnQueue(), events, new Space(), DATABASE_OPTIONS);
  const listener = new Listener();
  const log = store.open(QUEUE, 1, listener);
  for (let position = 1; position <= MESSAGES; position++) log.append(queued(position));
  await settledDown(log, listener);
  log.remove();
  const commitOf = (prefix: Prefix): number => kv.commits.findLastIndex(({ deleted }) => deleted.has(prefix));
  await until(() => commitOf(Prefix.queue) >= 0, 'the deletion of the record');

  const [messages, record] = [commitOf(Prefix.records), commitOf(Prefix.queue)];
  assert.ok(messages >= 0, 'the messages were deleted');
  const isSynced = kv.commits.slice(messages, record).some(({ isSync }) => isSync);
  assert.ok(isSynced, `messages are deleted by commit ${messages}, the record by ${record}, and no sync is between`);
  await store.close();
  assert.deepEqual(events.fatal, []);
});
