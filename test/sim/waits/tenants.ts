/**
 * The programs of a life: producers, workers and others. Each one has a connection of AMQP 0-9-1 with a bounded socket,
 * connects again after a loss, and tells the ledger what it sends and receives.
 */
import { REPLY_NAME } from '../../../node/broker/front-end/reply-to.ts';
import { DELIVERY_TIME_HEADER } from '../../../proto/entry/message.ts';
import { SimAmqpClient } from '../support/sim-amqp-client.ts';
import { WALL_MS } from '../support/sim-node.ts';
import { READ_BYTES } from '../support/sim-socket.ts';
import {
  BYSTANDER,
  bodyOf,
  isFair,
  type Job,
  type JobQueue,
  PATIENCE_MS,
  PRIORITY_MAX,
  type Request,
} from './job-ledger.ts';
import { JOB_BYTES, KIB } from './sizes.ts';
import type { WaitWorld } from './wait-world.ts';

/** A fast network, in relation to the memory of a small node. */
const FAST_BYTES_PER_MS = 4 * KIB;
const RECONNECT_MS_MAX = 300;
/** The factors of skewed sizes. Their mean is about 1. */
const SKEWS = [0.1, 0.1, 0.1, 0.1, 0.1, 0.1, 0.1, 0.1, 0.5, 0.5, 2, 8];
const PRIORITIES = [0, 0, 0, 1, 5, PRIORITY_MAX];
const CAPABILITIES = { consumer_cancel_notify: true, 'connection.blocked': true };

export interface Manner {
  /** It begins when the majority is healed, and this much later. Absent: it begins before the faults. */
  readonly afterHealingMs?: number;
  readonly sendBytesPerMs?: number;
  /** 0: it stops reading once it has subscribed, and may be closed for that. */
  readonly readBytesPerMs?: number;
}

export interface Publishing {
  readonly bytes: number;
  /** A fanout exchange, and the queues that are bound to it. */
  readonly fanout?: { readonly name: string; readonly queues: readonly JobQueue[] };
  /** The key for groups and deduplication. Behind a fanout exchange, it is also the routing key. */
  readonly keyOf?: (index: number) => string;
  /** Schedules each job. The wall clocks of the nodes must be right. */
  readonly delayMs?: number;
  /** Replaces the usual time for the answer, and says that nothing excuses a longer one. */
  readonly patienceMs?: number;
  /** No disk has room for it, so it may wait until its producer gives up. */
  readonly isOversized?: boolean;
}

export abstract class Tenant<Options extends Manner = Manner> {
  protected readonly world: WaitWorld;
  protected readonly queue: JobQueue;
  protected readonly options: Options;
  protected client: SimAmqpClient | null = null;
  protected readonly requests = new Set<Request>();
  private sentCount = 0;
  private hasLeft = false;

  constructor(world: WaitWorld, queue: JobQueue, options: Options) {
    this.world = world;
    this.queue = queue;
    this.options = options;
    world.tenants.push(this);
  }

  /** Call it once before the faults, and once after the healing. */
  begin(isHealed: boolean): void {
    const { afterHealingMs } = this.options;
    if (isHealed === (afterHealingMs !== undefined)) this.world.after(afterHealingMs ?? 0, () => this.connect());
  }

  /** Called when the life begins to drain. From then on, a tenant reads, acknowledges, and sends no new job. */
  relent(): void {
    if (this.client === null) return;
    this.client.socket.sendBytesPerMs = FAST_BYTES_PER_MS;
    this.readQuickly();
  }

  protected readQuickly(): void {
    this.client!.socket.readBytesPerMs = FAST_BYTES_PER_MS;
    this.client!.socket.read();
  }

  protected abstract onOpen(client: SimAmqpClient): void;

  protected onLost(): void {}

  protected leave(): void {
    this.hasLeft = true;
    this.client?.close('it leaves');
  }

  private connect(): void {
    const { world, queue } = this;
    const again = (): void => world.after(1 + world.random.below(RECONNECT_MS_MAX), () => this.connect());
    const host = this.hasLeft ? null : world.hostForClients();
    if (host === null) {
      if (!this.hasLeft) again();
      return;
    }
    const { sendBytesPerMs = FAST_BYTES_PER_MS, readBytesPerMs } = world.isDraining ? {} : this.options;
    const connection = world.connectTo(host.part, queue.vhost);
    const client = new SimAmqpClient(world, connection, 'confirm', CAPABILITIES, host.context);
    host.sockets.push(Object.assign(client.socket, { sendBytesPerMs, readBytesPerMs: FAST_BYTES_PER_MS }));
    client.onSubscribed = () => {
      if (world.isDraining || readBytesPerMs === undefined) return;
      Object.assign(client.socket, { readBytesPerMs, readBytesMax: READ_BYTES });
    };
    client.onLost = (reason) => {
      world.onText(host.part, `a client of ${queue.name} has lost its connection: ${reason}`);
      world.jobs.hasLosses = true;
      if (!this.hasLeft && readBytesPerMs !== 0) world.jobs.report('closed client', queue, `loses a client: ${reason}`);
      for (const request of this.requests) world.jobs.requests.delete(request);
      this.requests.clear();
      this.client = null;
      this.onLost();
      again();
    };
    this.client = client;
    this.onOpen(client);
  }

  /** Records a request. Returns the function to call with its answer. */
  protected ask(request: Request): () => void {
    const all = [this.requests, this.world.jobs.requests];
    for (const requests of all) requests.add(request);
    return () => {
      for (const requests of all) requests.delete(request);
    };
  }

  protected publish(queue: JobQueue, how: Publishing, onAnswer = (): void => {}): void {
    const { world } = this;
    const { bytes, fanout, keyOf, delayMs = 0, patienceMs, isOversized } = how;
    const client = this.client!;
    const key = keyOf?.(this.sentCount++) ?? '';
    const priority = world.hasPriorities && !isFair(queue.policy) ? world.random.pick(PRIORITIES) : 0;
    const jobs = world.jobs.onSent(fanout?.queues ?? [queue], client, { bytes, key, priority, delayMs });
    const isOwed = queue.vhost === BYSTANDER || patienceMs !== undefined ? 'unless the disk is taken' : 'if idle';
    const answered = this.ask({
      what: 'publish',
      queue,
      isOwed: isOversized ? 'no' : isOwed,
      patienceMs: patienceMs ?? PATIENCE_MS,
      waitedMs: -(client.socket.unsentBytes + bytes) / client.socket.sendBytesPerMs,
    });
    const headers = {
      ...(key !== '' && { key, 'x-deduplication-header': key }),
      ...(delayMs > 0 && { [DELIVERY_TIME_HEADER]: WALL_MS + Math.floor(world.nowMs) + delayMs }),
    };
    const job = { body: bodyOf(jobs[0]!), headers, priority, exchange: fanout?.name ?? '' };
    client.publish(fanout === undefined ? queue.name : key, job, (isConfirmed) => {
      answered();
      world.jobs.onAnswer(jobs, queue, isConfirmed);
      onAnswer();
    });
  }
}

export interface ProducerOptions extends Manner, Publishing {
  /** Absent: until the life drains. */
  readonly count?: number;
  /** After each such pause, it publishes until `unconfirmedMax` jobs have no answer. */
  readonly everyMs?: number;
  readonly unconfirmedMax?: number;
}

export class Producer extends Tenant<ProducerOptions> {
  private count = 0;

  protected onOpen(client: SimAmqpClient): void {
    const { count = Number.POSITIVE_INFINITY, everyMs = 20, unconfirmedMax = 1 } = this.options;
    if (this.world.isDraining) return;
    for (; this.count < count && this.requests.size < unconfirmedMax; this.count++)
      this.publish(this.queue, { ...this.options, bytes: this.nextBytes() });
    if (this.count < count)
      client.after(everyMs * (0.5 + this.world.random.below(100) / 100), () => this.onOpen(client));
  }

  override relent(): void {
    super.relent();
    if (this.options.isOversized) this.leave();
  }

  /** A habit that plans larger jobs than usual relies on their size. */
  private nextBytes(): number {
    const { isSkewed, random } = this.world;
    const { bytes } = this.options;
    return isSkewed && bytes <= JOB_BYTES ? Math.ceil(bytes * random.pick(SKEWS)) : bytes;
  }
}

export interface WorkerOptions extends Manner {
  readonly prefetch?: number;
  /** The time for each job. Prefetched jobs wait for their turn. */
  readonly thinkMs?: number;
  /** It has one thread, and reads nothing during a job. */
  readonly isBlocking?: boolean;
  /** A lost connection would lose its jobs, so it must begin after the healing. */
  readonly isAutoAck?: boolean;
  /** It keeps its first jobs without an acknowledgement, and works on the later ones. */
  readonly keptCount?: number;
  /** It begins only when it has this many jobs. */
  readonly batchCount?: number;
  readonly outcomeOf?: (job: Job) => 'ack' | 'requeue' | 'reject';
  /** It publishes a result there, and waits for the confirm before it acknowledges. */
  readonly results?: JobQueue;
}

export class Worker extends Tenant<WorkerOptions> {
  readonly held: { readonly tag: number; readonly job: Job }[] = [];
  /** Identifies the current step, so that `relent` can replace it. Null if there is none. */
  private step: object | null = null;
  private hasBegun = false;
  private batchLeft = 0;

  constructor(world: WaitWorld, queue: JobQueue, options: WorkerOptions = {}) {
    super(world, queue, options);
    queue.workers.push(this);
  }

  get isIdle(): boolean {
    return this.hasBegun && this.step === null && (this.client?.socket.unreadBytes ?? 0) === 0;
  }

  protected onOpen(client: SimAmqpClient): void {
    this.hasBegun = true;
    client.onDelivery = (tag, body, isRedelivered) =>
      this.world.check(() => {
        this.held.push({ tag, job: this.world.jobs.onDelivery(this.queue, client, body, isRedelivered) });
        this.next();
      });
    const { prefetch = 2, isBlocking, isAutoAck } = this.options;
    if (isBlocking) client.socket.readBytesMax = READ_BYTES;
    client.consume(this.queue.name, prefetch, isAutoAck);
  }

  protected override onLost(): void {
    for (const { job } of this.held.splice(0)) this.world.jobs.onSettled(job, this.queue, 'requeue');
    this.step = null;
    this.batchLeft = 0;
  }

  override relent(): void {
    super.relent();
    if (this.requests.size > 0) return;
    this.step = null;
    this.next();
  }

  private next(): void {
    const { world, client, held } = this;
    const { results, isAutoAck } = this.options;
    const { thinkMs = 1, batchCount = 1, keptCount = 0, isBlocking, outcomeOf } = world.isDraining ? {} : this.options;
    if (this.batchLeft === 0 && held.length >= keptCount + batchCount) this.batchLeft = batchCount;
    if (this.step !== null || this.batchLeft === 0) return;
    const step = {};
    this.step = step;
    if (isBlocking) client!.socket.readBytesPerMs = 0;
    const settle = (): void => {
      const { tag, job } = held.splice(keptCount, 1)[0]!;
      const how = outcomeOf?.(job) ?? 'ack';
      if (!isAutoAck) client!.settle(tag, how);
      if (isBlocking) this.readQuickly();
      world.jobs.onSettled(job, this.queue, how);
      this.step = null;
      this.batchLeft--;
      this.next();
    };
    client!.after(thinkMs, () => {
      if (this.step !== step) return;
      if (results === undefined) settle();
      else this.publish(results, { bytes: 100 }, settle);
    });
  }
}

/** Purges its queue, on a connection that has published nothing. */
export class Purger extends Tenant {
  private isDone = false;

  protected onOpen(client: SimAmqpClient): void {
    const { queue, world } = this;
    if (this.isDone || world.isDraining) return;
    const answered = this.ask({ what: 'purge', queue, isOwed: 'always', patienceMs: PATIENCE_MS, waitedMs: 0 });
    const finishAll = (): void => {
      for (const job of queue.jobs) world.jobs.finish(job);
    };
    finishAll();
    client.onPurged = () => {
      this.isDone = true;
      answered();
      finishAll();
    };
    client.request({ name: 'queue.purge', queue: queue.name, noWait: false });
  }
}

export interface CallerOptions extends Manner {
  /** The replies that must have arrived at the end of the life. Absent: they may be lost. */
  readonly replyCount?: number;
}

/** Sends one request to its queue, for which a `Responder` sends many direct replies. */
export class Caller extends Tenant<CallerOptions> {
  private hasCalled = false;

  protected onOpen(client: SimAmqpClient): void {
    if (this.hasCalled) return;
    this.hasCalled = true;
    let { replyCount = 0 } = this.options;
    if (replyCount > 0) {
      const answered = this.ask({
        what: 'call',
        queue: this.queue,
        isOwed: 'no',
        patienceMs: PATIENCE_MS,
        waitedMs: 0,
      });
      client.onDelivery = () => --replyCount === 0 && answered();
    }
    client.consume(REPLY_NAME, 0, true);
    client.publish(this.queue.name, { body: 'request', headers: {}, priority: 0, replyTo: REPLY_NAME });
  }
}

export class Responder extends Tenant<Manner & { readonly count: number; readonly bytes: number }> {
  protected onOpen(client: SimAmqpClient): void {
    const reply = { body: 'r'.repeat(this.options.bytes), headers: {}, priority: 0 };
    const send = (address: string, count: number): void => {
      if (count > 0) client.publish(address, reply, () => send(address, count - 1));
    };
    client.onDelivery = (_tag, _body, _isRedelivered, replyTo) => send(replyTo!, this.options.count);
    client.consume(this.queue.name, 0, true);
    this.queue.workers.push({ isIdle: false, held: [] });
  }
}
