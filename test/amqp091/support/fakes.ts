/** A fake broker, socket and clock, with which a test drives a connection frame by frame and controls the time. */

import type { Access, AuthResult, Rights } from '../../../node/access/access.ts';
import type { TimerHandle, Timers } from '../../../node/base/timers.ts';
import { PeerAlarms } from '../../../node/broker/alarms/peer-alarms.ts';
import { Loans } from '../../../node/broker/base/loans.ts';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import { NodeShares } from '../../../node/broker/base/shares.ts';
import {
  type BrokerForFrontEnds,
  type ClientConnection,
  ClientEvents,
} from '../../../node/broker/front-end/front-end.ts';
import {
  type DeclareQueue,
  type Identity,
  type Publisher,
  type PublisherSink,
  PublishResult,
  type ReplyConsumer,
  type Route,
  type Session,
} from '../../../node/broker/front-end/session.ts';
import type { HolderId, Queue } from '../../../node/broker/queue/queue.ts';
import type { ClientSocket, SocketListener } from '../../../node/network/client-socket.ts';
import { CacheBudget } from '../../../proto/base/collections/cache-budget.ts';
import { TurnQueue } from '../../../proto/base/time/turn-queue.ts';
import { Address } from '../../../proto/entry/address.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { FakeQueue } from '../../broker/support/fake-queue.ts';
import { queueDefinition } from '../../broker/support/world.ts';
import { clientMemoryOf } from '../../support/limits.ts';
import { FakeAlarms } from './fake-alarms.ts';

export class FakeTimers implements Timers {
  nowMs = 0;
  private pending: { readonly atMs: number; readonly run: () => void }[] = [];

  after(delayMs: number, run: () => void): TimerHandle {
    const timer = { atMs: this.nowMs + delayMs, run };
    this.pending.push(timer);
    return {
      cancel: () => {
        this.pending = this.pending.filter((other) => other !== timer);
      },
    };
  }

  advance(byMs: number): void {
    const endMs = this.nowMs + byMs;
    for (;;) {
      const next = this.pending.filter(({ atMs }) => atMs <= endMs).sort((a, b) => a.atMs - b.atMs)[0];
      if (next === undefined) break;
      this.pending = this.pending.filter((other) => other !== next);
      this.nowMs = next.atMs;
      next.run();
    }
    this.nowMs = endMs;
  }
}

/** Turns that end only when the test asks for it. */
export class FakeTurns {
  private scheduled: (() => void)[] = [];
  readonly turn = new TurnQueue((run) => this.scheduled.push(run));

  /** Ends one turn; false when there was nothing to do. */
  endOne(): boolean {
    const run = this.scheduled.shift();
    run?.();
    return run !== undefined;
  }

  endAll(): void {
    for (let turns = 0; this.endOne(); turns++) if (turns > 1000) throw new Error('turns never end');
  }
}

export class FakeSocket implements ClientSocket {
  readonly peerHost = '10.0.0.9';
  readonly peerPort = 50_000;
  readonly host = '10.0.0.1';
  readonly port = 5672;
  readonly accessHost = this.peerHost;
  readonly isTls = false;
  isPaused = false;
  isDestroyed = false;
  isEnded = false;
  /** Writes since the beginning, one entry per system call. */
  writes: Buffer[] = [];
  /** Set it to false to simulate a client that does not read. Writes then stay incomplete. */
  isRead = true;
  private unwritten: (() => void)[] = [];
  private listener: SocketListener | null = null;

  readonly peerNames = (): null => null;
  readonly tlsStatus = (): null => null;

  listen(listener: SocketListener): void {
    this.listener = listener;
  }

  write(pieces: readonly Buffer[], onWritten: () => void): void {
    this.writes.push(Buffer.concat(pieces)); // a copy: the buffers are used again
    if (this.isRead) onWritten();
    else this.unwritten.push(onWritten);
  }

  /** Completes all pending writes, as if the client had resumed reading. */
  drain(): void {
    this.isRead = true;
    for (const onWritten of this.unwritten.splice(0)) onWritten();
  }

  receive(bytes: Buffer): void {
    this.listener?.onData(Buffer.from(bytes));
  }

  /** Offers the bytes as a real socket does, in memory that is overwritten afterwards. Returns true if they were taken. */
  lend(bytes: Buffer): boolean {
    const chunk = Buffer.from(bytes);
    const isBorrowed = this.listener?.borrow(chunk) === true;
    if (isBorrowed) chunk.fill(0);
    else this.receive(bytes);
    return isBorrowed;
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
  }

  end(): void {
    this.isEnded = true;
  }

  destroy(): void {
    if (this.isDestroyed) return;
    this.isDestroyed = true;
    this.listener?.onClosed('destroyed');
  }
}

/** Finds a route for every exchange except 'missing'. Outcomes come from `results` and default to `accepted`. */
export class FakePublisher implements Publisher {
  setKind(): void {}
  readonly isOnlyKept = false;
  readonly pauseReason = "back-pressure from queue 'q'";
  routeAgain(exchange: string, routingKey: string): Route | Refusal {
    return this.route(exchange, routingKey);
  }

  readonly published: { readonly message: Message; readonly token: number }[] = [];
  readonly sink: PublisherSink;
  results: PublishResult[] = [];
  generation = 1;
  queueCount = 1;
  routed = 0;
  isClosed = false;

  constructor(sink: PublisherSink) {
    this.sink = sink;
  }

  route(exchange: string, routingKey: string): Route | Refusal {
    this.routed++;
    if (exchange === 'missing') return new Refusal('not-found', "no exchange 'missing' in vhost '/'");
    return { generation: this.generation, address: new Address(exchange, routingKey), queueCount: this.queueCount };
  }

  extraKeysRefusal(): null {
    return null;
  }

  isCurrent(route: Route): boolean {
    return route.generation === this.generation;
  }

  publish(_route: Route, message: Message, token: number): PublishResult {
    this.published.push({ message, token });
    return this.results.shift() ?? PublishResult.accepted;
  }

  /** The result of `mayStore`. */
  isStoring = true;

  queuesFor(): never[] {
    return [];
  }

  mayStore(): boolean {
    return this.isStoring;
  }

  /** The result of `queuesOf`. */
  targets: Queue[] | null = null;

  queuesOf(publish: () => void): Queue[] | null {
    publish();
    return this.targets;
  }

  alarmFor(): null {
    return null;
  }

  endsUnbound(): boolean {
    return false;
  }

  wouldRoute(): boolean {
    return true;
  }

  close(): void {
    this.isClosed = true;
  }
}

export class FakeSession implements Session {
  releaseCause: Session['releaseCause'] = 'abandoned';
  readonly identity: Identity;
  readonly queues = new Map<string, FakeQueue>();
  readonly publishers: FakePublisher[] = [];
  readonly declared: DeclareQueue[] = [];
  readonly binds: string[] = [];
  /** Metadata operations wait for this promise. Replace it to delay them. */
  gate: Promise<void> = Promise.resolve();
  readonly caches = new CacheBudget();
  readonly stamp = null;
  readonly watch = { waiters: new Set(), readers: new Set(), whyNoMajority: null, dismiss() {}, onQueueDeleted() {} };
  readonly events = new ClientEvents();
  openChannels = 0;
  isClosed = false;
  isTraced = false;
  readonly traced: string[] = [];
  moved: FakeQueue | null = null;

  constructor(identity: Identity) {
    this.identity = identity;
  }

  queue(name: string): FakeQueue {
    const known = this.queues.get(name);
    if (known !== undefined) return known;
    const queue = new FakeQueue(queueDefinition(name, { id: this.queues.size + 1, epoch: 1 }), null);
    queue.replies.counts = { type: 'counts', counts: { ready: 3, unsettled: 0, consumers: 1 } };
    this.queues.set(name, queue);
    return queue;
  }

  async declareExchange(): Promise<void> {
    await this.gate;
  }

  async deleteExchange(): Promise<void> {
    await this.gate;
  }

  async bind({ destination, routingKey }: { destination: string; routingKey: string }): Promise<void> {
    await this.gate;
    this.binds.push(`${destination} ${routingKey}`);
  }

  async unbind(): Promise<void> {
    await this.gate;
  }

  async declareQueue(request: DeclareQueue): Promise<Queue> {
    await this.gate;
    this.declared.push(request);
    if (request.name === 'locked') throw new Refusal('resource-locked', "cannot obtain exclusive access to 'locked'");
    return this.queue(request.name === '' ? 'amq.gen-1' : request.name);
  }

  queueForReading(name: string): Queue {
    const queue = this.queues.get(name);
    if (queue === undefined) throw new Refusal('not-found', `no queue '${name}' in vhost '/'`);
    return queue;
  }

  checkQueuePermission(): void {}

  guardReads(): null {
    return null;
  }

  queueForDeleting(name: string): Queue | null {
    return this.queues.get(name) ?? null;
  }

  findQueue(): never {
    throw new Error('AMQP 0-9-1 does not call findQueue');
  }

  findAgain(): Queue | null {
    return this.moved;
  }

  traceDelivery(channelNumber: number, queueName: string): void {
    this.traced.push(`${channelNumber} ${queueName}`);
  }

  createPublisher(sink: PublisherSink): Publisher {
    const publisher = new FakePublisher(sink);
    this.publishers.push(publisher);
    return publisher;
  }

  createReplyConsumer(): ReplyConsumer {
    return { address: 'amq.rabbitmq.reply-to.token', setFlow: () => {}, close: () => {} };
  }

  async isReplyAddress(name: string): Promise<boolean> {
    return name === 'amq.rabbitmq.reply-to' || name === 'amq.rabbitmq.reply-to.token';
  }

  checkRoom(): void {}

  openChannel(): void {
    this.openChannels++;
  }

  closeChannel(): void {
    this.openChannels--;
  }

  async close(): Promise<void> {
    await this.gate;
    this.isClosed = true;
  }
}

export class FakeBroker implements BrokerForFrontEnds {
  readonly clock: { monotonicMs(): number; wallMs(): number };
  readonly turn: TurnQueue;
  readonly alarms = new FakeAlarms();
  readonly peerAlarms = new PeerAlarms({
    nodeId: 'own',
    clock: { monotonicMs: () => 0, wallMs: () => 0 },
    deadlines: { set() {} },
  });
  readonly waitingMemory = {
    isFull: false,
    isHalfFull: false,
    blockedCount: 0,
    bytesMax: 4_000_000,
    freeBytes: () => 0,
    of: (): ReturnType<BrokerForFrontEnds['waitingMemory']['of']> => this.waitingMemory,
  };
  readonly clientMemory = clientMemoryOf({ clientBytesMax: 4_000_000, messageBytesMax: 1_000_000 });
  readonly output: Loans;
  readonly events = new ClientEvents();
  readonly open = new Set<ClientConnection>();
  readonly connections;
  session: FakeSession | null = null;
  private lastHolder = 0;

  constructor(timers: FakeTimers, turn: TurnQueue) {
    const { open } = this;
    this.clock = { monotonicMs: () => timers.nowMs, wallMs: () => timers.nowMs };
    this.turn = turn;
    this.connections = {
      add: (connection: ClientConnection) => void open.add(connection),
      remove: (connection: ClientConnection) => void open.delete(connection),
      removeChannel: () => {},
      all: () => open.values(),
      get count() {
        return open.size;
      },
      countOfVhost: () => open.size,
      countOfUser: () => open.size,
      countOfProtocol: () => open.size,
      stuckQueueOf: () => null,
      close: () => {},
      leaveAll: () => {},
    };
    const { clock, connections } = this;
    this.output = new Loans({ clock, connections, deadlines: { set() {} }, shares: new NodeShares(4_000_000) });
  }

  openSession(identity: Identity): Session {
    if (identity.vhost === 'nope') throw new Refusal('not-found', 'vhost nope not found');
    this.session = new FakeSession(identity);
    return this.session;
  }

  /** The fake queues know no credit. */
  nextHolderId(): HolderId {
    return ++this.lastHolder;
  }

  nextConnectionId(): string {
    return 'n.1.1';
  }
}

export const allRights: Rights = {
  mayEnterVhost: () => true,
  isAllowed: () => true,
  isTopicAllowed: () => true,
  expiresAtMs: Number.POSITIVE_INFINITY,
  renew: () => Promise.resolve(null),
};

/** guest/guest may log in. */
export const fakeAccess: Access = {
  authenticate: async (user, password): Promise<AuthResult> =>
    user === 'guest' && password === 'guest'
      ? { type: 'accepted', user, tags: [], rights: allRights }
      : { type: 'refused', reason: 'wrong password' },
  authenticateProven: async (user): Promise<AuthResult> => ({ type: 'accepted', user, tags: [], rights: allRights }),
};
