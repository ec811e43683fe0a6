/**
 * Caches the routes of one publisher. The key is the raw bytes that name the destination: exchange, routing key and
 * flags in AMQP, or the topic in a protocol that has topics.
 *
 * Without the cache, a publish needs two strings and two map lookups. The cache creates no string: it finds an entry by
 * a hash of the bytes. If more than a few keys have the same hash, the further ones are not cached.
 *
 * Callers must check `Publisher.isCurrent(route)`.
 */
import { randomInt } from 'node:crypto';
import { equalsRange } from '../../../proto/base/equals-range.ts';
import { LazyMap } from '../../../proto/base/lazy-map.ts';
import type { Route } from '../../broker/front-end/session.ts';

/**
 * Routes that all channels of a connection cache together: at most about 12 MB. Further routes are not cached,
 * because evicting would give no hits for keys that are used in rotation. With half this limit, publishing to ten
 * thousand queues in rotation costs 10 % more.
 */
export const ROUTES_PER_CONNECTION_MAX = 16_384;
/** Routes that each channel may cache regardless of the connection's limit. */
const ROUTES_PER_CHANNEL_MIN = 16;
/** Number of misses after which a full cache is emptied. So many misses show that its routes are no longer in use. */
const STRANGERS_MAX = 4 * ROUTES_PER_CONNECTION_MAX;
/** Number of consecutive hashes under which an entry may be stored. */
const PROBES = 3;
const SEED = randomInt(2 ** 30);

export class CachedRoute {
  /** A copy of the short strings exchange and routing key, and of the flags octet. */
  readonly key: Buffer;
  /** Replaced when it is no longer current. */
  route: Route;
  readonly isMandatory: boolean;

  constructor(key: Buffer, route: Route, isMandatory: boolean) {
    this.key = key;
    this.route = route;
    this.isMandatory = isMandatory;
  }
}

/** Shared by the route caches of one connection. */
export interface RouteBudget {
  routes: number;
}

export class RouteCache<Entry extends { readonly key: Buffer } = CachedRoute> {
  private readonly budget: RouteBudget;
  private readonly byHash = new LazyMap<number, Entry>();
  private last: Entry | null = null;
  private strangers = 0;

  constructor(budget: RouteBudget) {
    this.budget = budget;
  }

  find(bytes: Buffer, start: number, end: number): Entry | null {
    const last = this.last;
    if (last !== null && equalsRange(last.key, bytes, start, end)) return last;
    const hash = hashOf(bytes, start, end);
    for (let probe = 0; probe < PROBES; probe++) {
      const found = this.byHash.get(hash + probe);
      if (found === undefined) break;
      if (equalsRange(found.key, bytes, start, end)) return (this.last = found);
    }
    return null;
  }

  add(cached: Entry): void {
    if (this.isFull && ++this.strangers >= STRANGERS_MAX) this.clear();
    this.last = cached;
    if (this.isFull) return;
    const hash = hashOf(cached.key, 0, cached.key.length);
    for (let probe = 0; probe < PROBES; probe++) {
      if (this.byHash.has(hash + probe)) continue;
      this.byHash.set(hash + probe, cached);
      this.budget.routes++;
      return;
    }
  }

  private get isFull(): boolean {
    return this.budget.routes >= ROUTES_PER_CONNECTION_MAX && this.byHash.size >= ROUTES_PER_CHANNEL_MIN;
  }

  /** Empties the cache. Also call it when the channel closes, to return its part of the connection's budget. */
  clear(): void {
    this.budget.routes -= this.byHash.size;
    this.byHash.clear();
    this.strangers = 0;
    this.last = null;
  }
}

/** FNV-1a, cut so that it stays a small integer of V8. The seed keeps clients from choosing keys for one bucket of the map. */
function hashOf(bytes: Buffer, start: number, end: number): number {
  let hash = SEED;
  for (let i = start; i < end; i++) hash = Math.imul(hash ^ bytes[i]!, 0x01000193);
  return (hash ^ (hash >>> 15)) & 0x1fffffff;
}
