/**
 * Publishes messages of the broker itself, such as events and log lines, to exchanges.
 *
 * Publishing happens at the end of the turn, so any code may announce a message. The number per turn is limited. There
 * is no back-pressure: messages are dropped if too many wait, and for each queue that does not keep up. Drops are logged.
 */
import { encodeProperties, type Properties } from '../../../proto/amqp091/properties.ts';
import { RingQueue } from '../../../proto/base/ring-queue.ts';
import { type Flushable, TurnStage } from '../../../proto/base/turn-queue.ts';
import { Address } from '../../../proto/entry/address.ts';
import { type Message, NO_KEYS, plainMessage } from '../../../proto/entry/message.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { PublisherSink } from '../front-end/session.ts';
import type { Router } from '../topology/router.ts';
import type { Topology } from '../topology/topology.ts';
import type { Vhost } from '../topology/vhost.ts';
import { PENDING_COUNT_MAX, QueueWriter, type QueueWriterContext } from './queue-writer.ts';

const SHORT_STRING_BYTES_MAX = 255;
/** Maximum number of announcements that wait to be published. */
export const WAITING_MAX = 10_000;
/** Maximum number of announcements published in one turn: about a millisecond of work. */
const PER_TURN_MAX = 100;

export interface AnnouncedMessage {
  readonly routingKey: string;
  readonly properties: Partial<Properties>;
  readonly body: Buffer;
}

export interface Announcement {
  readonly vhost: string;
  readonly exchange: string;
  /** Called when the messages are published. */
  readonly messages: () => readonly AnnouncedMessage[];
}

export class Announcer implements PublisherSink, Flushable {
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  private droppedCount = 0;
  /** Drops are logged when their count reaches 1, 10, 100 and so on. */
  private nextLoggedCount = 1;
  private readonly onNote: (text: string) => void;
  private readonly context: QueueWriterContext;
  private readonly topology: Pick<Topology, 'vhosts'>;
  private readonly router: Router;
  private readonly writer: QueueWriter;
  private readonly waiting = new RingQueue<Announcement>();
  private lastToken = 0;

  constructor(
    context: QueueWriterContext,
    topology: Pick<Topology, 'vhosts'>,
    router: Router,
    onNote: (text: string) => void,
  ) {
    this.onNote = onNote;
    this.context = context;
    this.topology = topology;
    this.router = router;
    this.writer = new QueueWriter(context, this);
  }

  /** Returns whether the exchange exists and anything is bound to it. */
  isWanted(vhost: string, exchange: string): boolean {
    return (this.topology.vhosts.get(vhost)?.exchanges.get(exchange)?.bindingsFrom.size ?? 0) > 0;
  }

  announce(announcement: Announcement): void {
    if (this.waiting.length >= WAITING_MAX) {
      this.countDrop(announcement.exchange);
      return;
    }
    this.waiting.push(announcement);
    this.context.turn.markDirty(this);
  }

  flush(): void {
    for (let left = PER_TURN_MAX; left > 0; left--) {
      const next = this.waiting.shift();
      if (next === null) return;
      this.publishAll(next);
    }
    if (this.waiting.length > 0) this.context.turn.markDirty(this);
  }

  onPublishDone(): void {}

  onPublisherFlow(): void {}

  private countDrop(exchange: string): void {
    if (++this.droppedCount < this.nextLoggedCount) return;
    this.nextLoggedCount *= 10;
    this.onNote(`exchange '${exchange}' can't keep up; messages dropped so far: ${this.droppedCount}`);
  }

  private publishAll({ vhost: vhostName, exchange: name, messages }: Announcement): void {
    const vhost = this.topology.vhosts.get(vhostName);
    const exchange = vhost?.exchanges.get(name);
    if (vhost === undefined || exchange === undefined || exchange.bindingsFrom.size === 0) return;
    for (const message of messages()) this.publish(vhost, exchange, message);
  }

  private publish(vhost: Vhost, exchange: Exchange, { routingKey, properties, body }: AnnouncedMessage): void {
    if (Buffer.byteLength(routingKey) > SHORT_STRING_BYTES_MAX) {
      this.countDrop(exchange.definition.name);
      return;
    }
    const message = messageOf(new Address(exchange.definition.name, routingKey), properties, body);
    const matches = this.router.route(vhost, exchange, routingKey, NO_KEYS, message);
    const lines = matches.queues
      .map((queue) => this.writer.lineTo(queue))
      .filter((line) => !line.isPaused && line.pendingCount < PENDING_COUNT_MAX);
    if (lines.length < matches.queues.length) this.countDrop(exchange.definition.name);
    exchange.counters.publishIn++;
    exchange.counters.publishOut += lines.length;
    if (lines.length > 0) this.writer.write(lines, message, ++this.lastToken);
  }
}

function messageOf(address: Address, properties: Partial<Properties>, body: Buffer): Message {
  const head = encodeProperties(properties);
  const bytes = Buffer.concat([head, body]);
  return plainMessage(address, properties.deliveryMode === 2, -1, bytes, 0, head.length, bytes.length);
}
