/**
 * Publishes dead letters to the dead-letter exchange of their queue, with x-death (behaviours 131 to 136).
 *
 * The source queue keeps a message until all targets have answered. A repetition after a failover is marked as
 * redelivered. If a target rejects its copy, the copy is lost as in RabbitMQ, unless the strategy is at-least-once
 * (`DeadLetterWriter`). If a target has no leader, a limited number of messages are retried. A message is dropped and
 * counted if it has no exchange or queue, would cycle for ever, or has no room for x-death. An exchange that cannot route it
 * counts as a target that rejects its copy.
 *
 * If the alarm of another node blocks a target, its copies wait. Only their sources stop, at their own limits.
 *
 * A target can overflow and dead-letter in turn. Such nested calls are queued, which bounds the depth of the stack.
 */

import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import { decodeProperties, rewriteProperties } from '../../../proto/amqp091/properties.ts';
import { RingQueue } from '../../../proto/base/ring-queue.ts';
import { Address } from '../../../proto/entry/address.ts';
import { type Message, NO_KEYS } from '../../../proto/entry/message.ts';
import type { BrokerMeters } from '../meters/broker-meters.ts';
import type { DeathReason, DropCause } from '../meters/drops.ts';
import type { QueueWriterContext } from '../publishing/queue-writer.ts';
import type { DeadLetterFlow, DeadLetterSink, DeadLetters } from '../queue/context.ts';
import { withCount } from '../queue/dead-letters/carried-count.ts';
import type { PublishSink, Queue } from '../queue/queue.ts';
import type { Router } from '../topology/router.ts';
import type { Topology } from '../topology/topology.ts';
import { type DeadLetterNode, DeadLetterWriter } from './dead-letter-writer.ts';
import { countDeaths, deathsIn, isAutomaticCycle, withDeath } from './death-headers.ts';

const SHORT_STRING_BYTES_MAX = 255;

const lost = (why: string): DropCause => ({ text: `dead letters: ${why}`, isIntended: false });
const NO_EXCHANGE = lost('their exchange does not exist');
const NO_QUEUE = lost('their exchange has no queue for them');
const LONG_KEY = lost('the routing key is longer than 255 bytes');
const NO_ROOM = lost('their headers have no room for x-death');
const CYCLE = lost('they go round in a circle');
const REFUSED = lost('a queue that they go to refuses them: it is full, or its node is down');
const BLOCKED = lost('their own queue has refused them, and an alarm blocks a queue that they go to');
const NOT_ROUTED = lost('the type of an exchange that they go through is missing on this node, or has failed');

interface DeadMessage {
  readonly queue: Queue;
  readonly message: Message;
  readonly reason: DeathReason;
  /** The message may have been dead-lettered before, and is marked as repeated. */
  readonly isSecond: boolean;
  readonly sink: DeadLetterSink | null;
  readonly token: number;
  readonly deliveryCount: number;
}

interface DeadCopy {
  readonly message: Message;
  readonly headers: FieldTable;
  /** Number of entries of x-death that are checked for a cycle. */
  readonly ownCount: number;
}

export class DeadLetterPublisher implements DeadLetters, DeadLetterNode {
  freeBytes: number;
  private readonly context: QueueWriterContext;
  private readonly topology: Topology;
  private readonly router: Router;
  private readonly meters: BrokerMeters;
  private readonly writers = new WeakMap<Queue, DeadLetterWriter>();
  private readonly ownSinks = new WeakSet<PublishSink>();
  private readonly line = new RingQueue<DeadMessage>();
  private isWorking = false;

  /** @param bytesMax the limit for the unfinished dead letters of all queues */
  constructor(context: QueueWriterContext, topology: Topology, router: Router, meters: BrokerMeters, bytesMax: number) {
    this.context = context;
    this.topology = topology;
    this.router = router;
    this.meters = meters;
    this.freeBytes = bytesMax;
  }

  flowOf(queue: Queue): DeadLetterFlow | null {
    return this.writers.get(queue) ?? null;
  }

  publish(
    queue: Queue,
    message: Message,
    reason: DeathReason,
    isSecond: boolean,
    sink: DeadLetterSink | null,
    token: number,
    deliveryCount = 0,
  ): void {
    this.line.push({ queue, message, reason, isSecond, sink, token, deliveryCount });
    if (!this.isWorking) this.runAlone(null);
  }

  runAlone(work: (() => void) | null): void {
    this.isWorking = true;
    work?.();
    for (let dead = this.line.shift(); dead !== null; dead = this.line.shift()) {
      if (this.route(dead) === 'done') dead.sink?.onDeadLettered(dead.token);
    }
    this.isWorking = false;
  }

  isOwn(sink: PublishSink): boolean {
    return this.ownSinks.has(sink);
  }

  private writerOf(queue: Queue): DeadLetterWriter {
    return this.writers.get(queue) ?? this.addWriter(queue);
  }

  private addWriter(queue: Queue): DeadLetterWriter {
    const added = new DeadLetterWriter(this.context, this, () => this.lose(queue, REFUSED));
    this.writers.set(queue, added);
    this.ownSinks.add(added.writer);
    return added;
  }

  private lose(queue: Queue, cause: DropCause): 'done' {
    queue.counters.deadLettersLost++;
    this.meters.dropLog?.add(queue.definition, cause, 1);
    return 'done';
  }

  /**
   * Publishes one dead letter to its targets.
   * @returns `written` if the writer answers the source
   */
  private route(dead: DeadMessage): 'done' | 'written' {
    const { definition } = dead.queue;
    const settings = this.topology.queuesById.get(dead.queue.id)?.queue.settings ?? null;
    const vhost = this.topology.vhosts.get(definition.vhost);
    if (settings === null || settings.deadLetterExchange === null || vhost === undefined)
      return this.lose(dead.queue, NO_EXCHANGE);
    const exchange = vhost.exchanges.get(settings.deadLetterExchange);
    const address = deadAddress(settings.deadLetterExchange, settings.deadLetterRoutingKey, dead.message);
    if (exchange === undefined) return this.lose(dead.queue, NO_EXCHANGE);
    if (address === null) return this.lose(dead.queue, LONG_KEY);
    const copy = this.deadCopy(dead, address, settings.deadLetterRoutingKey === null);
    if (copy === null) return this.lose(dead.queue, NO_ROOM);
    const matches = this.router.route(vhost, exchange, address.routingKey, copy.message.extraRoutingKeys, copy.message);
    const { sink } = dead;
    if (matches.fault !== null && settings.isDeadLetterKept && sink !== null) {
      const retry = (): void =>
        this.publish(dead.queue, dead.message, dead.reason, dead.isSecond, sink, dead.token, dead.deliveryCount);
      this.writerOf(dead.queue).postpone({ letter: dead, message: dead.message, retry });
      return 'written';
    }
    if (matches.fault !== null) this.lose(dead.queue, NOT_ROUTED);
    const isAutomatic = dead.reason !== 'rejected';
    const { ownCount } = copy;
    const destinations = matches.queues.filter(
      (target) => !isAutomatic || !isAutomaticCycle(target.queue.definition.name, copy.headers, ownCount),
    );
    for (const reply of matches.replies) reply.deliver(copy.message);
    if (destinations.length === 0) {
      if (matches.replies.length > 0 || matches.fault !== null) return 'done';
      return this.lose(dead.queue, matches.queues.length > 0 ? CYCLE : NO_QUEUE);
    }
    // Without a sink, no source limits the copies that would wait.
    const free =
      sink === null ? destinations.filter((it) => this.context.peerAlarms.reasonFor(it) === null) : destinations;
    if (free.length < destinations.length) this.lose(dead.queue, BLOCKED);
    if (free.length === 0) return 'done';
    this.writerOf(dead.queue).send(free, copy.message, dead, settings.isDeadLetterKept && sink !== null);
    return 'written';
  }

  private deadCopy(dead: DeadMessage, address: Address, keepsKeys: boolean): DeadCopy | null {
    const { message } = dead;
    const properties = decodeProperties(message.bytes, message.propertiesStart, message.propertiesEnd);
    const death = {
      queue: dead.queue.definition.name,
      reason: dead.reason,
      exchange: message.address.exchange,
      routingKey: message.address.routingKey,
      timeSeconds: Math.floor(this.context.clock.wallMs() / 1000),
      expiration: properties.expiration,
    };
    const former = withCount(properties.headers ?? [], dead.deliveryCount, message);
    // Members of an earlier release cannot read `Message.deaths`. While the cluster has such members, all entries of
    // x-death are checked.
    const isCounted = this.topology.countsDeaths;
    const ownCount = isCounted ? countDeaths(former, death, message.deaths) : Number.POSITIVE_INFINITY;
    const headers = withDeath(former, death, keepsKeys, ownCount);
    if (headers === null) return null;
    const changes = { headers, expiration: null };
    const copy = message.with({
      address,
      extraRoutingKeys: keepsKeys ? message.extraRoutingKeys : NO_KEYS,
      expirationMs: -1,
      properties: rewriteProperties(message.bytes, message.propertiesStart, message.propertiesEnd, changes),
    });
    copy.isRepeated = dead.isSecond;
    if (isCounted) copy.deaths = Math.min(ownCount, deathsIn(headers).length);
    return { message: copy, headers, ownCount };
  }
}

/** Returns the address of a dead letter, or null if the exchange or the routing key is too long for a delivery. */
function deadAddress(exchange: string, routingKey: string | null, message: Message): Address | null {
  const key = routingKey ?? message.address.routingKey;
  const isTooLong =
    Buffer.byteLength(key) > SHORT_STRING_BYTES_MAX || Buffer.byteLength(exchange) > SHORT_STRING_BYTES_MAX;
  return isTooLong ? null : new Address(exchange, key);
}
