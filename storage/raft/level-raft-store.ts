/**
 * Stores the metadata log in a key-value database of its own: hard state, entries and rows. All changes of a
 * turn are in one commit.
 *
 * Opening reads and checks everything. Wrong checksums and missing entries or rows are reported and refused.
 */
import { invariant } from '../../proto/base/invariant.ts';
import type { TurnQueue } from '../../proto/base/time/turn-queue.ts';
import { type CommitSource, Database, type DatabaseOptions } from '../database/database.ts';
import type { SpaceWatch } from '../database/full-disk.ts';
import type { KeyValueDatabase, WriteBatch } from '../database/key-value.ts';
import { loadRaft, type RowFilter } from './raft-load.ts';
import {
  EXTENT_KEY,
  entryKey,
  entryValue,
  extentValue,
  HARD_STATE_KEY,
  hardStateValue,
  type RaftExtent,
  rowKey,
  rowValue,
} from './raft-records.ts';
import type {
  RaftEntry,
  RaftHardState,
  RaftLoaded,
  RaftRow,
  RaftSave,
  RaftStore,
  RaftStoreEvents,
} from './raft-store-api.ts';

/**
 * Maximum delay of writes that need no immediate sync: rows, which can be rebuilt from the log, and short-lived
 * entries. Most of these writes join another commit, or are deleted before they are written.
 */
const WRITE_BEHIND_MS = 100;
/** Number of entries that `compact` deletes with each commit. */
const COMPACTED_PER_COMMIT_MAX = 1024;

export class LevelRaftStore implements RaftStore, CommitSource {
  isCommitDirty = false;
  readonly database: Database;
  private loaded: RaftLoaded | null;
  private readonly extent: RaftExtent;
  /** Entries below this index are deleted. Those from here to `firstIndex` still have to be deleted. */
  private deletedTo: number;
  /** The existing rows, to keep `extent.rows` exact. The keys share their memory with those of the metadata. */
  private readonly keysByTable = new Map<string, Set<string>>();
  private hardState: RaftHardState | null = null;
  private entries: RaftEntry[] = [];
  /** First stored entry that the next commit deletes because the log was truncated. -1: none. */
  private truncateFrom = -1;
  /** Last index on disk. */
  private lastStored: number;
  private rows = new Map<string, RaftRow>();
  /** Keys that the next commit deletes: values whose loss was accepted, and entries that a snapshot has replaced. */
  private readonly uselessKeys: Buffer[] = [];
  private timer: NodeJS.Timeout | null = null;
  private dones: (() => void)[] = [];
  private runningDones: (() => void)[] = [];

  private constructor(database: Database, loaded: RaftLoaded, extent: RaftExtent, firstStored: number) {
    this.database = database;
    this.loaded = loaded;
    this.extent = extent;
    this.deletedTo = firstStored;
    this.lastStored = extent.lastIndex;
    for (const [table, rows] of loaded.rows) this.keysByTable.set(table, new Set(rows.keys()));
  }

  /**
   * Opens the store.
   * @param canBeLost returns whether a node can work without a row, if damage is accepted
   * @throws DamageError that names everything damaged or missing
   */
  static async open(
    kv: KeyValueDatabase,
    turn: TurnQueue,
    events: RaftStoreEvents,
    space: SpaceWatch,
    options: DatabaseOptions,
    canBeLost: RowFilter = () => false,
  ): Promise<LevelRaftStore> {
    const database = await Database.open(kv, turn, events, space, options);
    const { loaded, extent, firstStored, lost } = await loadRaft(kv, options, canBeLost);
    const store = new LevelRaftStore(database, loaded, extent, firstStored);
    if (lost.length > 0) store.writeLoss(lost);
    return store;
  }

  /** Deletes values that were accepted as lost, with the first commit. */
  private writeLoss(lost: readonly Buffer[]): void {
    this.uselessKeys.push(...lost);
    this.hardState = this.loaded!.hardState;
    this.database.markDirty(this);
  }

  /** The loaded rows, available until `load` is called. The caller uses them to find rows that refer to lost rows. */
  get loadedRows(): RaftLoaded['rows'] {
    invariant(this.loaded !== null, 'rows are looked at before they are loaded');
    return this.loaded.rows;
  }

  /** Removes rows from the loaded ones and from the disk. */
  dropRows(rows: readonly Omit<RaftRow, 'value'>[]): void {
    const loaded = this.loaded;
    invariant(loaded !== null, 'rows are dropped before they are loaded');
    const dropped = new Set(rows.map(({ table, key }) => `${table}\0${key}`));
    const kept = new Map<string, ReadonlyMap<string, string>>();
    for (const [table, values] of loaded.rows) {
      kept.set(table, new Map([...values].filter(([key]) => !dropped.has(`${table}\0${key}`))));
    }
    this.loaded = { ...loaded, rows: kept };
    this.saveRows(
      rows.map((row) => ({ ...row, value: null })),
      this.extent.appliedIndex,
    );
  }

  get isWritable(): boolean {
    return this.database.isOpen;
  }

  load(): RaftLoaded {
    const loaded = this.loaded;
    invariant(loaded !== null, 'a raft store is loaded once');
    this.loaded = null;
    return loaded;
  }

  save(save: RaftSave, sync: boolean, done: (() => void) | null): void {
    if (save.hardState !== undefined) this.hardState = save.hardState;
    if (save.truncateFrom !== undefined) this.truncate(save.truncateFrom);
    for (const entry of save.entries ?? []) this.append(entry);
    if (done !== null) this.dones.push(done);
    if (!sync) {
      this.writeBehind();
      return;
    }
    this.database.markDirty(this);
  }

  private writeBehind(): void {
    if (this.timer !== null || this.isCommitDirty) return;
    this.timer = setTimeout(() => {
      this.timer = null;
      this.database.markDirty(this);
    }, WRITE_BEHIND_MS);
    this.timer.unref();
  }

  private truncate(from: number): void {
    invariant(from >= this.extent.firstIndex, 'only entries that were not compacted are truncated');
    if (from > this.extent.lastIndex) return;
    this.extent.lastIndex = from - 1;
    while (this.entries.length > 0 && this.entries.at(-1)!.index >= from) this.entries.pop();
    if (from <= this.lastStored) this.truncateFrom = this.truncateFrom < 0 ? from : Math.min(from, this.truncateFrom);
  }

  private append(entry: RaftEntry): void {
    if (entry.index <= this.extent.lastIndex) this.truncateForEntry(entry.index);
    // A snapshot from another node causes no gap either: the log then continues directly after the snapshot's index.
    invariant(entry.index === this.extent.lastIndex + 1, 'entries are saved without a gap');
    this.entries.push(entry);
    this.extent.lastIndex = entry.index;
  }

  /** Removes the old entry with this index, and the following ones, which belong to an older term. */
  private truncateForEntry(index: number): void {
    this.truncate(index);
  }

  saveRows(rows: readonly RaftRow[], appliedIndex: number): void {
    for (const row of rows) this.setRow(row);
    this.extent.appliedIndex = appliedIndex;
    this.writeBehind();
  }

  private setRow(row: RaftRow): void {
    const keys = this.keysByTable.getOrInsertComputed(row.table, () => new Set());
    if (row.value === null) keys.delete(row.key);
    else keys.add(row.key);
    this.rows.set(`${row.table}\0${row.key}`, row);
  }

  compact(index: number, term: number): void {
    const { extent } = this;
    invariant(index <= extent.appliedIndex, 'only applied entries are compacted');
    if (index < extent.firstIndex) return;
    extent.firstIndex = index + 1;
    extent.compactedTerm = term;
    if (extent.lastIndex < index) this.skipTo(index);
    this.entries = this.entries.filter((entry) => entry.index > index);
    this.writeBehind();
  }

  /** Continues the log after a snapshot from another node. The indexes between, which may be billions, need no deletion. */
  private skipTo(index: number): void {
    for (; this.deletedTo <= this.lastStored; this.deletedTo++) this.uselessKeys.push(entryKey(this.deletedTo));
    this.extent.lastIndex = index;
    this.lastStored = index;
    this.deletedTo = index + 1;
    this.truncateFrom = -1;
  }

  writeInto(batch: WriteBatch): void {
    this.endTimer();
    const dones = this.dones;
    this.dones = this.runningDones;
    this.runningDones = dones;
    // Always sync. A sync covers only LevelDB's newest write-ahead log, so an unsynced commit at the end of the
    // previous one could be lost while later commits survive. A metadata log with such a gap is useless.
    batch.isSync = true;
    for (const key of this.uselessKeys) batch.delete(key);
    this.uselessKeys.length = 0;
    if (this.hardState !== null) batch.put(HARD_STATE_KEY, hardStateValue(this.hardState));
    this.hardState = null;
    this.writeEntries(batch);
    this.writeRows(batch);
    this.extent.rows = this.keysByTable.values().reduce((count, keys) => count + keys.size, 0);
    batch.put(EXTENT_KEY, extentValue(this.extent));
  }

  private writeEntries(batch: WriteBatch): void {
    if (this.truncateFrom >= 0) {
      for (let index = this.truncateFrom; index <= this.lastStored; index++) batch.delete(entryKey(index));
      this.lastStored = this.truncateFrom - 1;
      this.truncateFrom = -1;
    }
    for (const entry of this.entries) batch.put(entryKey(entry.index), entryValue(entry));
    this.lastStored = Math.max(this.lastStored, this.extent.lastIndex);
    this.entries = [];
    const end = Math.min(this.extent.firstIndex, this.deletedTo + COMPACTED_PER_COMMIT_MAX);
    for (; this.deletedTo < end; this.deletedTo++) batch.delete(entryKey(this.deletedTo));
  }

  private writeRows(batch: WriteBatch): void {
    for (const { table, key, value } of this.rows.values()) {
      if (value === null) batch.delete(rowKey(table, key));
      else batch.put(rowKey(table, key), rowValue(value));
    }
    this.rows = new Map();
  }

  onCommitted(): void {
    if (this.deletedTo < this.extent.firstIndex) this.writeBehind();
    const dones = this.runningDones;
    this.runningDones = [];
    for (const done of dones) done();
  }

  private endTimer(): void {
    if (this.timer !== null) clearTimeout(this.timer);
    this.timer = null;
  }

  async close(): Promise<void> {
    this.database.markDirty(this);
    await this.database.close();
  }
}
