/**
 * Finds the queues that do not answer this node's publishes, and limits the memory of the messages that the node keeps
 * for them (publish-flow.ts). One timer serves all queues, and runs only while publishes are unanswered.
 */
import type { Clock } from '../../../proto/base/clock.ts';
import type { TurnQueue } from '../../../proto/base/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { DeadlineItem, Deadlines } from '../base/deadlines.ts';

export const CHECK_INTERVAL_MS = 150;
/** Estimated memory of one queue's reference to a kept message. */
const COPY_BYTES = 128;

/** Returns the limit for kept messages. It is far below the memory alarm, which would block all publishers. */
export function keptBytesMaxOf(memoryLimitBytes: number): number {
  return Math.min(128 * 1024 * 1024, memoryLimitBytes / 8);
}

export interface WatchedQueue {
  /** Called once after `watch`. */
  check(): void;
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

  advance(): void {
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
