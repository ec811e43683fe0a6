/** After a reconnect, the leader releases the holders that a node does not report again. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Share } from '../../../node/broker/base/shares.ts';
import type { Leadership } from '../../../node/broker/leadership/leadership.ts';
import type { LiveQueue } from '../../../node/broker/queue/live-queue.ts';
import type { LeaderSidePeerContext } from '../../../node/broker/serving/client-node.ts';
import { LeaderSidePeer } from '../../../node/broker/serving/leader-side-peer.ts';
import { QueueQuestion } from '../../../proto/peer/queue-frames.ts';
import { onePath } from '../support/one-path.ts';

/** Gives node b one holder for each queue. Queues with ids above 10 have no replicas. */
function setUp(queueIds: readonly number[]) {
  const released: number[] = [];
  const queues = new Map(
    queueIds.map((id) => [
      id,
      { id, isLed: true, get: () => {}, release: () => released.push(id) } as never as LiveQueue,
    ]),
  );
  const clientNodes = { has: () => true };
  const leading = (id: number) =>
    ({ queue: queues.get(id), isOpen: true, clientNodes, onResumed: () => {} }) as never as Leadership;
  let holder = 0;
  const context = {
    leaderships: { find: (id: number) => (id > 10 ? null : leading(id)) },
    findQueue: (id: number) => queues.get(id) ?? null,
    nextHolderId: () => ++holder,
    deadlines: { set: () => {} },
    transit: new Share(null),
  } as unknown as LeaderSidePeerContext;
  const peer = new LeaderSidePeer(() => context, 'b', 1);
  const carrier = onePath({});
  peer.attach(carrier);
  for (const id of queueIds) peer.onGet(0, id, 100 + id, false);
  peer.attach(carrier);
  return { peer, released };
}

test('resuming one queue releases only the unreported holders of that queue', () => {
  const { peer, released } = setUp([1, 2, 11]);
  peer.onQuestion(0, 1, QueueQuestion.resumed, 0);
  assert.deepEqual([released, peer.holderCount], [[1], 2]);
});

test('all queues without replicas are resumed together', () => {
  const { peer, released } = setUp([1, 11, 12]);
  peer.onQuestion(0, 0, QueueQuestion.resumed, 0);
  assert.deepEqual([released, peer.holderCount], [[11, 12], 1]);
});
