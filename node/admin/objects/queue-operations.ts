/**
 * Purges and deletes queues for operators, and asks streams. Makes the same calls as a channel, wrapped in promises.
 */

import { AdminRefusal } from '../../base/admin-refusal.ts';
import { SystemTimers } from '../../base/timers.ts';
import { Refusal, UnmetCondition } from '../../broker/base/refusal.ts';
import type { LiveQueue } from '../../broker/queue/live-queue.ts';
import type { Queue, QueueReply, QueueReplySink } from '../../broker/queue/queue.ts';
import { isStream, type Stream } from '../../broker/stream/stream.ts';
import { askQueue } from '../../network/consuming/ask-queue.ts';

/** Where live queues are found. */
export interface QueueFinder<Q extends Queue = LiveQueue> {
  /** Returns null if the queue does not exist. */
  find(vhost: string, name: string): Q | null;
}

const ANSWER_MS_MAX = 30_000;

export class QueueOperations {
  private readonly queues: QueueFinder<Queue>;

  constructor(queues: QueueFinder<Queue>) {
    this.queues = queues;
  }

  /** Removes the ready messages and returns their number. */
  async purge(vhost: string, name: string): Promise<number> {
    const reply = await this.ask(vhost, name, 'not_found', (queue, sink) => queue.purge(sink, 0));
    if (reply.type === 'gone') throw new AdminRefusal('no-queue', 'not_found');
    return reply.type === 'purged' ? reply.count : 0;
  }

  /** Returns the number of ready messages, or null if the queue was down or its leader's answer was lost. */
  async delete(
    vhost: string,
    name: string,
    conditions: { readonly ifEmpty: boolean; readonly ifUnused: boolean },
  ): Promise<number | null> {
    const reply = await this.ask(vhost, name, 'Queue not found', (queue, sink) => queue.remove(conditions, sink, 0));
    return reply.type === 'removed' && reply.isCountUnknown !== true ? reply.count : null;
  }

  /** Returns the result of a call of a stream. @throws AdminRefusal no-queue, invalid, unavailable */
  async askStream<T>(vhost: string, name: string, call: (stream: Stream) => Promise<T>): Promise<T> {
    const queue = this.queues.find(vhost, name);
    if (queue === null) throw new AdminRefusal('no-queue', `no stream '${name}' in vhost '${vhost}'`);
    if (!isStream(queue))
      throw new AdminRefusal('invalid', `'${name}' is a ${queue.definition.type} queue: expected a stream`);
    try {
      return await call(queue);
    } catch (error) {
      throw error instanceof Refusal ? refusalOf(error) : error;
    }
  }

  /** Returns `gone` if the queue has ended while its leader moved, which may be the effect of the first attempt. */
  private async ask(
    vhost: string,
    name: string,
    missing: string,
    put: (queue: Queue, sink: QueueReplySink) => void,
  ): Promise<QueueReply> {
    const first = this.queues.find(vhost, name);
    if (first === null) throw new AdminRefusal('no-queue', missing);
    const lookUp = { findAgain: () => this.queues.find(vhost, name) };
    const reply = await askQueue(lookUp, new SystemTimers(), first, put, { timeoutMs: ANSWER_MS_MAX });
    if (reply.type === 'refused') throw refusalOf(reply.refusal);
    return reply;
  }
}

function refusalOf(refusal: Refusal): AdminRefusal {
  if (refusal instanceof UnmetCondition) {
    return new AdminRefusal(refusal.state === 'in use' ? 'in-use' : 'not-empty', `Queue is ${refusal.state}`);
  }
  return new AdminRefusal(refusal.kind === 'unavailable' ? 'unavailable' : 'invalid', refusal.message);
}
