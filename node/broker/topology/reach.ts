/**
 * Finds the queues and exchanges that the messages of some topic bindings can reach: through further bindings, as dead
 * letters, and through alternate exchanges. In doubt, a way counts. Keys in CC do not, because they are the publisher's choice.
 */
import { FILTER_ARGUMENT } from '../../../cluster/metadata/subscription-queue.ts';
import { findField } from '../../../proto/amqp091/field-table.ts';
import { Binding, type Destination, type QueueDestination } from '../exchange/binding.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { Matches } from '../exchange/matches.ts';

/**
 * Further keys at one place count as unknown: first those from one exchange, and then all. So the cost is linear in the size
 * of the vhost.
 */
const KEYS_MAX = 32;

/** The fixed key of a dead letter, or the binding that the key has matched. If it is unknown, the exchange that it has passed, or null. */
type Key = string | Binding | Exchange | null;

/** For each name, the keys that arrive there, each with a binding from which it comes. The queue or exchange need not exist. */
export type Reach = Readonly<Record<Destination['kind'], Map<string, Map<Key, Binding>>>>;

export interface Places {
  readonly queues: ReadonlyMap<string, QueueDestination>;
  readonly exchanges: ReadonlyMap<string, Exchange>;
}

export function reachOf(vhost: Places, origins: Iterable<Binding>): Reach {
  const reach: Reach = { queue: new Map(), exchange: new Map() };
  const pending: (readonly [Destination, Key, Binding])[] = [];
  const enter = (kind: Destination['kind'], name: string, key: Key, origin: Binding): void => {
    const place = (kind === 'queue' ? vhost.queues : vhost.exchanges).get(name);
    const passed = key instanceof Binding ? key.source : typeof key === 'string' ? null : key;
    if (place === passed) return; // its other bindings have had these messages already
    const keys = reach[kind].getOrInsertComputed(name, () => new Map());
    if (keys.has(key) || keys.has(passed) || keys.has(null)) return;
    const known = keys.size < KEYS_MAX ? key : keys.size === KEYS_MAX ? passed : null;
    keys.set(known, origin);
    if (place !== undefined) pending.push([place, known, origin]);
  };
  const follow = ({ definition }: Binding, key: Key, origin: Binding): void =>
    enter(definition.destinationKind, definition.destination, key, origin);

  for (const origin of origins) follow(origin, origin, origin);
  for (const [place, key, origin] of pending) {
    if (place.kind === 'queue') {
      const { deadLetterExchange, deadLetterRoutingKey } = place.queue.settings;
      if (deadLetterExchange !== null) enter('exchange', deadLetterExchange, deadLetterRoutingKey ?? key, origin);
    } else if (place.definition.name === '') {
      const fixed = fixedKeyOf(key);
      const names = fixed === null ? vhost.queues.keys().filter(takersOf(place, key)) : [fixed];
      for (const name of names) enter('queue', name, key, origin);
    } else {
      for (const binding of bindingsFor(place, key)) follow(binding, key, origin);
      if (place.alternateExchange !== null) enter('exchange', place.alternateExchange, key, origin);
    }
  }
  return reach;
}

/**
 * Returns a binding whose messages can get to a place, which need not exist yet.
 * @param bindingKey only the messages count that a binding of the exchange with this key could take
 */
export function originAt(
  vhost: Places,
  reach: Reach,
  kind: Destination['kind'],
  name: string,
  bindingKey?: string,
): Binding | null {
  for (const [key, origin] of reach[kind].get(name) ?? []) {
    if (bindingKey === undefined || takersOf(vhost.exchanges.get(name)!, key)(bindingKey)) return origin;
  }
  // The default exchange binds each new queue with its name.
  return kind === 'queue' ? originAt(vhost, reach, 'exchange', '', name) : null;
}

/** A level of an MQTT topic can contain dots, so `+` can stand for several words. */
function patternOf({ definition }: Binding): string {
  const isFilter = findField(definition.arguments, FILTER_ARGUMENT) !== null;
  return isFilter ? definition.routingKey.replaceAll('*', '#') : definition.routingKey;
}

function fixedKeyOf(key: Key): string | null {
  if (key instanceof Binding) return /[*#]/.test(key.definition.routingKey) ? null : key.definition.routingKey;
  return typeof key === 'string' ? key : null;
}

/** Returns a test that is false for a binding key that certainly takes no such message. Words between two `#` are not compared. */
function takersOf(exchange: Exchange, key: Key): (bindingKey: string) => boolean {
  const pattern = key instanceof Binding ? patternOf(key) : key;
  if (typeof pattern !== 'string' || !routesByKey(exchange)) return () => true;
  const words = pattern.split('.');
  const backwards = words.toReversed();
  return (bindingKey) => {
    const others = bindingKey.split('.');
    return beginAlike(words, others) && beginAlike(backwards, others.reverse());
  };
}

function beginAlike(a: readonly string[], b: readonly string[]): boolean {
  for (let i = 0; i < Math.max(a.length, b.length) && a[i] !== '#' && b[i] !== '#'; i++) {
    if (i === a.length || i === b.length || (a[i] !== b[i] && a[i] !== '*' && b[i] !== '*')) return false;
  }
  return true;
}

function routesByKey({ definition }: Exchange): boolean {
  return definition.type === 'direct' || definition.type === 'topic';
}

class Finder extends Matches {
  readonly bindings: Binding[] = [];

  override take(binding: Binding): void {
    this.bindings.push(binding);
  }
}

function bindingsFor(exchange: Exchange, key: Key): Iterable<Binding> {
  const fixed = fixedKeyOf(key);
  if (fixed !== null && routesByKey(exchange)) {
    const finder = new Finder();
    exchange.table.match(fixed, finder);
    if (finder.topicStepsLeft > 0) return finder.bindings;
  }
  const mayTake = takersOf(exchange, key);
  return exchange.bindingsFrom.values().filter((binding) => mayTake(patternOf(binding)));
}
