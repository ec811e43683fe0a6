/**
 * The keys that an exchange remembers, oldest first, with their messages if the type keeps them.
 *
 * Keys are stored in groups: all keys of one message, or up to 32 keys without messages. A note lists the keys of a group,
 * and is written again when they change. A message that still has all of its keys needs no note.
 */
import type { ExchangeTask, StoredDelivery, StoredMessage } from '../../plugin-api/index.ts';
import { encode, type Journal, noteOf } from './journal.ts';
import type { Kind } from './kinds.ts';

const GROUP_KEYS_MAX = 32;
/** Estimated memory of a key and of a held message, in addition to their contents. */
const KEY_BYTES = 160;
const MESSAGE_BYTES = 768;

export interface Slot {
  readonly key: string;
  /** That of the message that has set the key. */
  readonly serial: number;
  readonly expiresAtMs: number | null;
  readonly group: Group;
}

interface GroupNote {
  readonly rank: number;
  readonly keys: readonly (readonly [key: string, serial: number, expiresAtMs: number | null])[];
}

class Group {
  readonly slots = new Set<Slot>();
  readonly bytes: number;
  /** Greater for a later group. With a message, it is the position of its record. */
  rank: number;
  message: StoredDelivery | null;
  /** False while the message is only in the queue `in`. */
  isSaved = false;
  hasLostKeys = false;
  note: StoredDelivery | null = null;

  constructor(rank: number, message: StoredDelivery | null) {
    this.rank = rank;
    this.message = message;
    this.bytes = message === null ? 0 : message.memoryBytes + MESSAGE_BYTES;
  }
}

export class Cache {
  readonly slots = new Map<string, Slot>();
  bytes = 0;
  /** No key expires before this time. */
  nextExpiryMs = Infinity;
  private readonly task: ExchangeTask;
  private readonly kind: Kind;
  private readonly journal: Journal;
  private readonly countMax: number;
  private readonly bytesMax: number;
  private readonly changed = new Set<Group>();
  private newest = new Group(0, null);
  /** Reused until `save`, because a new iterator must skip all deleted entries of the map. */
  private oldest: Iterator<Slot> | null = null;

  constructor(task: ExchangeTask, kind: Kind, journal: Journal, bytesMax: number) {
    this.task = task;
    this.kind = kind;
    this.journal = journal;
    this.countMax = kind.countMax(task.exchange);
    this.bytesMax = bytesMax;
  }

  load(records: readonly StoredDelivery[]): void {
    const groups = new Map<number, { group: Group; keys: GroupNote['keys'] }>();
    for (const record of records) {
      const { rank, keys } = noteOf<GroupNote>(record) ?? { rank: record.position, keys: this.keysOf(record) };
      const group = groups.get(rank)?.group ?? new Group(rank, record.isFromTask ? null : record);
      group.isSaved = true;
      if (record.isFromTask) group.note = record;
      groups.set(rank, { group, keys });
    }
    for (const [, { group, keys }] of [...groups].sort(([a], [b]) => a - b)) this.insert(group, keys);
    this.evict();
  }

  /** Returns null if the key is missing, or has expired at that time. */
  get(key: string, atMs: number): Slot | null {
    const slot = this.slots.get(key);
    return slot !== undefined && atMs < (slot.expiresAtMs ?? Infinity) ? slot : null;
  }

  /** Sets the keys of a message. The result does not depend on the clock, so a later run gets the same one. */
  put(message: StoredDelivery): 'new' | 'duplicate' | 'repeated' {
    const keys = this.keysOf(message);
    if (keys.length === 0) return 'new';
    if (keys.some(([key, serial]) => this.slots.get(key)?.serial === serial)) return 'repeated';
    const { keepsMessages } = this.kind;
    if (!keepsMessages && keys.some(([key]) => this.get(key, message.storedAtMs) !== null)) return 'duplicate';

    for (const [key] of keys) this.delete(key);
    const hasRoom = !keepsMessages && this.newest.slots.size < GROUP_KEYS_MAX;
    const group = hasRoom ? this.newest : new Group(this.newest.rank + 1, keepsMessages ? message : null);
    if (keys.reduce((bytes, [key]) => bytes + KEY_BYTES + key.length, group.bytes) > this.bytesMax) {
      this.task.warn(`a message of ${message.bodyBytes} bytes was routed but not kept: max_bytes is ${this.bytesMax}`);
    } else {
      this.insert(group, keys);
      this.changed.add(group);
      this.evict();
    }
    return 'new';
  }

  /** Adds the keys of a record from the journal in a backup. They replace only older ones. */
  restore(record: StoredDelivery): void {
    const note = noteOf<Partial<GroupNote>>(record);
    const keys = note?.keys ?? [];
    if (note === null) {
      const isOutdated = this.keysOf(record).some(
        ([key]) => (this.slots.get(key)?.group.message?.storedAtMs ?? 0) > record.storedAtMs,
      );
      if (!isOutdated) this.put(record);
    } else if (!this.kind.keepsMessages) {
      const group = new Group(this.newest.rank + 1, null);
      this.insert(
        group,
        keys.filter(([key]) => !this.slots.has(key)),
      );
      this.changed.add(group);
      this.evict();
    }
  }

  delete(key: string): void {
    const slot = this.slots.get(key);
    if (slot === undefined) return;
    const { group } = slot;
    this.slots.delete(key);
    group.slots.delete(slot);
    group.hasLostKeys = true;
    this.bytes -= KEY_BYTES + key.length + (group.slots.size === 0 ? group.bytes : 0);
    this.changed.add(group);
  }

  deleteExpired(atMs: number): void {
    this.nextExpiryMs = Infinity;
    for (const { key, expiresAtMs } of this.slots.values()) {
      if (expiresAtMs === null) continue;
      if (expiresAtMs <= atMs) this.delete(key);
      else this.nextExpiryMs = Math.min(this.nextExpiryMs, expiresAtMs);
    }
  }

  /** Gives the changes to the journal. A message that has already been replaced is not written. */
  async save(): Promise<void> {
    const writes = [...this.changed].map((group) => this.saveGroup(group));
    this.changed.clear();
    this.oldest = null;
    await Promise.all(writes);
  }

  private async saveGroup(group: Group): Promise<void> {
    this.journal.drop(group.note);
    group.note = null;
    if (group.slots.size === 0) return this.journal.drop(group.isSaved ? group.message : null);
    if (group.message !== null && !group.isSaved) {
      group.message = await this.journal.add(group.message);
      group.rank = group.message.position;
      group.isSaved = true;
    }
    if (group.message !== null && !group.hasLostKeys) return;
    const keys = [...group.slots].map(({ key, serial, expiresAtMs }) => [key, serial, expiresAtMs] as const);
    group.note = await this.journal.add(encode({ rank: group.rank, keys } satisfies GroupNote));
  }

  private keysOf(message: StoredMessage): GroupNote['keys'] {
    const ttlMs = this.kind.ttlMs(message, this.task.exchange);
    const expiresAtMs = ttlMs === null ? null : message.storedAtMs + ttlMs;
    return this.kind.keysOf(message).map((key) => [key, message.serial, expiresAtMs]);
  }

  private insert(group: Group, keys: GroupNote['keys']): void {
    this.newest = group;
    this.bytes += group.bytes;
    for (const [key, serial, expiresAtMs] of keys) {
      const slot = { key, serial, expiresAtMs, group };
      this.slots.set(key, slot);
      group.slots.add(slot);
      this.bytes += KEY_BYTES + key.length;
      this.nextExpiryMs = Math.min(this.nextExpiryMs, expiresAtMs ?? Infinity);
    }
  }

  private evict(): void {
    while (this.slots.size > this.countMax || this.bytes > this.bytesMax) {
      if (this.oldest === null && this.slots.size <= this.countMax) {
        this.task.warn(`max_bytes (${this.bytesMax}) is reached, so fewer than ${this.countMax} entries are kept`);
      }
      this.oldest ??= this.slots.values();
      this.delete(this.oldest.next().value.key);
      this.task.count('evicted');
    }
  }
}
