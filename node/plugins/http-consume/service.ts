/** The HTTP consumers of a node. Checks permissions and limits for new ones, and ends all when the node stops. */
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import { whenDecided } from '../../access/access.ts';
import { Slices, takingTurns } from '../../base/slices.ts';
import { every } from '../../base/timers.ts';
import { within } from '../../base/within.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import { SHUTDOWN_TEXT } from '../../broker/front-end/front-end.ts';
import type { Identity } from '../../broker/front-end/session.ts';
import type { Queue } from '../../broker/queue/queue.ts';
import { connectionName } from '../../network/client-socket.ts';
import { ConsumerConnection } from './connection.ts';
import { type ConsumerTerms, HttpConsumer, UNSENT_BYTES_MAX } from './consumer.ts';
import type { ConsumeContext } from './context.ts';
import type { ConsumeRequest, Outcome, QueueAccess, Settlement } from './operations.ts';
import { eventStream, messageList, refusedStream } from './responses.ts';
import { type Owner, Settling } from './settling.ts';

/** Maximum number of consumers, including the answered polls whose messages are not settled yet. */
const CONSUMERS_MAX = 10_000;
/**
 * The fraction of the listener's connections that consumers may use. The rest is for acknowledgements and operators.
 */
const HTTP_CONNECTIONS_SHARE = 1 / 2;
const DEFAULT_COUNTS = { stream: 10, poll: 1 } as const;
const COUNT_NAMES = { stream: 'prefetch', poll: 'count' } as const;
/** The limit for `ack_timeout` if `consumer_timeout` is disabled. */
const ACK_TIMEOUT_MS_MAX = 86_400_000;
/** Time for clients to read the end of their responses when the node stops. */
const STOP_MS_MAX = 1000;
/** Time in one turn for the responses that wait to write. */
const SHARED_MS = 2;

/** `stream`, `poll` and `settle` reject with a Refusal. They check access to the vhost and the permission to read. */
export class HttpConsumers {
  readonly settling: Settling;
  private readonly context: ConsumeContext;
  private readonly consumers = new Map<string, HttpConsumer>();
  /** By user, vhost and queue. */
  private readonly polls = new Map<string, Set<HttpConsumer>>();
  /** The ends of the responses in progress. */
  private readonly responses = new Set<Promise<boolean>>();
  /** All responses share each slice, because one message can wake hundreds of them. */
  private readonly slices = new Slices(takingTurns(SHARED_MS));
  private lastNumber = 0;
  private isStopped = false;

  constructor(context: ConsumeContext) {
    this.context = context;
    this.settling = new Settling(context, this.consumers);
  }

  /**
   * Subscribes, and returns the body of a response with server-sent events.
   * @param lastEventId identifies the stream that this one replaces
   */
  async stream(request: ConsumeRequest, lastEventId: string | null): Promise<AsyncIterable<Buffer>> {
    if (lastEventId !== null) this.settling.closeReplaced(ownerOf(request), lastEventId);
    try {
      const consumer = await this.subscribe(request, 'stream');
      this.keepAlive(consumer, request);
      return eventStream(consumer, request.encoding, this.slices);
    } catch (error) {
      const isTemporary = error instanceof Refusal && (error.kind === 'unavailable' || error.kind === 'limit-reached');
      if (isTemporary && lastEventId !== null) return refusedStream(error);
      throw error;
    }
  }

  /**
   * Waits for the first message, and returns the body of a response with a JSON list. The prefetch limits the
   * deliveries, so a poll never takes a message that it has to requeue.
   */
  async poll(request: ConsumeRequest, waitMs: number): Promise<AsyncIterable<Buffer>> {
    const consumer = await this.subscribe(request, 'poll');
    if (consumer.next === null && !consumer.isEnded) await within(waitMs, consumer.changed());
    // A cancel would end the loans of large messages, so a paused poll sends these first.
    if (consumer.unsentBytes < UNSENT_BYTES_MAX) await consumer.endDeliveries();
    if (consumer.refusal !== null) throw consumer.refusal;
    return messageList(consumer, request.encoding, this.slices);
  }

  /** Settles deliveries of any node. Resolves when the queue has stored the result. */
  async settle(access: QueueAccess, tokens: readonly string[], outcome: Outcome): Promise<Settlement> {
    await this.checkAccess(access).catch((error: unknown) => {
      throw this.errorFor(access, error);
    });
    return this.settling.settle(ownerOf(access), tokens, outcome);
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    for (const consumer of [...this.consumers.values()])
      consumer.close(new Refusal('unavailable', SHUTDOWN_TEXT), 'spared');
    await within(STOP_MS_MAX, Promise.all(this.responses));
  }

  private async subscribe(request: ConsumeRequest, kind: ConsumerTerms['kind']): Promise<HttpConsumer> {
    try {
      const consumer = await whenDecided(() => this.admit(request, kind));
      await consumer.subscribe().catch((error: unknown) => consumer.onLost(error));
      if (consumer.refusal !== null) throw consumer.refusal;
      return consumer;
    } catch (error) {
      throw this.errorFor(request, error);
    }
  }

  /**
   * Returns the error to report. AMQP reports a queue as missing if its node is down, but an HTTP client must learn
   * that it can try again.
   */
  private errorFor({ vhost, queue }: QueueAccess, error: unknown): unknown {
    const isNotFound = error instanceof Refusal && error.kind === 'not-found';
    const exists = this.context.broker.topology.vhosts.get(vhost)?.queues.has(queue) === true;
    return isNotFound && exists ? new Refusal('unavailable', error.message) : error;
  }

  /** Creates and registers a consumer. @throws Refusal, Undecided */
  private admit(request: ConsumeRequest, kind: ConsumerTerms['kind']): HttpConsumer {
    const { context, consumers, responses } = this;
    const { broker } = context;
    const { ends, ended } = request.transport;
    // One HTTP connection can have several consumers, and operators select a connection by its name.
    const name = `${connectionName(ends)} #${++this.lastNumber}`;
    const session = broker.openSession(identityOf(request, broker.nextConnectionId(), name));
    const queue = session.queueForReading(request.queue);
    if (queue.definition.type === 'stream') {
      // A stream does not deliver a message again after a time-out or a reconnect.
      throw invalid(`queue '${request.queue}' is a stream, expected a classic or quorum queue`);
    }
    const key = rowKey(request.user.name, request.vhost, request.queue);
    const polls = this.polls.get(key) ?? new Set();
    const terms = this.termsOf(request, kind, queue, polls);
    this.checkRoom(request.transport.connectionsMax);
    session.checkRoom('new consumer');
    const consumer = new HttpConsumer(context, session, queue, terms, () => {
      consumers.delete(consumer.id);
      if (polls.delete(consumer) && polls.size === 0) this.polls.delete(key);
      broker.connections.remove(connection);
      void session.close();
    });
    const connection = new ConsumerConnection(context, consumer, request);
    consumers.set(consumer.id, consumer);
    if (kind === 'poll') this.polls.set(key, polls.add(consumer));
    broker.connections.add(connection);
    responses.add(ended);
    void ended.then((isComplete) => {
      responses.delete(ended);
      consumer.onResponseEnd(isComplete);
    });
    return consumer;
  }

  /** @param polls the other polls of this user for the queue. @throws Refusal */
  private termsOf(
    request: ConsumeRequest,
    kind: ConsumerTerms['kind'],
    queue: Queue,
    polls: ReadonlySet<HttpConsumer>,
  ): ConsumerTerms {
    const { httpConsumeUnackedMax: unackedMax } = this.context.values;
    const timeouts = this.timeoutsOf(request, queue);
    const count = request.countMax ?? Math.min(DEFAULT_COUNTS[kind], unackedMax);
    const setting = 'warren.http_consume.max_unacked';
    if (count > unackedMax) throw invalid(`${COUNT_NAMES[kind]}: expected at most ${unackedMax} (${setting})`);
    if (kind === 'stream') return { kind, prefetch: count, ...timeouts };
    if (queue.definition.isAutoDelete) {
      throw invalid(`queue '${request.queue}' is auto-delete, so the first poll would delete it: use an event stream`);
    }
    let unacked = 0;
    for (const poll of polls) unacked += poll.unsettledCount;
    if (unacked < unackedMax) return { kind, prefetch: Math.min(count, unackedMax - unacked), ...timeouts };
    throw new Refusal('limit-reached', `${unacked} messages of earlier polls are not acknowledged (${setting})`);
  }

  /**
   * Returns the time-out for acknowledgements. A consumer timeout of the queue takes precedence, as it does for other
   * protocols.
   * @throws Refusal
   */
  private timeoutsOf({ ackTimeoutMs }: ConsumeRequest, queue: Queue) {
    const { values, broker } = this.context;
    const maxMs = (): number => {
      const ofQueue = broker.topology.queuesById.get(queue.id)?.queue.settings.consumerTimeoutMs;
      return Math.min((ofQueue ?? values.consumerTimeoutMs) || Infinity, ACK_TIMEOUT_MS_MAX);
    };
    if (ackTimeoutMs !== null && ackTimeoutMs > maxMs()) {
      throw invalid(`ack_timeout: expected at most ${maxMs() / 1000} seconds (consumer timeout)`);
    }
    const wantedTimeoutMs = ackTimeoutMs ?? values.httpConsumeAckTimeoutMs;
    return { wantedTimeoutMs, ackTimeoutMs: () => Math.min(wantedTimeoutMs, maxMs()) };
  }

  /** @throws Refusal */
  private checkRoom(httpConnectionsMax: number): void {
    const { values, broker } = this.context;
    const setting = 'warren.http_consume.max_requests';
    if (values.httpConsumeRequestsMax === 0) {
      throw new Refusal('not-allowed', `consuming over HTTP is disabled (${setting})`);
    }
    if (this.isStopped || !this.context.isListening()) {
      throw new Refusal('unavailable', 'this node is stopping or in maintenance mode: use another node');
    }
    const requestsMax = Math.min(values.httpConsumeRequestsMax, httpConnectionsMax * HTTP_CONNECTIONS_SHARE);
    const limits = [
      [this.responses.size, requestsMax, `open streams and polls (${setting})`],
      [this.consumers.size, CONSUMERS_MAX, 'streams and polls with unacknowledged messages'],
      [broker.connections.count, values.connectionMax ?? Infinity, 'connections (connection_max)'],
    ] as const;
    for (const [count, max, what] of limits) {
      if (count >= max) throw new Refusal('limit-reached', `this node has reached its limit of ${count} ${what}`);
    }
  }

  /** @throws Refusal */
  private async checkAccess(access: QueueAccess): Promise<void> {
    const identity = identityOf(access, '', '');
    await whenDecided(() => this.context.broker.openDeclaringSession(identity, null).queueForReading(access.queue));
  }

  /** Sends heartbeats. */
  private keepAlive(consumer: HttpConsumer, request: ConsumeRequest): void {
    const { timers, values } = this.context;
    const timer = every(timers, values.httpConsumeHeartbeatMs, () => consumer.wake());
    void request.transport.ended.then(() => timer.cancel());
  }
}

function identityOf({ user, vhost }: QueueAccess, connectionId: string, connectionName: string): Identity {
  return {
    protocol: 'http',
    user: user.name,
    tags: user.tags,
    rights: user.rights,
    vhost,
    connectionId,
    connectionName,
  };
}

function ownerOf({ user, vhost, queue }: QueueAccess): Owner {
  return { user: user.name, vhost, queue };
}

function invalid(reason: string): Refusal {
  return new Refusal('command-invalid', reason);
}
