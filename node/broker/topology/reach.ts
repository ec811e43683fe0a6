/**
 * Finds the queues and exchanges that the messages of some bindings can reach: through further bindings, as dead letters, and
 * through alternate exchanges. If their keys are unknown, every way counts.
 */
import type { Binding, Destination } from '../exchange/binding.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { Matches } from '../exchange/matches.ts';
import type { Vhost } from './vhost.ts';

/** Further keys at one place count as unknown, so that the cost is linear in the size of the vhost. */
const KEYS_MAX = 32;

/** For each name, one of the bindings that lead there. The queue or exchange need not exist. */
export type Reach = Readonly<Record<Destination['kind'], ReadonlyMap<string, Binding>>>;

/** The fixed key of a dead letter, the exchange at which the messages had the same keys, or null if nothing is known. */
type Key = string | Exchange | null;

export function reachOf(vhost: Vhost, origins: Iterable<Binding>): Reach {
  const reach = { queue: new Map<string, Binding>(), exchange: new Map<string, Binding>() };
  const keysAt = new Map<Destination, Set<Key>>();
  const pending: (readonly [Destination, Key, Binding])[] = [];
  const enter = (kind: Destination['kind'], name: string, key: Key, origin: Binding): void => {
    const place = (kind === 'queue' ? vhost.queues : vhost.exchanges).get(name);
    if (place === key) return; // the other bindings of that exchange have had these messages already
    reach[kind].getOrInsert(name, origin);
    if (place === undefined) return;
    const keys = keysAt.getOrInsertComputed(place, () => new Set());
    const known = keys.size < KEYS_MAX ? key : null;
    if (keys.has(key) || keys.has(known)) return;
    keys.add(known);
    pending.push([place, known, origin]);
  };
  const follow = ({ definition }: Binding, key: Key, origin: Binding): void =>
    enter(definition.destinationKind, definition.destination, key, origin);

  for (const origin of origins) follow(origin, origin.source, origin);
  for (const [place, key, origin] of pending) {
    if (place.kind === 'queue') {
      const { deadLetterExchange, deadLetterRoutingKey } = place.queue.settings;
      if (deadLetterExchange !== null) enter('exchange', deadLetterExchange, deadLetterRoutingKey ?? key, origin);
    } else if (place.definition.name === '') {
      for (const name of typeof key === 'string' ? [key] : vhost.queues.keys()) enter('queue', name, key, origin);
    } else {
      for (const binding of bindingsFor(place, key)) follow(binding, key, origin);
      if (place.alternateExchange !== null) enter('exchange', place.alternateExchange, key, origin);
    }
  }
  return reach;
}

class Finder extends Matches {
  readonly bindings: Binding[] = [];

  override take(binding: Binding): void {
    this.bindings.push(binding);
  }
}

function bindingsFor({ definition, table, bindingsFrom }: Exchange, key: Key): Iterable<Binding> {
  if (typeof key !== 'string' || (definition.type !== 'direct' && definition.type !== 'topic')) return bindingsFrom;
  const finder = new Finder();
  table.match(key, finder);
  return finder.topicStepsLeft > 0 ? finder.bindings : bindingsFrom;
}
