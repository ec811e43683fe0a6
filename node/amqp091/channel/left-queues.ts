/**
 * The auto-delete queues that lost a consumer because its channel closed. A client may declare such a queue again
 * right after the close, so the close is reported only after the unused ones have been deleted.
 */
import type { Queue, QueueReplySink } from '../../broker/queue/queue.ts';

export class LeftQueues {
  private readonly queues = new Set<Queue>();

  /** Records that a consumer of `queue` has been released. */
  add(queue: Queue): void {
    if (queue.definition.isAutoDelete) this.queues.add(queue);
  }

  /** Calls `done` when the leader of each queue has answered, or at once if there are no queues. */
  whenGone(done: () => void): void {
    const queues = [...this.queues];
    this.queues.clear();
    let waiting = queues.length;
    if (waiting === 0) done();
    const sink: QueueReplySink = {
      onQueueReply: () => {
        if (--waiting === 0) done();
      },
    };
    // For a queue that is being deleted, the leader answers after the deletion.
    for (const queue of queues) queue.counts(sink, 0);
  }
}
