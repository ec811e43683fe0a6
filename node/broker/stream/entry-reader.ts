/** Reads whole entries from the log of a stream, and searches it. Cold, except for one call per fetch. */
import { ENTRY_HEAD_BYTES, type EntryHead, type EntryKey, readEntryHead } from '../../../proto/stream/entry.ts';
import type { StoredEntry } from '../../../storage/replicas/replica-store.ts';
import type { StreamLog } from '../../../storage/segments/stream-store.ts';
import { Refusal } from '../refusal.ts';

export interface WholeEntry {
  /** The position of its first part. */
  readonly position: number;
  readonly head: EntryHead;
  readonly payload: Buffer;
}

/** The promises are rejected with a Refusal if the files can't be read. They stay pending once the log is closed. */
export class EntryReader {
  /** Set when the leadership has ended, because the log may be removed then. */
  isEnded = false;
  private readonly log: StreamLog;
  private readonly name: string;

  constructor(log: StreamLog, name: string) {
    this.log = log;
    this.name = name;
  }

  /** Returns about `bytesMax` of entries from `first` to `last`, and the position at which to continue. */
  async read(first: number, last: number, bytesMax: number): Promise<{ entries: WholeEntry[]; next: number }> {
    const entries: WholeEntry[] = [];
    let parts: Buffer[] = [];
    let next = first;
    while (next <= last && (next === first || (parts.length > 0 && entries.length === 0))) {
      const stored = await this.stored(next, last, bytesMax);
      for (const { position, entry } of stored) {
        const head = entry.length === 0 ? null : readEntryHead(entry);
        // A former leader may have failed between two parts, and retention may have removed the first ones.
        if (head === null || position !== next || head.part !== parts.length) parts = [];
        next = position + 1;
        if (head === null || head.part !== parts.length) continue;
        parts.push(entry.subarray(ENTRY_HEAD_BYTES));
        if (head.hasMore) continue;
        entries.push({
          position: position - head.part,
          head,
          payload: head.part === 0 ? parts[0]! : Buffer.concat(parts),
        });
        parts = [];
      }
      if (stored.length === 0) next = last + 1;
    }
    return { entries, next: entries.length > 0 ? next - parts.length : next };
  }

  /** Returns the position of the first entry whose key is at least `value`, or `last + 1`. */
  async find(key: EntryKey, value: number, last: number): Promise<number> {
    const position = await this.call<number>((done) => this.log.find(key, value, last, done));
    const head = position > last ? null : await this.headAt(position);
    return position - (head?.part ?? 0);
  }

  /** Returns the first whole entry from `first` to `last`, or null. */
  async firstFrom(first: number, last: number): Promise<WholeEntry | null> {
    while (first <= last) {
      const { entries, next } = await this.read(first, last, 1);
      if (entries.length > 0) return entries[0]!;
      first = next;
    }
    return null;
  }

  /** Returns the head of the last entry up to `last`, or null. */
  async lastHead(last: number): Promise<EntryHead | null> {
    for (let position = last; position >= this.log.first; position--) {
      const head = await this.headAt(position);
      if (head !== null) return head;
    }
    return null;
  }

  private async headAt(position: number): Promise<EntryHead | null> {
    const [found] = await this.stored(position, position, 1);
    return found === undefined || found.entry.length === 0 ? null : readEntryHead(found.entry);
  }

  private stored(first: number, last: number, bytesMax: number): Promise<readonly StoredEntry[]> {
    return this.call((done) => this.log.readEntries(first, last, bytesMax, done));
  }

  private call<T>(start: (done: (result: T | null) => void) => void): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.isEnded) return;
      start((result) => {
        if (this.isEnded) return;
        if (result !== null) resolve(result);
        else reject(new Refusal('unavailable', `a file of ${this.name} can't be read, see the log of its node`));
      });
    });
  }
}
