/**
 * The interface between a protocol and the broker, for one client connection. Every protocol uses it, so permissions,
 * exclusive queues and limits are checked in one place.
 *
 * `BrokerSession` (broker-session.ts) implements `Session`, and `BrokerPublisher` (publish.ts) implements `Publisher`.
 * A protocol implements `PublisherSink`.
 *
 * Declarations return promises and reject with a `Refusal`. Publishing, consuming and settling are synchronous and use
 * `Publisher` and `Queue`. A synchronous method throws `Undecided` while an external backend checks a permission. Such
 * a call changes nothing, and the caller repeats it after the backend has answered (`whenDecided` in access.ts).
 */
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import type { CacheBudget } from '../../../proto/base/collections/cache-budget.ts';
import type { Address } from '../../../proto/entry/address.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { PermissionKind, Rights } from '../../access/access.ts';
import type { ReadGuard } from '../../access/read-guards.ts';
import type { PeerBlock } from '../alarms/peer-alarms.ts';
import type { Refusal } from '../base/refusal.ts';
import type { ClientKind } from '../base/sender-kind.ts';
import type { ConsumerSink, Queue, ReleaseCause, SubscribeRequest } from '../queue/queue.ts';
import type { MessageStamp } from './message-stamp.ts';

/** The authenticated user of a connection, and its vhost. */
export interface Identity {
  /** The label of the protocol and its version in metrics. Default: `amqp091`. */
  readonly protocol?: string;
  readonly user: string;
  readonly tags: readonly string[];
  readonly rights: Rights;
  readonly vhost: string;
  /** Node id, incarnation and a counter. Unique in the lifetime of a cluster. */
  readonly connectionId: string;
  /** `ip:port -> ip:port`, for logs and lists. */
  readonly connectionName: string;
  /** The value of {client_id} in topic permissions, if the protocol has client ids. */
  readonly clientId?: string;
  /** What the client says about its program. It stays the same when the client connects again. */
  readonly program?: string;
}

export interface DeclareExchange {
  readonly name: string;
  readonly type: string;
  readonly isPassive: boolean;
  readonly isDurable: boolean;
  readonly isAutoDelete: boolean;
  readonly isInternal: boolean;
  readonly arguments: FieldTable;
}

export interface DeclareQueue {
  /** With '', the broker generates a name (amq.gen-...). */
  readonly name: string;
  /** The client did not choose the name, so it may have the reserved prefix. */
  readonly isGenerated?: boolean;
  /** The client may read the arguments back, and compare them: see `QueueDefinition.hasAddedType`. */
  readonly isReadBack?: boolean;
  readonly isPassive: boolean;
  readonly isDurable: boolean;
  readonly isExclusive: boolean;
  readonly isAutoDelete: boolean;
  readonly arguments: FieldTable;
}

export interface BindingRequest {
  readonly source: string;
  readonly destinationKind: 'queue' | 'exchange';
  readonly destination: string;
  readonly routingKey: string;
  readonly arguments: FieldTable;
}

/** The result of routing an exchange and a routing key. Only the publisher that returned it may use it. */
export interface Route {
  readonly generation: number;
  /** Shared by all messages of this route. */
  readonly address: Address;
  /** The number of queues that the route lists, for an estimate of its size. */
  readonly queueCount: number;
}

/** The immediate result of a publish. Only `pending` is followed by a call of the sink. */
export const PublishResult = {
  /** At least one queue has not answered yet. `onPublishDone` will report the result. */
  pending: 0,
  /** The message was routed, no queue refused it, and it can be confirmed. */
  accepted: 1,
  /** A queue refused the message, because it is full or unavailable. Other queues may have accepted it. */
  rejected: 2,
  /** No queue matched. The protocol returns the message if it is mandatory, and then confirms it. */
  unroutable: 3,
} as const;
export type PublishResult = (typeof PublishResult)[keyof typeof PublishResult];

export interface PublisherSink {
  /** True to wait for the queues of MQTT subscriptions with QoS 0 too, so that no later publish can overtake a message. */
  readonly awaitsAllQueues?: boolean;
  /** Called for each queue that does not take a message, before the result of the publish. */
  onRefusedBy?(queue: Queue, token: number): void;
  /**
   * Called once for each pending publish, when all its queues have answered. Tokens may complete in any order, also
   * during a later call of `publish`.
   */
  onPublishDone(token: number, isAccepted: boolean): void;
  /**
   * Back-pressure: with false, the protocol must stop reading publishes from the client until it gets true. Messages
   * that it has already read may still be published.
   */
  onPublisherFlow(isOpen: boolean): void;
  /** Writes something to a paused client. Its socket is not read, so only a failed write shows that it has left. */
  probe?(): void;
  /**
   * Says whether a queue of the publisher has stopped answering. A sink with a limit of its own for pending publishes
   * lifts it meanwhile, or its other queues would wait too. `onPublisherFlow` still limits the memory.
   */
  onQueueStalled?(isAny: boolean): void;
  /**
   * If a sink has this method, its messages wait on this node while an alarm blocks their queue. The
   * protocol must then stop reading publishes until it gets null. That call also follows after `Publisher.close`.
   */
  onBlocked?(block: PeerBlock | null): void;
}

/** Publishes the messages of one channel. They reach each queue in the order of the `publish` calls. */
export interface Publisher {
  /** Replaces the kind `client`, also for the pending publishes. */
  setKind(kind: ClientKind | 'forwarder'): void;
  /** Why an exchange has rejected a message as invalid. It stays set, for a protocol that then closes the publisher. */
  readonly refusal?: Refusal | null;
  /** Names the queue for which a paused publisher waits, and its node. Builds a text for operators. */
  readonly pauseReason: string;
  /**
   * Finds the exchange and its queues, and checks the write permission and the topic permission. This is slow, so cache
   * the route by the raw bytes of exchange and routing key. A refusal is returned, not thrown.
   * @param topic for a protocol that derives keys from topics. Bindings with a topic filter match it instead of the key.
   * @throws Undecided
   */
  route(exchange: string, routingKey: string, topic?: string | null): Route | Refusal;
  /**
   * Like `route`, without permission checks. Used when a transaction commits a message that `route` has already
   * allowed.
   */
  routeAgain(exchange: string, routingKey: string, topic?: string | null): Route | Refusal;
  /**
   * Checks the topic permission for the keys in CC and BCC. A protocol whose messages can have them calls it for each
   * message, before `publish` or before a transaction takes the message. Hot path.
   * @throws Undecided
   */
  extraKeysRefusal(route: Route, extraRoutingKeys: readonly string[]): Refusal | null;
  /** Returns false after a change of users, permissions, policies or the topology. Call `route` again then. */
  isCurrent(route: Route): boolean;
  /**
   * Gives a message to the queues of a route. Hot path.
   * @param route must be current
   * @param message from `MessageValidator`, with the address of the route (a moved message may keep its former one)
   * @param token identifies the publish in `onPublishDone`; greater than all earlier tokens of this publisher
   * @param isMandatory true if the publisher gets the message back if it has no route
   * @param isRetained true if the caller stores the message itself. `explain` then does not report a missing route
   */
  publish(route: Route, message: Message, token: number, isMandatory?: boolean, isRetained?: boolean): PublishResult;
  /** True if the last mandatory message has no route, but its result is that of an exchange that keeps it for later bindings. */
  readonly isOnlyKept: boolean;
  /**
   * Returns false if `publish` would find a mandatory message unroutable, or would only store copies for tasks.
   * @param message null if it is not known yet; the result is then true for a route that depends on it
   */
  wouldRoute(route: Route, message: Message | null): boolean;
  /** Returns whether the way of a message ends in an exchange without a binding (topology/forwarding-rule.ts). */
  endsUnbound(route: Route, message: Message): boolean;
  /** Returns the queues that `publish` would give the message to. */
  queuesFor(route: Route, message: Message): readonly Queue[];
  /** Returns why a queue of the message is blocked, or null. */
  alarmFor(route: Route, message: Message): string | null;
  /**
   * Returns whether a message of this size would wait for a blocked queue, or null if the queues depend on the message.
   * @param head the message without its body, or null if only its route is known
   */
  wouldBlock?(route: Route, bodyBytes: number, head: Message | null): boolean | null;
  /**
   * Blocks the publisher of a transaction until the queues take its new message, and this node has room for the commit.
   * @param earlierBytes the result for its previous message
   * @returns what the commit stores on this node
   */
  awaitRoom?(route: Route, message: Message, earlierBytes: number): number;
  /** Returns false only if it is certain that no queue of the route stores the message durably. */
  mayStore(route: Route, message: Message): boolean;
  /** Resolves when the messages with very many queues have reached all of them. Null if none is on its way. */
  whenGiven?(): Promise<void> | null;
  /**
   * Calls `publish`, and returns the queues that have not confirmed its messages yet. Returns null if some of the messages
   * have not reached their queues.
   */
  queuesOf(publish: () => void): Queue[] | null;
  /** Refuses the pending messages that wait on this node, and repeats none of the others after a broken link or a failover. */
  withdraw?(): void;
  /** Stops calls of the sink. Pending messages still go to their queues, except as publishing/waiting-rules.ts says. */
  close(): void;
}

/** A publisher, consumer or request, which may have to wait for other nodes. */
export interface Waiter {
  /** Returns a number that stays the same until there is progress, or null if it waits for no such queue. */
  waitingFor(isServedElsewhere: (queue: Queue) => boolean): number | null;
  /** Names a queue that does not answer its publishes, with the node. */
  readonly stuckQueue?: string | null;
  /** Called before its connection is closed because it has waited too long. */
  onSentAway?(): void;
}

/** A consumer or subscription, which ends when its user loses a permission (sessions/read-checks.ts). */
export interface Reader {
  /** Returns the queues from which it reads, and the bindings that are a part of its subscription. */
  reads(): Iterable<Queue['definition'] | ReadTopic>;
  /** Ends it, and returns its messages to their queues. */
  onRightWithdrawn(refusal: Refusal): void;
}

export interface ReadTopic {
  readonly source: string;
  readonly routingKey: string;
  /** The filter with slashes from which the key is derived. */
  readonly topic?: string | null;
}

/** Closes a connection that this node cannot serve (sessions/unserved.ts). */
export interface ClientWatch {
  readonly readers: { add(reader: Reader): void; delete(reader: Reader): void; has(reader: Reader): boolean };
  readonly waiters: { add(waiter: Waiter): void; delete(waiter: Waiter): void };
  /** Null while this node has a majority, or may have one again in a moment. */
  readonly whyNoMajority: string | null;
  /** Closes the connection, so that the client connects again. */
  dismiss(text: string): void;
  /** Call it when a consumer loses its queue. Closes the connection if the cause is that this node was away. */
  onQueueDeleted(queue: Queue['definition']): void;
}

/** A protocol gets a session from `openSession` after the login, and must close it when the connection ends. */
export interface Session {
  readonly identity: Identity;
  /** For the holders that are released. The protocol sets `closed` when the client ends its connection in good order. */
  releaseCause: ReleaseCause;
  readonly watch: ClientWatch;

  declareExchange(request: DeclareExchange): Promise<void>;
  deleteExchange(name: string, ifUnused: boolean): Promise<void>;
  bind(request: BindingRequest): Promise<void>;
  unbind(request: BindingRequest): Promise<void>;

  /**
   * Declares a queue and resolves with it. With `isPassive`, only looks it up.
   * @param gone a queue that an earlier call returned and whose leader has since reported it as deleted. The metadata
   * of this node may still contain that queue.
   */
  declareQueue(request: DeclareQueue, gone?: Queue | null): Promise<Queue>;
  /**
   * Returns the queue for a get, consume or purge, after checking the rights to read it (sessions/queue-rights.ts).
   * @throws Refusal not-found, resource-locked (exclusive to another connection), access-refused, unavailable
   * @throws Undecided
   */
  queueForReading(name: string): Queue;
  /** See `ReadGuards.create`. Returns null unless a login server decides about the rights. */
  guardReads(reader: Reader, onOpen: () => void): ReadGuard | null;
  /** For other uses of a queue. @throws Refusal access-refused, Undecided */
  checkQueuePermission(permission: PermissionKind, name: string): void;
  /**
   * Returns a queue that the user may delete, or null if it does not exist. To delete it, call its `remove`, which
   * checks if-empty and if-unused.
   * @throws Refusal, Undecided
   */
  queueForDeleting(name: string): Queue | null;
  /** Looks a queue up without checking permissions. It may be exclusive to another connection. */
  findQueue(name: string): Promise<Queue | null>;
  /** Looks a queue up after it answered `moved` or `gone`, first by id, then by name. Returns null if it is deleted. */
  findAgain(queue: Queue): Queue | null;

  /**
   * Creates the publisher of one channel.
   * @param channelNumber appears in traces; 0 if the protocol has no channels
   */
  createPublisher(sink: PublisherSink, channelNumber: number): Publisher;
  /** While this is true, the protocol must call `traceDelivery` for every delivery. */
  readonly isTraced: boolean;
  traceDelivery(channelNumber: number, queueName: string, message: Message, isRedelivered: boolean): void;
  /** Creates the consumer of `amq.rabbitmq.reply-to` for one channel. The caller closes it. */
  createReplyConsumer(consumer: ConsumerSink, holder: number): ReplyConsumer;
  /** Resolves with true for `amq.rabbitmq.reply-to`, and for a reply address that may still have its consumer. */
  isReplyAddress(name: string): Promise<boolean>;

  /**
   * Checks that there is enough memory. Call it before creating a long-lived object.
   * @throws Refusal unavailable if memory is critically low
   */
  checkRoom(what: string): void;
  /** The budget of the node, for every cache of this connection and its channels and consumers. */
  readonly caches: CacheBudget;
  /** The message interceptors, for `MessageValidator`. Null if none is configured. */
  readonly stamp: MessageStamp | null;
  /** The protocol reports its channels and consumers here, for the event exchange. */
  readonly events: { readonly listener: SessionEventListener | null };
  /** Counts a new channel. @throws Refusal not-allowed if a channel limit is reached (behaviour 147) */
  openChannel(): void;
  closeChannel(): void;

  /**
   * Ends the session and deletes its exclusive queues. Resolves when they are deleted, or when the metadata is
   * unavailable; the deletion is then retried in the background. The protocol closes its publishers and consumers
   * itself.
   */
  close(): Promise<void>;
}

export interface ReplyConsumer {
  /** `amq.rabbitmq.reply-to.TOKEN`. It replaces reply_to in the messages that the channel publishes. */
  readonly address: string;
  /** Pauses or resumes deliveries. During a pause, replies wait in memory. */
  setFlow(isOpen: boolean): void;
  close(): void;
}

export interface SessionEventListener {
  onChannel(identity: Identity, channelNumber: number, isOpen: boolean): void;
  onConsumer(identity: Identity, queue: string, consumer: SubscribeRequest, isCreated: boolean): void;
}
