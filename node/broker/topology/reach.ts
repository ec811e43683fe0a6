/**
 * Finds the queues and exchanges that the messages of some topic bindings can reach: through further bindings, as dead
 * letters, and through alternate exchanges. In doubt, a way counts. Keys in CC do not, because they are the publisher's choice.
 */
import { FILTER_ARGUMENT } from '../../../cluster/metadata/subscription-queue.ts';
import { findField } from '../../../proto/amqp091/field-table.ts';
import { Binding, type Destination, type QueueDestination } from '../exchange/binding.ts';
import { Exchange } from '../exchange/exchange.ts';
import { Matches, TOPIC_STEPS_MAX } from '../exchange/matches.ts';

/**
 * After this many steps, a place takes only KEYS_MAX keys. Further ones count as unknown: first those from one exchange, and
 * then all. So the cost is linear in the size of the vhost.
 */
const EXACT_STEPS_MAX = 100_000;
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
  const ways: (readonly [Destination['kind'], string, Key, Binding])[] = [];
  const effort = { steps: 0 };
  const follow = ({ definition }: Binding, key: Key, origin: Binding): void => {
    ways.push([definition.destinationKind, definition.destination, key, origin]);
  };

  for (const origin of origins) follow(origin, origin, origin);
  for (const [kind, name, arriving, origin] of ways) {
    const namesake = kind === 'exchange' && name === '' ? fixedKeyOf(arriving) : null;
    if (namesake !== null) {
      ways.push(['queue', namesake, arriving, origin]);
      continue;
    }
    const place = (kind === 'queue' ? vhost.queues : vhost.exchanges).get(name);
    const passed = arriving instanceof Binding ? arriving.source : typeof arriving === 'string' ? null : arriving;
    if (place === passed) continue; // its other bindings have had these messages already
    const keys = reach[kind].getOrInsertComputed(name, () => new Map());
    if (keys.has(arriving) || keys.has(passed) || keys.has(null)) continue;
    const isExact = keys.size < KEYS_MAX || ways.length + effort.steps < EXACT_STEPS_MAX;
    const key = isExact ? arriving : keys.keys().some((known) => known instanceof Exchange) ? null : passed;
    keys.set(key, origin);
    if (place === undefined) continue;
    if (place.kind === 'queue') {
      const { deadLetterExchange, deadLetterRoutingKey } = place.queue.settings;
      if (deadLetterExchange !== null) ways.push(['exchange', deadLetterExchange, deadLetterRoutingKey ?? key, origin]);
    } else if (name === '') {
      effort.steps += vhost.queues.size;
      for (const queue of vhost.queues.keys().filter(takersOf(place, key))) ways.push(['queue', queue, key, origin]);
    } else {
      for (const binding of bindingsFor(place, key, effort)) follow(binding, key, origin);
      if (place.alternateExchange !== null) ways.push(['exchange', place.alternateExchange, key, origin]);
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
    if (bindingKey === undefined || takersOf(vhost.exchanges.get(name), key)(bindingKey)) return origin;
  }
  // The default exchange binds each new queue with its name.
  return kind === 'queue' ? originAt(vhost, reach, 'exchange', '', name) : null;
}

/** A level of an MQTT topic can contain dots, so `+` can stand for several words. */
function patternOf({ definition }: Binding): string {
  if (findField(definition.arguments, FILTER_ARGUMENT) === null) return definition.routingKey;
  return definition.routingKey.replaceAll(/(?<![^.])\*(?![^.])/g, '#');
}

function fixedKeyOf(key: Key): string | null {
  if (key instanceof Binding) return /[*#]/.test(key.definition.routingKey) ? null : key.definition.routingKey;
  return typeof key === 'string' ? key : null;
}

/** Returns a test that is false for a binding key that certainly takes no such message. Words between two `#` are not compared. */
function takersOf(exchange: Exchange | undefined, key: Key): (bindingKey: string) => boolean {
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

function routesByKey(exchange: Exchange | undefined): boolean {
  return exchange?.definition.type === 'direct' || exchange?.definition.type === 'topic';
}

class Finder extends Matches {
  readonly bindings: Binding[] = [];

  override take(binding: Binding): void {
    this.bindings.push(binding);
  }
}

function bindingsFor(exchange: Exchange, key: Key, effort: { steps: number }): Iterable<Binding> {
  const fixed = fixedKeyOf(key);
  if (fixed !== null && routesByKey(exchange)) {
    const finder = new Finder();
    exchange.table.match(fixed, finder);
    effort.steps += TOPIC_STEPS_MAX - finder.topicStepsLeft;
    if (finder.topicStepsLeft > 0) return finder.bindings;
  }
  effort.steps += exchange.bindingsFrom.size;
  const mayTake = takersOf(exchange, key);
  return exchange.bindingsFrom.values().filter((binding) => mayTake(patternOf(binding)));
}
