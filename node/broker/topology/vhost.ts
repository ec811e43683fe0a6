/** The exchanges, queues and bindings of one vhost. Only topology.ts adds and removes them. */
import type { BindingDefinition, QueueDefinition, VhostDefinition } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { Binding, QueueDestination } from '../exchange/binding.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { TopicRights } from '../exchange/matches.ts';
import type { Identity } from '../front-end/session.ts';
import type { MayCarry } from './literal-binding.ts';

export interface TracedMessage {
  readonly type: 'published' | 'received';
  /** `publish.EXCHANGE` or `deliver.QUEUE`. */
  readonly key: string;
  readonly identity: Identity;
  readonly channelNumber: number;
  readonly message: Message;
  /** The queues to which the message was routed, or the one that delivered it. */
  readonly queues: readonly string[];
}

/** Gets the traced messages of a vhost directly, without the trace exchange. */
export interface FirehoseTap {
  /** Called for each traced message. Its bytes are valid only during the call. */
  onMessage(traced: TracedMessage): void;
}

/** The topic permissions that decide while a message is routed. */
export interface RouteGuards {
  readonly rights: TopicRights | null;
  readonly mayCarry: MayCarry;
}

const NO_GUARDS: RouteGuards = { rights: null, mayCarry: () => true };

export class Vhost {
  definition: VhostDefinition;
  readonly guards: RouteGuards;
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

  constructor(definition: VhostDefinition, guards = NO_GUARDS) {
    this.guards = guards;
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
