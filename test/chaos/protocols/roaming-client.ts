/**
 * The common part of the clients of all protocols other than AMQP 0-9-1. A client uses one node until something fails
 * or the node is silent, and then moves to the next one.
 */
import type { Duplex } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import type { Book } from '../book.ts';
import { dial, type Endpoint, type StreamListener } from './endpoint.ts';

const RETRY_MS = 200;
export const LOOK_MS = 20;
/** Maximum number of unconfirmed messages of a publisher. */
export const WINDOW = 30;
/** How long a stopping client waits for its last answers. */
const LAST_ANSWERS_MS = 60_000;

/** What a client does, and where. */
export interface Job {
  /** The name of the queue in the book. For MQTT, it is the topic. */
  readonly queue: string;
  readonly book: Book;
  readonly nodes: readonly Endpoint[];
  /** Index of the first node to use. */
  readonly first: number;
  /** Messages per second of a publisher. */
  readonly perSecond: number;
  /** The shortest time after which a client gives up a silent node. */
  readonly patienceMs: number;
}

export abstract class RoamingClient<J extends Job = Job> {
  /** Why the client has left a node the last time. */
  lastFailure = 'none';
  protected readonly job: J;
  protected readonly isConsumer: boolean = false;
  protected isStopping = false;
  /** Number of nodes that it has tried, including the current one. */
  protected attempts = 0;
  private isAbandoned = false;
  private dueMs = 0;
  private readonly ended: Promise<void>;

  /** Starts immediately. */
  constructor(job: J) {
    this.job = job;
    this.ended = delay(0).then(() => this.run());
  }

  get name(): string {
    return `${this.constructor.name} of ${this.job.queue}`;
  }

  /** Works with one node until `isDone`. @throws if the client must move to the next node */
  protected abstract use(node: Endpoint): Promise<void>;

  /** Whether the client waits for answers that it must get before it stops. */
  protected get isWaiting(): boolean {
    return false;
  }

  /** Doubles twice from one node to the next, so that a client also gets through on a busy machine. */
  protected get patienceMs(): number {
    return this.job.patienceMs * 2 ** ((this.attempts - 1) % 3);
  }

  protected get isDone(): boolean {
    return this.isAbandoned || (this.isStopping && !this.isWaiting);
  }

  /** Call it when there is no fault. A request that stays unanswered is then a flaw. */
  async stop(): Promise<void> {
    this.isStopping = true;
    const timer = setTimeout(() => {
      this.isAbandoned = true;
      this.job.book.onWrongAnswer(`${this.name} still waits for an answer; last failure: ${this.lastFailure}`);
    }, LAST_ANSWERS_MS);
    await this.ended;
    clearTimeout(timer);
  }

  /** Returns whether the next message is due. If so, the caller must publish it. */
  protected takeTurn(): boolean {
    const nowMs = performance.now();
    if (this.isStopping || nowMs < this.dueMs) return false;
    this.dueMs = Math.max(this.dueMs + 1000 / this.job.perSecond, nowMs - 10 * LOOK_MS);
    return true;
  }

  /** @throws Error if `answer` takes too long. Its request continues, as it can after the time-out of a real client */
  protected inTime<T>(answer: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error('no answer in time')), this.patienceMs);
      answer.then(resolve, reject).finally(() => clearTimeout(timer));
    });
  }

  /** Gives `work` a connection, which is destroyed if the node is silent, and at the end. */
  protected async connected(
    node: Endpoint,
    listener: StreamListener,
    work: (stream: Duplex) => Promise<void>,
  ): Promise<void> {
    const stream = dial(node, listener);
    const silence = setTimeout(() => stream.destroy(), this.patienceMs);
    stream.on('data', () => silence.refresh());
    try {
      await work(stream);
    } finally {
      clearTimeout(silence);
      stream.destroy();
    }
  }

  /** Calls `step` regularly until the client is done. @throws Error if the connection closes first */
  protected async repeat(connection: { readonly isClosed: boolean }, step: () => void | Promise<void>): Promise<void> {
    while (!this.isDone) {
      const { isClosed } = connection;
      await step(); // also after the end, for the last answers
      if (isClosed) throw new Error('the connection has ended');
      await delay(LOOK_MS);
    }
  }

  private async run(): Promise<void> {
    const { nodes, first, book, queue } = this.job;
    while (!this.isDone) {
      try {
        await this.use(nodes[(first + this.attempts++) % nodes.length]!);
      } catch (error) {
        // Expected: faults break connections.
        this.lastFailure = String(error).slice(0, 300);
        book.onConnectionLost(this.isConsumer ? queue : null);
        await delay(RETRY_MS);
      }
    }
  }
}
