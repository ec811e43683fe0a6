/**
 * Publishes dead letters to the dead-letter exchange of their queue, with x-death (behaviours 131 to 136).
 *
 * The source queue keeps a message until all targets have answered, however long that takes (`DeadLetterWriter`). A
 * repetition after a failover is marked as redelivered. A letter that reaches no queue waits too, unless a filter has passed it
 * over (topology/forwarding-rule.ts) or it would cycle for ever. With the strategy at-least-once, it waits even then, as in
 * RabbitMQ. A letter that already waits is not passed over, because a deployment adds its bindings one by one.
 *
 * If its headers have no room for x-death, the dead letter keeps them, and `Message.deaths` only says whether it has died
 * since its publish or last rejection. If it has, its way is unknown, and it goes only where no cycle can begin.
 *
 * A target can overflow and dead-letter in turn. Such nested calls are queued, which bounds the depth of the stack.
 */

import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import { decodeProperties, rewriteProperties } from '../../../proto/amqp091/properties.ts';
import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import { Address } from '../../../proto/entry/address.ts';
import { type Message, NO_KEYS } from '../../../proto/entry/message.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import type { BrokerMeters } from '../meters/broker-meters.ts';
import { type LineOwner, PublishLine } from '../publishing/publish-line.ts';
import type { QueueWriterContext } from '../publishing/queue-writer.ts';
import {
  type ClusterFacts,
  type DeadLetter,
  type DeadLetterFlow,
  type DeadLetters,
  ROUTE_PREFIX,
} from '../queue/context.ts';
import { withCount } from '../queue/dead-letters/carried-count.ts';
import type { LiveQueue } from '../queue/live-queue.ts';
import type { PublishSink, Queue } from '../queue/queue.ts';
import type { QueueSettings } from '../queue/settings/arguments.ts';
import { endsUnbound, isPassedOver } from '../topology/forwarding-rule.ts';
import type { Router } from '../topology/router.ts';
import type { Topology } from '../topology/topology.ts';
import { DeadLetterWriter } from './dead-letter-writer.ts';
import { countDeaths, deathsIn, isAutomaticCycle, withDeath } from './death-headers.ts';
import { type Routes, TargetHold } from './holds.ts';
import {
  CYCLE,
  LONG_KEY,
  type Loss,
  NO_EXCHANGE,
  NO_MEMORY,
  NO_QUEUE,
  NO_ROOM,
  NO_SETTING,
  NOT_ROUTED,
} from './losses.ts';

const SHORT_STRING_BYTES_MAX = 255;

interface DeadCopy {
  readonly message: Message;
  /** Null if they have no room for x-death. */
  readonly headers: FieldTable | null;
  /** Number of entries of x-death that are checked for a cycle. */
  readonly ownCount: number;
}

export class DeadLetterPublisher implements DeadLetters {
  private readonly context: QueueWriterContext & Pick<ClusterFacts, 'hasFeature'>;
  private readonly topology: Topology;
  private readonly router: Router;
  private readonly meters: BrokerMeters;
  private readonly writers = new WeakMap<Queue, DeadLetterWriter>();
  /** The last settings of each source that had a dead-letter exchange. */
  private readonly lastSettings = new WeakMap<Queue, QueueSettings>();
  private readonly ownWriters = new WeakSet<LineOwner>();
  private readonly line = new RingQueue<DeadLetter>();
  private isWorking = false;

  constructor(context: DeadLetterPublisher['context'], topology: Topology, router: Router, meters: BrokerMeters) {
    this.context = context;
    this.topology = topology;
    this.router = router;
    this.meters = meters;
  }

  private settingsOf(queue: Queue): QueueSettings | null {
    return this.topology.queuesById.get(queue.id)?.queue.settings ?? null;
  }

  flowOf(queue: Queue): DeadLetterFlow | null {
    return this.writers.get(queue) ?? null;
  }

  publish(first: DeadLetter): void {
    this.line.push(first);
    if (this.isWorking) return;
    this.isWorking = true;
    for (let dead = this.line.shift(); dead !== null; dead = this.line.shift()) {
      if (this.send(dead) === 'done') dead.sink?.onDeadLettered(dead.token);
      if (dead.hold !== null) this.writerOf(dead.queue).holds.leave(dead);
    }
    this.isWorking = false;
  }

  isOwn(sink: PublishSink): boolean {
    return sink instanceof PublishLine && this.ownWriters.has(sink.sender);
  }

  private writerOf(queue: Queue): DeadLetterWriter {
    return this.writers.get(queue) ?? this.addWriter(queue);
  }

  private addWriter(queue: Queue): DeadLetterWriter {
    const added = new DeadLetterWriter(this.context, {
      sourceId: queue.id,
      mayReserve: () => this.context.hasFeature('shared_limits'),
      mayStrand: () => this.context.hasFeature('stranded_letters'),
      isExclusive: (queue.definition.owner?.connectionId ?? null) !== null,
      strategy: () => this.settingsOf(queue)?.deadLetterStrategy ?? null,
      isDiskShort: () => this.context.peerAlarms.isDiskShort(queue),
      routes: () => this.routesOf(queue),
      onLost: (cause) => this.lose(queue, cause),
    });
    this.writers.set(queue, added);
    this.ownWriters.add(added.writer);
    return added;
  }

  private lose(queue: Queue, cause: Loss): 'done' {
    queue.counters.deadLettersLost++;
    this.meters.dropLog?.add(queue.definition, cause, 1);
    return 'done';
  }

  /** Finds out cheaply whether any letter of a queue can have a route. */
  private routesOf(queue: Queue): Routes {
    const settings = this.settingsOf(queue);
    const { deadLetterExchange: name = null, deadLetterRoutingKey: key = null } = settings ?? {};
    const vhost = this.topology.vhosts.get(queue.definition.vhost);
    const exchange = name === null ? undefined : vhost?.exchanges.get(name);
    if (vhost === undefined || exchange === undefined) return { settings, exchange, generation: null };
    const matches = key === null ? null : this.router.route(vhost, exchange, key, NO_KEYS, null);
    const hasNone =
      matches === null
        ? name !== '' && endsUnbound(vhost, [exchange])
        : !matches.isPerMessage && matches.queues.length === 0;
    return { settings, exchange, generation: hasNone ? null : this.topology.generation };
  }

  /** Lets a dead letter wait for a route, if its strategy and the room in its queue allow that. */
  private withoutRoute(dead: DeadLetter, settings: QueueSettings, cause: Loss): 'done' | 'written' {
    const writer = this.writerOf(dead.queue);
    const loss = writer.lossOf(dead, cause, dead.hold === null);
    if (loss !== null) return this.lose(dead.queue, loss);
    writer.holdUnrouted(dead, missingRoute(dead, settings, cause));
    return 'written';
  }

  /** Drops a dead letter that only the strategy at-least-once keeps. */
  private decline(dead: DeadLetter, settings: QueueSettings, cause: Loss): 'done' | 'written' {
    const isKept = this.writerOf(dead.queue).strategyOf(dead) === 'at-least-once';
    return isKept ? this.withoutRoute(dead, settings, cause) : this.lose(dead.queue, cause);
  }

  /**
   * Publishes one dead letter to its targets.
   * @returns `written` if the writer answers the source
   */
  private send(dead: DeadLetter): 'done' | 'written' {
    const { hold, queue } = dead;
    const present = this.settingsOf(queue);
    const vhost = this.topology.vhosts.get(queue.definition.vhost);
    if (present === null || vhost === undefined) return this.lose(queue, NO_EXCHANGE);
    if (present.deadLetterExchange !== null) this.lastSettings.set(queue, present);
    const isFixed = hold instanceof TargetHold && hold.isFixed;
    const settings = isFixed ? this.lastSettings.get(queue)! : present;
    if (settings.deadLetterExchange === null) return this.withoutRoute(dead, settings, NO_SETTING);
    const exchange = vhost.exchanges.get(settings.deadLetterExchange);
    const address = deadAddress(settings.deadLetterExchange, settings.deadLetterRoutingKey, dead.message);
    if (address === null) return this.withoutRoute(dead, settings, LONG_KEY);
    const keepsKeys = settings.deadLetterRoutingKey === null;
    if (isFixed) return this.write(dead, this.deadCopy(dead, address, keepsKeys), heirsOf(hold.targets));
    if (exchange === undefined) return this.withoutRoute(dead, settings, NO_EXCHANGE);
    const copy = this.deadCopy(dead, address, keepsKeys);
    const matches = this.router.route(vhost, exchange, address.routingKey, copy.message.extraRoutingKeys, copy.message);
    // A broken exchange does not keep the letter from the queues that were found.
    if (matches.fault !== null && matches.queues.length === 0) return this.withoutRoute(dead, settings, NOT_ROUTED);
    if (matches.fault !== null && this.decline(dead, settings, NOT_ROUTED) === 'written') return 'written';
    const destinations = matches.queues.filter(
      ({ queue }) => dead.reason === 'rejected' || !this.mayCycle(dead, copy, queue),
    );
    for (const reply of matches.replies) reply.deliver(copy.message);
    if (destinations.length > 0) return this.write(dead, copy, destinations);
    if (matches.replies.length > 0 || matches.fault !== null) return 'done';
    if (matches.queues.length > 0) return this.decline(dead, settings, copy.headers === null ? NO_ROOM : CYCLE);
    const isUnbound = endsUnbound(vhost, matches.exchanges);
    const isDeclined = dead.hold === null && isPassedOver({ hasOwnKey: keepsKeys, isUnbound });
    return isDeclined ? this.decline(dead, settings, NO_QUEUE) : this.withoutRoute(dead, settings, NO_QUEUE);
  }

  private write(dead: DeadLetter, copy: DeadCopy, targets: readonly QueueDestination[]): 'done' | 'written' {
    const writer = this.writerOf(dead.queue);
    // The publishers of such letters are paused, but that limits nothing if they connect again.
    if (dead.sink === null && writer.isPaused && this.context.memory.of(dead.queue.definition.vhost).isOverrun)
      return this.lose(dead.queue, NO_MEMORY);
    writer.send(targets, copy.message, dead);
    return 'written';
  }

  private deadCopy(dead: DeadLetter, address: Address, keepsKeys: boolean): DeadCopy {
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
    const ownCount = countDeaths(former, death, message.deaths);
    const headers = withDeath(former, death, keepsKeys, ownCount);
    const changes = { headers: headers ?? properties.headers, expiration: null };
    const copy = message.with({
      address,
      extraRoutingKeys: keepsKeys ? message.extraRoutingKeys : NO_KEYS,
      isPersistent: message.isPersistent || dead.queue.definition.type === 'quorum',
      expirationMs: -1,
      properties: rewriteProperties(message.bytes, message.propertiesStart, message.propertiesEnd, changes),
    });
    copy.isRepeated = dead.isSecond;
    if (headers !== null) copy.deaths = Math.min(ownCount, deathsIn(headers).length);
    else copy.deaths = dead.reason === 'rejected' ? 0 : Math.max(1, message.deaths);
    return { message: copy, headers, ownCount };
  }

  private mayCycle({ queue, message }: DeadLetter, { headers, ownCount }: DeadCopy, target: LiveQueue): boolean {
    if (headers !== null) return isAutomaticCycle(target.definition.name, headers, ownCount);
    if (message.deaths === 0) return target.id === queue.id;
    // A dead letter has no expiration of its own, so only these limits move it on without a consumer.
    const { deadLetterExchange, messageTtlMs, maxLength, maxBytes } = target.settings;
    return deadLetterExchange !== null && (messageTtlMs ?? maxLength ?? maxBytes) !== null;
  }
}

/** A deleted target stays in the list until it has an heir. */
function heirsOf(targets: readonly QueueDestination[]): QueueDestination[] {
  return targets.flatMap((target) => (target.heir === 'awaited' ? target : (target.heir ?? [])));
}

/** Names the route for which a dead letter waits. */
function missingRoute({ message }: DeadLetter, settings: QueueSettings, { why }: Loss): string {
  if (settings.deadLetterExchange === null) return `${ROUTE_PREFIX}: ${why}`;
  const key = settings.deadLetterRoutingKey ?? message.address.routingKey;
  return `${ROUTE_PREFIX} from exchange '${settings.deadLetterExchange}' with routing key '${key}': ${why}`;
}

/** Returns the address of a dead letter, or null if the exchange or the routing key is too long for a delivery. */
function deadAddress(exchange: string, routingKey: string | null, message: Message): Address | null {
  const key = routingKey ?? message.address.routingKey;
  const isTooLong =
    Buffer.byteLength(key) > SHORT_STRING_BYTES_MAX || Buffer.byteLength(exchange) > SHORT_STRING_BYTES_MAX;
  return isTooLong ? null : new Address(exchange, key);
}
