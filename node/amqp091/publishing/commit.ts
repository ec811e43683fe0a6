/**
 * Tracks one tx.commit. Its commit-ok waits until every publish has a result, and every affected queue has stored its
 * operations.
 */
import type { Timers } from '../../base/timers.ts';
import type { Queue } from '../../broker/queue/queue.ts';
import { LeaderAsker, type QueueLookUp } from '../../network/consuming/leader-asker.ts';

export type CommitResult = 'committed' | 'partial';

export class Commit {
  /** Resolves when all queues have answered. */
  readonly result: Promise<CommitResult>;
  /** Called when all publishes have a result. It may add barriers. */
  afterPublishes: (() => void) | null = null;
  private resolve: (result: CommitResult) => void = () => {};
  private readonly lookUp: QueueLookUp;
  private readonly timers: Timers;
  private outstanding = 1; // the initial 1 is removed by `seal`
  private isPartial = false;

  constructor(lookUp: QueueLookUp, timers: Timers) {
    this.lookUp = lookUp;
    this.timers = timers;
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
    const asker = new LeaderAsker(this.lookUp, this.timers, (reply) => {
      if (reply.type === 'refused') this.isPartial = true;
      this.countDown(); // stored, or the queue was deleted with its messages
    });
    asker.ask({ queue, ask: (leader, sink, token) => leader.barrier(sink, token) });
  }

  /** Marks the commit as complete. Call it after the last operation was added. */
  seal(): void {
    this.countDown();
  }

  private countDown(): void {
    const { afterPublishes } = this;
    if (this.outstanding === 1 && afterPublishes !== null) {
      this.afterPublishes = null;
      afterPublishes();
    }
    if (--this.outstanding === 0) this.resolve(this.isPartial ? 'partial' : 'committed');
  }
}
