/** Deletes a queue that has no running leader. A node that has its data drops it when it applies the deletion. */
import { Refusal } from '../../base/refusal.ts';
import type { QueueOwner } from '../context.ts';
import type { Queue, QueueReplySink } from '../queue.ts';

export function removeWithoutLeader(queue: Queue, owner: QueueOwner, sink: QueueReplySink, token: number): void {
  owner.requestDelete(queue, 'removed', (failure) => {
    if (failure !== null) {
      sink.onQueueReply(queue, token, { type: 'refused', refusal: new Refusal('unavailable', failure) });
      return;
    }
    owner.note(queue, 'was deleted while it was down; the number of its messages is unknown');
    sink.onQueueReply(queue, token, { type: 'removed', count: 0, isCountUnknown: true });
  });
}
