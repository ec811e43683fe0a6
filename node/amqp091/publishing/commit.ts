/**
 * Tracks one tx.commit. Its commit-ok waits until every publish has a result, and every affected queue has stored its
 * operations.
 */
import type { Queue, QueueReply, QueueReplySink } from '../../broker/queue/queue.ts';
import { MOVED_RETRIES_MAX } from '../../network/consuming/ask-queue.ts';

export interface CommitOwner {
  findAgain(queue: Queue): Queue | null;
  later(run: () => void): void;
}

export type CommitResult = 'committed' | 'partial';

export class Commit implements QueueReplySink {
  /** Resolves when all queues have answered. */
  readonly result: Promise<CommitResult>;
  private resolve: (result: CommitResult) => void = () => {};
  private readonly owner: CommitOwner;
  private outstanding = 1; // the initial 1 is removed by `seal`
  private isPartial = false;
  private movedCount = 0;

  constructor(owner: CommitOwner) {
    this.owner = owner;
    this.result = new Promise((resolve) => {
      this.resolve = resolve;
    });
  }

  /** Counts a pending publish. Its result arrives through `onPublished`. */
  expectPublish(): void {
    this.outstanding++;
  }

  onPublished(isAccepted: boolean): void {
    if (!isAccepted) this.isPartial = true;
    this.countDown();
  }

  /** Records that a publish was refused immediately. */
  onRejected(): void {
    this.isPartial = true;
  }

  waitForBarrier(queue: Queue): void {
    this.outstanding++;
    queue.barrier(this, 0);
  }

  /** Marks the commit as complete. Call it after the last operation was added. */
  seal(): void {
    this.countDown();
  }

  onQueueReply(queue: Queue, _token: number, reply: QueueReply): void {
    if (reply.type === 'moved') this.askAgain(queue);
    else {
      if (reply.type === 'refused') this.isPartial = true;
      this.countDown(); // stored, or the queue was deleted with its messages
    }
  }

  private askAgain(queue: Queue): void {
    const again = this.owner.findAgain(queue);
    if (again !== null && ++this.movedCount <= MOVED_RETRIES_MAX) this.owner.later(() => again.barrier(this, 0));
    else {
      if (again !== null) this.isPartial = true;
      this.countDown();
    }
  }

  private countDown(): void {
    if (--this.outstanding === 0) this.resolve(this.isPartial ? 'partial' : 'committed');
  }
}
