/**
 * Limits the contents that the queues of a node keep in memory. Each queue claims what it would keep of its arrivals, and
 * of its other messages. If the claims exceed the budget, the queues that have been idle longest give up their windows,
 * until they are used again. If that is not enough, the level of all others is halved until they fit.
 *
 * A window that was given up is free only after its write. So idle queues also make room for what waits for the disk.
 */

/** A queue is idle if no message has left it for this long, and no client has waited for one. */
export const IDLE_MS = 5000;
/** A lowered level is reconsidered after this time. */
const REVIEW_MS = 1000;
/** A review leaves this share of the budget in use, so that the next message does not cause another one. */
const SHARE_AFTER_REVIEW = 0.75;
const LEVEL_BYTES_MIN = 1024;
/** The highest level, as a multiple of the window. */
const LEVEL_FACTOR = 32;

export class QueueWindow {
  /** The limit for contents that are costly to free: a large first message, and transient ones. 0 if it was given up. */
  levelBytes: number;
  /** The claims for the arrivals, and for the lists of the pager. */
  arrivalBytes = 0;
  listBytes = 0;
  usedAtMs = Number.NEGATIVE_INFINITY;
  isListed = false;
  readonly queue: { wake(): void };
  private readonly fullBytes: number;

  constructor(queue: { wake(): void }, fullBytes: number) {
    this.queue = queue;
    this.fullBytes = fullBytes;
    this.levelBytes = fullBytes * LEVEL_FACTOR;
  }

  /** The limit for the other contents. */
  get bytesMax(): number {
    return Math.min(this.fullBytes, this.levelBytes);
  }

  claimAt(levelBytes: number): number {
    return Math.min(this.arrivalBytes, levelBytes) + Math.min(this.listBytes, levelBytes);
  }
}

export class WindowBudget {
  private readonly bytesMax: number;
  private readonly levelBytesMax: number;
  private readonly store: { readonly unwrittenBytes: number };
  /** The level of each window that was not given up. */
  private levelBytes: number;
  private claimedBytes = 0;
  private reviewedAtMs = 0;
  /** All windows with a claim, and some without. */
  private readonly windows = new Set<QueueWindow>();

  constructor(windowBytesMax: number, bytesMax: number, store: WindowBudget['store']) {
    this.bytesMax = bytesMax;
    this.store = store;
    this.levelBytes = this.levelBytesMax = windowBytesMax * LEVEL_FACTOR;
  }

  /** Sets the claims of a window, and wakes the other queues whose windows shrink. Hot path: once for a queue's turn. */
  update(window: QueueWindow, arrivalBytes: number, listBytes: number, isUsed: boolean, nowMs: number): void {
    this.claimedBytes -= window.claimAt(window.levelBytes);
    window.arrivalBytes = arrivalBytes;
    window.listBytes = listBytes;
    if (isUsed) window.usedAtMs = nowMs;
    if (isUsed || window.levelBytes > 0) window.levelBytes = this.levelBytes;
    const isIdle = nowMs - window.usedAtMs >= IDLE_MS;
    if (isIdle && this.claimedBytes + this.store.unwrittenBytes > this.bytesMax) window.levelBytes = 0;
    const claimedBytes = window.claimAt(window.levelBytes);
    this.claimedBytes += claimedBytes;
    if (!window.isListed && claimedBytes > 0) {
      window.isListed = true;
      this.windows.add(window);
    }
    const isOver = this.claimedBytes > this.bytesMax && this.levelBytes > LEVEL_BYTES_MIN;
    if (isOver || (this.levelBytes < this.levelBytesMax && nowMs - this.reviewedAtMs >= REVIEW_MS)) this.review(nowMs);
  }

  remove(window: QueueWindow): void {
    this.claimedBytes -= window.claimAt(window.levelBytes);
    window.arrivalBytes = window.listBytes = 0;
    window.isListed = false;
    this.windows.delete(window);
  }

  private review(nowMs: number): void {
    this.reviewedAtMs = nowMs;
    const targetBytes = this.bytesMax * SHARE_AFTER_REVIEW;
    const windows = [...this.windows].sort((a, b) => (a.usedAtMs < b.usedAtMs ? -1 : Number(a.usedAtMs > b.usedAtMs)));
    const sumAt = (level: number) => windows.reduce((sum, window) => sum + window.claimAt(level), 0);
    let excessBytes = sumAt(this.levelBytesMax) - targetBytes;
    let idleCount = 0;
    for (const window of windows) {
      if (excessBytes <= 0 || nowMs - window.usedAtMs < IDLE_MS) break;
      excessBytes -= window.claimAt(this.levelBytesMax);
      this.resize(window, 0);
      idleCount++;
    }
    windows.splice(0, idleCount);
    this.levelBytes = this.levelBytesMax;
    while (this.levelBytes > LEVEL_BYTES_MIN && sumAt(this.levelBytes) > targetBytes) this.levelBytes /= 2;
    for (const window of windows) this.resize(window, this.levelBytes);
    this.claimedBytes = sumAt(this.levelBytes);
  }

  private resize(window: QueueWindow, levelBytes: number): void {
    if (window.claimAt(levelBytes) < window.claimAt(window.levelBytes)) window.queue.wake();
    window.levelBytes = levelBytes;
    window.isListed = window.claimAt(levelBytes) > 0;
    if (!window.isListed) this.windows.delete(window);
  }
}
