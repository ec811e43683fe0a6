/**
 * Limits how fast the leaders on this node send missing messages to replicas. Clients have priority: while
 * any queue that is led here is in use, all leaders together send a limited number of bytes per second.
 * Otherwise there is no limit.
 *
 * In: the time, and the number of bytes sent. A frame may exceed the remaining budget. The next one then
 * waits longer, so the average is correct whatever the size of a frame. The rate is never zero, so every
 * replica catches up eventually.
 */

/** Rate limit: 1 GB takes four minutes. */
const BYTES_PER_MS = 4096;
/** Number of bytes that can be sent immediately after a pause. */
const BURST_BYTES = 128 * 1024;
/**
 * Time without use after which queues count as idle. If this time were shorter, clients that wait for a slow disk would
 * look idle.
 */
const IDLE_MS = 1000;

export class SyncPace {
  private left = BURST_BYTES;
  private nowMs = 0;
  private usedMs = Number.NEGATIVE_INFINITY;

  get maySend(): boolean {
    return this.left > 0;
  }

  sent(bytes: number): void {
    this.left -= bytes;
  }

  /**
   * Updates the budget. Call this periodically for each queue.
   * @param isUsed whether clients have used the queue since the last call
   */
  advance(nowMs: number, isUsed: boolean): void {
    if (isUsed) this.usedMs = nowMs;
    const isBesideClients = nowMs - this.usedMs < IDLE_MS;
    const more = (nowMs - this.nowMs) * BYTES_PER_MS;
    this.left = isBesideClients ? Math.min(BURST_BYTES, this.left + more) : Number.POSITIVE_INFINITY;
    this.nowMs = nowMs;
  }
}
