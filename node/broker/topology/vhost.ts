/** The exchanges, queues and bindings of one vhost. Only topology.ts adds and removes them. */
import type { BindingDefinition, QueueDefinition, VhostDefinition } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { isQos0Member, sessionOfQueue } from '../../../cluster/metadata/subscription-queue.ts';
import { LazySet } from '../../../proto/base/lazy-map.ts';
import type { Address } from '../../../proto/entry/address.ts';
import type { Binding } from '../exchange/binding.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { BestEffortInput } from '../publishing/best-effort.ts';
import type { FirehoseTap } from '../publishing/firehose.ts';
import type { LiveQueue } from '../queue/live-queue.ts';

/** A queue as a target of routing. Routes keep this object, so `queue` can be replaced without changing them. */
export class QueueDestination {
  readonly kind = 'queue';
  queue: LiveQueue;
  readonly bindingsTo = new LazySet<Binding>();
  /** Number of the last routing pass that reached this queue. Prevents duplicates. */
  visit: number;
  /** True after the queue was deleted. Messages for it count as routed and are dropped. */
  isGone: boolean;
  /** Address of the last route that led only to this queue. Routes with the same exchange and key share it. */
  lastAddress: Address | null;
  /** True if the queue serves only subscriptions that promise "at most once". See best-effort.ts. */
  isBestEffort: boolean;
  bestEffortInput: BestEffortInput | null;
  /** For an inlet: returns the queue that stores its messages. */
  findStore: (() => QueueDestination | null) | null;
  private qos0Members: number;

  constructor(queue: LiveQueue) {
    this.queue = queue;
    this.visit = 0;
    this.isGone = false;
    this.lastAddress = null;
    this.isBestEffort = sessionOfQueue(queue.definition.name)?.isQos0 === true;
    this.bestEffortInput = null;
    this.findStore = null;
    this.qos0Members = 0;
  }

  /** Call it after adding a binding to `bindingsTo` (1), or removing one (-1). */
  countBinding(binding: BindingDefinition, by: 1 | -1): void {
    if (isQos0Member(binding)) this.qos0Members += by;
    const isQos0Group = this.qos0Members > 0 && this.qos0Members === this.bindingsTo.size;
    this.isBestEffort = isQos0Group || sessionOfQueue(binding.destination)?.isQos0 === true;
  }
}

export class Vhost {
  definition: VhostDefinition;
  readonly exchanges = new Map<string, Exchange>();
  readonly queues = new Map<string, QueueDestination>();
  /** Separate from `queues`, so that routing and the requests of clients cannot find them. */
  readonly internalQueues = new Map<string, QueueDestination>();
  /** By the key of the metadata's table. */
  readonly bindings = new Map<string, Binding>();
  /** Bindings whose exchange or queue is missing, by the same key. They occur only in damaged metadata. */
  readonly danglingBindings = new Map<string, BindingDefinition>();
  /** Readers of the firehose on this node. Call `Topology.expireRoutes` after a change. */
  taps: readonly FirehoseTap[] = [];

  constructor(definition: VhostDefinition) {
    this.definition = definition;
  }

  /** True if publishes and deliveries must be reported to the firehose. */
  get isTraced(): boolean {
    return this.definition.isTracing || this.taps.length > 0;
  }

  /** Returns the map in which a queue belongs: `queues` or `internalQueues`. */
  queuesLike(queue: QueueDefinition): Map<string, QueueDestination> {
    return isInternalQueue(queue) ? this.internalQueues : this.queues;
  }

  get name(): string {
    return this.definition.name;
  }
}
