/**
 * Direct reply-to (behaviours 124 to 127). A channel that consumes from `amq.rabbitmq.reply-to` gets an address.
 * Messages that are published to this address through the default exchange go to the channel without a queue.
 *
 * Replies are delivered at most once, as in RabbitMQ. While the client does not read, they wait in memory. Beyond the
 * share of its connection, their publishers pause until it has read some. A publisher serves other clients too, so it
 * goes on if the client has stalled. Only the connection of such a client is closed at the limit of `kept` memory.
 *
 * The address contains random bytes, so other clients can't guess it. In a cluster, it ends with the id of the channel's
 * node, to which other nodes forward replies.
 */

import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import { type Clock, dueMs } from '../../../proto/base/time/clock.ts';
import { Address } from '../../../proto/entry/address.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { DeadlineItem, Deadlines } from '../base/deadlines.ts';
import type { Share } from '../base/shares.ts';
import type { ConsumerSink, HolderId } from '../queue/queue.ts';
import type { MemoryHolder } from './client-memory.ts';
import type { ReplyConsumer } from './session.ts';

/** The name from which a client consumes, and which it puts into reply_to. */
export const REPLY_NAME = 'amq.rabbitmq.reply-to';
const ADDRESS_PREFIX = `${REPLY_NAME}.`;
/**
 * Each token begins with an Erlang process id of the node `warren@0`, in base64. A migration or a shovel can take a request
 * to RabbitMQ 3, which decodes the token of a reply. If that fails, it closes the connection of the server.
 */
const TOKEN_START = 'g1h3CHdhcnJlbkAwAAAAAAAAAAAAAAAA';
/** In hexadecimal, these bytes are valid base64 too. */
const TOKEN_BYTES = 18;
/** A client has stalled if it takes no reply for this long. A socket takes more only after its client has read about 1 MB. */
export const STALLED_MS = 15_000;

/** Returns whether the name has the form of a reply address. Its consumer need not exist. */
export function isReplyName(name: string): boolean {
  return name.startsWith(ADDRESS_PREFIX);
}

export interface ReplyTime {
  readonly clock: Clock;
  readonly deadlines: Deadlines;
}

export type PausedSenders = Set<{ resume(): void }>;

/** The publisher of a reply, or the node that has forwarded it. */
export interface Pausable {
  pauseAmong(senders: PausedSenders): void;
}

/** The publisher of a reply, which a link or a slow client can pause. */
export interface ReplySender extends Pausable {
  readonly vhostShare: Share;
}

/** Resumes the senders in the order in which they were paused. */
export function resumeAll(senders: PausedSenders): void {
  const paused = [...senders];
  senders.clear();
  for (const sender of paused) sender.resume();
}

export type SendReply = (message: Message, sender?: ReplySender) => void;

/** The target of a reply, on this node or on another one. */
export interface ReplyTarget {
  /** Null for this node. */
  readonly nodeId: string | null;
  readonly address: string;
  deliver(message: Message, sender?: ReplySender): void;
}

/** Forwards replies to other nodes. */
export interface DistantReplies {
  /** The id of this node. */
  readonly nodeId: string;
  /** Returns a function that sends replies to a node, or null if they cannot reach it. */
  senderTo(nodeId: string): SendReply | null;
}

export class ReplyDestination implements ReplyConsumer, ReplyTarget, DeadlineItem {
  deadlineIndex = -1;
  deadlineAtMs = Number.POSITIVE_INFINITY;
  readonly nodeId = null;
  readonly address: string;
  private readonly directory: ReplyDirectory;
  private readonly consumer: ConsumerSink;
  private readonly holder: HolderId;
  private readonly held = new RingQueue<Message>();
  private heldBytes = 0;
  private readonly memory: MemoryHolder;
  /** Null until a sender is paused. */
  private paused: PausedSenders | null = null;
  /** How the held replies count. They are `kept` while the client has stalled. */
  private use: 'input' | 'kept' = 'input';
  /** When the client last took a held reply, or when the first one arrived. */
  private takenAtMs = 0;
  private isOpen = true;
  private position = 0;

  constructor(
    directory: ReplyDirectory,
    address: string,
    consumer: ConsumerSink,
    holder: HolderId,
    memory: MemoryHolder,
  ) {
    this.memory = memory;
    this.directory = directory;
    this.address = address;
    this.consumer = consumer;
    this.holder = holder;
  }

  deliver(message: Message, sender?: Pausable): void {
    if (this.isOpen) {
      this.hand(message);
      return;
    }
    message.own();
    this.held.push(message);
    this.heldBytes += message.memoryBytes;
    if (this.held.length === 1) this.restartWait();
    this.memory.add(this.use, message.memoryBytes);
    if (!this.pausesSenders) return;
    this.paused ??= new Set();
    sender?.pauseAmong(this.paused);
  }

  setFlow(isOpen: boolean): void {
    this.isOpen = isOpen;
    if (!isOpen || this.held.length === 0) return;
    while (this.isOpen && this.held.length > 0) this.hand(this.takeHeld());
    this.restartWait();
    this.directory.takenAtMs.set(this.memory, this.takenAtMs);
    this.countAs('input');
  }

  close(): void {
    this.directory.remove(this);
    while (this.held.length > 0) this.takeHeld();
    this.isOpen = false;
    this.restartWait();
    this.countAs('input');
  }

  advance(nowMs: number): void {
    if (this.held.length === 0) return;
    const { clock, deadlines } = this.directory.time;
    const takenAtMs = Math.max(this.takenAtMs, this.directory.takenAtMs.get(this.memory) ?? this.takenAtMs);
    const stalledAtMs = dueMs(clock, takenAtMs, STALLED_MS);
    if (nowMs < stalledAtMs) deadlines.set(this, stalledAtMs);
    else this.countAs('kept');
  }

  private get pausesSenders(): boolean {
    return this.use === 'input' && this.held.length > 0 && this.memory.isLargeHolder;
  }

  private restartWait(): void {
    const { clock, deadlines } = this.directory.time;
    this.takenAtMs = clock.monotonicMs();
    deadlines.set(this, this.held.length === 0 ? Number.POSITIVE_INFINITY : this.takenAtMs + STALLED_MS);
  }

  /** Also resumes the senders if they need not wait any longer. */
  private countAs(use: ReplyDestination['use']): void {
    if (use !== this.use) {
      this.memory.add(this.use, -this.heldBytes);
      this.use = use;
      this.memory.add(use, this.heldBytes);
    }
    if (this.paused !== null && !this.pausesSenders) resumeAll(this.paused);
  }

  private hand(message: Message): void {
    this.consumer.onDelivery(this.holder, 0, ++this.position, message, false, 0);
  }

  private takeHeld(): Message {
    const message = this.held.shift()!;
    this.heldBytes -= message.memoryBytes;
    this.memory.add(this.use, -message.memoryBytes);
    return message;
  }
}

/** A reply consumer on another node, created for one message. Only that node knows whether it still exists. */
class DistantReply implements ReplyTarget {
  readonly nodeId: string;
  readonly address: string;
  private readonly send: SendReply;

  constructor(nodeId: string, address: string, send: SendReply) {
    this.nodeId = nodeId;
    this.address = address;
    this.send = send;
  }

  deliver(message: Message, sender?: ReplySender): void {
    const { exchange, routingKey } = message.address;
    if (routingKey === this.address) this.send(message, sender);
    else {
      // A CC header has selected this target. Its address travels in place of the empty name of the exchange.
      const address = exchange === '' ? new Address(this.address, routingKey) : new Address(exchange, this.address);
      this.send(message.with({ address }), sender);
    }
  }
}

/** Finds reply consumers by address, on this node and on others. */
export class ReplyDirectory {
  /** Asks another node. Resolves with true only if it answers that the consumer has ended. Set in a cluster. */
  isGoneFrom: (nodeId: string, address: string) => Promise<boolean> = async () => false;
  readonly time: ReplyTime;
  /** When each connection last took a held reply, on any of its channels. */
  readonly takenAtMs = new WeakMap<MemoryHolder, number>();
  private readonly byAddress = new Map<string, ReplyDestination>();
  private readonly random: (bytes: number) => Buffer;
  private readonly distant: DistantReplies | null;

  /** @param distant null: there are no other nodes */
  constructor(time: ReplyTime, random: (bytes: number) => Buffer, distant: DistantReplies | null = null) {
    this.time = time;
    this.random = random;
    this.distant = distant;
  }

  add(consumer: ConsumerSink, holder: HolderId, memory: MemoryHolder): ReplyDestination {
    const token = TOKEN_START + this.random(TOKEN_BYTES).toString('hex');
    const address = `${ADDRESS_PREFIX}${token}${this.distant === null ? '' : `.${this.distant.nodeId}`}`;
    const destination = new ReplyDestination(this, address, consumer, holder, memory);
    this.byAddress.set(address, destination);
    return destination;
  }

  /** Returns null if the address is unknown on this node and belongs to no node that can be reached. */
  find(address: string): ReplyTarget | null {
    const here = this.byAddress.get(address);
    if (here !== undefined || this.distant === null) return here ?? null;
    const dot = address.indexOf('.', ADDRESS_PREFIX.length);
    const nodeId = dot < 0 ? '' : address.slice(dot + 1);
    const send = nodeId === '' || nodeId === this.distant.nodeId ? null : this.distant.senderTo(nodeId);
    return send === null ? null : new DistantReply(nodeId, address, send);
  }

  /** Resolves with false if the address is known to have no consumer. Unlike `find`, it asks the node of the address. */
  async mayExist(address: string): Promise<boolean> {
    const target = this.find(address);
    if (target === null || target.nodeId === null) return target !== null;
    return !(await this.isGoneFrom(target.nodeId, address));
  }

  /** Delivers a reply from another node. Drops it if its consumer has ended. */
  deliver(message: Message, sender?: Pausable): void {
    const { exchange, routingKey } = message.address;
    if (isReplyName(exchange))
      this.byAddress.get(exchange)?.deliver(message.with({ address: new Address('', routingKey) }), sender);
    else this.byAddress.get(routingKey)?.deliver(message, sender);
  }

  remove(destination: ReplyDestination): void {
    this.byAddress.delete(destination.address);
  }
}
