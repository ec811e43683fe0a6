/**
 * The load of a cluster during faults: publishers and a consumer for each kind of replicated queue. It checks
 * whether all queues work, and at the end whether all confirmed messages are delivered.
 */
import { bodyOf } from './bodies.ts';
import { Book, keyOf } from './book.ts';
import { Consumer, Publisher, type QueuePlan, StreamConsumer, withChannel } from './clients.ts';
import { inTime, patiently } from './patiently.ts';
import { SERVING_MS_MAX, untilDelivered, untilServing } from './progress.ts';

/** Publishers of each queue, on different nodes. A queue counts as paused if none of them gets a confirm. */
const PUBLISHERS = 2;

const STREAM = 'stream.1';

const QUEUES: readonly QueuePlan[] = [
  { name: 'all.1', arguments: {} },
  { name: 'all.2', arguments: {} },
  { name: 'two.1', arguments: {} },
  { name: 'quorum.1', arguments: { 'x-queue-type': 'quorum' } },
  { name: 'quorum.2', arguments: { 'x-queue-type': 'quorum' } },
];

const RETRIES = { 'x-delayed-retry-type': 'all', 'x-delayed-retry-min': 200 };
const GROUPS = { ...RETRIES, 'x-message-group-by': 'header:key' };

/** Their consumers return some messages. */
const WORK_QUEUES: readonly QueuePlan[] = [
  { name: 'all.retries', arguments: RETRIES },
  { name: 'all.groups', arguments: GROUPS },
  { name: 'quorum.groups', arguments: { 'x-queue-type': 'quorum', ...GROUPS } },
];
/** Their share of the rate. Each message of a group waits for the previous ack, and a backlog must still shrink. */
const WORK_RATE_SHARE = 0.4;

const FANOUT: QueuePlan[] = [];
FANOUT.push(
  { name: 'quorum.fast', arguments: { 'x-queue-type': 'quorum' }, fanout: FANOUT },
  { name: 'two.slow', arguments: {}, fanout: FANOUT },
  { name: 'all.stalling', arguments: {}, fanout: FANOUT },
);
/** Its rate in every run. Its bodies are large, but a lower rate would look like pauses. */
const FANOUT_PER_SECOND = 10;

const BEHIND_EXCHANGES: readonly QueuePlan[] = ['x-delayed-message', 'x-message-deduplication', 'x-lvc'].map(
  (exchangeType) => ({ name: `all.${exchangeType}`, arguments: {}, exchangeType }),
);

/** A stream that retains about 90 s of its messages. */
function streamPlan(perSecond: number): QueuePlan {
  const retention = {
    'x-max-length-bytes': Math.ceil(perSecond * 600_000),
    'x-stream-max-segment-size-bytes': 2_000_000,
  };
  return { name: STREAM, arguments: { 'x-queue-type': 'stream', ...retention } };
}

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
  /** Adds queues behind exchanges with state. */
  readonly hasExchanges?: boolean;
  /** Adds queues with retries and groups. */
  readonly hasWorkQueues?: boolean;
  /** Adds a fanout of large bodies, whose queues drain at different speeds. */
  readonly hasFanout?: boolean;
  /** Adds a stream. Its consumer must run from the start. */
  readonly hasStream?: boolean;
}

export class Load {
  readonly book = new Book();
  private readonly options: LoadOptions;
  private readonly plans: readonly QueuePlan[];
  private readonly publishers: readonly Publisher[];
  private consumers: readonly (Consumer | StreamConsumer)[] = [];
  private visitorCount = 0;

  /** Starts immediately. */
  constructor(options: LoadOptions) {
    this.options = options;
    const { urls, perSecond, consumesLast } = options;
    this.plans = [
      ...QUEUES,
      ...(options.hasExchanges === true ? BEHIND_EXCHANGES : []),
      ...(options.hasStream === true ? [streamPlan(perSecond)] : []),
      ...(options.hasWorkQueues === true ? WORK_QUEUES : []),
      ...(options.hasFanout === true ? FANOUT : []),
    ];
    for (const plan of this.plans) if ('x-message-group-by' in plan.arguments) this.book.groupedQueues.add(plan.name);
    this.publishers = this.plans.flatMap((plan, i) => {
      const taken = new Set<string>();
      const share = WORK_QUEUES.includes(plan) ? WORK_RATE_SHARE : plan.fanout ? FANOUT_PER_SECOND / perSecond : 1;
      return Array.from({ length: FANOUT.indexOf(plan) > 0 ? 0 : PUBLISHERS }, (_, j) => {
        const name = `publisher ${i + 1}.${j + 1}`;
        return new Publisher((perSecond * share) / PUBLISHERS, name, plan, urls, i + j, this.book, taken);
      });
    });
    if (!consumesLast) this.startConsumers();
  }

  /**
   * Resolves when each queue has confirmed and delivered something new.
   * @throws Error with the names of the queues that have not
   */
  serving(): Promise<void> {
    const names = this.plans.map(({ name }) => name);
    return untilServing(this.book, names, !this.options.consumesLast);
  }

  /**
   * Like `serving`, but first each queue must confirm a message of a new client on each of these nodes.
   * @throws Error with the node or the queues that do not serve
   */
  async servingThrough(urls: readonly string[]): Promise<void> {
    for (const url of urls) {
      const confirmed = patiently(SERVING_MS_MAX, () => this.publishToAll(url));
      await inTime(SERVING_MS_MAX, `a client of ${url} lacks confirms`, confirmed);
    }
    await this.serving();
  }

  /** Empties the queues, and records in `book` the confirmed messages that were never delivered. */
  async drain(): Promise<void> {
    if (this.consumers.length === 0) this.startConsumers(); // first, because full disks may block the publishers
    await Promise.all(this.publishers.map((publisher) => publisher.stop()));
    await untilDelivered(this.book);
    await Promise.all(this.consumers.map((consumer) => consumer.stop()));
    this.book.checkEnd();
  }

  /** Stops all clients. The messages in the queues stay there. */
  async stop(): Promise<void> {
    await Promise.all([...this.publishers, ...this.consumers].map((client) => client.stop()));
  }

  private publishToAll(url: string): Promise<void> {
    const publisher = `visitor ${++this.visitorCount}`;
    return withChannel(url, (channel) => {
      for (const { name } of this.plans) {
        const number = this.book.onPublish(name, publisher);
        channel.sendToQueue(name, bodyOf(number), { persistent: true, headers: { key: keyOf(number) } }, (error) => {
          if (error === null) this.book.onConfirm(number);
        });
      }
      return channel.waitForConfirms();
    });
  }

  private startConsumers(): void {
    const { urls } = this.options;
    this.consumers = this.plans.map(
      (plan, i) =>
        new (plan.name === STREAM ? StreamConsumer : Consumer)(`consumer ${i + 1}`, plan, urls, i + 1, this.book),
    );
  }
}
