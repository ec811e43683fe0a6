/** How far replicas are behind, as the leader of their queues sees it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import { entriesBehind } from '../../../../node/admin/inspection/replica-counts.ts';

test("the lag of a node is summed over the leader's queues, and is unknown if any position is unknown", async () => {
  const ends = [
    { a: 100, b: 70, c: null },
    { a: 100, b: 95, c: 10 },
    { a: 0, b: 100, c: 0 },
  ];
  const queues = ['a', 'a', 'b'].map((leader, id) => ({ id, leader }) as QueueDefinition);
  const status = ({ id, leader }: QueueDefinition) => {
    const replicas = Object.entries(ends[id]!).map(([nodeId, end]) => ({
      nodeId,
      end,
      isInSync: end === 100,
      isMarked: false,
      synced: null,
    }));
    return { leader, epoch: 1, minInSync: 1, isShort: false, committed: 100, isSyncStopped: false, replicas };
  };
  assert.deepEqual(await entriesBehind(queues, 'a', { status }), { b: 35, c: null });
});
