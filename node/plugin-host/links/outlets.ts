/** The destinations of a flow: a channel with confirms, or a queue of this cluster. */
import { NO_BINDING_TEXT } from '../../../proto/amqp091/errors.ts';
import { FRAME_OVERHEAD_BYTES } from '../../../proto/amqp091/frame-parser.ts';
import { methodFrame, writeBodyFrame, writeHeaderFrame } from '../../../proto/amqp091/frame-writer.ts';
import type { BasicDeliver, BasicReturn } from '../../../proto/amqp091/methods.generated.ts';
import { errorText } from '../../../proto/base/text/error-text.ts';
import { Address } from '../../../proto/entry/address.ts';
import { IfDuplicate, type Message } from '../../../proto/entry/message.ts';
import type { QueueDestination } from '../../broker/exchange/binding.ts';
import { MessageValidator } from '../../broker/publishing/message-validator.ts';
import { isPassedOver } from '../../broker/topology/forwarding-rule.ts';
import type * as api from '../../plugin-api/index.ts';
import type { TaskRun } from '../tasks/task-run.ts';
import type { TaskWriter } from '../tasks/task-writer.ts';
import { ForwardedMessage } from './changes.ts';
import type { BrokerError, ChannelUser, Content, LinkChannel } from './channel.ts';
import type { LinkConnection } from './connection.ts';
import { FullQueue } from './full-queue.ts';

/** Frame overhead, class, weight and body size. */
const HEADER_FRAME_BYTES = 20;
/** It has a body, because RabbitMQ blocks a connection only after the header. */
const PROBE: Outgoing = {
  exchange: '',
  routingKey: '',
  content: { properties: Buffer.alloc(2), parts: [Buffer.alloc(1)], bodyBytes: 1, fault: null },
};

/** A broker whose connection is replaced when it is lost. */
export interface Destination extends Pick<api.Broker, 'vhost' | 'call'> {
  readonly connection: LinkConnection;
}

export interface Outgoing {
  readonly exchange: string;
  readonly routingKey: string;
  readonly content: Content;
}

export interface OutletUser<Item> {
  /** Called once for each `send`, after it has returned. @param refusal null if the message is confirmed */
  onOutcome(item: Item, refusal: string | null): void;
  /** Called before a confirm, once for each message that had no route. */
  onDropped(reason: string): void;
  /** Called when `poll` may have another result. */
  schedule(): void;
}

export interface Outlet<Item> {
  /** True if it is known that the destination can refuse one message and accept the next. */
  readonly mayBeFull: boolean;
  /** Returns whether `send` may be called. */
  poll(): 'open' | 'checking' | 'blocked';
  send(item: Item): void;
  close(): void;
}

/** An error of the channel or its connection refuses all unconfirmed messages. The next message opens another channel. */
export class ChannelOutlet<Item extends Outgoing> implements Outlet<Item>, ChannelUser {
  private readonly destination: Destination;
  private readonly options: api.Forwarding;
  private readonly user: OutletUser<Item>;
  private connection: LinkConnection;
  /** The plugin has prepared the first connection. */
  private phase: 'unprepared' | 'prepared' | 'preparing' | 'probing' | 'ready' = 'prepared';
  private failureCount = 0;
  /** Set after a queue of another broker has refused a message. */
  private full: FullQueue | null = null;
  private channel: LinkChannel | null = null;
  /** By delivery tag. */
  private readonly pending = new Map<number, Item>();
  /** The reasons why pending messages need to be sent again, whatever their confirms say. */
  private readonly returned = new Map<Item, string>();
  /** The returned messages that need no route, and whose confirms are still to come. */
  private readonly dropped = { count: 0, reason: '' };
  private lastTag = 0;
  /** All tags up to this one are answered. */
  private answeredTag = 0;
  private last: { readonly exchange: string; readonly routingKey: string; readonly frame: Buffer } | null = null;

  constructor(destination: Destination, options: api.Forwarding, user: OutletUser<Item>) {
    this.destination = destination;
    this.options = options;
    this.user = user;
    this.connection = destination.connection;
  }

  get mayBeFull(): boolean {
    return this.full !== null;
  }

  poll(): 'open' | 'checking' | 'blocked' {
    if (this.phase === 'preparing') return 'blocked';
    if (this.phase !== 'probing' && this.connection !== this.destination.connection) {
      this.connection = this.destination.connection;
      this.phase = 'unprepared';
    }
    const { run, error, isBlocked, isLocal } = this.connection;
    if (error !== null || isBlocked || (isLocal && hasAlarm(run, this.localQueue))) return 'blocked';
    if (this.phase === 'unprepared') {
      run.guard(() => this.prepare());
      return 'blocked';
    }
    if (this.phase === 'prepared' && isLocal) this.phase = 'ready';
    if (this.phase === 'prepared') run.guard(() => this.probe());
    if (this.phase !== 'ready') return 'checking';
    if (this.full?.isOver === true) this.full = null;
    return this.full?.poll(this.pending.size > 0) ?? 'open';
  }

  send(item: Item): void {
    const { number } = this.channel ?? this.open();
    const { exchange, routingKey } = item;
    if (this.last?.routingKey !== routingKey || this.last.exchange !== exchange) {
      this.last = { exchange, routingKey, frame: publishFrame(number, item) };
    }
    this.write(number, this.last.frame, item.content);
    this.pending.set(++this.lastTag, item);
    this.full?.onSent();
  }

  /** Does not wait, because a blocked broker does not answer. */
  close(): void {
    this.channel?.abandon();
    if (this.full !== null) this.full.isOver = true;
  }

  onConfirm(tag: number, isMultiple: boolean, isAck: boolean): void {
    if (tag > this.lastTag) throw new Error(`a confirm of message ${tag}, expected at most ${this.lastTag}`);
    const refusal = isAck ? null : `${this.connection.uri} has refused a message, for example because a queue is full`;
    for (let each = isMultiple ? this.answeredTag + 1 : tag; each <= tag; each++) {
      const item = this.pending.get(each);
      if (item === undefined) continue;
      this.pending.delete(each);
      if (!isAck && item.exchange === '' && !this.connection.isLocal) {
        this.full = new FullQueue(this.connection.run, this.destination, item.routingKey, () => this.user.schedule());
      }
      const returned = this.returned.get(item);
      if (returned !== undefined) this.returned.delete(item);
      else if (isAck && this.dropped.count > 0) {
        this.dropped.count--;
        this.user.onDropped(this.dropped.reason);
      }
      this.user.onOutcome(item, returned ?? refusal);
    }
    if (isMultiple || tag === this.answeredTag + 1) this.answeredTag = Math.max(this.answeredTag, tag);
  }

  onMessage(method: BasicDeliver | BasicReturn, { properties }: Content): void {
    const { exchange, routingKey } = method;
    const { isRouteRequired: rule, prepare } = this.options;
    const isUnbound = 'replyText' in method && method.replyText === NO_BINDING_TEXT;
    const text = `exchange '${exchange}' has no route for the key '${routingKey}'`;
    const isDropped =
      typeof rule === 'function'
        ? isPassedOver({ hasOwnKey: !rule(new ForwardedMessage(method, properties)), isUnbound })
        : rule !== true;
    if (isDropped) {
      this.dropped.count++;
      this.dropped.reason = text;
      return;
    }
    // A return precedes the confirm of its message, but has no tag. So it may be any pending message with its address.
    const items = [...this.pending.values()].filter((it) => it.exchange === exchange && it.routingKey === routingKey);
    if (prepare === undefined || items.length === 0) return void this.connection.run.fail(text);
    for (const item of items) this.returned.set(item, text);
    if (this.phase === 'ready') this.phase = 'unprepared';
  }

  onLost(error: BrokerError): void {
    const items = [...this.pending.values()];
    this.pending.clear();
    this.returned.clear();
    this.dropped.count = 0;
    this.channel = null;
    for (const item of items) this.user.onOutcome(item, error.message);
  }

  private get localQueue(): QueueDestination | null {
    const { run, isLocal } = this.connection;
    const { toQueue } = this.options;
    return isLocal && toQueue !== undefined ? queueOf(run, this.destination.vhost, toQueue) : null;
  }

  private async prepare(): Promise<void> {
    const { run } = this.connection;
    this.phase = 'preparing';
    try {
      await this.options.prepare?.();
    } catch (fault) {
      // The destination reports a lost connection itself, and `poll` prepares the next one.
      if (this.connection.error === null) run.retryLater(fault, this.failureCount++, () => this.prepare());
      else this.phase = 'unprepared';
      return;
    }
    if (this.failureCount > 0) run.setOutage(null);
    this.failureCount = 0;
    this.phase = 'prepared';
    this.user.schedule();
  }

  /** A broker reports its alarm only to a publisher. So this publishes a message, in a transaction that it rolls back. */
  private async probe(): Promise<void> {
    this.phase = 'probing';
    const channel = this.connection.openChannel();
    channel.tell({ name: 'tx.select' });
    this.write(channel.number, publishFrame(channel.number, PROBE), PROBE.content);
    await channel.call({ name: 'tx.rollback' }).catch(() => {}); // a refusal also shows that the broker reads
    channel.abandon();
    this.phase = 'ready';
    this.user.schedule();
  }

  private write(number: number, method: Buffer, { properties, parts, bodyBytes }: Content): void {
    const { outbox, frameMax } = this.connection;
    outbox.appendContent(method, 0, method.length);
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

/**
 * The message keeps its exchange and routing key, which need not lead to the queue. Each outlet has its own writer, so that
 * a queue that is blocked or has no leader delays no other one.
 */
export class QueueOutlet<Item extends Outgoing> implements Outlet<Item> {
  private readonly run: TaskRun;
  private readonly queue: string;
  private readonly user: OutletUser<Item>;
  private readonly writer: TaskWriter;
  private readonly validator = new MessageValidator('rmq-internal', ['impersonator'], null, 'forwarded');
  private readonly ifDuplicate: number;
  private address = new Address('', '');

  constructor(run: TaskRun, queue: string, options: api.Forwarding, user: OutletUser<Item>) {
    this.ifDuplicate = options.keepsDuplicates === true ? IfDuplicate.keep : IfDuplicate.drop;
    this.run = run;
    this.queue = queue;
    this.user = user;
    this.writer = run.linkWriter();
  }

  get mayBeFull(): boolean {
    return canRefuse(this.destination);
  }

  poll(): 'open' | 'blocked' {
    return hasAlarm(this.run, this.destination) ? 'blocked' : 'open';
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

  close(): void {
    this.writer.close();
  }

  private get destination(): QueueDestination | null {
    return queueOf(this.run, this.run.vhost, this.queue);
  }

  private messageOf({ exchange, routingKey, content: { properties, parts } }: Item): Message {
    if (this.address.routingKey !== routingKey || this.address.exchange !== exchange) {
      this.address = new Address(exchange, routingKey);
    }
    const body = parts.length === 1 ? parts[0]! : Buffer.concat(parts);
    const message = this.validator.admitParts(this.address, properties, body);
    message.ifDuplicate = this.ifDuplicate;
    return message;
  }

  private readonly isOpen = (): boolean => this.writer.isFlowOpen && this.run.mayAct();

  private readonly route = () => {
    const { destination } = this;
    return destination === null ? null : [destination];
  };
}

function queueOf({ context }: TaskRun, vhost: string, name: string): QueueDestination | null {
  return context.broker.topology.vhosts.get(vhost)?.queues.get(name) ?? null;
}

function hasAlarm({ context: { broker } }: TaskRun, queue: QueueDestination | null): boolean {
  return (broker.alarms.reason ?? broker.peerAlarms.reasonFor(queue, 'mover')) !== null;
}

function canRefuse(destination: QueueDestination | null): boolean {
  if (destination === null) return false;
  const { overflow, maxLength, maxBytes } = destination.queue.settings;
  return overflow !== 'drop-head' && (maxLength ?? maxBytes) !== null;
}

function publishFrame(channel: number, { exchange, routingKey }: Outgoing): Buffer {
  return methodFrame(channel, { name: 'basic.publish', exchange, routingKey, mandatory: true, immediate: false });
}
