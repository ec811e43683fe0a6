/**
 * Finds the queues and exchanges that the messages of some topic bindings can reach: through further bindings, as dead
 * letters, and through alternate exchanges. In doubt, a way counts. Keys in CC do not, because they are the publisher's choice.
 */
import { Binding, type Destination, type QueueDestination } from '../exchange/binding.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { Matches } from '../exchange/matches.ts';

/** Further keys at one place count as unknown, so that the cost is linear in the size of the vhost. */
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
    const known = keys.size < KEYS_MAX ? key : passed;
    if (keys.has(key) || keys.has(known)) return;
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
      const names = typeof key === 'string' ? [key] : vhost.queues.keys().filter((name) => mayTake(place, name, key));
      for (const name of names) enter('queue', name, key, origin);
    } else {
      for (const binding of bindingsFor(place, key)) follow(binding, key, origin);
      if (place.alternateExchange !== null) enter('exchange', place.alternateExchange, key, origin);
    }
  }
  return reach;
}

/** Returns false if a binding certainly takes no message with this key. The words between two `#` are not compared. */
export function mayTake(exchange: Exchange, bindingKey: string, key: Key): boolean {
  const pattern = key instanceof Binding ? key.definition.routingKey : key;
  if (typeof pattern !== 'string' || !routesByKey(exchange)) return true;
  const [a, b] = [bindingKey.split('.'), pattern.split('.')];
  return beginAlike(a, b) && beginAlike(a.reverse(), b.reverse());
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
  if (typeof key === 'string' && routesByKey(exchange)) {
    const finder = new Finder();
    exchange.table.match(key, finder);
    if (finder.topicStepsLeft > 0) return finder.bindings;
  }
  return exchange.bindingsFrom.values().filter(({ definition }) => mayTake(exchange, definition.routingKey, key));
}
