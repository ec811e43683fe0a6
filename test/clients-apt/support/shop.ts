/**
 * The applications of a shop, one group for each pattern of messaging. They know nothing of a migration: they declare
 * what they need after each connect, and a publisher repeats a message until it is confirmed. Messages are numbered.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { type ConfirmChannel, type ConsumeMessage, connect, type Options } from 'amqplib';
import { connect as connectMqtt, type IClientOptions, type MqttClient } from 'mqtt';
import { Program, PYTHON, python } from '../program.ts';
import { Application, type Attempt } from './application.ts';

/** The pause of a publisher after each confirm. */
const PACE_MS = 50;
const RETRY_MS = 300;
const DIRECT_REPLY = 'amq.rabbitmq.reply-to';

/** The messages of one publisher. All numbers below `confirmed` are confirmed. */
export interface Feed {
  confirmed: number;
}

/** What has become of the messages of a feed at one place. */
export interface Arrivals {
  readonly name: string;
  readonly feed: Feed;
  /** In the order of their first arrival. */
  readonly numbers: Set<number>;
  /** True if they pass only durable queues. */
  readonly isDurable: boolean;
  /** False if a retry can reorder them. */
  readonly isOrdered: boolean;
}

export class Shop {
  readonly applications: Application[] = [];
  readonly arrivals: Arrivals[] = [];
  /** The faults from which the Celery client has recovered by itself. */
  readonly celeryFaults: string[] = [];
  /** The MQTT clients that the broker has greeted without their session. */
  readonly lostSessions: string[] = [];
  /** The messages of the queue with a single active consumer. */
  readonly ledger = { confirmed: 0, burst: 0 };
  /** While true, the consumers of the ledger keep their deliveries without processing them. */
  isLedgerStalled = false;
  celeryWorker: Program | null = null;

  constructor() {
    this.addCelery();
    this.addRpc();
    this.addSubscribers();
    this.addRetryLoop();
    this.addLedger();
    this.addMqtt();
  }

  application(name: string): Application {
    return this.applications.find((application) => application.name === name)!;
  }

  private addCelery(): void {
    const feed = { confirmed: 0 };
    const began = this.track('Celery tasks', feed);
    const ran = this.track('Celery retries', feed, { isOrdered: false });
    const results = this.track('Celery results', feed, { isOrdered: false, isDurable: false });
    const environmentOf = ({ brokers }: Attempt) => ({ WARREN_TEST_URLS: brokers.map(amqpUrlOf).join(';') });
    const follow = async (program: Program): Promise<void> => {
      for (;;) {
        const [line = ''] = await program.nextLines(1);
        const [word, number] = line.split(' ');
        if (word === 'began') began.add(Number(number));
        if (word === 'ran') ran.add(Number(number));
        if (word === 'result') results.add(Number(number));
        if (word === 'confirmed') feed.confirmed = Math.max(feed.confirmed, Number(number) + 1);
        if (word === 'fault') this.celeryFaults.push(line);
      }
    };
    this.add('Celery worker', (attempt) => {
      const words = ['-m', 'celery', '-A', 'celery_shop', 'worker', '--pool=solo', '--loglevel=warning'];
      this.celeryWorker = new Program(attempt, PYTHON, words, { environment: environmentOf(attempt) });
      return follow(this.celeryWorker);
    });
    this.add('Celery client', (attempt) =>
      follow(python(attempt, 'celery_shop.py', [String(feed.confirmed)], environmentOf(attempt))),
    );
  }

  private addRpc(): void {
    const requests = new Map<string, Set<number>>();
    for (const style of ['reply queue', 'direct reply-to']) {
      const feed = { confirmed: 0 };
      requests.set(style, this.track(`requests with ${style}`, feed));
      const replies = this.track(`replies by ${style}`, feed, { isDurable: false });
      this.addAmqp(`RPC client with ${style}`, async (channel, attempt) => {
        await channel.assertQueue('prices');
        const own = style === 'reply queue' ? await channel.assertQueue('', { exclusive: true }) : null;
        const replyTo = own?.queue ?? DIRECT_REPLY;
        await consume(channel, attempt, replyTo, (number) => replies.add(number), { noAck: true });
        await keepPublishing(attempt, feed, sender(channel, '', 'prices', { replyTo, type: style }));
      });
    }
    this.addAmqp('RPC server', async (channel, attempt) => {
      await channel.assertQueue('prices');
      await consume(channel, attempt, 'prices', (number, request) => {
        requests.get(request.properties.type)!.add(number);
        channel.sendToQueue(request.properties.replyTo, request.content);
        channel.ack(request);
      });
    });
  }

  private addSubscribers(): void {
    const feed = { confirmed: 0 };
    this.addAmqp('news publisher', async (channel, attempt) => {
      await channel.assertExchange('news', 'fanout');
      await keepPublishing(attempt, feed, sender(channel, 'news', ''));
    });
    // A queue with a fixed name must be gone before its subscriber returns.
    for (const [name, queueName] of [
      ['anonymous subscriber', ''],
      ['named subscriber', 'screen'],
    ] as const) {
      const news = this.track(name, feed, { isDurable: false });
      this.addAmqp(name, async (channel, attempt) => {
        await channel.assertExchange('news', 'fanout');
        const { queue } = await channel.assertQueue(queueName, { exclusive: true, durable: false });
        await channel.bindQueue(queue, 'news', '');
        await consume(channel, attempt, queue, (number) => news.add(number), { noAck: true });
      });
    }
  }

  /** The worker rejects each job once. It recognises the second attempt by the header `x-death`. */
  private addRetryLoop(): void {
    const feed = { confirmed: 0 };
    const [began, done] = [this.track('jobs', feed), this.track('retried jobs', feed, { isOrdered: false })];
    const declare = async (channel: ConfirmChannel): Promise<void> => {
      // Other queues of RabbitMQ lose the dead letters that are on their way when a node is killed.
      const safely = {
        'x-queue-type': 'quorum',
        'x-dead-letter-strategy': 'at-least-once',
        'x-overflow': 'reject-publish',
      };
      const to = (queue: string) => ({ deadLetterExchange: '', deadLetterRoutingKey: queue, arguments: { ...safely } });
      await channel.assertQueue('jobs.retry', { ...to('jobs'), messageTtl: RETRY_MS });
      await channel.assertQueue('jobs', to('jobs.retry'));
    };
    this.addAmqp('job publisher', async (channel, attempt) => {
      await declare(channel);
      await keepPublishing(attempt, feed, sender(channel, '', 'jobs'));
    });
    this.addAmqp('job worker', async (channel, attempt) => {
      await declare(channel);
      await consume(channel, attempt, 'jobs', (number, job) => {
        const hasWaited = job.properties.headers?.['x-death']?.some(({ queue }) => queue === 'jobs.retry');
        (hasWaited ? done : began).add(number);
        if (hasWaited) channel.ack(job);
        else channel.reject(job, false);
      });
    });
  }

  private addLedger(): void {
    const { ledger } = this;
    const entries = this.track('ledger', ledger);
    const declare = async (channel: ConfirmChannel): Promise<void> => {
      await channel.assertExchange('orders', 'topic');
      await channel.assertQueue('ledger', {
        arguments: { 'x-queue-type': 'quorum', 'x-single-active-consumer': true },
      });
      await channel.bindQueue('ledger', 'orders', 'order.*');
    };
    this.addAmqp('ledger publisher', async (channel, attempt) => {
      await declare(channel);
      await keepPublishing(attempt, ledger, sender(channel, 'orders', 'order.paid'));
    });
    for (const name of ['first ledger consumer', 'second ledger consumer']) {
      this.addAmqp(name, async (channel, attempt) => {
        await declare(channel);
        let isStalled = false;
        await consume(channel, attempt, 'ledger', (number, entry) => {
          isStalled ||= this.isLedgerStalled;
          if (isStalled) return;
          entries.add(number);
          channel.ack(entry);
        });
      });
    }
  }

  /** Each device subscribes only once in its life. */
  private addMqtt(): void {
    const feed = { confirmed: 0 };
    this.add('MQTT sensor', async (attempt) => {
      const client = mqttClient(attempt, { clientId: 'sensor' });
      await keepPublishing(attempt, feed, (number) => client.publishAsync('store/7/door', String(number), { qos: 1 }));
    });
    for (const name of ['MQTT display', 'MQTT handheld']) {
      const readings = this.track(name, feed);
      let hasSubscribed = false;
      this.add(name, async (attempt) => {
        const client = mqttClient(attempt, { clientId: name.replace(' ', '-'), clean: false });
        client.on('message', (_topic, payload) => readings.add(Number(String(payload))));
        const isPresent = await new Promise((resolve) => client.once('connect', (it) => resolve(it.sessionPresent)));
        if (hasSubscribed && !isPresent) this.lostSessions.push(name);
        if (!hasSubscribed) await client.subscribeAsync('store/+/door', { qos: 1 });
        hasSubscribed = true;
      });
    }
  }

  private track(name: string, feed: Feed, { isDurable = true, isOrdered = true } = {}): Set<number> {
    const numbers = new Set<number>();
    this.arrivals.push({ name, feed, numbers, isDurable, isOrdered });
    return numbers;
  }

  private add(name: string, work: (attempt: Attempt) => Promise<unknown>): void {
    this.applications.push(new Application(name, work));
  }

  private addAmqp(name: string, work: (channel: ConfirmChannel, attempt: Attempt) => Promise<unknown>): void {
    this.add(name, async (attempt) => {
      const model = await connect(amqpUrlOf(attempt.brokers[0]!), { clientProperties: { connection_name: name } });
      model.on('error', attempt.fail).on('close', attempt.fail);
      attempt.after(() => model.close().catch(() => {})); // it may be closed already
      const channel = (await model.createConfirmChannel()).on('error', attempt.fail);
      await channel.prefetch(200);
      await work(channel, attempt);
    });
  }
}

export function amqpUrlOf({ amqp }: { readonly amqp: number }): string {
  return `amqp://app:app@127.0.0.1:${amqp}/shop`;
}

function mqttClient(attempt: Attempt, options: IClientOptions): MqttClient {
  const login = { username: 'shop:app', password: 'app', reconnectPeriod: 0, resubscribe: false };
  const client = connectMqtt(`mqtt://127.0.0.1:${attempt.brokers[0]!.mqtt}`, { ...login, ...options });
  attempt.after(() => client.end(true));
  return client.on('error', attempt.fail).on('close', () => attempt.fail('Socket closed'));
}

async function consume(
  channel: ConfirmChannel,
  attempt: Attempt,
  queue: string,
  onMessage: (number: number, message: ConsumeMessage) => void,
  options: Options.Consume = {},
): Promise<void> {
  const onDelivery = (message: ConsumeMessage | null): void => {
    if (message === null) attempt.fail('the consumer was cancelled');
    else if (!attempt.signal.aborted) onMessage(Number(String(message.content)), message);
  };
  await channel.consume(queue, onDelivery, options);
}

function sender(channel: ConfirmChannel, exchange: string, key: string, options: Options.Publish = {}) {
  return (number: number) =>
    new Promise<void>((resolve, reject) => {
      const onConfirm = (error: unknown) => (error === null ? resolve() : reject(error));
      channel.publish(exchange, key, Buffer.from(String(number)), { ...options, persistent: true }, onConfirm);
    });
}

/** Publishes one message at a time, and a `burst` at once. */
async function keepPublishing(
  { signal }: Attempt,
  feed: Feed & { burst?: number },
  send: (number: number) => Promise<unknown>,
): Promise<void> {
  while (!signal.aborted) {
    const [first, length] = [feed.confirmed, feed.burst || 1];
    if (feed.burst) feed.burst = 0;
    await Promise.all(Array.from({ length }, (_, index) => send(first + index)));
    feed.confirmed = Math.max(feed.confirmed, first + length);
    await delay(PACE_MS);
  }
}
