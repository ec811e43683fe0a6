/**
 * Long-running work that runs on exactly one node of the cluster: the task of an exchange (`ExchangeType.run`), or one
 * that the settings or the definitions ask for (`host.task`, `host.planTasks`). If its node fails, another node with the
 * plugin runs it again.
 *
 * A run ends when `signal` is aborted. The node then cancels its timers, destroys its sockets and requeues its unsettled
 * messages. From then on, its calls have no effect, and their promises never settle.
 */
import type { Socket } from 'node:net';
import type { Definitions } from './definitions.ts';
import type { Binding, Exchange, Fields, Properties } from './exchange.ts';
import type { Broker, BrokerOptions } from './link.ts';
import type { Delivery, OutgoingMessage, PublishOutcome } from './listener.ts';
import type { Json } from './operation.ts';

export interface TaskName {
  /** A lower-case word for lists and metrics. For the task of an exchange, it is the exchange type. */
  readonly kind: string;
  readonly vhost: string;
  /** The exchange or the queue that the task serves. */
  readonly name: string;
}

export interface TaskPlan extends TaskName {
  /** Starts a run. The task is listed as `starting` until the result resolves. A rejection is like `task.fail`. */
  run(task: Task): Promise<void> | void;
  /** Shown with the task, also while it does not run. It must not contain secrets. */
  readonly detail?: TaskDetail;
  /**
   * The queue that the task consumes. While the task does not run, the findings of that queue name it. Null means that the
   * task has given up its queue: see `Broker.useOwnQueue`.
   */
  readonly source?: TaskSource | null | undefined;
  /** The result of `Definitions.keptClusterName`. It is stored before the first run, and must be a part of `config`. */
  readonly keptClusterName?: string | undefined;
  /** A fixed pause after a failed run. With Infinity, only `host.restartTask` starts the next run. */
  readonly retryMs?: number | undefined;
  /** For a planner: everything that `run` depends on. The task keeps its earlier plan while this is equal. */
  readonly config?: unknown;
  /**
   * For a planner: removes what the task has created elsewhere. It is called once, for at most 20 s, on the node that ran
   * the task when the planner dropped or changed it. A failure is logged, and is the task's last error.
   * @param next the new `config`, or null if the task was dropped
   */
  cleanUp?(task: Task, next: unknown): Promise<void>;
}

export interface TaskSource {
  readonly vhost: string;
  readonly queue: string;
  /** The broker of the queue, as `BrokerUri.shown`. Default: this cluster. */
  readonly uri?: string;
}

export type TaskPlanner = (definitions: Definitions) => readonly TaskPlan[];

export type TaskDetail = { readonly [name: string]: Json | undefined };

export interface TaskReport extends TaskName {
  /**
   * - unassigned: no running node owns the task
   * - waiting: its node must not act yet, because a former owner may still run, or it has no contact with the majority
   * - failed: the last run has failed and the next one has not started yet, or the current run reports an outage
   */
  readonly state: 'unassigned' | 'waiting' | 'starting' | 'running' | 'failed';
  /** The name of the owner. */
  readonly node: string | null;
  /** When a run last started or failed. Wall clock. */
  readonly changedAtMs?: number | undefined;
  /** For an unassigned or waiting task, the reason. */
  readonly lastError: string | null;
  /** Wall clock. */
  readonly lastErrorAtMs: number | null;
  /** Since the task came to its node. The host adds `failures`, and `dropped` if a full queue has refused copies. */
  readonly counters: Readonly<Record<string, number>>;
  readonly gauges: Readonly<Record<string, number>>;
  readonly detail?: TaskDetail;
}

export type BindingsListener = (bindings: readonly Pick<Binding, 'routingKey' | 'arguments'>[]) => Promise<void>;

/** One run of a task. If one of its callbacks throws or rejects, the run fails. */
export interface Task extends TaskName {
  /** Aborted when the run fails, the task moves or is deleted, its policy changes, or the plugin stops. */
  readonly signal: AbortSignal;
  /** Ends this run with an error for operators. The next run begins after a pause, which grows from 0.25 s to 30 s. */
  fail(error: unknown): void;
  /** Shows a problem as the last error, without ending the run. */
  warn(text: string): void;
  /** For a run that retries by itself: counts a failure, and lists the task as `failed` until a call with null. */
  setOutage(text: string | null): void;
  /** Adds to a counter. It starts at 0 when the task comes to this node. @param name lower-case words with underscores */
  count(name: string, by?: number): void;
  /** Adds a value that is read for each list of tasks. It is left out if `read` fails or takes more than a second. */
  gauge(name: string, read: () => Promise<number> | number): void;
  /** Returns the time on which all nodes agree, close to Unix time. Setting a clock does not change it. */
  nowMs(): number;
  /** Calls `run` once. Returns a function that cancels the call. */
  after(delayMs: number, run: () => Promise<void> | void): () => void;
  /** Resolves when no other node can be running the task. Wait for it before each effect on another system. */
  whenOwner(): Promise<void>;
  /** Opens a TCP connection within 10 s. @throws Error if that fails, or the address is not allowed */
  connect(address: OutboundAddress): Promise<Socket>;
  /** Connects to a broker. The run fails if the connection is lost. @throws Error with the fault of each URI */
  openBroker(options: BrokerOptions): Promise<Broker>;
  /** Calls `listener` with the bindings of an exchange, now and after changes, one call at a time. Awaits the first call. */
  watchBindings(exchange: string, listener: BindingsListener): Promise<void>;
  /** Returns true if a queue is empty, and has a consumer with a priority of at least 0 that can take a message. */
  hasDemand(queue: string): Promise<boolean>;
  /** Adds to `TaskPlan.detail` for the rest of this run. */
  describe(detail: TaskDetail): void;
  /** Consumes a queue of the vhost. Deliveries pause at 32 MiB. The run fails if the queue is missing, deleted or unavailable. */
  consume(
    queue: string,
    options: { readonly prefetch: number },
    onDelivery: (delivery: TaskDelivery) => Promise<void> | void,
  ): void;
  /** Answers `host.askTask`, within 5 s. If `answer` throws, the caller gets its message, and the run continues. */
  onRequest(answer: (request: Json) => Promise<Json> | Json): void;
}

export interface TaskDelivery extends Delivery {
  /** Identifies the message in its queue. It is the same after `postpone`. */
  readonly position: number;
  /**
   * Replaces `settle`: the message is delivered again after the delay, and the delivery limit does not count that. Until
   * then, it counts towards the prefetch, but does not pause deliveries by its size. Keep no reference to it.
   *
   * The node keeps 8 MiB of postponed messages. Further ones return through their queue, whose TTL and length limit apply.
   */
  postpone(delayMs: number): void;
}

export interface OutboundAddress {
  readonly host: string;
  readonly port: number;
  /** True if a client has chosen the host or the port. The host must then be in `warren.outbound.allow`. */
  readonly isFromClient: boolean;
}

export interface ExchangeTask extends Task {
  readonly exchange: Exchange;
  /** Returns the bindings of the exchange, oldest first. The result is the same array until they change. */
  bindings(): readonly TaskBinding[];
  /** Calls `listener` soon after the bindings have changed. */
  onBindings(listener: () => Promise<void> | void): void;
  /** Returns a queue of the exchange. @param name up to 32 lower-case letters, digits and hyphens */
  queue(name: string): ExchangeQueue;
  /**
   * Routes a message from the exchange, in the order of the calls. A new message waits during an alarm. The run fails
   * above 100,000 unfinished calls or 256 MiB.
   *
   * A stored message keeps its exchange, routing key and bytes. Each queue accepts it only once, also from a later run,
   * within 60 minutes and 100,000 such messages. So it is safe to repeat the call after `rejected`. It counts as
   * confirmed if a queue with `reject-publish-dlx` has dead-lettered it.
   */
  publish(
    message: StoredMessage | Omit<OutgoingMessage, 'exchange'>,
    options?: ReleaseOptions,
  ): Promise<PublishOutcome>;
  /**
   * Like `publish`, for a new message that the task could not repeat. It waits in the node's memory for a queue that is
   * down, also after the run has ended. Resolves when the node has taken it over, which a slow queue or an alarm delays.
   * @param onOutcome not called after the run has ended
   */
  forward(
    message: Omit<OutgoingMessage, 'exchange'>,
    options: Pick<ReleaseOptions, 'bindings'>,
    onOutcome: (outcome: PublishOutcome) => void,
  ): Promise<void>;
}

export interface TaskBinding extends Binding {
  /** Greater for a later binding. It is the same on every node, and is never used again. */
  readonly order: number;
}

export interface ReleaseOptions {
  /** The bindings that get the message; with none, the alternate exchange. Default: those that `match` takes. */
  readonly bindings?: readonly TaskBinding[];
  /** Replaces headers of a stored message. An integer keeps the type of the one that it replaces, if it fits. */
  readonly headers?: Fields;
  /** A queue accepts a stored message once for each value of this integer. Default: 0. */
  readonly copy?: number;
  /** If true and the message is 30 minutes old, queues that have it remember it anew, and others mark it as redelivered. */
  readonly isRetry?: boolean;
}

/** A hidden, durable, replicated queue. Its first message creates it, and it is deleted with its exchange. */
export interface ExchangeQueue {
  /**
   * Passes on the messages in their order, beginning with those that earlier runs have not settled. After a failover, a
   * message can come twice, with the same id. Deliveries pause at either limit of unsettled messages.
   * @param limits a `prefetch` of 0 is no limit
   */
  consume(
    limits: { readonly prefetch: number; readonly bytesMax: number },
    onDelivery: (delivery: StoredDelivery) => Promise<void> | void,
  ): void;
  /**
   * Appends a stored message with the same id, or a new one with this body, in the order of the calls. Resolves when it is
   * durable. The limit of `route.store` does not apply. The run fails if the queue is unavailable.
   */
  add(message: StoredMessage | Uint8Array): Promise<void>;
  /** Returns the number of messages, including unsettled ones. */
  count(): Promise<number>;
  /** Deletes the messages that have not been delivered. Returns their number. */
  purge(): Promise<number>;
  /**
   * Reads a page of the messages that have not been delivered. Their bodies are cut to 1 KiB.
   * @param from a `position`, or `next` of the previous page; 0 for the first page
   * @param removedIds deletes these messages if they are in the page
   */
  browse(from: number, removedIds?: readonly string[]): Promise<StoredPage>;
}

export interface StoredPage {
  /** May be empty although more messages follow. */
  readonly messages: readonly StoredMessage[];
  readonly next: number | null;
}

/** A message in a queue of an exchange. Headers and properties are decoded when they are first read. */
export interface StoredMessage extends Required<OutgoingMessage> {
  /** Unique for each call of `route.store` in this exchange: `storedAtMs` and `serial` in base 36, joined by `-`. */
  readonly id: string;
  /** A part of the id: it grows in steps of 25 on each node, and the remainder differs between nodes. Below 2^46. */
  readonly serial: number;
  /** The times of `route.store` and of the arrival in this queue, by `task.nowMs`. */
  readonly storedAtMs: number;
  readonly queuedAtMs: number;
  /** Bindings with a greater `order` were created after the message was stored. */
  readonly bindingOrder: number;
  /** True if the task has created the message with `add`. A publisher cannot set it. */
  readonly isFromTask: boolean;
  /** True if its publisher relies on this exchange to deliver it. `publish` then looks through further such exchanges. */
  readonly isMandatory: boolean;
  /** True if `warrenctl restore` has added it to this queue. Positions that it mentions are those of another queue. */
  readonly isRestored: boolean;
  /** Greater for a later message of this queue. */
  readonly position: number;
  readonly extraRoutingKeys: readonly string[];
  readonly properties: Properties;
  /** Do not change it. */
  readonly body: Buffer;
  readonly bodyBytes: number;
  /** The size that counts towards `bytesMax` of `consume`. */
  readonly memoryBytes: number;
}

export interface StoredDelivery extends StoredMessage {
  /** Removes the message from its queue. Only the first call has an effect. */
  settle(): void;
}
