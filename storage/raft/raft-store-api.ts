/**
 * The interface of the store of the metadata log. It stores raft's hard state, the log entries, and the rows
 * of the metadata tables with the index up to which they are applied. So the log can be compacted below that
 * index.
 *
 * Like the message store, it uses callbacks. A call only records what to write. Everything from one turn goes
 * into one commit, and the next commit starts when the current one has ended. Callbacks run from the event
 * loop, never inside a call, and in the order of the calls. Entries and rows are texts whose meaning the
 * store does not know.
 *
 * Source: raft paper, figure 2 (persistent state); etcd raft, Storage and Ready.
 */
export interface RaftHardState {
  readonly term: number;
  /** Node id of the candidate that got this node's vote in `term`. 0: none. */
  readonly vote: number;
  /** Highest index known to be committed. It may lag behind, because it is only a hint for the next start. */
  readonly commit: number;
}

export interface RaftEntry {
  readonly index: number;
  readonly term: number;
  /** The number of the entry type in the raft library. */
  readonly type: number;
  readonly data: string;
}

/** One row of a metadata table. A `value` of null deletes it. */
export interface RaftRow {
  readonly table: string;
  readonly key: string;
  readonly value: string | null;
}

export interface RaftSave {
  readonly hardState?: RaftHardState;
  /** Entries with consecutive indexes. An entry replaces the one with the same index. */
  readonly entries?: readonly RaftEntry[];
  /** Deletes all stored entries from this index on, before `entries` are added. */
  readonly truncateFrom?: number;
}

export interface RaftLoaded {
  /** Null in a new store. */
  readonly hardState: RaftHardState | null;
  /** Entries with consecutive indexes, may be empty. */
  readonly entries: readonly RaftEntry[];
  /** Index of the first entry that is stored or would be. Everything below was compacted. 1 in a new store. */
  readonly firstIndex: number;
  /** Term of the entry `firstIndex - 1`, for raft's consistency check. 0 if `firstIndex` is 1. */
  readonly compactedTerm: number;
  /** The rows contain the metadata after this index. 0 in a new store. */
  readonly appliedIndex: number;
  /** Table name -> key -> value. The keys of a table are in byte order (UTF-8). */
  readonly rows: ReadonlyMap<string, ReadonlyMap<string, string>>;
}

export interface RaftStore {
  /** False while a write that has failed for lack of space waits to be repeated. */
  readonly isWritable: boolean;

  /**
   * Returns what was on disk when the store was opened. Call it once, before anything else: the store does
   * not keep a copy.
   */
  load(): RaftLoaded;

  /**
   * Adds to the next commit.
   *
   * @param sync true: commit immediately, and sync (votes, terms, and entries that will be answered). False:
   *   commit soon, together with other writes
   * @param done called when that commit is on disk; null: not needed. `done` is not called after a fault. It is called
   * in all other cases, because `close` writes everything.
   */
  save(save: RaftSave, sync: boolean, done: (() => void) | null): void;

  /**
   * Saves the rows that were changed by the commands up to `appliedIndex`, in one batch with that index. They
   * join the next commit and never cause a sync. If a row is saved several times before the commit, the last
   * value is written.
   */
  saveRows(rows: readonly RaftRow[], appliedIndex: number): void;

  /**
   * Deletes log entries up to `index`, and remembers the term of that entry. Only applied entries may be
   * compacted: an `index` above the saved `appliedIndex` is a bug. The deletes are spread over several
   * commits.
   */
  compact(index: number, term: number): void;

  /** Writes everything that is pending, syncs, and closes. No call may follow. */
  close(): Promise<void>;
}

/**
 * `onFatal` reports a fault (disk, database), at most once. The node must stop, and nothing may be answered
 * afterwards.
 */
export interface RaftStoreEvents {
  onFatal(error: Error): void;
  /**
   * Called when the disk is full. Pending writes have not been answered. They are written when there is space again.
   */
  onNoSpace(error: Error): void;
  onSpaceBack(): void;
}
