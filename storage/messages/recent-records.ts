/**
 * Remembers how many messages are live in the latest records of a replica's chain. Most messages are settled
 * soon. Their records can then be deleted without reading them again.
 *
 *   unknown, only on disk       |   record  record  record      <- written last
 *                               ^ all records from here on are known
 *
 * All chains of a store share one limit. A chain that exceeds it forgets its oldest records.
 */
import type { ChainEntry } from './chain-entry.ts';

/** Maximum number of messages that all chains together remember. Each takes about 100 bytes. */
const MESSAGES_MAX = 262_144;
const NO_BYTES = Buffer.alloc(0);

export class RecentBudget {
  messages = 0;
  readonly messagesMax: number;

  constructor(messagesMax = MESSAGES_MAX) {
    this.messagesMax = messagesMax;
  }
}

export interface RecentRecord {
  readonly key: number;
  readonly entries: readonly ChainEntry[];
  live: number;
}

export class RecentRecords {
  private readonly budget: RecentBudget;
  private records: RecentRecord[] = [];
  /** Index of the oldest record; those before it were removed. */
  private start = 0;

  constructor(budget: RecentBudget) {
    this.budget = budget;
  }

  /** All stored messages from this position on are known. */
  get first(): number {
    const record = this.records[this.start];
    return record === undefined ? Infinity : record.key;
  }

  /** Adds a record. Its positions must be higher than all others. */
  add(entries: readonly ChainEntry[]): void {
    for (const entry of entries) entry.bytes = NO_BYTES; // the entries are written, so their bytes can be freed
    this.records.push({ key: entries[0]!.position, entries, live: entries.length });
    this.budget.messages += entries.length;
  }

  get isOverBudget(): boolean {
    return this.budget.messages > this.budget.messagesMax && this.records.length - this.start > 1;
  }

  /** Removes and returns the oldest record. */
  shift(): RecentRecord | null {
    const record = this.records[this.start];
    if (record === undefined) return null;
    this.start++;
    this.budget.messages -= record.entries.length;
    this.pack();
    return record;
  }

  private pack(): void {
    while (this.start < this.records.length && this.records[this.start]!.live === 0) this.start++;
    if (this.start < 64 || this.start * 2 < this.records.length) return;
    this.records = this.records.slice(this.start);
    this.start = 0;
  }

  /** Returns the record that contains a live message. */
  recordOf(position: number): RecentRecord {
    let low = this.start;
    let high = this.records.length - 1;
    // Try the first record before searching, because messages are mostly settled in order.
    if (low < high && this.records[low + 1]!.key > position) return this.records[low]!;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.records[middle]!.key <= position) low = middle;
      else high = middle - 1;
    }
    return this.records[low]!;
  }

  /** Removes a record whose messages are all settled. */
  drop(record: RecentRecord): void {
    this.budget.messages -= record.entries.length;
    if (record === this.records[this.start]) this.pack();
  }
}

export function entryAt({ entries }: RecentRecord, position: number): ChainEntry {
  let low = 0;
  let high = Math.min(entries.length - 1, position - entries[0]!.position);
  while (low < high) {
    const middle = (low + high + 1) >>> 1;
    if (entries[middle]!.position <= position) low = middle;
    else high = middle - 1;
  }
  return entries[low]!;
}
