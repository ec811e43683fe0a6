/**
 * Settles a range of messages while the disk is slow to read the records at both ends of the range. Meanwhile, reads
 * must skip the range, and commits must not change it. Afterwards, the deleted records must not look like damage.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { KeyRange, ReadDone } from '../../../storage/database/key-value.ts';
import { LevelMessageStore } from '../../../storage/messages/level-message-store.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { WrappedDatabase } from '../../support/wrapped-database.ts';
import { turns } from '../replicas/replica-support.ts';
import {
  DATABASE_OPTIONS,
  Events,
  Listener,
  positions,
  queued,
  readLane,
  readWhole,
  Space,
  settledDown,
  turnQueue,
} from '../support.ts';

/** Delays the reads of single records, which happen only at the edges of ranges. */
class SlowEdges extends WrappedDatabase {
  private held: (() => void)[] | null = null;

  override read(range: KeyRange, done: ReadDone): void {
    const isEdge = range.countMax === 1 && !range.isKeysOnly;
    if (isEdge && this.held !== null) this.held.push(() => super.read(range, done));
    else super.read(range, done);
  }

  hold(): void {
    this.held = [];
  }

  release(): void {
    const held = this.held ?? [];
    this.held = null;
    for (const read of held) read();
  }
}

test('messages in a range that is being settled are skipped, and their records stay until the range is known', async () => {
  const disk = new SimDatabase((run) => setImmediate(run));
  const edges = new SlowEdges(disk);
  const events = new Events();
  const listener = new Listener();
  const store = await LevelMessageStore.open(edges, turnQueue(), events, new Space(), DATABASE_OPTIONS);
  const log = store.open(3, 1, listener);
  const items = Array.from({ length: 6 }, (_, position) => queued(position));
  for (const item of items) {
    log.append(item);
    await settledDown(log, listener); // one record for each message
  }
  log.settle(items[4]!);
  edges.hold();
  const range = items.slice(1, 4);
  const bytes = range.reduce((sum, { bodyBytes }) => sum + bodyBytes, 0);
  log.settleRange(0, 1, 3, range.length, bytes);
  const first = await readLane(log, listener, 0, 0, undefined, 1);
  assert.deepEqual(positions(first.items), [0]);
  log.append(queued(6));
  await turns(20); // one commit
  const second = await readLane(log, listener, 0, 1, undefined, 10);
  assert.deepEqual(positions(second.items), [5, 6]);
  edges.release();
  await settledDown(log, listener);
  assert.deepEqual(positions(await readWhole(log, listener, 0, 10)), [0, 5, 6]);
  assert.deepEqual(events.fatal, []);
  await store.close();

  const again = await LevelMessageStore.open(disk.crash(), turnQueue(), events, new Space(), DATABASE_OPTIONS);
  const reader = new Listener();
  assert.deepEqual(positions(await readWhole(again.open(3, 2, reader), reader, 0, 10)), [0, 5, 6]);
  assert.deepEqual(events.fatal, []);
  await again.close();
});
