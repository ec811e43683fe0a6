/** Asks the leaders of queues and streams for the operations. Makes the same calls as a channel, wrapped in promises. */

import { AdminRefusal } from '../../base/admin-refusal.ts';
import { SystemTimers } from '../../base/timers.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import type { LiveQueue } from '../../broker/queue/live-queue.ts';
import type { Queue, QueueReplySink, RemoveConditions } from '../../broker/queue/queue.ts';
import { isStream, type Stream } from '../../broker/stream/stream.ts';
import { askQueue } from '../../network/consuming/ask-queue.ts';
import type { Mark } from './mark.ts';

/** Where live queues are found. */
export interface QueueFinder<Q extends Queue = LiveQueue> {
  /** Returns null if the queue does not exist. */
  find(vhost: string, name: string): Q | null;
}

export interface Destruction {
  readonly type: 'purge-queue' | 'delete-queue' | 'delete-exchange' | 'delete-vhost';
  readonly vhost: string;
  readonly name: string;
  readonly conditions?: RemoveConditions;
}

/** What the leader of this epoch checks before it destroys messages. */
export interface LeaderGuard {
  readonly queueId: number;
  readonly epoch: number;
  readonly countMax: number;
  /** For a deletion: the publishes that the queue has had so far. Null for any number. */
  readonly arrivedCount: number | null;
  /** For a purge: the messages to take. Absent for all. It needs the feature `message_marks`. */
  readonly mark?: Mark;
}

const ANSWER_MS_MAX = 30_000;

export class QueueOperations {
  private readonly queues: QueueFinder<Queue>;
  private readonly destroyGuarded: (step: Destruction, guard: LeaderGuard) => Promise<number | null> | null;

  /** @param destroyGuarded returns null if the leader may not know how to check the guard */
  constructor(queues: QueueFinder<Queue>, destroyGuarded: QueueOperations['destroyGuarded'] = () => null) {
    this.queues = queues;
    this.destroyGuarded = destroyGuarded;
  }

  /** Purges or deletes a queue. Returns the number of its ready messages, or null if it is unknown. */
  async destroy(step: Destruction, guard: LeaderGuard | null): Promise<number | null> {
    const guarded = guard && this.destroyGuarded(step, guard);
    if (guarded !== null) return guarded;
    const { vhost, name, conditions } = step;
    const findAgain = () => this.queues.find(vhost, name);
    const put = (queue: Queue, sink: QueueReplySink): void =>
      conditions === undefined ? queue.purge(sink, 0) : queue.remove(conditions, sink, 0);
    const first = findAgain();
    // The queue can also end while its leader moves, which may be the effect of the first attempt.
    const reply =
      first && (await askQueue({ findAgain }, new SystemTimers(), first, put, { timeoutMs: ANSWER_MS_MAX }));
    if (reply?.type === 'refused') throwForExisting(reply.refusal);
    if (reply?.type === 'purged' || (reply?.type === 'removed' && reply.isCountUnknown !== true)) return reply.count;
    if (conditions === undefined) throw new AdminRefusal('no-queue', 'not_found');
    return null;
  }

  /** Returns the result of a call of a stream. @throws AdminRefusal, Refusal */
  async askStream<T>(vhost: string, name: string, call: (stream: Stream) => Promise<T>): Promise<T> {
    const queue = this.queues.find(vhost, name);
    if (queue === null) throw new AdminRefusal('no-queue', `no stream '${name}' in vhost '${vhost}'`);
    if (!isStream(queue))
      throw new AdminRefusal('invalid', `'${name}' is a ${queue.definition.type} queue: expected a stream`);
    return call(queue).catch(throwForExisting);
  }
}

/** AMQP calls a queue that is down "not found". A script would conclude that it is deleted. */
function throwForExisting(error: unknown): never {
  throw error instanceof Refusal && error.kind === 'not-found' ? new AdminRefusal('invalid', error.message) : error;
}
