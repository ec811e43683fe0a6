/**
 * Finds the bindings from which messages can reach a queue: through other bindings, as dead letters, and through alternate
 * exchanges. The walk goes against the flow of the messages, and its cost is at most linear in the size of the vhost.
 *
 * A retry circle can connect thousands of queues. The walk from one of them leaves out the others if it can tell that their
 * messages take another way, see `Trail`.
 */
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { normalisedName } from '../../access/user-names.ts';
import type { Binding, Destination, QueueDestination } from '../exchange/binding.ts';
import type { Exchange } from '../exchange/exchange.ts';

/** The walk enters an exchange with at most this many trails, and then without their keys. */
const TRAILS_MAX = 32;

/** What is known about the messages that go from here to the queue. It ends where a dead letter gets a fixed key. */
interface Trail {
  /** A routing key that they have. */
  readonly key: string | null;
  /** A text that one of their keys contains. */
  readonly part: string;
  /** A topic exchange that they pass later. If they had been there before, they would have taken the same way then. */
  readonly exit: Exchange | null;
}

export type Way = Pick<Binding, 'source' | 'definition'>;

/** Where a walk begins: at a queue, an exchange or a binding. None of them needs to exist yet. */
export type Start =
  { readonly kind: 'queue' | 'exchange'; readonly name: string } | ({ readonly kind: 'binding' } & Way);

const UNKNOWN: Trail = { key: null, part: '', exit: null };

/** The queues and exchanges that pass their messages on to the same exchange, with the same fixed key or without one. */
class Junction {
  readonly exchange: string;
  readonly key: string | null;
  readonly queues = new Map<string, QueueDestination>();
  readonly exchanges = new Set<Exchange>();
  /** Null until a walk needs it. */
  private grouped: Map<Exchange, Map<string, Set<Binding>>> | null = null;

  constructor(exchange: string, key: string | null) {
    this.exchange = exchange;
    this.key = key;
  }

  /** The bindings of the queues, by their source and by the normalised name of their user. */
  get bindings(): ReadonlyMap<Exchange, ReadonlyMap<string, ReadonlySet<Binding>>> {
    if (this.grouped !== null) return this.grouped;
    this.grouped = new Map();
    for (const { bindingsTo } of this.queues.values()) for (const binding of bindingsTo.values()) this.add(binding);
    return this.grouped;
  }

  add(binding: Binding): void {
    this.grouped
      ?.getOrInsertComputed(binding.source, () => new Map())
      .getOrInsertComputed(normalisedName(binding.definition.user), () => new Set())
      .add(binding);
  }

  delete(binding: Binding): void {
    const byUser = this.grouped?.get(binding.source);
    if (byUser === undefined) return;
    const user = normalisedName(binding.definition.user);
    byUser.get(user)?.delete(binding);
    if (byUser.get(user)?.size === 0) byUser.delete(user);
    if (byUser.size === 0) this.grouped!.delete(binding.source);
  }
}

/** The junctions of one vhost. They go by names, because their exchanges and queues need not exist. */
export class Junctions {
  /** By exchange and key. */
  readonly into = new Map<string, Map<string | null, Junction>>();
  private readonly byMember = new Map<Destination, Junction>();

  /** Call it when a queue or an exchange was added, changed or removed. Returns true if its junction has changed. */
  update(member: Destination): boolean {
    if (member.kind === 'queue' && isInternalQueue(member.queue.definition)) return false;
    const settings = member.kind === 'queue' ? member.queue.settings : null;
    const target = member.kind === 'queue' ? settings!.deadLetterExchange : member.alternateExchange;
    const exchange = member.isGone ? null : target;
    const key = exchange === null ? null : (settings?.deadLetterRoutingKey ?? null);
    const former = this.byMember.get(member);
    if ((former?.exchange ?? null) === exchange && (former?.key ?? null) === key) return false;
    if (former !== undefined) this.leave(member, former);
    if (exchange !== null) this.join(member, exchange, key);
    return true;
  }

  onBindingAdded(binding: Binding): void {
    if (binding.destination.kind === 'queue') this.byMember.get(binding.destination)?.add(binding);
  }

  onBindingRemoved(binding: Binding): void {
    this.byMember.get(binding.destination)?.delete(binding);
  }

  private join(member: Destination, exchange: string, key: string | null): void {
    const byKey = this.into.getOrInsertComputed(exchange, () => new Map());
    const junction = byKey.getOrInsertComputed(key, () => new Junction(exchange, key));
    this.byMember.set(member, junction);
    if (member.kind === 'exchange') junction.exchanges.add(member);
    else {
      junction.queues.set(member.queue.definition.name, member);
      for (const binding of member.bindingsTo.values()) junction.add(binding);
    }
  }

  private leave(member: Destination, junction: Junction): void {
    this.byMember.delete(member);
    if (member.kind === 'exchange') junction.exchanges.delete(member);
    else junction.queues.delete(member.queue.definition.name);
    for (const binding of member.bindingsTo.values()) junction.delete(binding);
    if (junction.queues.size + junction.exchanges.size > 0) return;
    const byKey = this.into.get(junction.exchange)!;
    byKey.delete(junction.key);
    if (byKey.size === 0) this.into.delete(junction.exchange);
  }
}

interface Vhost {
  readonly exchanges: ReadonlyMap<string, Exchange>;
  readonly queues: ReadonlyMap<string, QueueDestination>;
  readonly junctions: Junctions;
}

/** Finds the bindings that lead to the start, and that a user with a name like this one has made. */
export class Walk {
  /** Single bindings, and sets of bindings with one source. Before `finish`, only the bindings at the start. */
  readonly found = new Set<Way | ReadonlySet<Way>>();
  private readonly vhost: Vhost;
  private readonly into: Junctions['into'];
  private readonly user: string;
  private readonly trails = new Map<Exchange | Junction, Trail[]>();
  private readonly pending: (readonly [Exchange | Junction, Trail])[] = [];

  constructor(vhost: Vhost, start: Start, user: string) {
    this.vhost = vhost;
    this.into = vhost.junctions.into;
    this.user = normalisedName(user);
    if (start.kind === 'binding') this.follow(start, UNKNOWN);
    else if (start.kind === 'queue') this.visitQueue(start.name, UNKNOWN);
    else this.visitExchange(start.name, UNKNOWN);
  }

  /** True if more can lead to the start than its own bindings. */
  get goesFurther(): boolean {
    const isFed = ({ bindingsTo, definition }: Exchange) => bindingsTo.size > 0 || this.into.has(definition.name);
    return this.pending.some(([place]) => place instanceof Junction || isFed(place));
  }

  finish(): void {
    for (const [place, trail] of this.pending) {
      if (place instanceof Junction) this.visitJunction(place, trail);
      else if (!place.isGone) this.visitExchange(place.definition.name, trail);
    }
  }

  private visitQueue(name: string, trail: Trail): void {
    for (const binding of this.vhost.queues.get(name)?.bindingsTo.values() ?? []) this.follow(binding, trail);
    this.reach(this.into.get('')?.get(name), UNKNOWN);
    this.reach(this.into.get('')?.get(null), { ...trail, key: name });
  }

  private visitExchange(name: string, trail: Trail): void {
    for (const binding of this.vhost.exchanges.get(name)?.bindingsTo ?? []) this.follow(binding, trail);
    const byKey = this.into.get(name);
    if (byKey === undefined) return;
    for (const key of trail.key === null ? byKey.keys() : [trail.key, null]) {
      if (key === null || key.includes(trail.part)) this.reach(byKey.get(key), key === null ? trail : UNKNOWN);
    }
  }

  private visitJunction(junction: Junction, trail: Trail): void {
    for (const exchange of junction.exchanges) this.reach(exchange, trail);
    if (junction.queues.size > 1) this.visitQueues(junction, trail);
    else for (const name of junction.queues.keys()) this.visitQueue(name, trail);
  }

  /** Like `visitQueue` for each queue, but takes all bindings of a source in one step, regardless of their keys: CC can add others. */
  private visitQueues({ queues, bindings }: Junction, trail: Trail): void {
    for (const [source, byUser] of bindings) {
      if (source === trail.exit) continue;
      if (byUser.has(this.user)) this.found.add(byUser.get(this.user)!);
      this.reach(source, { ...trail, exit: trail.exit ?? exitOf(source) });
    }
    const byName = this.into.get('');
    if (byName === undefined) return;
    this.reach(byName.get(null), trail);
    for (const name of (byName.size < queues.size ? byName : queues).keys()) {
      if (name !== null && queues.has(name)) this.reach(byName.get(name), UNKNOWN);
    }
  }

  private follow(binding: Way, trail: Trail): void {
    const { source, definition } = binding;
    if (source === trail.exit) return;
    if (normalisedName(definition.user) === this.user) this.found.add(binding);
    const { routingKey } = definition;
    const exit = exitOf(source);
    const parts = exit === null ? [] : routingKey.split(/\.?[*#]\.?/);
    const key = source.definition.type === 'direct' || parts.length === 1 ? routingKey : trail.key;
    const part = parts.reduce((longest, next) => (next.length > longest.length ? next : longest), trail.part);
    this.reach(source, { key, part, exit: trail.exit ?? exit });
  }

  private reach(place: Exchange | Junction | undefined, trail: Trail): void {
    if (place === undefined) return;
    const known = this.trails.getOrInsertComputed(place, () => []);
    if (known.some((other) => includes(other, trail))) return;
    const next =
      known.length < TRAILS_MAX ? trail : { ...UNKNOWN, exit: known.length === TRAILS_MAX ? trail.exit : null };
    known.push(next);
    this.pending.push([place, next]);
  }
}

/** Returns whether a walk with the first trail finds all that a walk with the second one would find. */
function includes({ key, part, exit }: Trail, other: Trail): boolean {
  return (key ?? other.key) === other.key && other.part.includes(part) && (exit ?? other.exit) === other.exit;
}

function exitOf(exchange: Exchange): Exchange | null {
  return exchange.definition.type === 'topic' ? exchange : null;
}
