/**
 * The load of a cluster during faults: publishers and a consumer for each kind of replicated queue. It checks
 * whether all queues work, and at the end whether all confirmed messages are delivered.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { Book } from './book.ts';
import { Consumer, Publisher, type QueuePlan } from './clients.ts';

const SERVING_MS_MAX = 60_000;
const CALM_MS = 2000;
const LOOK_MS = 20;
/** Publishers of each queue, on different nodes. A queue counts as paused if none of them gets a confirm. */
const PUBLISHERS = 2;
const DRAIN_MS_MAX = 600_000;

const QUEUES: readonly QueuePlan[] = [
  { name: 'all.1', arguments: {} },
  { name: 'all.2', arguments: {} },
  { name: 'two.1', arguments: {} },
  { name: 'quorum.1', arguments: { 'x-queue-type': 'quorum' } },
  { name: 'quorum.2', arguments: { 'x-queue-type': 'quorum' } },
];

/** Arguments of `set_policy` for the queues. */
export const POLICIES = [
  ['all', '^all\\.', '{"ha-mode":"all","ha-sync-mode":"automatic"}'],
  ['two', '^two\\.', '{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}'],
] as const;

export interface LoadOptions {
  /** URLs of the nodes, with user and password if necessary. */
  readonly urls: readonly string[];
  /** Messages per second for each queue. */
  readonly perSecond: number;
  /** Whether the consumers start only at the end. */
  readonly consumesLast: boolean;
}

export class Load {
  readonly book = new Book();
  private readonly options: LoadOptions;
  private readonly publishers: readonly Publisher[];
  private consumers: readonly Consumer[] = [];

  /** Starts immediately. */
  constructor(options: LoadOptions) {
    this.options = options;
    const { urls, perSecond, consumesLast } = options;
    this.publishers = QUEUES.flatMap((plan, i) => {
      const taken = new Set<string>();
      return Array.from({ length: PUBLISHERS }, (_, j) => {
        const name = `publisher ${i + 1}.${j + 1}`;
        return new Publisher(perSecond / PUBLISHERS, name, plan, urls, i + j, this.book, taken);
      });
    });
    if (!consumesLast) this.startConsumers();
  }

  /**
   * Resolves when each queue has confirmed and delivered something new.
   * @throws Error with the names of the queues that have not
   */
  async serving(): Promise<void> {
    const sinceMs = performance.now();
    const { confirmedAtMs, deliveredAtMs } = this.book;
    const servesNot = (): readonly string[] =>
      QUEUES.map(({ name }) => name).filter(
        (name) =>
          (confirmedAtMs.get(name) ?? 0) <= sinceMs ||
          (!this.options.consumesLast && (deliveredAtMs.get(name) ?? 0) <= sinceMs),
      );
    while (servesNot().length > 0) {
      if (performance.now() > sinceMs + SERVING_MS_MAX) {
        throw new Error(`${servesNot().join(', ')} did not serve within ${SERVING_MS_MAX / 1000} s`);
      }
      await delay(LOOK_MS);
    }
  }

  /** Empties the queues, and records in `book` the confirmed messages that were never delivered. */
  async drain(): Promise<void> {
    if (this.consumers.length === 0) this.startConsumers(); // first, because full disks may block the publishers
    await Promise.all(this.publishers.map((publisher) => publisher.stop()));
    const startedMs = performance.now();
    let [before, after] = [-1, this.book.waiting];
    // Continue while the number of undelivered messages changes, or deliveries still arrive.
    while (after > 0 && (after !== before || this.deliversStill(startedMs))) {
      if (performance.now() > startedMs + DRAIN_MS_MAX) break;
      await delay(CALM_MS);
      [before, after] = [after, this.book.waiting];
    }
    await delay(CALM_MS); // time for redeliveries
    await Promise.all(this.consumers.map((consumer) => consumer.stop()));
    this.book.checkEnd();
  }

  /** Stops all clients. The messages in the queues stay there. */
  async stop(): Promise<void> {
    await Promise.all([...this.publishers, ...this.consumers].map((client) => client.stop()));
  }

  private startConsumers(): void {
    const { urls } = this.options;
    this.consumers = QUEUES.map((plan, i) => new Consumer(`consumer ${i + 1}`, plan, urls, i + 1, this.book));
  }

  private deliversStill(sinceMs: number): boolean {
    return Math.max(sinceMs, ...this.book.deliveredAtMs.values()) > performance.now() - 5 * CALM_MS;
  }
}
