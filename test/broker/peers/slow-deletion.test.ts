/** A client does not find a queue that it has deleted, also on a node that is behind with the metadata. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Queue, QueueReply } from '../../../node/broker/queue/queue.ts';
import { Client } from '../support/client.ts';
import { TwoBrokers } from '../support/two-brokers.ts';
import { queueRequest } from '../support/world.ts';

for (const [answer, isDeletedBefore] of [
  ['removed', false],
  ['gone', true],
] as const) {
  test(`a node that the leader does not wait for answers a deletion only after applying it: ${answer}`, async () => {
    const two = new TwoBrokers();
    const onB = new Client(two.b);
    await two.a.session().declareQueue(queueRequest('q', { isDurable: true }));
    two.settle();
    two.a.metadata.shared = (command) => two.a.metadata.apply(command);
    if (isDeletedBefore) two.a.metadata.apply({ type: 'delete-queue', vhost: '/', name: 'q', id: null });
    const seen: unknown[] = [];
    const onQueueReply = (_queue: Queue, _token: number, { type }: QueueReply) =>
      seen.push([type, two.b.metadata.view.get('queues', '["/","q"]')]);
    onB.queue().remove({ ifUnused: false, ifEmpty: false }, { onQueueReply }, 1);
    for (let round = 0; round < 5; round++) {
      two.settle();
      await Promise.resolve();
    }
    assert.deepEqual(seen, [[answer, null]]);
  });
}
