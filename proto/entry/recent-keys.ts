/**
 * The idempotency keys that one queue has accepted recently (decision 0037). A message carries the hash of its key in
 * the fields of an idempotent publish:
 *
 *   publisher id   [1][1][46 bits of the hash]
 *   sequence       [26 more bits of the hash][22 bits: minute of the request]
 *
 * The keys are in a ring in the order of their arrival, with a chained hash index: 32 bytes per slot, and no objects.
 * Keys are removed only when another key is added, so all replicas of a log hold the same keys. The limits are part of
 * the format.
 */
import { KEYED_ID_MIN } from './message.ts';
import type { PublisherRow } from './operation.ts';

export const RECENT_KEYS_MAX = 100_000;
export const KEY_MINUTES = 60;
/** Maximum number of expired keys that one publish removes. Later publishes remove the rest. */
const EXPIRED_AT_ONCE = 64;
const MINUTES = 2 ** 22;
const SLOTS_MIN = 16;
const NONE = -1;
/** The id in a slot whose key was replaced. */
const REPLACED = 0;

/** Returns the publisher id of a key. @param digest at least 10 bytes */
export function keyedIdOf(digest: Buffer): number {
  return KEYED_ID_MIN + (digest.readUIntBE(0, 6) % 2 ** 46);
}

/** Returns the sequence of a request with this key. @param timeMs `MessageTime` */
export function keyedSequenceOf(digest: Buffer, timeMs: number): number {
  return (digest.readUInt32BE(6) >>> 6) * MINUTES + (Math.floor(timeMs / 60_000) % MINUTES);
}

/** Receives a key that `add` has removed. */
export interface KeyRemoval {
  onKeyRemoved(id: number, sequence: number, position: number): void;
}

export class RecentKeys {
  size = 0;
  private ids = new Float64Array(SLOTS_MIN);
  private sequences = new Float64Array(SLOTS_MIN);
  private positions = new Float64Array(SLOTS_MIN);
  /** The first slot of each bucket, and the next slot of the same bucket. */
  private buckets = new Int32Array(SLOTS_MIN).fill(NONE);
  private next = new Int32Array(SLOTS_MIN);
  private first = 0;
  /** Slots in use, including the replaced ones. */
  private span = 0;

  /** Returns the position of the publish that has used this key within its lifetime, or -1. */
  positionOf(id: number, sequence: number): number {
    const slot = this.slotOf(id);
    if (slot === NONE) return NONE;
    const known = this.sequences[slot]!;
    const isSame = Math.floor(known / MINUTES) === Math.floor(sequence / MINUTES);
    return isSame && !isExpired(known, sequence) ? this.positions[slot]! : NONE;
  }

  /** Adds a key, and removes expired keys, those above the limit, and a former key with the same id. */
  add(id: number, sequence: number, position: number, removal: KeyRemoval): void {
    const former = this.slotOf(id);
    if (former !== NONE) this.remove(former, removal);
    for (let count = 0; this.size > 0; count++) {
      const isOld = count < EXPIRED_AT_ONCE && isExpired(this.sequences[this.first]!, sequence);
      if (!isOld && this.size < RECENT_KEYS_MAX) break;
      this.remove(this.first, removal);
    }
    if (this.ids.length > SLOTS_MIN && this.size * 8 < this.ids.length) this.resize();
    this.restore(id, sequence, position);
  }

  /** Appends a key that is not in the table, and removes nothing. */
  restore(id: number, sequence: number, position: number): void {
    if (this.span === this.ids.length) this.resize();
    const mask = this.ids.length - 1;
    const slot = (this.first + this.span++) & mask;
    this.ids[slot] = id;
    this.sequences[slot] = sequence;
    this.positions[slot] = position;
    this.next[slot] = this.buckets[id & mask]!;
    this.buckets[id & mask] = slot;
    this.size++;
  }

  /** Returns all keys, oldest first. */
  rows(): PublisherRow[] {
    const rows: PublisherRow[] = [];
    for (let i = 0; i < this.span; i++) {
      const slot = (this.first + i) & (this.ids.length - 1);
      if (this.ids[slot] !== REPLACED) rows.push(this.rowAt(slot));
    }
    return rows;
  }

  private rowAt(slot: number): PublisherRow {
    return { publisherId: this.ids[slot]!, sequence: this.sequences[slot]!, position: this.positions[slot]! };
  }

  private slotOf(id: number): number {
    let slot = this.buckets[id & (this.ids.length - 1)]!;
    while (slot !== NONE && this.ids[slot] !== id) slot = this.next[slot]!;
    return slot;
  }

  private remove(slot: number, removal: KeyRemoval): void {
    const { ids, buckets, next } = this;
    const mask = ids.length - 1;
    const id = ids[slot]!;
    let before = buckets[id & mask]!;
    if (before === slot) buckets[id & mask] = next[slot]!;
    else {
      while (next[before] !== slot) before = next[before]!;
      next[before] = next[slot]!;
    }
    ids[slot] = REPLACED;
    this.size--;
    for (; this.span > 0 && ids[this.first] === REPLACED; this.span--) this.first = (this.first + 1) & mask;
    removal.onKeyRemoved(id, this.sequences[slot]!, this.positions[slot]!);
  }

  /** Moves the keys into a ring with at least a quarter more slots than keys. */
  private resize(): void {
    const { ids, sequences, positions, first, span } = this;
    const slots = Math.max(SLOTS_MIN, 2 ** Math.ceil(Math.log2(this.size * 1.25 + 1)));
    this.ids = new Float64Array(slots);
    this.sequences = new Float64Array(slots);
    this.positions = new Float64Array(slots);
    this.buckets = new Int32Array(slots).fill(NONE);
    this.next = new Int32Array(slots);
    this.first = this.span = this.size = 0;
    for (let i = 0; i < span; i++) {
      const slot = (first + i) & (ids.length - 1);
      if (ids[slot] !== REPLACED) this.restore(ids[slot]!, sequences[slot]!, positions[slot]!);
    }
  }
}

/**
 * Returns whether the key with sequence `known` has expired at the time in `sequence`. The minutes wrap around after
 * eight years. A request that seems older than the key was delayed, so the key counts as valid.
 */
function isExpired(known: number, sequence: number): boolean {
  const age = ((sequence % MINUTES) - (known % MINUTES) + MINUTES) % MINUTES;
  return age > KEY_MINUTES && age < MINUTES / 2;
}
