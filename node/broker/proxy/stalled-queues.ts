/**
 * Finds the queues that do not answer this node's publishes, and limits the memory of the messages that the node keeps
 * for them (publish-flow.ts). One timer serves all queues, and runs only while publishes are unanswered.
 *
 * It also lets these queues catch up a few at a time. A link carries the body of a fan-out only once, so its back-pressure
 * would not keep thousands of large copies from reaching a node in one step, which breaks its links again.
 */
import type { Clock } from '../../../proto/base/clock.ts';
import type { TurnQueue } from '../../../proto/base/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { DeadlineItem, Deadlines } from '../base/deadlines.ts';

export const CHECK_INTERVAL_MS = 150;
/** Estimated memory of one queue's reference to a kept message. */
const COPY_BYTES = 128;
/** The first batch of kept messages waits if it has this size, and those of other queues are unanswered. */
const BATCH_BYTES_MIN = 4096;
const BATCHES_BYTES_MAX = 6 * 1024 * 1024;
/** A batch counts only this long, so that a queue that stays silent does not stop the others. */
const BATCH_MS_MAX = 1000;

/** Returns the limit for kept messages. It is far below the memory alarm, which would block all publishers. */
export function keptBytesMaxOf(memoryLimitBytes: number): number {
  return Math.min(128 * 1024 * 1024, memoryLimitBytes / 8);
}

export interface WatchedQueue {
  readonly isStalled: boolean;
  /** Called once after `watch`. */
  check(): void;
}

interface FirstBatch {
  readonly queue: WatchedQueue;
  readonly bytes: number;
  readonly untilMs: number;
}

export class StalledQueues implements DeadlineItem {
  deadlineIndex = -1;
  deadlineAtMs = 0;
  freeBytes: number;
  readonly turn: TurnQueue;
  private readonly bytesMax: number;
  private readonly clock: Clock;
  private readonly deadlines: Deadlines;
  private watched: WatchedQueue[] = [];
  /** The number of queues for which each message is kept. The content of a fan-out counts once. */
  private readonly copies = new Map<Message, number>();
  private batches: FirstBatch[] = [];
  private batchesBytes = 0;

  constructor(context: { clock: Clock; turn: TurnQueue; deadlines: Deadlines }, bytesMax: number) {
    this.clock = context.clock;
    this.turn = context.turn;
    this.deadlines = context.deadlines;
    this.bytesMax = bytesMax;
    this.freeBytes = bytesMax;
  }

  get isHalfFull(): boolean {
    return this.freeBytes * 2 <= this.bytesMax;
  }

  watch(queue: WatchedQueue): void {
    if (this.watched.push(queue) === 1) this.deadlines.set(this, this.clock.monotonicMs() + CHECK_INTERVAL_MS);
  }

  /** Returns whether a stalled queue may send its first batch. If not, it asks again at its next check. */
  admit(queue: WatchedQueue, bytes: number): boolean {
    if (bytes < BATCH_BYTES_MIN) return true;
    if (this.batchesBytes >= BATCHES_BYTES_MAX) return false;
    this.batches.push({ queue, bytes, untilMs: this.clock.monotonicMs() + BATCH_MS_MAX });
    this.batchesBytes += bytes;
    return true;
  }

  advance(nowMs: number): void {
    this.batches = this.batches.filter(({ queue, untilMs }) => queue.isStalled && nowMs < untilMs);
    this.batchesBytes = this.batches.reduce((sum, { bytes }) => sum + bytes, 0);
    const { watched } = this;
    this.watched = [];
    for (const queue of watched) queue.check();
  }

  keep(message: Message): void {
    const count = this.copies.get(message) ?? 0;
    this.copies.set(message, count + 1);
    this.freeBytes -= COPY_BYTES + (count === 0 ? message.memoryBytes : 0);
  }

  release(message: Message): void {
    const count = this.copies.get(message)! - 1;
    if (count === 0) this.copies.delete(message);
    else this.copies.set(message, count);
    this.freeBytes += COPY_BYTES + (count === 0 ? message.memoryBytes : 0);
  }
}
