/**
 * A Map and a Set that allocate their hash table with the first entry. They are for collections that most objects never
 * use. An empty Map takes 184 bytes, and a channel with its queue has eleven of them. With ordinary Maps, opening many
 * channels at once would spend most of its time in garbage collection.
 *
 * An access costs one more branch. `clear` releases the table.
 */
const NOTHING: readonly never[] = [];

export class LazyMap<K, V> {
  private map: Map<K, V> | null = null;

  get size(): number {
    return this.map === null ? 0 : this.map.size;
  }

  get(key: K): V | undefined {
    return this.map === null ? undefined : this.map.get(key);
  }

  has(key: K): boolean {
    return this.map?.has(key) ?? false;
  }

  set(key: K, value: V): void {
    this.map ??= new Map();
    this.map.set(key, value);
  }

  delete(key: K): boolean {
    return this.map?.delete(key) ?? false;
  }

  clear(): void {
    this.map = null;
  }

  /** Returns the keys in the order of insertion, like a Map. Calling `clear` during an iteration does not end it. */
  keys(): Iterable<K> {
    return this.map === null ? NOTHING : this.map.keys();
  }

  values(): Iterable<V> {
    return this.map === null ? NOTHING : this.map.values();
  }

  entries(): Iterable<[K, V]> {
    return this.map === null ? NOTHING : this.map.entries();
  }
}

export class LazySet<T> {
  private set: Set<T> | null = null;

  get size(): number {
    return this.set === null ? 0 : this.set.size;
  }

  has(item: T): boolean {
    return this.set?.has(item) ?? false;
  }

  add(item: T): void {
    this.set ??= new Set();
    this.set.add(item);
  }

  delete(item: T): boolean {
    return this.set?.delete(item) ?? false;
  }

  clear(): void {
    this.set = null;
  }

  /** Returns the values in the order of insertion. */
  values(): Iterable<T> {
    return this.set === null ? NOTHING : this.set.values();
  }
}
