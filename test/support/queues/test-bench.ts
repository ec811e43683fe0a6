/**
 * Everything that surrounds a live queue, controlled by the test: clock, turn, deadlines, store, dead letters
 * and owner, and sinks that record their calls. No real time and no I/O.
 */

import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { FeatureName } from '../../../cluster/metadata/features.ts';
import type { DeadlineItem, Deadlines } from '../../../node/broker/base/deadlines.ts';
import type { Limits } from '../../../node/broker/base/limits.ts';
import { Loans } from '../../../node/broker/base/loans.ts';
import { NodeShares, Share } from '../../../node/broker/base/shares.ts';
import { BrokerMeters } from '../../../node/broker/meters/broker-meters.ts';
import type { DeathReason } from '../../../node/broker/meters/drops.ts';
import type { DeadLetter, DeadLetterSink, DeadLetters, QueueOwner } from '../../../node/broker/queue/context.ts';
import type { LiveQueue } from '../../../node/broker/queue/live-queue.ts';
import { FirstReads } from '../../../node/broker/queue/pager/first-reads.ts';
import { WindowBudget } from '../../../node/broker/queue/pager/window-budget.ts';
import type {
  CancelReason,
  ConsumerSink,
  PublishOutcome,
  PublishSink,
  Queue,
  QueueReply,
  QueueReplySink,
  SubscribeRequest,
} from '../../../node/broker/queue/queue.ts';
import { createQueue } from '../../../node/broker/queue/registry.ts';
import type { EffectivePolicy } from '../../../node/broker/queue/settings/arguments.ts';
import { ReadBudget, type StreamContext } from '../../../node/broker/stream/read-budget.ts';
import type { FieldTable, FieldValue } from '../../../proto/amqp091/field-table.ts';
import { InvariantViolation } from '../../../proto/base/invariant.ts';
import type { Clock } from '../../../proto/base/time/clock.ts';
import { TurnQueue } from '../../../proto/base/time/turn-queue.ts';
import { Address } from '../../../proto/entry/address.ts';
import { joinedMessage, type Message } from '../../../proto/entry/message.ts';
import { LIMITS } from '../limits.ts';
import { FakeStore } from './fake-store.ts';

export class FakeClock implements Clock {
  nowMs = 1000;
  wallOffsetMs = 1_700_000_000_000;

  monotonicMs(): number {
    return this.nowMs;
  }

  wallMs(): number {
    return Math.floor(this.nowMs) + this.wallOffsetMs;
  }
}

export class FakeDeadlines implements Deadlines {
  readonly items = new Set<DeadlineItem>();

  set(item: DeadlineItem, atMonotonicMs: number): void {
    item.deadlineAtMs = atMonotonicMs;
    if (atMonotonicMs === Number.POSITIVE_INFINITY) this.remove(item);
    else {
      this.items.add(item);
      item.deadlineIndex = 0;
    }
  }

  remove(item: DeadlineItem): void {
    this.items.delete(item);
    item.deadlineIndex = -1;
  }

  /** Returns the first deadline at or before `untilMs`, or null. */
  next(untilMs: number): DeadlineItem | null {
    let first: DeadlineItem | null = null;
    for (const item of this.items) {
      if (item.deadlineAtMs <= untilMs && (first === null || item.deadlineAtMs < first.deadlineAtMs)) first = item;
    }
    return first;
  }
}

export interface Death {
  readonly body: string;
  readonly reason: DeathReason;
  readonly isSecond: boolean;
  readonly sink: DeadLetterSink | null;
  readonly token: number;
}

/** Accepts dead letters at once or, if `isLate` is true, when the test says so. */
export class FakeDeadLetters implements DeadLetters {
  readonly deaths: Death[] = [];
  isLate = false;
  readonly isStalled = false;
  readonly isHolding = false;
  readonly holdsOnlyStranded = false;
  readonly stranded = { count: 0, bytes: 0 };
  readonly waitedMs = 0;
  readonly waitsFor = null;
  private isRoomy = true;
  readonly waiting: DeadLetterSink[] = [];

  publish({ message, reason, isSecond, sink, token }: DeadLetter): void {
    this.deaths.push({ body: bodyOf(message), reason, isSecond, sink, token });
    if (!this.isLate) sink?.onDeadLettered(token);
  }

  answerAll(): void {
    for (const { sink, token } of this.deaths) sink?.onDeadLettered(token);
  }

  flowOf(): this {
    return this;
  }

  get isPaused(): boolean {
    return !this.isRoomy;
  }

  get isOpen(): boolean {
    return this.isRoomy;
  }

  set isOpen(isOpen: boolean) {
    this.isRoomy = isOpen;
    if (!isOpen) return;
    for (const sink of this.waiting.splice(0)) sink.onDeadLetterRoom();
  }

  waitForRoom(sink: DeadLetterSink): void {
    if (!this.waiting.includes(sink)) this.waiting.push(sink);
  }

  clear(): void {}

  isOwn(): boolean {
    return false;
  }
}

export class FakeOwner implements QueueOwner {
  readonly requests: { readonly reason: string; readonly onEnd: (failure: string | null) => void }[] = [];
  readonly notes: string[] = [];

  requestDelete(
    _queue: Queue,
    reason: 'removed' | 'unused' | 'expired',
    onEnd: (failure: string | null) => void,
  ): void {
    this.requests.push({ reason, onEnd });
  }

  keptUntilMs(): number {
    return 0;
  }

  hasEnded(): boolean {
    return false;
  }

  note(_queue: Queue, text: string): void {
    this.notes.push(text);
  }

  onViolation(_queue: Queue, text: string): void {
    throw new InvariantViolation(text);
  }
}

/** Records the calls that a publisher gets. */
export class FakePublisher implements PublishSink {
  readonly outcomes = new Map<number, PublishOutcome>();
  readonly flow: boolean[] = [];
  nextToken = 1;

  onPublished(_queue: Queue, token: number, outcome: PublishOutcome): void {
    if (this.outcomes.has(token)) throw new Error(`publish ${token} was answered twice`);
    this.outcomes.set(token, outcome);
  }

  onFlow(_queue: Queue, isOpen: boolean): void {
    this.flow.push(isOpen);
  }
}

export interface Delivered {
  readonly body: string;
  readonly epoch: number;
  readonly position: number;
  readonly isRedelivered: boolean;
  readonly deliveryCount: number;
}

export class FakeConsumer implements ConsumerSink {
  readonly deliveries: Delivered[] = [];
  readonly cancelled: CancelReason[] = [];
  readonly timeouts: number[] = [];

  onDelivery(
    _holder: number,
    epoch: number,
    position: number,
    message: Message,
    isRedelivered: boolean,
    deliveryCount: number,
  ): void {
    this.deliveries.push({ body: bodyOf(message), epoch, position, isRedelivered, deliveryCount });
  }

  onCancelled(_holder: number, reason: CancelReason): void {
    this.cancelled.push(reason);
  }

  onAckTimeout(_holder: number, timeoutMs: number): void {
    this.timeouts.push(timeoutMs);
  }

  get bodies(): string[] {
    return this.deliveries.map((delivery) => delivery.body);
  }
}

export class FakeReplies implements QueueReplySink {
  readonly replies = new Map<number, QueueReply>();

  onQueueReply(_queue: Queue, token: number, reply: QueueReply): void {
    if (this.replies.has(token)) throw new Error(`request ${token} was answered twice`);
    this.replies.set(token, reply);
  }
}

export interface BenchOptions {
  readonly definition?: Partial<QueueDefinition>;
  readonly arguments?: Readonly<Record<string, number | string | boolean>>;
  readonly policy?: EffectivePolicy;
  readonly limits?: Partial<Limits>;
  /** For benches that are on one node. */
  readonly shares?: Pick<StreamContext, 'shares' | 'largeQueues'>;
  readonly windows?: WindowBudget;
  readonly dueLine?: StreamContext['dueLine'];
}

export class TestBench {
  missingFeature: FeatureName | null = null;
  readonly clock = new FakeClock();
  readonly store = new FakeStore();
  readonly deadlines = new FakeDeadlines();
  readonly deadLetters = new FakeDeadLetters();
  readonly owner = new FakeOwner();
  readonly publisher = new FakePublisher();
  readonly replies = new FakeReplies();
  /** Number of other queues with messages that the node finds before this one at its next start. */
  otherQueues = 0;
  context: StreamContext;
  queue: LiveQueue;
  private readonly options: BenchOptions;
  private endOfTurn: (() => void)[] = [];
  private nextToken = 1;
  private nextHolder = 1;

  constructor(options: BenchOptions = {}) {
    this.options = options;
    this.context = this.newContext();
    this.queue = this.open(1);
  }

  private newContext(): StreamContext {
    const firstReads = new FirstReads();
    for (let i = 0; i < this.otherQueues; i++) firstReads.plan(this.clock.nowMs);
    const limits = { ...LIMITS, ...this.options.limits };
    const turn = new TurnQueue((run) => this.endOfTurn.push(run));
    const shares = new NodeShares(limits.sharedBytesMax);
    const lender = { clock: this.clock, deadlines: this.deadlines, shares, connections: { all: () => [].values() } };
    return {
      clock: this.clock,
      cluster: {
        nodeTimeoutMs: 1500,
        hasFeature: (name) => name !== this.missingFeature,
        isLeaseCurrent: () => true,
        nodeIds: () => [],
      },
      messageTime: { nowMs: () => this.clock.wallMs() },
      turn,
      store: this.store,
      streams: { unwrittenBytes: 0, recycle() {} },
      positions: null,
      deadLetters: this.deadLetters,
      owner: this.owner,
      deadlines: this.deadlines,
      meters: new BrokerMeters(),
      firstReads,
      dueLine: this.options.dueLine ?? new Set(),
      hashSeed: 1,
      streamReads: new ReadBudget(lender, new Share(null), turn),
      output: new Loans(lender),
      largeReads: new Loans(lender),
      shares: new NodeShares(limits.sharedBytesMax),
      largeQueues: new Set(),
      ...this.options.shares,
      windows: this.options.windows ?? new WindowBudget(limits.windowBytesMax, 3 * limits.windowBytesMax, this.store),
      limits,
    };
  }

  private open(epoch: number): LiveQueue {
    const definition = definitionOf({ ...this.options.definition, epoch }, this.options.arguments ?? {});
    const queue = createQueue(definition, this.options.policy ?? null, this.context);
    queue.start();
    return queue;
  }

  /** Ends one turn of the event loop. */
  turn(): void {
    const runs = this.endOfTurn;
    this.endOfTurn = [];
    for (const run of runs) run();
  }

  /** Runs a complete commit of the store. */
  commit(): void {
    this.store.begin();
    this.store.end();
  }

  /** Runs turns and commits until nothing is left to do. Time does not pass. */
  settle(): void {
    for (let round = 0; round < 10_000; round++) {
      if (this.endOfTurn.length === 0 && this.store.isIdle) return;
      this.turn();
      this.commit();
    }
    throw new Error('the queue does not come to rest');
  }

  /** Moves the clock forward and runs all deadlines on the way. */
  advance(ms: number): void {
    const untilMs = this.clock.nowMs + ms;
    for (let item = this.deadlines.next(untilMs); item !== null; item = this.deadlines.next(untilMs)) {
      this.clock.nowMs = Math.max(this.clock.nowMs, item.deadlineAtMs);
      this.deadlines.remove(item);
      item.advance(this.clock.nowMs);
      this.turn();
    }
    this.clock.nowMs = untilMs;
  }

  /** Restarts the node after a crash or a normal stop. */
  restart(end: 'crash' | 'stop' = 'crash'): void {
    this.endOfTurn = [];
    this.context = this.newContext();
    this.deadLetters.deaths.length = this.deadLetters.waiting.length = 0;
    this.deadlines.items.clear();
    if (end === 'stop') this.store.stop();
    else this.store.crash();
    this.queue = this.open(this.queue.definition.epoch + 1);
  }

  publish(body: string, options: MessageOptions = {}): PublishOutcome {
    return this.queue.publish(messageOf(body, options), this.publisher, this.publisher.nextToken++);
  }

  publishAll(...bodies: readonly string[]): void {
    for (const body of bodies) this.publish(body);
  }

  subscribe(request: Partial<SubscribeRequest> = {}): {
    consumer: FakeConsumer;
    holder: number;
    reply: QueueReply | null;
  } {
    const consumer = new FakeConsumer();
    const holder = request.holder ?? this.nextHolder++;
    const reply = this.ask((token) =>
      this.queue.subscribe({ ...SUBSCRIBE_DEFAULTS, ...request, holder }, consumer, this.replies, token),
    );
    return { consumer, holder, reply };
  }

  newHolder(): number {
    return this.nextHolder++;
  }

  /** Returns the answer, or null if it has not arrived yet. */
  ask(call: (token: number) => void): QueueReply | null {
    const token = this.nextToken++;
    call(token);
    return this.replies.replies.get(token) ?? null;
  }

  /** Purges the queue, and returns the answer that follows the commit. */
  purge(): QueueReply | null {
    const token = this.nextToken++;
    this.queue.purge(this.replies, token);
    this.settle();
    return this.replies.replies.get(token) ?? null;
  }

  get(holder: number, isAutoAck = false): QueueReply | null {
    return this.ask((token) => this.queue.get(holder, isAutoAck, this.replies, token));
  }

  /** Empties the queue with basic.get and returns the bodies. */
  drain(): string[] {
    const bodies: string[] = [];
    const holder = this.nextHolder++;
    for (;;) {
      const token = this.nextToken++;
      this.queue.get(holder, true, this.replies, token);
      this.settle();
      const reply = this.replies.replies.get(token);
      if (reply?.type !== 'got') return bodies;
      bodies.push(bodyOf(reply.message));
    }
  }
}

export interface MessageOptions {
  readonly isPersistent?: boolean;
  readonly priority?: number;
  readonly expirationMs?: number;
}

const ADDRESS = new Address('', 'q');
export const SUBSCRIBE_DEFAULTS: SubscribeRequest = {
  holder: 0,
  consumerTag: 'tag',
  isAutoAck: false,
  isExclusive: false,
  isCancelledOnFailover: false,
  priority: 0,
  prefetch: 0,
  ackTimeoutMs: 0,
  description: { connectionName: 'c', channelNumber: 1, user: 'guest', arguments: {} },
};

/** Returns a message without properties. Its body is the text. */
export function messageOf(body: string, options: MessageOptions = {}): Message {
  const bytes = Buffer.from(`\0\0${body}`);
  const { isPersistent = false, priority = -1, expirationMs = -1 } = options;
  return joinedMessage(ADDRESS, isPersistent, priority, expirationMs, bytes, 2);
}

export function bodyOf(message: Message): string {
  return message.body().toString();
}

export function definitionOf(
  partial: Partial<QueueDefinition>,
  values: Readonly<Record<string, number | string | boolean>>,
): QueueDefinition {
  return {
    id: 7,
    vhost: '/',
    name: 'q',
    type: 'classic',
    isDurable: true,
    isExclusive: false,
    isAutoDelete: false,
    arguments: tableOf(values),
    user: 'guest',
    owner: null,
    leader: 'n1',
    epoch: 1,
    replication: null,
    ...partial,
  };
}

export function tableOf(values: Readonly<Record<string, number | string | boolean>>): FieldTable {
  return Object.entries(values).map(([name, value]) => [name, fieldOf(value)] as const);
}

function fieldOf(value: number | string | boolean): FieldValue {
  if (typeof value === 'number') return { t: 'I', v: value };
  return typeof value === 'string' ? { t: 'S', v: value } : { t: 't', v: value };
}
