/**
 * Limits the messages that are set aside in one queue, and in all queues that a node leads. Each of them takes heap
 * memory, even if its content is on disk.
 */

/** The limit of one queue. It also bounds the table of returns that a leader sends in a diff sync (rule 24). */
const QUEUE_COUNT_MAX = 100_000;
const NODE_COUNT_MAX = 1_000_000;

export class AsideBudget {
  private readonly nodeMax: number;
  private readonly queueMax: number;
  private readonly waiters = new Set<{ wake(): void }>();
  private count = 0;

  /** @param nodeMax the limit that the node's memory allows */
  constructor(nodeMax = NODE_COUNT_MAX, queueMax = QUEUE_COUNT_MAX) {
    this.nodeMax = Math.min(nodeMax, NODE_COUNT_MAX);
    this.queueMax = queueMax;
  }

  /** Returns whether a queue with this many messages is at a limit. One that has none is not held up by the others. */
  isFull(queueCount: number, factor = 1): boolean {
    return queueCount >= this.queueMax * factor || (queueCount > 0 && this.count >= this.nodeMax * factor);
  }

  take(): void {
    this.count++;
  }

  release(count: number): void {
    this.count -= count;
    if (this.waiters.size === 0 || this.count >= this.nodeMax) return;
    for (const waiter of this.waiters) waiter.wake();
    this.waiters.clear();
  }

  /** Wakes the queue once when the node has room again. Does nothing if it has room. */
  wait(queue: { wake(): void }): void {
    if (this.count >= this.nodeMax) this.waiters.add(queue);
  }
}
