/**
 * Reports when the settles in a session's queue are durable. One barrier is in flight at a time, and the next one
 * covers all settles that were made in the meantime.
 */
import type { Queue, QueueReply, QueueReplySink } from '../../../broker/queue/queue.ts';

export class SettleWatch implements QueueReplySink {
  private asked: (() => void)[] = [];
  private waiting: (() => void)[] = [];
  private isClosed = false;

  /**
   * Calls `done` when all settles so far are durable. If the queue has no leader, `done` waits for the barrier of a
   * later call.
   */
  whenStored(queue: Queue, done: () => void): void {
    this.waiting.push(done);
    this.ask(queue);
  }

  onQueueReply(queue: Queue, _token: number, reply: QueueReply): void {
    if (this.isClosed) return;
    const { asked } = this;
    this.asked = [];
    if (reply.type !== 'stored' && reply.type !== 'gone') {
      this.waiting = asked.concat(this.waiting);
      return;
    }
    for (const done of asked) done();
    this.ask(queue);
  }

  close(): void {
    this.isClosed = true;
  }

  private ask(queue: Queue): void {
    if (this.asked.length > 0 || this.waiting.length === 0) return;
    this.asked = this.waiting;
    this.waiting = [];
    queue.barrier(this, 0);
  }
}
