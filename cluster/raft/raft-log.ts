/**
 * The part of the raft log that is kept in memory. It implements the port's interface `Storage`, and contains
 * only entries that are on disk.
 *
 *     compacted          entries[0]                    last
 *   ... index 41   |   index 42   43   44   45   46   |
 *
 * Of entry `compactedIndex`, only the term is known. A follower that needs older entries gets a snapshot. The snapshot
 * is prepared from the applied state when the port asks for it. It lists the current members, because it must include a
 * member that was added after the last compaction (etcd's raft has the same rule).
 *
 * Source: etcd raft, storage.go.
 */
import type { RaftEntry } from '../../storage/raft/raft-store-api.ts';
import {
  ConfState,
  Entry,
  EntryType,
  ErrCompacted,
  ErrUnavailable,
  HardState,
  SNAPSHOT_NOT_READY,
  Snapshot,
  SnapshotMetadata,
  STORAGE_SIZE_FACTOR,
  type Storage,
} from './port.ts';
import { limitSize } from './port-sizes.ts';

/** The voters and the learners. There are no joint configurations, because members change one at a time. */
export interface Membership {
  readonly voters: readonly string[];
  readonly learners: readonly string[];
}

export interface HardStateText {
  readonly term: number;
  /** Node id. '' for none. */
  readonly vote: string;
  readonly commit: number;
}

/** The applied state as text, for a follower. */
export interface StateSnapshot {
  /** The snapshot contains everything up to this index. */
  readonly index: number;
  /** In pieces. */
  readonly text: readonly Uint8Array[];
}

/** Returns null if the snapshot is not ready yet. */
type TakeSnapshot = (log: RaftLog) => StateSnapshot | null;

export class RaftLog implements Storage {
  private readonly initialHardState: HardStateText;
  private readonly initialMembership: Membership;
  private readonly takeSnapshot: TakeSnapshot;
  /** The current members, as applied. */
  membership: Membership;
  private entries: Entry[] = [];
  private compactedIndex: number;
  private compactedTerm: number;
  private chars = 0;

  constructor(
    hardState: HardStateText,
    membership: Membership,
    compacted: { readonly index: number; readonly term: number },
    entries: readonly RaftEntry[],
    takeSnapshot: TakeSnapshot,
  ) {
    this.initialHardState = hardState;
    this.initialMembership = membership;
    this.membership = membership;
    this.takeSnapshot = takeSnapshot;
    this.compactedIndex = compacted.index;
    this.compactedTerm = compacted.term;
    this.append(entries.map(toPortEntry));
  }

  // The names of the port's interface begin with capital letters.

  InitialState(): [HardState, ConfState, null] {
    return [new HardState(this.initialHardState), toConfState(this.initialMembership), null];
  }

  Entries(low: number, high: number, portSizeMax: number): [Entry[], Error | null] {
    if (low <= this.compactedIndex) return [[], new ErrCompacted()];
    if (high > this.lastIndex + 1) return [[], new ErrUnavailable()];
    const first = low - this.compactedIndex - 1;
    const end = high - this.compactedIndex - 1;
    return [limitSize(this.entries, portSizeMax / STORAGE_SIZE_FACTOR, first, end), null];
  }

  Term(index: number): [number, Error | null] {
    if (index === this.compactedIndex) return [this.compactedTerm, null];
    if (index < this.compactedIndex) return [0, new ErrCompacted()];
    const entry = this.entries[index - this.compactedIndex - 1];
    return entry === undefined ? [0, new ErrUnavailable()] : [entry.term, null];
  }

  LastIndex(): [number, null] {
    return [this.lastIndex, null];
  }

  FirstIndex(): [number, null] {
    return [this.compactedIndex + 1, null];
  }

  Snapshot(): [Snapshot, Error | null] {
    const snapshot = this.takeSnapshot(this);
    if (snapshot === null) return [new Snapshot(), SNAPSHOT_NOT_READY];
    const { index, text } = snapshot;
    const [term, error] = this.Term(index);
    if (error !== null) throw error;
    const metadata = new SnapshotMetadata({ confState: toConfState(this.membership), index, term });
    return [new Snapshot({ data: text, metadata }), null];
  }

  get lastIndex(): number {
    return this.compactedIndex + this.entries.length;
  }

  get firstIndex(): number {
    return this.compactedIndex + 1;
  }

  get entryCount(): number {
    return this.entries.length;
  }

  /** Number of characters of all entries in memory. */
  get heldChars(): number {
    return this.chars;
  }

  charsOf(index: number): number {
    const entry = this.entries[index - this.compactedIndex - 1];
    return entry === undefined ? 0 : entryChars(entry);
  }

  termOf(index: number): number {
    return this.Term(index)[0];
  }

  /** Adds entries that are on disk. They replace existing entries from the first new index on. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    const keep = first.index - this.compactedIndex - 1;
    if (keep < 0 || keep > this.entries.length) {
      throw new RangeError(`raft entry ${first.index} does not follow ${this.lastIndex}`);
    }
    for (const entry of this.entries.splice(keep)) this.chars -= entryChars(entry);
    for (const entry of entries) {
      this.entries.push(entry);
      this.chars += entryChars(entry);
    }
  }

  /** Removes everything up to `index`, which must be in the log. */
  compact(index: number): void {
    if (index <= this.compactedIndex) return;
    this.compactedTerm = this.termOf(index);
    for (const entry of this.entries.splice(0, index - this.compactedIndex)) this.chars -= entryChars(entry);
    this.compactedIndex = index;
  }

  /** Called when a snapshot of the leader has replaced the whole log. */
  reset(index: number, term: number, membership: Membership): void {
    this.entries = [];
    this.chars = 0;
    this.compactedIndex = index;
    this.compactedTerm = term;
    this.membership = membership;
  }
}

/** Returns the size of an entry for the limits of the log: the length of its text plus an estimated overhead. */
function entryChars(entry: Entry): number {
  return 64 + (typeof entry.data === 'string' ? entry.data.length : 0);
}

function toConfState(membership: Membership): ConfState {
  return new ConfState({ voters: [...membership.voters], learners: [...membership.learners] });
}

/**
 * Converts a stored entry. Its data is text on disk: '' for raft's own empty entries, JSON for membership
 * changes.
 */
export function toPortEntry(entry: RaftEntry): Entry {
  const { index, term, type } = entry;
  if (type === EntryType.EntryNormal)
    return new Entry({ index, term, type, data: entry.data === '' ? null : entry.data });
  return new Entry({ index, term, type, data: entry.data === '' ? null : JSON.parse(entry.data) });
}

export function toStoredEntry(entry: Entry): RaftEntry {
  const { index, term, type } = entry;
  if (entry.data === null) return { index, term, type, data: '' };
  return { index, term, type, data: typeof entry.data === 'string' ? entry.data : JSON.stringify(entry.data) };
}

/** Returns whether a stored entry changes the members. */
export function isMembershipEntry(entry: RaftEntry): boolean {
  return entry.type !== EntryType.EntryNormal;
}

/** Returns an entry without content for the same index and term. */
export function withoutMeaning({ index, term }: RaftEntry): RaftEntry {
  return { index, term, type: EntryType.EntryNormal, data: '' };
}
