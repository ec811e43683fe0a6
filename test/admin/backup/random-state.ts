/** Declares random queues, exchanges and bindings through AMQP, with odd names and every type of argument. */
import { TABLE_DEPTH_MAX } from '../../../proto/amqp091/field-table-codec.ts';
import type { Random } from '../../fuzz/core/random.ts';
import type { RawChannel } from '../../support/raw-client/channel.ts';
import { type TableInput, type TableObject, typed } from '../../support/raw-client/table.ts';

const LONG_MAX = 2n ** 63n - 1n;
const TEXTS = [
  '',
  ' ',
  'é',
  '日本😀',
  '\0',
  '"\\',
  '/*',
  '//',
  '%2F',
  '__proto__',
  'toJSON',
  'arguments',
  '7',
  '\ufeff',
];
const INTEGERS = [typed('b', 127), typed('B', 255), typed('s', 32767), typed('u', 65535), typed('i', 2 ** 32 - 1)];
/** Valid as the limits of a queue. */
const LIMITS = [...INTEGERS, typed('I', 2 ** 31 - 1), 2n ** 53n - 1n, 2n ** 53n + 1n, LONG_MAX];
const SCALARS: readonly TableInput[] = [
  ...TEXTS,
  ...LIMITS,
  ...[true, false, null, typed('b', -128), -LONG_MAX - 1n, typed('T', 1n), typed('T', 2n ** 64n - 1n)],
  ...[0.1, -0, 5, 2 ** 60, 1e19, Number.MAX_VALUE, Number.MIN_VALUE].map((value) => typed('d', value)),
  ...[0.1, 5, 2 ** 100].map((value) => typed('f', value)),
  ...['020000007b', '0000000005', 'ffffffffff'].map((hex) => typed('D', Buffer.from(hex, 'hex'))),
  ...['', '61', 'c3a9', 'ff00'].flatMap((hex) => [Buffer.from(hex, 'hex'), typed('S', Buffer.from(hex, 'hex'))]),
  ...[String(LONG_MAX), 'undefined', 'Not UTF-8, base64 is: /w==', 'amqp://***@host'],
];
const EXCHANGE_TYPES = ['direct', 'fanout', 'topic', 'headers', 'x-random', 'x-recent-history'];

export class RandomState {
  private readonly random: Random;
  private readonly queues: string[] = [];
  private readonly declarations: ((channel: RawChannel) => Promise<unknown>)[] = [];
  /** The arguments of the bindings of `amq.headers`. */
  private readonly patterns: TableObject[] = [];

  constructor(random: Random, queueCount: number) {
    this.random = random;
    for (let i = 0; i < queueCount; i++) this.addQueue(this.name(i));
    const limit = random.pick(LIMITS);
    const stream = { ...this.table(), 'x-queue-type': 'stream', 'x-max-length-bytes': limit };
    this.declarations.push(
      (channel) => channel.declareQueue({ queue: 'stream', durable: true, arguments: stream }),
      (channel) => channel.declareExchange('x-consistent-hash', { exchange: 'ring', durable: true }),
      (channel) => channel.bind('stream', 'ring', '3'),
    );
  }

  get queueCount(): number {
    return this.queues.length;
  }

  /** Fails if an object exists with other properties. */
  async declare(channel: RawChannel): Promise<void> {
    for (const declaration of this.declarations) await declaration(channel);
  }

  /** Publishes a message for each header binding, and returns how many of them each queue has got. */
  async routes(channel: RawChannel): Promise<number[]> {
    await channel.call('confirm.select');
    for (const headers of this.patterns) channel.publish({ exchange: 'amq.headers', properties: { headers } });
    await channel.expectAcks(this.patterns.length);
    const counts: number[] = [];
    for (const queue of this.queues) counts.push((await channel.call('queue.purge', { queue })).number('messageCount'));
    return counts;
  }

  private addQueue(queue: string): void {
    const { random } = this;
    const type = random.pick(['classic', 'quorum']);
    const unchecked = type === 'classic' ? 'x-queue-master-locator' : 'x-delivery-limit';
    const table = {
      ...this.table(),
      'x-queue-type': type,
      'x-max-length': random.pick(LIMITS),
      [random.pick(['x-expires', 'x-message-ttl', 'x-max-length-bytes', 'x-consumer-timeout'])]: LONG_MAX,
      [unchecked]: this.value(1),
    };
    const autoDelete = type === 'classic' && random.oneIn(3);
    const [exchange, exchangeType, exchangeTable] = [queue, random.pick(EXCHANGE_TYPES), this.table()];
    const [internal, routingKey, bindingTable] = [random.oneIn(3), this.name(0), this.table()];
    const pattern = { [this.name(0)]: random.oneIn(20) ? deepest() : this.value(1), queue };
    this.queues.push(queue);
    this.patterns.push(pattern);
    this.declarations.push(
      (channel) => channel.declareQueue({ queue, durable: true, autoDelete, arguments: table }),
      (channel) =>
        channel.declareExchange(exchangeType, { exchange, durable: true, internal, arguments: exchangeTable }),
      (channel) => channel.bind(queue, exchange, routingKey, bindingTable),
      (channel) =>
        channel.call('exchange.bind', { destination: exchange, source: 'amq.topic', arguments: bindingTable }),
      (channel) => channel.bind(queue, 'amq.headers', '', pattern),
    );
  }

  private name(number: number): string {
    const name = `${this.random.pick(TEXTS)}${number}`;
    return this.random.oneIn(5) ? name + '~'.repeat(255 - Buffer.byteLength(name)) : name;
  }

  private table(depth = 1): TableObject {
    const { random } = this;
    return Object.fromEntries(Array.from({ length: random.below(4) }, () => [random.pick(TEXTS), this.value(depth)]));
  }

  private value(depth: number): TableInput {
    const { random } = this;
    if (depth > 3 || !random.oneIn(5)) return random.pick(SCALARS);
    return random.oneIn(2)
      ? this.table(depth + 1)
      : Array.from({ length: random.below(3) }, () => this.value(depth + 1));
  }
}

function deepest(depth = 2): TableInput {
  return depth > TABLE_DEPTH_MAX ? LONG_MAX : [deepest(depth + 1)];
}
