/** The leader's answer to a join. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { answerJoin } from '../../../cluster/replication/diff-sync.ts';
import { Replica } from '../../../cluster/replication/replica.ts';
import { RETURN_ROW_LENGTH, type ReturnRow } from '../../../proto/entry/return-row.ts';
import {
  decodeFrame,
  LIST_ITEMS_MAX,
  ReplicationKind,
  type SyncFrame,
} from '../../../proto/peer/replication-frames.ts';
import { MemoryMessageStore } from '../../../storage/messages/memory-message-store.ts';
import { MemoryReplicaStore } from '../../../storage/replicas/memory-replica-store.ts';
import { publish } from '../../storage/replicas/replica-support.ts';
import { turnQueue } from '../../storage/support.ts';

const ROWS_PER_FRAME = (2 * LIST_ITEMS_MAX) / RETURN_ROW_LENGTH;

for (const [rowCount, firstPosition, frameCount] of [
  [0, 1, 1],
  [ROWS_PER_FRAME, 0, 1],
  [2 * ROWS_PER_FRAME + 1, 7, 3],
] as const) {
  test(`a diff sync transfers the counts of ${rowCount} returned messages in ${frameCount} frames`, () => {
    const turn = turnQueue();
    const replica = new Replica(1, new MemoryReplicaStore(turn, new MemoryMessageStore(turn)), 0);
    for (let position = 0; position < firstPosition + rowCount; position++) replica.append(publish(position));
    replica.commit(replica.last);
    const rows = Array.from(
      { length: rowCount },
      (_, i): ReturnRow => [firstPosition + i, 2, 1, Date.UTC(2030, 0) + i],
    );
    for (const row of rows) replica.log.requeue(row);
    const head = { kind: ReplicationKind.join, queueId: 1, epoch: 1, feedId: 1, incarnation: 1, assignment: 1 };
    const join = { ...head, metadataIndex: 1, last: -1, watermark: -1, hasHoles: false, isSyncOpen: true, history: [] };
    const frames = answerJoin(replica, join, false).frames.map((frame) => decodeFrame(frame)) as SyncFrame[];
    assert.equal(frames.length, frameCount);
    assert.deepEqual(
      frames.flatMap(({ counts }) => counts),
      rows.flat(),
    );
  });
}
