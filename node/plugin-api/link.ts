/**
 * Connections of a task to a broker, over AMQP 0-9-1, and the forwarding of messages between them. The broker may be this
 * cluster. Messages keep their bytes, including the types of their headers.
 *
 * In arguments and headers, an integer is sent as a `long`. Write `{ '!': 'short', value: 3 }` for a 16-bit integer.
 */
import type { Fields, Properties } from './exchange.ts';

export interface BrokerOptions {
  /** AMQP URIs, of which a random one is tried first. One without a host is this cluster. */
  readonly uris: readonly string[];
  /** The virtual host for a URI without a path. */
  readonly defaultVhost: string;
  /** The name in the broker's list of connections. */
  readonly name: string;
  /** `Parameter.user`. A connection to this cluster has that user's permissions, and null has all. */
  readonly user: string | null;
  /** `Parameter.backend`. Without it, a name that several backends could have is refused. */
  readonly backend?: string | undefined;
  /** If true, the loss of the connection rejects its calls, and does not fail the run. */
  readonly isExpendable?: boolean;
  /** True if a URI with a host must not lead to this cluster. That is checked before the password is sent. */
  readonly isOtherCluster?: boolean;
}

export interface BrokerUri {
  /** The URI without credentials and query. */
  readonly shown: string;
  /** Null if the URI has no path. */
  readonly vhost: string | null;
}

export type BrokerMethod =
  | `queue.${'declare' | 'bind' | 'unbind' | 'purge' | 'delete'}`
  | `exchange.${'declare' | 'bind' | 'unbind' | 'delete'}`;

/** The answer to `queue.declare`. */
export interface BrokerReply {
  readonly queue: string;
  readonly messageCount: number;
  readonly consumerCount: number;
}

/** A refusal of the broker. */
export interface BrokerError extends Error {
  /** The reply code, such as 404. It is 0 for a fault of the network. */
  readonly code: number;
}

export interface Broker {
  /** `BrokerUri.shown` of the URI that has answered. */
  readonly uri: string;
  readonly vhost: string;
  readonly clusterName: string;
  /** Null unless the broker is Warren. */
  readonly clusterId: string | null;
  /**
   * Calls a method, after the earlier ones. The connection stays usable after a channel error.
   * @param fields as in the specification, in camel case. Absent ones are empty or false
   * @throws BrokerError
   */
  call(method: BrokerMethod, fields: Fields): Promise<BrokerReply>;
  /** Declares a queue or an exchange unless it exists, whatever its properties are. @throws BrokerError */
  ensure(method: 'queue.declare' | 'exchange.declare', fields: Fields): Promise<BrokerReply>;
  /**
   * Returns the name for a queue that only this cluster may consume. It is `queue`, unless another cluster has claimed
   * it. A cluster claims its queues if it has a default name, or has been renamed. Call it before each use. @throws BrokerError
   */
  ownQueue(queue: string): Promise<string>;
  /**
   * Binds a result of `ownQueue`, removes the bindings of earlier calls, and makes the cluster look after the queue. When
   * the planner has had no task with that `TaskPlan.source` for an hour, the cluster removes the exchanges and bindings. It
   * deletes the queue only when that is empty. Call it in each run, after declaring the queue. @throws BrokerError
   * @param use null if the cluster must leave the queue alone
   */
  useOwnQueue(queue: string, use: OwnQueueUse | null): Promise<void>;
  /** Deletes a result of `ownQueue`, by default with its messages, and frees its name. @throws BrokerError */
  deleteOwnQueue(queue: string, options?: { readonly ifEmpty: boolean }): Promise<void>;
  /**
   * Consumes a queue of this broker, and publishes its messages. The run fails if the queue is deleted. From then on, the
   * loss of the destination's connection is an outage of the run: the connection is replaced, and its calls wait for that.
   */
  forward(options: Forwarding): Promise<Flow>;
  close(): void;
}

export interface OwnQueueUse {
  readonly bindings: readonly { readonly exchange: string; readonly routingKey: string }[];
  /** The exchanges that exist only to fill the queue. The task declares and binds them itself, after this call. */
  readonly exchanges: readonly string[];
  /** The `dest-` keys of a shovel that would deliver the messages. `explain` shows them, so they must have no secret. */
  readonly destination: Readonly<Record<string, string>>;
}

export type AckMode = 'on-confirm' | 'on-publish' | 'no-ack';

/**
 * A message that the destination refuses is sent again after a pause, which grows from 0.1 to 10 s. Later messages wait.
 * In this cluster, a message that `reject-publish-dlx` has dead-lettered counts as forwarded.
 * A flow returns no message to its source, and begins to consume only when the destination has no alarm.
 *
 * The task gets the counters `forwarded`, `refused`, `unroutable` and `skipped`, and the gauges `unconfirmed`,
 * `oldest_unconfirmed_ms` and `blocked`.
 */
export interface Forwarding {
  readonly queue: string;
  /** A broker, or a queue in the task's virtual host. That queue gets the message without any routing. */
  readonly to: Broker | { readonly queue: string };
  /** The queue of the broker `to` that gets all messages, if there is one. The flow can then foresee that it is blocked. */
  readonly toQueue?: string | undefined;
  /** When the source may forget a message. Only `on-confirm` loses none. */
  readonly ackMode: AckMode;
  /** 0 means 1000. The flow uses less for large messages, and 1 while the destination takes nothing. */
  readonly prefetch: number;
  /** The flow replaces its consumer to change the prefetch, and then appends `.1`, `.2` and so on. */
  readonly consumerTag?: string | undefined;
  readonly arguments?: Fields;
  /** If true and the queue is a stream, the flow continues where the task's last one was. For one flow at a time. */
  readonly resumes?: boolean;
  /** The flow ends after this many messages. */
  readonly limit?: number;
  /**
   * If true, an unroutable message is sent again after `prepare`, or fails the run without it. Otherwise, it is dropped.
   * A function gets the message as the destination has returned it, and tells whether its address is fixed. A message with
   * its own key is then sent again too, if the destination is Warren and the exchange has no binding.
   */
  readonly isRouteRequired?: boolean | ((returned: ForwardedMessage) => boolean);
  /** If true, a message without a delivery mode becomes persistent. AMQP does not tell whether its source has stored it. */
  readonly persists?: boolean;
  /** If true, the queue `to.queue` stores a message even if it has one with the same `x-deduplication-header`. */
  readonly keepsDuplicates?: boolean;
  /** Declares the destination again, after a reconnect or an unroutable message. It is repeated until it succeeds. */
  prepare?(): Promise<unknown>;
  /** Returns null to drop the message. */
  change(message: ForwardedMessage): MessageChanges | null;
  /** The count includes unroutable messages that were dropped. */
  onForwarded?(count: number): void;
}

export interface ForwardedMessage {
  readonly exchange: string;
  readonly routingKey: string;
  readonly isRedelivered: boolean;
  /** Decoded when it is read. */
  readonly headers: Fields;
}

export interface MessageChanges {
  readonly exchange?: string | undefined;
  readonly routingKey?: string | undefined;
  /** Null removes a property. */
  readonly properties?: Partial<Properties> | undefined;
  /** Undefined removes a header. */
  readonly headers?: Fields | undefined;
}

export interface Flow {
  /** Resolves after `stop` or `limit`, when the source has got all acknowledgements. */
  readonly ended: Promise<void>;
  /** Cancels the consumer, and forwards what has arrived, however long the destination refuses it. Returns `ended`. */
  stop(): Promise<void>;
}
