/**
 * Direct reply-to (behaviours 124 to 127). A channel that consumes from `amq.rabbitmq.reply-to` gets an address.
 * Messages that are published to this address through the default exchange go to the channel without a queue.
 *
 * Replies are delivered at most once, as in RabbitMQ. If the client does not read, they wait in memory. Their publisher
 * is not paused, because it serves other clients too. Beyond its share, the connection that does not read is closed.
 *
 * The address contains random bytes, so other clients can't guess it. In a cluster, it ends with the id of the channel's
 * node, to which other nodes forward replies.
 */

import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import { Address } from '../../../proto/entry/address.ts';
import type { Message } from '../../../proto/entry/message.ts';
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

/** Returns whether the name has the form of a reply address. Its consumer need not exist. */
export function isReplyName(name: string): boolean {
  return name.startsWith(ADDRESS_PREFIX);
}

/** The publisher of a reply, which a link can pause. */
export interface ReplySender {
  readonly vhostShare: Share;
  pauseAmong(publishers: Set<{ resume(): void }>): void;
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

export class ReplyDestination implements ReplyConsumer, ReplyTarget {
  readonly nodeId = null;
  readonly address: string;
  private readonly directory: ReplyDirectory;
  private readonly consumer: ConsumerSink;
  private readonly holder: HolderId;
  private readonly held = new RingQueue<Message>();
  private readonly memory: MemoryHolder;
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

  deliver(message: Message): void {
    if (this.isOpen) this.hand(message);
    else {
      message.own();
      this.held.push(message);
      this.memory.add('kept', message.memoryBytes);
    }
  }

  setFlow(isOpen: boolean): void {
    this.isOpen = isOpen;
    while (this.isOpen && this.held.length > 0) this.hand(this.takeHeld());
  }

  close(): void {
    this.directory.remove(this);
    while (this.held.length > 0) this.takeHeld();
    this.isOpen = false;
  }

  private hand(message: Message): void {
    this.consumer.onDelivery(this.holder, 0, ++this.position, message, false, 0);
  }

  private takeHeld(): Message {
    const message = this.held.shift()!;
    this.memory.add('kept', -message.memoryBytes);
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
  private readonly byAddress = new Map<string, ReplyDestination>();
  private readonly random: (bytes: number) => Buffer;
  private readonly distant: DistantReplies | null;

  /** @param distant null: there are no other nodes */
  constructor(random: (bytes: number) => Buffer, distant: DistantReplies | null = null) {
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
  deliver(message: Message): void {
    const { exchange, routingKey } = message.address;
    if (isReplyName(exchange))
      this.byAddress.get(exchange)?.deliver(message.with({ address: new Address('', routingKey) }));
    else this.byAddress.get(routingKey)?.deliver(message);
  }

  remove(destination: ReplyDestination): void {
    this.byAddress.delete(destination.address);
  }
}
