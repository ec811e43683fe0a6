/**
 * Clients like real programs: they use amqplib with confirms and acknowledgements, and connect to the next
 * node when they lose the connection. The book records what they do and receive.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { type ChannelModel, type ConfirmChannel, type ConsumeMessage, connect } from 'amqplib';
import { bodyOf, recordDelivery } from './bodies.ts';
import { type Book, keyOf } from './book.ts';

const CONNECT_MS = 3000;
const HEARTBEAT_SECONDS = 4;
const RETRY_MS = 200;
const PREFETCH = 50;
/** Maximum number of unconfirmed messages. */
const WINDOW = 30;
const LOOK_MS = 20;
/** The TTL of messages. It is longer than a run, but shorter than the largest clock error (one day). */
const TTL_MS = 12 * 3_600_000;
/** How long a stopping publisher waits for its confirms. A cluster without a majority never sends them. */
const LAST_CONFIRMS_MS = 60_000;

/** The consumer of a queue with retries returns one of this many messages. It returns half of those twice. */
const RETURNED_ONE_IN = 10;

/** The last queue of a fanout stops for so long that the links forget its bodies. */
const STALL_MS = 4000;
const STALL_EVERY_MS = 12_000;

const DELAY_MS_MAX = 12_000;
/** Each type of exchange ignores the arguments of the others. */
const EXCHANGE_ARGUMENTS = { 'x-delayed-type': 'direct', 'x-cache-size': 1000 };

export interface QueuePlan {
  readonly name: string;
  readonly arguments: Readonly<Record<string, unknown>>;
  /** The type of an exchange with state, through which the messages go. */
  readonly exchangeType?: string;
  /** All queues of the fanout to which this one belongs. Each drains more slowly than the one before. */
  readonly fanout?: readonly QueuePlan[];
}

/** Gives `work` a channel on a connection of its own. @throws if the channel or the connection fails */
export async function withChannel<T>(url: string, work: (channel: ConfirmChannel) => Promise<T>): Promise<T> {
  const model = await connect(url);
  model.on('error', () => {}); // the running call reports the error
  try {
    const channel = await model.createConfirmChannel();
    channel.on('error', () => {});
    return await work(channel);
  } finally {
    await model.close().catch(() => {}); // it may be closed already
  }
}

/** Connects again and again, each time to the next node, until it is stopped. */
abstract class Client {
  readonly name: string;
  protected readonly plan: QueuePlan;
  protected readonly book: Book;
  /** URLs of the nodes in use. Clients that must be on different nodes share this set. */
  private readonly taken: Set<string>;
  protected isStopping = false;
  private readonly urls: readonly string[];
  private next: number;
  private readonly ended: Promise<void>;

  constructor(
    name: string,
    plan: QueuePlan,
    urls: readonly string[],
    first: number,
    book: Book,
    taken = new Set<string>(),
  ) {
    this.name = name;
    this.plan = plan;
    this.urls = urls;
    this.next = first;
    this.book = book;
    this.taken = taken;
    this.ended = delay(0).then(() => this.run());
  }

  protected abstract use(channel: ConfirmChannel, isOpen: () => boolean): Promise<void>;

  async stop(): Promise<void> {
    this.isStopping = true;
    await this.ended;
  }

  private async run(): Promise<void> {
    while (!this.isStopping) {
      const url = this.urls[this.next++ % this.urls.length]!;
      if (this.taken.has(url) && this.taken.size < this.urls.length) continue;
      this.taken.add(url);
      let model: ChannelModel | null = null;
      try {
        model = await connect(`${url}?heartbeat=${HEARTBEAT_SECONDS}`, { timeout: CONNECT_MS });
        await this.live(model);
      } catch {
        this.book.onConnectionLost(this instanceof Consumer ? this.plan.name : null); // expected: faults break connections
      }
      this.taken.delete(url);
      await Promise.race([model?.close().catch(() => {}), delay(CONNECT_MS)]);
      if (!this.isStopping) await delay(RETRY_MS);
    }
  }

  private async live(model: ChannelModel): Promise<void> {
    let isOpen = true;
    const broken = new Promise<never>((_, reject) => {
      const end = (reason: unknown): void => {
        isOpen = false;
        reject(reason instanceof Error ? reason : new Error('the connection has ended'));
      };
      model.on('error', end);
      model.on('close', end);
      model
        .createConfirmChannel()
        .then(async (channel) => {
          channel.on('error', end);
          channel.on('close', end);
          await channel.assertQueue(this.plan.name, { durable: true, arguments: this.plan.arguments });
          await this.use(channel, () => isOpen);
          end('it has been stopped');
        })
        .catch(end);
    });
    await broken.catch((error) => {
      if (!this.isStopping) throw error;
    });
  }
}

export class Publisher extends Client {
  private readonly perSecond: number;
  private lives = 0;

  constructor(perSecond: number, ...rest: ConstructorParameters<typeof Client>) {
    super(...rest);
    this.perSecond = perSecond;
  }

  protected async use(channel: ConfirmChannel, isOpen: () => boolean): Promise<void> {
    const { name: queue, exchangeType: exchange = '' } = this.plan;
    if (exchange !== '') {
      await channel.assertExchange(exchange, exchange, { arguments: EXCHANGE_ARGUMENTS });
      await channel.bindQueue(queue, exchange, queue);
    }
    const { fanout } = this.plan;
    for (const { name, arguments: given } of fanout ?? []) {
      await channel.assertQueue(name, { durable: true, arguments: given });
      await channel.bindQueue(name, 'amq.fanout', '');
    }
    // The order of messages is guaranteed only on one channel.
    let publisher = `${this.name}.${++this.lives}`;
    let unconfirmed = 0;
    let dueMs = performance.now();
    let giveUpMs = Number.POSITIVE_INFINITY;
    while (isOpen() && !(this.isStopping && unconfirmed === 0) && performance.now() < giveUpMs) {
      if (this.isStopping) giveUpMs = Math.min(giveUpMs, performance.now() + LAST_CONFIRMS_MS);
      const mayPublish = !this.isStopping && unconfirmed < WINDOW && performance.now() >= dueMs;
      if (!mayPublish) {
        await delay(LOOK_MS);
        continue;
      }
      dueMs = Math.max(dueMs + 1000 / this.perSecond, performance.now() - 10 * LOOK_MS);
      if (exchange === 'x-delayed-message') publisher = `${this.name}.${++this.lives}`; // their delays differ
      const numbers = (fanout ?? [this.plan]).map(({ name }) => this.book.onPublish(name, publisher));
      const number = numbers[0]!;
      const headers =
        exchange === ''
          ? { key: keyOf(number) }
          : { 'x-delay': (number * 7919) % DELAY_MS_MAX, 'x-deduplication-header': number };
      unconfirmed++;
      const options = { persistent: true, expiration: TTL_MS, headers };
      channel.publish(fanout ? 'amq.fanout' : exchange, queue, bodyOf(number, !!fanout), options, (error) => {
        unconfirmed--;
        if (error === null) for (const copy of numbers) this.book.onConfirm(copy);
        else this.book.count('refused or unknown');
      });
    }
  }
}

/** The number of messages that a consumer of a stream reads again after it connects. */
const REPLAYED = 20;

/** Checks that the offsets of a stream have no gaps, and that an offset keeps its message. */
export class StreamConsumer extends Client {
  /** The number of the message at each offset. */
  private readonly numbers: number[] = [];

  protected async use(channel: ConfirmChannel, isOpen: () => boolean): Promise<void> {
    const { book, numbers, plan } = this;
    let next = Math.max(0, numbers.length - REPLAYED);
    let isCancelled = false;
    const take = (message: ConsumeMessage): void => {
      const offset: number = message.properties.headers?.['x-stream-offset'];
      // The retention may have removed messages that were read before.
      if (offset < next || offset > numbers.length)
        book.onWrongAnswer(`${plan.name}: offset ${offset}, expected ${next}`);
      next = offset + 1;
      const known = numbers[offset];
      if (known === undefined) numbers[offset] = recordDelivery(book, plan.name, message.content, false);
      else if (!message.content.equals(bodyOf(known))) book.onWrongAnswer(`${plan.name}: offset ${offset} has changed`);
      channel.ack(message);
    };
    await channel.prefetch(PREFETCH);
    const onMessage = (message: ConsumeMessage | null) => (message === null ? (isCancelled = true) : take(message));
    await channel.consume(plan.name, onMessage, { arguments: { 'x-stream-offset': next } });
    while (isOpen() && !isCancelled && !this.isStopping) await delay(LOOK_MS);
    if (isCancelled) throw new Error('the consumer was cancelled');
  }
}

export class Consumer extends Client {
  /** How often it has returned each message. */
  private readonly returnCounts = new Map<number, number>();

  protected async use(channel: ConfirmChannel, isOpen: () => boolean): Promise<void> {
    const copy = this.plan.fanout?.indexOf(this.plan) ?? 0;
    await channel.prefetch(copy > 0 ? 2 : PREFETCH);
    let isCancelled = false;
    const stalled: (() => void)[] = [];
    const isStalled = (): boolean => copy > 1 && performance.now() % STALL_EVERY_MS < STALL_MS;
    await channel.consume(this.plan.name, (message) => {
      if (message === null) isCancelled = true;
      else {
        const { content, fields } = message;
        const index = fields.exchange === 'amq.fanout' ? copy : undefined;
        const number = recordDelivery(this.book, this.plan.name, content, fields.redelivered, index);
        if (isStalled()) stalled.push(() => this.settle(channel, message, number));
        else this.settle(channel, message, number);
      }
    });
    while (isOpen() && !isCancelled && !this.isStopping) {
      if (!isStalled()) for (const settle of stalled.splice(0)) settle();
      await delay(LOOK_MS);
    }
    if (isCancelled) throw new Error('the consumer was cancelled');
  }

  private settle(channel: ConfirmChannel, message: ConsumeMessage, number: number): void {
    const returnCount = this.returnCounts.get(number) ?? 0;
    if (returnCount < this.returnsOf(number)) {
      // Only a reject counts as a failure.
      if (returnCount === 0) channel.reject(message, true);
      else channel.nack(message);
      this.returnCounts.set(number, returnCount + 1);
      this.book.onReturn(number);
      return;
    }
    channel.ack(message);
    this.book.onAck(number);
  }

  private returnsOf(number: number): number {
    if (!('x-delayed-retry-type' in this.plan.arguments) || number % RETURNED_ONE_IN !== 0) return 0;
    return number % (2 * RETURNED_ONE_IN) === 0 ? 2 : 1;
  }
}
