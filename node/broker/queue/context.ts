/**
 * What a live queue is given by the broker. The queue knows no socket, no
 * timer and no metadata log: it asks through these.
 */

import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { Clock, MessageTime } from '../../../proto/base/clock.ts';
import type { TurnQueue } from '../../../proto/base/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { LogPositions, MessageStore } from '../../../storage/messages/message-store.ts';
import type { BrokerMeters } from '../meters/broker-meters.ts';
import type { FirstReads } from './first-reads.ts';
import type { PublishSink, Queue } from './queue.ts';

/** RabbitMQ's words, as they stand in x-death. */
export type DeathReason = 'rejected' | 'expired' | 'maxlen' | 'delivery_limit';

export interface DeadLetterSink {
  /** Every target has it (or there is none, or it would go round in a circle): the source may be settled. */
  onDeadLettered(token: number): void;
  /** False: the queue is deleted, or another node leads it and sees to this one. */
  isWaitingFor(token: number): boolean;
  /** Answer to `waitForRoom`. */
  onDeadLetterRoom(): void;
}

export interface DeadLetters {
  /**
   * Publishes `message`, which died in `queue`, to the queue's dead-letter exchange with x-death and the rest.
   * The source keeps its copy until `onDeadLettered(token)`: nothing is lost between two queues. May answer inside
   * the call.
   * @param isSecond it, or another copy of it, may have died here before
   * @param sink null when the queue no longer needs the answer.
   */
  publish(
    queue: Queue,
    message: Message,
    reason: DeathReason,
    isSecond: boolean,
    sink: DeadLetterSink | null,
    token: number,
  ): void;
  /** False while too much is under way: hand over nothing that can wait. */
  readonly isOpen: boolean;
  /** Tells the sink once when it is open again. */
  waitForRoom(sink: DeadLetterSink): void;
  /** True for the sink with which dead letters themselves are published. */
  isOwn(sink: PublishSink): boolean;
}

export interface QueueOwner {
  /**
   * Has the metadata delete this queue (auto-delete, x-expires, queue.delete). The queue hears `onDeleted` when that is
   * applied here. `onEnd` is called with null when every live node has applied it, or with a text when it cannot be now;
   * the queue then lives on.
   */
  requestDelete(queue: Queue, reason: 'removed' | 'unused' | 'expired', onEnd: (failure: string | null) => void): void;
  /** The connection that owns an exclusive queue has ended: the metadata is about to delete the queue. */
  hasEnded(owner: QueueDefinition['owner']): boolean;
  /** Something an operator or the tracing of a later issue wants to know; never per message. */
  note(queue: Queue, text: string): void;
}

/** A queue's one alarm clock: it names the next moment it wants `advance`; an earlier call is harmless. */
export interface Deadlines {
  /** @param atMonotonicMs absolute, on the monotonic clock; Infinity for none. Replaces the former one of this item. */
  set(item: DeadlineItem, atMonotonicMs: number): void;
}

export interface DeadlineItem {
  /** Owned by Deadlines: its place in the heap, -1 when not in it. Starts -1. */
  deadlineIndex: number;
  deadlineAtMs: number;
  advance(monotonicMs: number): void;
}

export interface QueueContext {
  readonly clock: Clock;
  /** Messages expire by this time. */
  readonly messageTime: MessageTime;
  readonly turn: TurnQueue;
  readonly store: Pick<MessageStore, 'open' | 'unwrittenBytes'>;
  /** Null: the queue gives its messages their positions, and hands them out at once. Else the log does, see LogPositions. */
  readonly positions: LogPositions | null;
  readonly deadLetters: DeadLetters;
  readonly owner: QueueOwner;
  readonly deadlines: Deadlines;
  readonly firstReads: FirstReads;
  readonly meters: BrokerMeters;
  readonly limits: QueueMemoryLimits;
}

export interface QueueMemoryLimits {
  /** Content of one queue's ready messages kept in memory, head and tail together. */
  readonly windowBytesMax: number;
  /** Publishers of a queue are held when this much of it waits for the disk. */
  readonly unwrittenBytesMax: number;
}
