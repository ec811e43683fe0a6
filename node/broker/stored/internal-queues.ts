/**
 * Queues in which the broker keeps its own data, such as retained messages.
 *
 * An internal queue is a quorum queue, so it stores every message and gets up to three replicas as the cluster grows.
 * It belongs to a vhost and is deleted with it. Clients cannot reach it, policies and the queue limit do not apply to
 * it, and lists and exported definitions omit it. Its users must limit its size.
 * If a single node has stored a body above 64 KiB, new replicas cannot join until that message is settled.
 *
 * Names in this interface have no prefix: `NAME` is the queue `amq.warren.NAME`.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { INTERNAL_QUEUE_PREFIX, isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import { queueBytesMaxOf } from '../../../proto/entry/envelope.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { Refusal } from '../base/refusal.ts';
import { type PublisherSink, PublishResult } from '../front-end/session.ts';
import { QueueClient } from '../proxy/queue-client.ts';
import { QueueWriter } from '../publishing/queue-writer.ts';
import type { LiveQueue } from '../queue/live-queue.ts';
import { LocalQueue } from '../queue/local-queue.ts';
import type { Queue } from '../queue/queue.ts';
import { propose, type SessionContext, vhostOf } from '../sessions/session-context.ts';

/** What an envelope adds to the size of its queue, besides its body. Queues do not count properties. */
const ENVELOPE_BYTES = 256;

/** Publishes to one internal queue, in order, also across a change of its leader. */
export interface InternalWriter {
  /** True after the queue was deleted. Further messages are rejected. */
  readonly isGone: boolean;
  /** Like `Publisher.publish`. @param token greater than all earlier tokens of this writer */
  write(message: Message, token: number): PublishResult;
  /** Stops calls of the sink. Pending messages still go to the queue. */
  close(): void;
}

/**
 * Receives a queue that this node has begun to lead. The listener is called while the broker applies a change, so it
 * must not use the queue during the call. The leadership has ended when `queue.isDeleted` is true.
 */
export type LeadingListener = (queue: LocalQueue) => void;

export class InternalQueues {
  /** Unlike the other listeners, it also gets the queues of clients. A standby site sets it. */
  everyQueueListener: LeadingListener | null = null;
  private readonly context: SessionContext;
  private readonly listeners = new Map<string, LeadingListener>();

  constructor(context: SessionContext) {
    this.context = context;
  }

  /** Returns the queue, wherever its leader is, or null. Look it up again after the answer `moved`. */
  find(vhost: string, name: string): LiveQueue | null {
    return this.context.topology.vhosts.get(vhost)?.internalQueues.get(INTERNAL_QUEUE_PREFIX + name)?.queue ?? null;
  }

  /** Returns the queue if this node leads it, otherwise null. */
  findLed(vhost: string, name: string): LocalQueue | null {
    return ledQueueOf(this.find(vhost, name));
  }

  /**
   * Returns the queue, and creates it if it does not exist.
   * @param queueArguments valid arguments of a quorum queue; ignored if the queue exists
   * @param exchange the queue holds envelopes, and is deleted with this exchange
   * @throws Refusal not-found (the vhost), unavailable
   */
  async declare(vhost: string, name: string, queueArguments: FieldTable = [], exchange?: string): Promise<LiveQueue> {
    const existing = this.find(vhost, name);
    if (existing !== null) return existing;
    const { context } = this;
    const { nodeId } = context;
    const plain = definitionOf(vhostOf(context, vhost).name, name, queueArguments, nodeId);
    const queue = exchange === undefined ? plain : { ...plain, exchange };
    const placement = context.placement?.ofNew(queue, nodeId) ?? null;
    await propose(context, { type: 'declare-queue', queue, nodeId, placement });
    const created = this.find(vhost, name);
    if (created === null) throw new Refusal('not-found', `queue '${queue.name}' or vhost '${vhost}' was deleted`);
    return created;
  }

  createWriter(queue: Queue, sink: PublisherSink, kind: 'records' | 'mover' = 'records'): InternalWriter {
    const destination = this.context.topology.queuesById.get(queue.id);
    const writer = new QueueWriter(this.context, sink, kind);
    const targets = destination === undefined ? [] : [writer.lineTo(destination)];
    return {
      get isGone() {
        return destination?.isGone ?? true;
      },
      write(message, token) {
        return this.isGone ? PublishResult.rejected : writer.write(targets, message, token);
      },
      close: () => writer.close(),
    };
  }

  /** Sets the listener for the queues of this name in all vhosts, and calls it for those that this node leads. */
  watchLeading(name: string, listener: LeadingListener): void {
    this.listeners.set(INTERNAL_QUEUE_PREFIX + name, listener);
    for (const vhost of this.context.topology.vhosts.keys()) {
      const queue = this.findLed(vhost, name);
      if (queue !== null) listener(queue);
    }
  }

  /** Notifies the listener of an internal queue. The broker calls this for every queue that it begins to lead. */
  onLeading(queue: LocalQueue): void {
    this.everyQueueListener?.(queue);
    if (queue.definition.exchange !== undefined) queue.admit = (envelope) => hasRoom(queue, envelope);
    if (isInternalQueue(queue.definition)) this.listeners.get(queue.definition.name)?.(queue);
  }
}

/** Returns the object that has the messages of a queue, if this node leads it. */
export function ledQueueOf(queue: LiveQueue | null): LocalQueue | null {
  const led = queue instanceof QueueClient ? queue.led : queue;
  return led instanceof LocalQueue ? led : null;
}

function hasRoom(queue: LocalQueue, envelope: Message): boolean {
  const bytesMax = queueBytesMaxOf(envelope);
  const bodyBytes = queue.readyBytes + queue.unsettled.bytes;
  return bytesMax === 0 || bodyBytes + (queue.readyCount + queue.unsettledCount) * ENVELOPE_BYTES < bytesMax;
}

export function definitionOf(vhost: string, name: string, queueArguments: FieldTable, nodeId: string): QueueDefinition {
  return {
    isDurable: true,
    isExclusive: false,
    isAutoDelete: false,
    id: 0,
    vhost,
    name: INTERNAL_QUEUE_PREFIX + name,
    type: 'quorum',
    arguments: [['x-queue-type', { t: 'S', v: 'quorum' }], ...queueArguments],
    user: 'rmq-internal',
    owner: null,
    leader: nodeId,
    epoch: 0,
    replication: null,
  };
}
