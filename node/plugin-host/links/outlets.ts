/** The destinations of a flow: a channel with confirms, or a queue of this cluster. */
import { FRAME_OVERHEAD_BYTES } from '../../../proto/amqp091/frame-parser.ts';
import { methodFrame, writeBodyFrame, writeHeaderFrame } from '../../../proto/amqp091/frame-writer.ts';
import type { BasicDeliver, BasicReturn } from '../../../proto/amqp091/methods.generated.ts';
import { errorText } from '../../../proto/base/error-text.ts';
import { Address } from '../../../proto/entry/address.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { MessageValidator } from '../../broker/message-validator.ts';
import { admitted } from '../listener/values.ts';
import type { TaskRun } from '../tasks/task-run.ts';
import type { TaskWriter } from '../tasks/task-writer.ts';
import type { BrokerError, ChannelUser, Content, LinkChannel } from './channel.ts';
import type { LinkConnection } from './connection.ts';

/** Frame overhead, class, weight and body size. */
const HEADER_FRAME_BYTES = 20;

export interface Outgoing {
  readonly exchange: string;
  readonly routingKey: string;
  readonly content: Content;
}

export interface OutletUser<Item> {
  /** Called once for each `send`, after it has returned. @param refusal null if the message is confirmed */
  onOutcome(item: Item, refusal: string | null): void;
  onUnroutable(exchange: string, routingKey: string): void;
}

export interface Outlet<Item> {
  readonly isBlocked: boolean;
  send(item: Item): void;
  close(): Promise<void> | undefined;
}

/** A channel error refuses all unconfirmed messages. The next message opens another channel. */
export class ChannelOutlet<Item extends Outgoing> implements Outlet<Item>, ChannelUser {
  private readonly connection: LinkConnection;
  private readonly user: OutletUser<Item>;
  private channel: LinkChannel | null = null;
  /** By delivery tag. */
  private readonly pending = new Map<number, Item>();
  private lastTag = 0;
  /** All tags up to this one are answered. */
  private answeredTag = 0;
  private last: { readonly exchange: string; readonly routingKey: string; readonly frame: Buffer } | null = null;

  constructor(connection: LinkConnection, user: OutletUser<Item>) {
    this.connection = connection;
    this.user = user;
  }

  get isBlocked(): boolean {
    return this.connection.isBlocked;
  }

  send(item: Item): void {
    const { outbox, frameMax } = this.connection;
    const { number } = this.channel ?? this.open();
    const { exchange, routingKey } = item;
    const { properties, parts, bodyBytes } = item.content;
    if (this.last?.routingKey !== routingKey || this.last.exchange !== exchange) {
      const method = { name: 'basic.publish', exchange, routingKey, mandatory: true, immediate: false } as const;
      this.last = { exchange, routingKey, frame: methodFrame(number, method) };
    }
    outbox.appendContent(this.last.frame, 0, this.last.frame.length);
    outbox.reserve(HEADER_FRAME_BYTES + properties.length);
    writeHeaderFrame(outbox.buffer, outbox.at, number, bodyBytes, properties, 0, properties.length);
    outbox.wroteContent(HEADER_FRAME_BYTES + properties.length);
    for (const part of parts) {
      for (let at = 0, end = 0; at < part.length; at = end) {
        end = Math.min(part.length, at + frameMax - FRAME_OVERHEAD_BYTES);
        outbox.reserve(end - at + FRAME_OVERHEAD_BYTES);
        writeBodyFrame(outbox.buffer, outbox.at, number, part, at, end);
        outbox.wroteContent(end - at + FRAME_OVERHEAD_BYTES);
      }
    }
    this.pending.set(++this.lastTag, item);
  }

  close(): Promise<void> | undefined {
    return this.channel?.close();
  }

  onConfirm(tag: number, isMultiple: boolean, isAck: boolean): void {
    if (tag > this.lastTag) throw new Error(`a confirm of message ${tag}, expected at most ${this.lastTag}`);
    const refusal = isAck ? null : `${this.connection.uri} has refused a message, for example because a queue is full`;
    for (let each = isMultiple ? this.answeredTag + 1 : tag; each <= tag; each++) {
      const item = this.pending.get(each);
      if (item !== undefined && this.pending.delete(each)) this.user.onOutcome(item, refusal);
    }
    if (isMultiple || tag === this.answeredTag + 1) this.answeredTag = Math.max(this.answeredTag, tag);
  }

  onMessage({ exchange, routingKey }: BasicDeliver | BasicReturn): void {
    this.user.onUnroutable(exchange, routingKey);
  }

  onLost(error: BrokerError): void {
    const items = [...this.pending.values()];
    this.pending.clear();
    this.channel = null;
    for (const item of items) this.user.onOutcome(item, error.message);
  }

  private open(): LinkChannel {
    this.channel = this.connection.openChannel(this);
    this.channel.tell({ name: 'confirm.select', noWait: false });
    this.lastTag = 0;
    this.answeredTag = 0;
    this.last = null;
    return this.channel;
  }
}

/** The message keeps its exchange and routing key, which need not lead to the queue. */
export class QueueOutlet<Item extends Outgoing> implements Outlet<Item> {
  private readonly run: TaskRun;
  private readonly queue: string;
  private readonly user: OutletUser<Item>;
  private readonly writer: TaskWriter;
  private readonly validator = new MessageValidator('rmq-internal', ['impersonator']);
  private address = new Address('', '');

  constructor(run: TaskRun, queue: string, user: OutletUser<Item>) {
    this.run = run;
    this.queue = queue;
    this.user = user;
    this.writer = run.linkWriter();
  }

  get isBlocked(): boolean {
    return this.run.context.broker.alarms.reason !== null || this.writer.isBlocked;
  }

  send(item: Item): void {
    const tell = (refusal: string | null): void => this.run.guard(() => this.user.onOutcome(item, refusal));
    try {
      void this.writer.write(this.messageOf(item), this.isOpen, this.route).then((outcome) => {
        tell(outcome === 'confirmed' ? null : `queue '${this.queue}' is full, unavailable or missing`);
      });
    } catch (refusal) {
      queueMicrotask(() => tell(errorText(refusal))); // invalid properties
    }
  }

  close(): undefined {}

  private messageOf({ exchange, routingKey, content: { properties, parts } }: Item): Message {
    if (this.address.routingKey !== routingKey || this.address.exchange !== exchange) {
      this.address = new Address(exchange, routingKey);
    }
    return admitted(this.validator, this.address, properties, parts.length === 1 ? parts[0]! : Buffer.concat(parts));
  }

  private readonly isOpen = (): boolean => !this.isBlocked && this.writer.isFlowOpen && this.run.mayAct();

  private readonly route = () => {
    const destination = this.run.context.broker.topology.vhosts.get(this.run.vhost)?.queues.get(this.queue);
    return destination === undefined ? null : [destination];
  };
}
