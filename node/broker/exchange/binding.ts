/**
 * A live binding, its destination, and the unordered collection (`Bucket`) in which exchange types store bindings.
 *
 * Removal takes constant time: each binding stores its index in the bucket, and the last binding fills the gap.
 */

import type { BindingDefinition } from '../../../cluster/metadata/definitions.ts';
import { isQos0Member, sessionOfQueue } from '../../../cluster/metadata/subscription-queue.ts';
import { LazySet } from '../../../proto/base/collections/lazy-map.ts';
import { shortList } from '../../../proto/base/collections/short-lists.ts';
import { invariant } from '../../../proto/base/invariant.ts';
import type { Address } from '../../../proto/entry/address.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { LiveQueue } from '../queue/live-queue.ts';
import type { Exchange } from './exchange.ts';

/** A queue as a target of routing. Routes keep this object, so `queue` can be replaced without changing them. */
export class QueueDestination {
  readonly kind = 'queue';
  queue: LiveQueue;
  readonly bindingsTo = new LazySet<Binding>();
  /** Number of the last routing pass that reached this queue. Prevents duplicates. */
  visit: number;
  /** True after the queue was deleted. Messages for it count as routed and are dropped. */
  isGone: boolean;
  /** For a deleted queue that is likely to be declared again: finds the queue with its name. See `heir`. */
  findHeir: (() => QueueDestination | 'awaited' | null) | null;
  /** Address of the last route that led only to this queue. Routes with the same exchange and key share it. */
  lastAddress: Address | null;
  /** True if the queue serves only subscriptions that promise "at most once". See `QueueWriter.bypassOf`. */
  isBestEffort: boolean;
  bestEffortInput: { write(message: Message): void } | null;
  /** For an inlet: returns the queue that stores its messages. */
  findStore: (() => QueueDestination | null) | null;
  private qos0Members: number;

  constructor(queue: LiveQueue) {
    this.queue = queue;
    this.visit = 0;
    this.isGone = false;
    this.findHeir = null;
    this.lastAddress = null;
    this.isBestEffort = sessionOfQueue(queue.definition.name)?.isQos0 === true;
    this.bestEffortInput = null;
    this.findStore = null;
    this.qos0Members = 0;
  }

  /** Returns where the messages go that have waited for this queue. Null if they end with it. */
  get heir(): QueueDestination | 'awaited' | null {
    return this.isGone ? (this.findHeir?.() ?? null) : this;
  }

  /** Call it after adding a binding to `bindingsTo` (1), or removing one (-1). */
  countBinding(binding: BindingDefinition, by: 1 | -1): void {
    if (isQos0Member(binding)) this.qos0Members += by;
    const isQos0Group = this.qos0Members > 0 && this.qos0Members === this.bindingsTo.size;
    this.isBestEffort = isQos0Group || sessionOfQueue(binding.destination)?.isQos0 === true;
  }
}

/** The target of a binding. */
export type Destination = QueueDestination | Exchange;

export class Binding {
  readonly definition: BindingDefinition;
  readonly source: Exchange;
  readonly destination: Destination;
  /** Index in its bucket, or -1 if it is in none. */
  bucketIndex: number;
  /** See `topology/suspensions.ts`. */
  isSuspended: boolean;

  constructor(definition: BindingDefinition, source: Exchange, destination: Destination) {
    this.definition = definition;
    this.source = source;
    this.destination = destination;
    this.bucketIndex = -1;
    this.isSuspended = false;
  }
}

export class Bucket {
  readonly bindings = shortList<Binding>();

  get size(): number {
    return this.bindings.length;
  }

  add(binding: Binding): void {
    invariant(binding.bucketIndex === -1, 'a binding is added to one bucket only');
    binding.bucketIndex = this.bindings.push(binding) - 1;
  }

  remove(binding: Binding): void {
    const index = binding.bucketIndex;
    invariant(this.bindings[index] === binding, 'a binding is removed from the bucket that holds it');
    const last = this.bindings.pop()!;
    if (last !== binding) {
      this.bindings[index] = last;
      last.bucketIndex = index;
    }
    binding.bucketIndex = -1;
  }
}
