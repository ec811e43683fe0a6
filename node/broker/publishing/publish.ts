/**
 * Implements `Publisher` for one channel, independent of the protocol.
 *
 *   route (cold path)   checks permissions, follows the bindings, and returns a Route that the protocol caches
 *   publish (hot path)  gives the message to the queues of the route, through the QueueWriter
 *
 * Routing is repeated for each message if the result depends on the message (headers exchange, CC and BCC, reply
 * addresses), and in a traced vhost. If an exchange on the way cannot route a message, no queue gets it, and the publish
 * is rejected.
 */

import type { CacheBudget } from '../../../proto/base/collections/cache-budget.ts';
import { resourceText } from '../../../proto/base/text/resource-text.ts';
import { Address } from '../../../proto/entry/address.ts';
import { type Message, NO_KEYS } from '../../../proto/entry/message.ts';
import { CHARGED_BYTES_MIN } from '../alarms/peer-alarms.ts';
import { notFound } from '../base/names.ts';
import { Refusal } from '../base/refusal.ts';
import type { ClientKind } from '../base/sender-kind.ts';
import type { Share } from '../base/shares.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { Matches } from '../exchange/matches.ts';
import { unknownTypeRefusal } from '../exchange/unknown-type.ts';
import { UnroutableKeys } from '../exchange/unroutable-keys.ts';
import type { ClientWatch, Identity, Publisher, PublisherSink, Route } from '../front-end/session.ts';
import { PublishResult } from '../front-end/session.ts';
import type { BrokerMeters, PublishMeters } from '../meters/broker-meters.ts';
import type { Queue } from '../queue/queue.ts';
import { endsUnbound } from '../topology/forwarding-rule.ts';
import type { Router } from '../topology/router.ts';
import type { Topology } from '../topology/topology.ts';
import type { Vhost } from '../topology/vhost.ts';
import type { Firehose } from './firehose.ts';
import { permissionRefusal, topicRefusal } from './permissions.ts';
import type { PublishLine } from './publish-line.ts';
import { QueueWriter, type QueueWriterContext } from './queue-writer.ts';

/** A publisher keeps its latest route outside the budget of the caches. So the budget can empty a route with more queues. */
const SMALL_ROUTE_QUEUES_MAX = 32;
/** The size of such a route for each queue, including a share of the rest. */
const ROUTE_BYTES_PER_QUEUE = 24;

export interface PublisherContext extends QueueWriterContext {
  readonly caches: CacheBudget;
  readonly topology: Topology;
  readonly router: Router;
  readonly firehose: Firehose;
  readonly meters: BrokerMeters;
}

type Client = { readonly identity: Identity; readonly watch: ClientWatch };

class PublisherRoute implements Route {
  generation: number;
  readonly address: Address;
  readonly vhost: Vhost;
  readonly exchange: Exchange;
  readonly topic: string | null;
  /** Null if each message is routed by itself. */
  lines: readonly PublishLine[] | null = null;

  constructor(generation: number, address: Address, vhost: Vhost, exchange: Exchange, topic: string | null) {
    this.generation = generation;
    this.address = address;
    this.vhost = vhost;
    this.exchange = exchange;
    this.topic = topic;
  }

  /** Returns null if the message must be routed by itself. */
  linesFor(message: Message): readonly PublishLine[] | null {
    return message.extraRoutingKeys.length > 0 ? null : this.lines;
  }

  get queueCount(): number {
    return this.lines?.length ?? 0;
  }

  /** Makes the route stale, and frees its lines. A message that still uses it is routed again. */
  clear(): boolean {
    this.generation = -1;
    this.lines = null;
    return false;
  }
}

export class BrokerPublisher implements Publisher {
  refusal: Refusal | null = null;
  isOnlyKept = false;
  private readonly context: PublisherContext;
  private readonly identity: Identity;
  private readonly meters: PublishMeters;
  /** For the firehose; 0 if the protocol has no channels. */
  private readonly channelNumber: number;
  private readonly writer: QueueWriter;
  private readonly watch: ClientWatch;

  constructor(context: PublisherContext, { identity, watch }: Client, channelNumber: number, sink: PublisherSink) {
    this.context = context;
    this.identity = identity;
    this.meters = context.meters.ofProtocol(identity.protocol);
    this.channelNumber = channelNumber;
    this.writer = new QueueWriter(context, sink, 'client');
    this.watch = watch;
    watch.waiters.add(this.writer);
  }

  setKind(kind: ClientKind | 'forwarder'): void {
    this.writer.kind = kind;
  }

  route(exchangeName: string, routingKey: string, topic: string | null = null): Route | Refusal {
    const denied = permissionRefusal(this.identity, 'write', 'exchange', exchangeName);
    return denied ?? this.findRoute(exchangeName, routingKey, topic, true);
  }

  routeAgain(exchangeName: string, routingKey: string, topic: string | null = null): Route | Refusal {
    return this.findRoute(exchangeName, routingKey, topic, false);
  }

  private findRoute(name: string, routingKey: string, topic: string | null, isChecked: boolean): Route | Refusal {
    const { topology, router, caches } = this.context;
    const vhost = topology.vhosts.get(this.identity.vhost);
    const exchange = vhost?.exchanges.get(name);
    if (vhost === undefined || exchange === undefined) return notFound('exchange', name, this.identity.vhost);
    if (exchange.definition.isInternal) {
      return new Refusal('access-refused', `cannot publish to internal ${resourceText('exchange', name, vhost.name)}`);
    }
    if (isChecked) {
      // Callers take a refusal of `routeAgain` for a deleted exchange. With an unknown type, their publish is rejected.
      const refusal = unknownTypeRefusal(exchange) ?? topicRefusal(this.identity, 'write', exchange, routingKey, topic);
      if (refusal !== null) return refusal;
    }
    const matches = router.route(vhost, exchange, routingKey, NO_KEYS, null, topic);
    // Starting or stopping a trace increases the generation of routes, so this flag is never stale.
    const isPerMessage = matches.isPerMessage || vhost.isTraced;
    const lines = isPerMessage ? [] : matches.queues.map((queue) => this.writer.lineTo(queue));
    // Topics with the same key must not share an Address, because its identity tells the publisher the route.
    const address = topic?.includes('.') ? new Address(name, routingKey) : addressOf(lines, name, routingKey);
    const route = new PublisherRoute(topology.generation, address, vhost, exchange, topic);
    if (!isPerMessage) route.lines = lines;
    if (lines.length > SMALL_ROUTE_QUEUES_MAX) caches.keep(route, ROUTE_BYTES_PER_QUEUE * lines.length);
    return route;
  }

  extraKeysRefusal(route: PublisherRoute, extraRoutingKeys: readonly string[]): Refusal | null {
    for (let i = 0; i < extraRoutingKeys.length; i++) {
      const refusal = topicRefusal(this.identity, 'write', route.exchange, extraRoutingKeys[i]!);
      if (refusal !== null) return refusal;
    }
    return null;
  }

  isCurrent(route: Route): boolean {
    return route.generation === this.context.topology.generation;
  }

  publish(
    route: PublisherRoute,
    message: Message,
    token: number,
    isMandatory = false,
    isRetained = false,
  ): PublishResult {
    if (isMandatory) this.isOnlyKept = false;
    if (!message.isIdempotent) {
      message.publisherId = 0; // a message that is moved still has the publisher of its former queue
      message.sequence = 0;
    }
    const counters = route.exchange.counters;
    counters.publishIn++;
    const lines = route.linesFor(message);
    if (lines === null) return this.publishByMessage(route, message, token, isMandatory, isRetained);
    counters.publishOut += lines.length;
    this.meters.onPublish(this.identity.vhost, message, lines.length);
    return lines.length === 0 ? this.unroutable(route, isRetained) : this.writer.write(lines, message, token);
  }

  wouldRoute(route: PublisherRoute, message: Message | null): boolean {
    if (message === null || route.linesFor(message) !== null) return route.lines?.length !== 0;
    const { vhost, exchange, address, topic } = route;
    return this.context.router.leadsToQueue(
      vhost,
      exchange,
      address.routingKey,
      message.extraRoutingKeys,
      message,
      topic,
    );
  }

  queuesFor(route: PublisherRoute, message: Message): readonly Queue[] {
    return this.destinationsOf(route, message).map(({ queue }) => queue);
  }

  private destinationsOf(route: PublisherRoute, message: Message): Matches['queues'] {
    return route.linesFor(message)?.map((it) => it.destination) ?? this.walk(route, message).queues;
  }

  alarmFor(route: PublisherRoute, message: Message): string | null {
    if (!this.context.peerAlarms.isAny && message.bodyBytes < CHARGED_BYTES_MIN) return null;
    return this.alarmOf(this.destinationsOf(route, message), message.bodyBytes);
  }

  private alarmOf(queues: Matches['queues'], bytes: number): string | null {
    for (const queue of queues) {
      const reason = queue.isBestEffort ? null : this.context.peerAlarms.reasonFor(queue, 'client', bytes);
      if (reason !== null) return reason;
    }
    return null;
  }

  wouldBlock(route: PublisherRoute, bodyBytes: number, head: Message | null): boolean | null {
    const lines = head === null ? route.lines : route.linesFor(head);
    const matches = lines === null ? this.walk(route, head) : null;
    if (matches !== null && (head === null ? matches.isPerMessage : matches.fault !== null || matches.hasReadBody))
      return null;
    return this.alarmOf(matches?.queues ?? lines!.map((it) => it.destination), bodyBytes) !== null;
  }

  /** Other nodes need no room for the whole transaction, because they get its copies one by one. */
  awaitRoom(route: PublisherRoute, message: Message, earlierBytes: number): number {
    const { peerAlarms, store } = this.context;
    const { bodyBytes } = message;
    const own = this.destinationsOf(route, message).filter((it) => stores(it, message) && peerAlarms.isHere(it));
    const sharing = own.reduce((count, { queue }) => count + Number(queue.definition.type !== 'stream'), 0);
    const sharedBytes = store.bytesOfCopies?.(bodyBytes, sharing) ?? bodyBytes * sharing;
    const bytes = earlierBytes + sharedBytes + bodyBytes * (own.length - sharing);
    this.writer.blockWhile(() => this.alarmFor(route, message) ?? peerAlarms.reasonForCommit(own, bytes));
    return bytes;
  }

  endsUnbound(route: PublisherRoute, message: Message): boolean {
    return endsUnbound(route.vhost, this.walk(route, message).exchanges);
  }

  mayStore(route: PublisherRoute, message: Message): boolean {
    const lines = route.linesFor(message);
    if (lines === null || !this.isCurrent(route)) return true;
    for (const { destination } of lines) if (stores(destination, message)) return true;
    return false;
  }

  whenGiven(): Promise<void> | null {
    return this.writer.whenGiven();
  }

  queuesOf(publish: () => void): Queue[] | null {
    return this.writer.queuesOf(publish);
  }

  get pauseReason(): string {
    return `back-pressure from ${this.writer.slowestLine?.describe() ?? 'a queue, or a link or a client that takes direct replies slowly'}`;
  }

  get vhostShare(): Share {
    return this.context.memory.shares.ofVhost(this.identity.vhost);
  }

  pauseAmong(publishers: Set<{ resume(): void }>): void {
    this.writer.pauseAmong(publishers);
  }

  withdraw(): void {
    this.writer.withdraw();
  }

  close(): void {
    this.watch.waiters.delete(this.writer);
    this.writer.close();
  }

  private publishByMessage(
    route: PublisherRoute,
    message: Message,
    token: number,
    isMandatory: boolean,
    isRetained: boolean,
  ): PublishResult {
    const matches = this.walk(route, message);
    // A link publishes all messages as mandatory, but its publishers do not get them back.
    if (isMandatory && matches.purposes.size > 0 && matches.hasNoRoute && this.writer.kind !== 'link')
      this.lookAhead(route, message);
    if (matches.fault !== null) {
      if (matches.isRefused) this.refusal = new Refusal('precondition-failed', matches.fault);
      this.meters.onPublish(this.identity.vhost, message, 0);
      return PublishResult.rejected;
    }
    // Copy the matches: a queue may dead-letter another message, and routing that one overwrites them.
    const lines: PublishLine[] = [];
    for (let i = 0; i < matches.queues.length; i++) lines.push(this.writer.lineTo(matches.queues[i]!));
    const replies = matches.replies.length;
    route.exchange.counters.publishOut += lines.length + replies - matches.storedCount;
    this.meters.onPublish(this.identity.vhost, message, lines.length + replies);
    for (let i = 0; i < replies; i++) {
      const reply = matches.replies[i]!;
      reply.deliver(message, this);
      if (this.context.peerAlarms.isAny) this.onReplySent(reply.nodeId);
    }
    if (route.vhost.isTraced) {
      const { identity, channelNumber } = this;
      const queues = lines.map((line) => line.destination.queue.definition.name);
      this.context.firehose.trace(route.vhost, { type: 'published', identity, channelNumber, message, queues });
    }
    if (lines.length > 0) return this.writer.write(lines, message, token);
    return replies > 0 ? PublishResult.accepted : this.unroutable(route, isRetained);
  }

  private onReplySent(nodeId: string | null): void {
    this.writer.blockWhile(() => this.context.peerAlarms.reasonForReplies(nodeId));
  }

  /** Decides about a mandatory message that only reaches exchanges that store it, and leaves its queues in the matches. */
  private lookAhead(route: PublisherRoute, message: Message): void {
    const isRouted = this.wouldRoute(route, message);
    const matches = this.walk(route, message);
    if (isRouted) {
      matches.stores?.markMandatory(message);
      return;
    }
    const kept = matches.queues.filter((queue) => (matches.purposes.get(queue) ?? 'keep') === 'keep');
    matches.storedCount -= matches.queues.length - kept.length;
    matches.queues.splice(0, Infinity, ...kept);
    this.isOnlyKept = kept.length > 0;
  }

  private unroutable({ exchange, address }: PublisherRoute, isRetained: boolean): PublishResult {
    if (isRetained) return PublishResult.unroutable;
    exchange.unroutable ??= new UnroutableKeys();
    exchange.unroutable.record(address.routingKey, this.context.clock.monotonicMs());
    return PublishResult.unroutable;
  }

  private walk(route: PublisherRoute, message: Message | null): Matches {
    const { vhost, exchange, address, topic } = route;
    return this.context.router.route(
      vhost,
      exchange,
      address.routingKey,
      message?.extraRoutingKeys ?? NO_KEYS,
      message,
      topic,
    );
  }
}

function stores({ queue: { definition } }: QueueDestination, message: Message): boolean {
  return definition.isDurable && (message.isPersistent || definition.type !== 'classic');
}

/**
 * Returns the Address for a route. Routes to a single queue with the same exchange and key share one object, because
 * consumers use that object as the cache key for their encoded delivery method.
 */
function addressOf(lines: readonly PublishLine[], exchange: string, routingKey: string): Address {
  const only = lines.length === 1 ? lines[0]!.destination : null;
  const last = only === null ? null : only.lastAddress;
  if (last !== null && last.routingKey === routingKey && last.exchange === exchange) return last;
  const address = new Address(exchange, routingKey);
  if (only !== null) only.lastAddress = address;
  return address;
}
