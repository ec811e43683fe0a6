/**
 * Limits the memory of the caches that connections, channels and consumers own. Clients choose the keys and the number
 * of these caches, so all of them share one budget for the node.
 *
 * A full cache or budget refuses new entries, because evicting would give no hits for keys that are used in rotation.
 * Many refusals show that other keys are in use, and then the cache or all caches are emptied. A client that has filled
 * the budget therefore cannot keep it. Lookups do no accounting.
 *
 * Some entries cannot be refused, such as the state of a publisher for a queue. They have a second allowance of the same
 * size, and all caches are emptied whenever it is used up.
 *
 * An entry must not contain a buffer of Node's pool, which would keep its whole slab in memory: use `ownBytes`.
 */

/** Room for about 80,000 routes. */
export const CACHE_BYTES_MAX = 64 * 1024 * 1024;
/** A cache or budget is emptied when it has refused this multiple of its capacity. */
export const REFUSED_FACTOR = 8;
/** The size of an empty table, with its place in the budget. */
const TABLE_BYTES = 300;
/** The smallest allowance for entries that cannot be refused, so that the caches are not emptied for each of them. */
const KEPT_BYTES_MIN = 1024 * 1024;

export interface Cache {
  /** Drops all entries that are not in use. Returns true if the budget must empty it again later. */
  clear(): boolean;
}

export class CacheBudget {
  /** The estimated size of the entries that `take` has allowed. */
  bytes = 0;
  bytesMax = CACHE_BYTES_MAX;
  private refusedBytes = 0;
  /** What `keep` has counted since the caches were emptied. */
  private keptBytes = 0;
  /** The caches that have entries. */
  private readonly caches = new Set<Cache>();

  /** Empties all caches if they exceed the new limit, or if it is 0. */
  setLimit(bytesMax: number): void {
    this.bytesMax = bytesMax;
    if (this.bytes > bytesMax || bytesMax === 0) this.clear();
  }

  /** Returns false if there is no room. */
  take(cache: Cache, bytes: number): boolean {
    if (this.bytes + bytes > this.bytesMax) {
      this.refusedBytes += bytes;
      if (this.bytes > 0 && this.refusedBytes >= REFUSED_FACTOR * this.bytesMax) this.clear();
      return false;
    }
    this.bytes += bytes;
    this.caches.add(cache);
    return true;
  }

  /**
   * Counts an entry that cannot be refused. Call it before adding the entry, because it may empty all caches.
   * @param cache null for an object that has ended, and that any cache may still refer to
   */
  keep(cache: Cache | null, bytes: number): void {
    if (this.keptBytes > Math.max(this.bytesMax, KEPT_BYTES_MIN)) this.clear();
    this.keptBytes += bytes;
    if (cache !== null) this.caches.add(cache);
  }

  /** @param bytes everything that the cache has taken */
  release(cache: Cache, bytes: number): void {
    this.bytes -= bytes;
    this.caches.delete(cache);
  }

  clear(): void {
    for (const cache of this.caches) if (!cache.clear()) this.caches.delete(cache);
    this.refusedBytes = this.keptBytes = 0;
  }
}

/** A table that its budget may empty at any time. */
export class CacheMap<Key, Value> {
  private readonly budget: CacheBudget;
  private readonly countMax: number;
  private map: Map<Key, Value> | null = null;
  private bytes = 0;
  private refusedCount = 0;

  constructor(budget: CacheBudget, countMax: number) {
    this.budget = budget;
    this.countMax = countMax;
  }

  get(key: Key): Value | undefined {
    return this.map === null ? undefined : this.map.get(key);
  }

  /** Reserves room for a new entry, or returns false. @param bytes the memory that key and value keep in use */
  reserve(bytes: number): boolean {
    if (this.map === null) bytes += TABLE_BYTES;
    else if (this.map.size >= this.countMax) {
      if (++this.refusedCount >= REFUSED_FACTOR * this.countMax) this.clear();
      return false;
    }
    if (!this.budget.take(this, bytes)) return false;
    this.bytes += bytes;
    return true;
  }

  /** Adds the entry for which room was just reserved, or replaces a value by one of a similar size. */
  set(key: Key, value: Value): void {
    this.map ??= new Map();
    this.map.set(key, value);
  }

  /** Also call it when the owner ends. Otherwise, the entries stay until the budget empties all caches. */
  clear(): boolean {
    this.budget.release(this, this.bytes);
    this.map = null;
    this.bytes = 0;
    this.refusedCount = 0;
    return false;
  }
}
