/** A node without a disk keeps messages for long, so they must not keep the larger buffers in which they have arrived. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryMessageStore } from '../../../storage/messages/memory-message-store.ts';
import { ReturnTable } from '../../../storage/messages/return-table.ts';
import { MemoryReplicaLane } from '../../../storage/replicas/memory-replica-lane.ts';
import type { StoredEntry } from '../../../storage/replicas/replica-store.ts';
import { Listener, queued, turnQueue, until } from '../support.ts';
import { entryOf } from './replica-support.ts';

test("a small entry of a replica keeps neither Node's pool nor the block of a link", () => {
  const entry = entryOf(0);
  const block = Buffer.concat([entry], 1024 * 1024);
  for (const view of [Buffer.from(entry), block.subarray(0, entry.length)]) {
    const lane = new MemoryReplicaLane(0);
    lane.add(0, true, view);
    const kept: StoredEntry[] = [];
    lane.read(0, 0, 1000, new ReturnTable(), kept);
    assert.deepEqual([kept[0]!.entry, kept[0]!.entry.buffer.byteLength], [entry, entry.length]);
  }
});

test("a small message of a queue without replicas does not keep Node's pool", async () => {
  const item = queued(0, { isPersistent: true });
  const message = item.message!;
  message.moveTo(Buffer.allocUnsafe(message.spanBytes), 0);
  const store = new MemoryMessageStore(turnQueue());
  store.open(1, 1, new Listener()).append(item);
  await until(() => store.unwrittenBytes === 0);
  assert.equal(message.bytes.buffer.byteLength, message.spanBytes);
});
