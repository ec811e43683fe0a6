/**
 * Stores the state of the raft group. Log entries go to the log of the store. Other values are rows of a
 * separate table, beside the metadata:
 *
 *     table 'raft':  vote -> {"term":3,"vote":"node id"}    members -> {"voters":[...],"learners":[...]}
 *                    promise -> the founding promise of a node without a cluster (`Discovery`)
 *                    starts -> the starts of this disk that may have registered (`disk-starts.ts`)
 *                    lost-writes -> present if the disk is known to lack writes that it had acknowledged
 *
 * The row of the vote and the hard state are in the same commit, so the vote on disk always belongs to the
 * term on disk.
 */

import type { RaftEntry, RaftLoaded, RaftRow, RaftSave, RaftStore } from '../../storage/raft/raft-store-api.ts';
import type { DiskStart } from '../metadata/disk-starts.ts';
import type { MetadataRow } from '../metadata/snapshot.ts';
import { unfinishedRows, withRows } from '../metadata/staged-rows.ts';
import type { ReceivedSnapshot } from '../raft/raft-group-api.ts';
import type { HardStateText, Membership } from '../raft/raft-log.ts';

const RAFT_TABLE = 'raft';
const VOTE_KEY = 'vote';
const MEMBERS_KEY = 'members';
const PROMISE_KEY = 'promise';
const STARTS_KEY = 'starts';
const LOST_WRITES_KEY = 'lost-writes';
const NOBODY: Membership = { voters: [], learners: [] };

export interface LoadedRaft {
  readonly hardState: HardStateText;
  readonly membership: Membership;
  readonly entries: readonly RaftEntry[];
  readonly compacted: { readonly index: number; readonly term: number };
  readonly appliedIndex: number;
  readonly rows: RaftLoaded['rows'];
  /** As saved by `savePromise`. '' for none. */
  readonly promise: string;
  /** As saved by `saveStarts`. Empty if an earlier release wrote the store. */
  readonly starts: readonly DiskStart[];
  /** As saved by `saveLostWrites`. */
  readonly hasLostWrites: boolean;
  /** True if no log was ever written. */
  readonly isNew: boolean;
}

export class RaftStoreRows {
  private readonly store: RaftStore;
  private savedVote = '';
  private savedStarts = '';
  private lastIndex = 0;
  private appliedIndex = 0;

  constructor(store: RaftStore) {
    this.store = store;
  }

  /**
   * Returns the stored state, in which staged rows are moved or dropped. Call it once, before anything else.
   * @throws Error if the stored values can't be the state of a node
   */
  load(): LoadedRaft {
    const { hardState, entries, firstIndex, compactedTerm, appliedIndex, rows } = this.store.load();
    const raftRows = rows.get(RAFT_TABLE);
    this.savedVote = raftRows?.get(VOTE_KEY) ?? '';
    this.savedStarts = raftRows?.get(STARTS_KEY) ?? '';
    this.lastIndex = firstIndex - 1 + entries.length;
    this.appliedIndex = appliedIndex;
    if (appliedIndex > this.lastIndex || appliedIndex < firstIndex - 1) {
      const log = `the log holds entries ${firstIndex} to ${this.lastIndex}`;
      throw new Error(`the metadata is applied up to index ${appliedIndex}, but ${log}: entries are missing`);
    }
    const unfinished = unfinishedRows(rows);
    if (unfinished.length > 0) this.saveRows(unfinished, appliedIndex);
    const term = hardState?.term ?? 0;
    // Applied entries are committed, even if the saved commit index is lower.
    const commit = Math.max(hardState?.commit ?? 0, appliedIndex);
    return {
      hardState: { term, vote: voteIn(this.savedVote, term), commit },
      membership: membershipIn(raftRows?.get(MEMBERS_KEY)),
      entries,
      compacted: { index: firstIndex - 1, term: compactedTerm },
      appliedIndex,
      rows: withRows(rows, unfinished),
      promise: raftRows?.get(PROMISE_KEY) ?? '',
      // written by this class
      starts: this.savedStarts === '' ? [] : (JSON.parse(this.savedStarts) as readonly DiskStart[]),
      hasLostWrites: raftRows?.has(LOST_WRITES_KEY) === true,
      isNew: hardState === null && this.lastIndex === 0,
    };
  }

  save(hardState: HardStateText | null, entries: readonly RaftEntry[], sync: boolean, done: (() => void) | null): void {
    const save: { -readonly [K in keyof RaftSave]: RaftSave[K] } = {};
    if (hardState !== null) save.hardState = this.hardStateToSave(hardState);
    const first = entries[0];
    if (first !== undefined) {
      save.entries = entries;
      if (first.index <= this.lastIndex) save.truncateFrom = first.index;
      this.lastIndex = first.index + entries.length - 1;
    }
    this.store.save(save, sync, done);
  }

  /** Replaces log and members by those of a snapshot, and saves `rows` under its index, in one synced commit. */
  replace(
    snapshot: ReceivedSnapshot,
    rows: readonly MetadataRow[],
    hardState: HardStateText | null,
    done: () => void,
  ): void {
    this.saveRows([...rows, memberRow(snapshot.membership)], snapshot.index);
    this.store.compact(snapshot.index, snapshot.term);
    const save: { -readonly [K in keyof RaftSave]: RaftSave[K] } = { truncateFrom: snapshot.index + 1 };
    if (hardState !== null) save.hardState = this.hardStateToSave(hardState);
    this.lastIndex = snapshot.index;
    this.store.save(save, true, done);
  }

  /** Saves the rows that the command at `index` has changed. */
  saveRows(rows: readonly MetadataRow[], index: number): void {
    this.appliedIndex = index;
    this.store.saveRows(rows, index);
  }

  /** Calls `done` when everything that was saved is on disk. */
  sync(done: () => void): void {
    this.store.save({}, true, done);
  }

  /**
   * Saves the members and syncs. Without a sync, a power failure could undo the change. The node would then depend on
   * the former members, which may no longer exist.
   */
  saveMembership(membership: Membership, index: number): void {
    this.saveRows([memberRow(membership)], index);
    this.store.save({}, true, null);
  }

  /** Saves the founding promise of a node without a cluster. Calls `done` when it is synced. */
  savePromise(text: string, done: () => void): void {
    this.saveRows([{ table: RAFT_TABLE, key: PROMISE_KEY, value: text }], this.appliedIndex);
    this.sync(done);
  }

  /** Calls `done` when the starts are synced. */
  saveStarts(starts: readonly DiskStart[], done: () => void): void {
    this.savedStarts = JSON.stringify(starts);
    this.saveRows([{ table: RAFT_TABLE, key: STARTS_KEY, value: this.savedStarts }], this.appliedIndex);
    this.sync(done);
  }

  /** Marks the disk, so that it never votes in its cluster again. Calls `done` when the mark is synced. */
  saveLostWrites(done: () => void): void {
    this.saveRows([{ table: RAFT_TABLE, key: LOST_WRITES_KEY, value: 'true' }], this.appliedIndex);
    this.sync(done);
  }

  /** Removes the mark with the next commit. */
  clearLostWrites(): void {
    this.saveRows([{ table: RAFT_TABLE, key: LOST_WRITES_KEY, value: null }], this.appliedIndex);
  }

  compact(index: number, term: number): void {
    this.store.compact(index, term);
  }

  private hardStateToSave(hardState: HardStateText): { term: number; vote: number; commit: number } {
    const { term, vote, commit } = hardState;
    const text = JSON.stringify({ term, vote });
    if (text !== this.savedVote) {
      this.savedVote = text;
      this.store.saveRows([{ table: RAFT_TABLE, key: VOTE_KEY, value: text }], this.appliedIndex);
    }
    return { term, vote: 0, commit };
  }
}

function memberRow(membership: Membership): RaftRow {
  return { table: RAFT_TABLE, key: MEMBERS_KEY, value: JSON.stringify(membership) };
}

function voteIn(text: string, term: number): string {
  if (text === '') return '';
  const row = JSON.parse(text) as { readonly term: number; readonly vote: string }; // written by this class
  if (row.term !== term) throw new Error(`the metadata log has a vote of term ${row.term}, expected term ${term}`);
  return row.vote;
}

function membershipIn(text: string | undefined): Membership {
  return text === undefined ? NOBODY : (JSON.parse(text) as Membership); // written by this class
}
