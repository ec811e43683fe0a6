/**
 * The interface between replication and its store: the log of one queue on this node, as leader or follower.
 *
 * All logs are in the same database as the message store, with the same order of writes (rule one-database). A call
 * only records a change, and the commit at the end of the turn contains all of them. So after a crash, the disk
 * reflects a prefix of the calls. Callbacks never run inside a call.
 *
 * In LevelDB, messages are in the packed records of message-keys (see replica-chain), and other data is in
 * separate rows (see replica-rows).
 *
 * Source: replication rules epoch-history, one-database, committed-removal, stored-position, sync-batch, open-sync,
 * transient-holes.
 */

import { PositionSet } from '../../proto/base/collections/position-set.ts';
import type { EpochStart, Operation, PublisherRow } from '../../proto/entry/operation.ts';
import type { QueuedMessage } from '../../proto/entry/queued-message.ts';
import type { ReturnPages, ReturnRow } from '../../proto/entry/return-row.ts';
import type { Tie } from '../database/tie.ts';
import type { Surplus } from '../messages/message-store.ts';

/** A message that one replica sends to another. */
export interface ReplicaEntry {
  readonly position: number;
  readonly isPersistent: boolean;
  /**
   * The message as in a publish, with `previousGap` 0 because each store sets that field itself. The entry contains the
   * body unless it is marked "in parts". Each part is then a separate publish, which the store treats as an independent
   * message.
   */
  readonly entry: Buffer;
}

/** A message of the log that was read from the store. */
export interface StoredEntry extends ReplicaEntry {
  /** The body, if it is "in parts" and was written while the queue had an ordinary log. Otherwise empty. */
  readonly tail: readonly Buffer[];
  /** Its last requeue up to the watermark, if it has one. */
  readonly returned?: ReturnRow | null;
}

/** The live messages of one lane that this replica has, without holes and wanted messages. */
export interface ReplicaLane {
  readonly lane: number;
  readonly count: number;
  /** Size of the bodies, including those "in parts". */
  readonly bodyBytes: number;
  /** Number of persistent messages in the lane. */
  readonly persistentCount: number;
  readonly persistentBytes: number;
}

/** A diff sync that is incomplete (rule open-sync). */
export interface SyncMark {
  /** The sync point P: the replica has taken over the leader's log up to this position. */
  readonly position: number;
  readonly wanted: PositionSet;
}

export interface RecoveredReplica {
  /** Position of the last operation. -1: the log is empty. */
  readonly last: number;
  readonly history: readonly EpochStart[];
  /** Settles were applied up to this position. */
  readonly watermark: number;
  /** All operations from watermark + 1 to last. Lost transient messages are `absent`. */
  readonly operations: readonly Operation[];
  /** The publishers at the watermark. */
  readonly publishers: readonly PublisherRow[];
  /**
   * Contains every lost transient message that was live, and the holes that were passed to `endSync`. May include
   * positions without a message (rule transient-holes).
   */
  readonly holes: PositionSet;
  readonly sync: SyncMark | null;
}

/** The state of an empty log. */
export const NOTHING_RECOVERED: RecoveredReplica = {
  last: -1,
  history: [],
  watermark: -1,
  operations: [],
  publishers: [],
  holes: new PositionSet(),
  sync: null,
};

/**
 * The changes of a diff sync, which are made in one batch (rule sync-batch). Truncate the log to the sync's `last`
 * first.
 */
export interface SyncStart {
  /** The sync point P. Afterwards, the log has at least this length. */
  readonly position: number;
  /** History of the whole log: the leader's up to P, unchanged above it. */
  readonly history: readonly EpochStart[];
  readonly publishers: readonly PublisherRow[];
  /** The live messages of the leader up to P. All others up to P are deleted. */
  readonly live: PositionSet;
  /** From `planSync` of this log. */
  readonly plan?: SyncPlan | null;
  /**
   * The messages of `live` that must be fetched. If this replica has one of these positions from another epoch, that
   * message is deleted.
   */
  readonly wanted: PositionSet;
  /** The leader's `ReplicaLog.counts` up to P, and its rests. */
  readonly counts: readonly number[];
}

export interface ReplicaLogListener {
  /** False if this is the only replica. Its writes must then stay in one commit with the rest of a transaction. */
  readonly isShared?: boolean;
  /**
   * Called when a commit begins. This is the only callback that may call the log, and the commit includes those calls.
   * Stores in memory do not call it.
   */
  onWriting(): void;
  /**
   * Called when every persistent operation up to `position` is synced to disk (rule stored-position) and was not
   * truncated since. -1: the log is empty. It is called once after the log was opened, and once for each commit, also
   * for transient operations. It is not called between `startSync` and the commit that contains `endSync`.
   */
  onStored(position: number): void;
  /**
   * The answer to `read`: the live messages (of the lane) from `first` to `last` that this replica has.
   * `last` may be lower than requested. All other messages in this range are gone, or are holes.
   */
  onRead(first: number, last: number, entries: readonly StoredEntry[]): void;
  /**
   * Called when a record is damaged or missing. Changes that need this record are not written until `dropDamaged`.
   * @returns false if the replica cannot be repaired. The store then fails
   */
  onDamaged(text: string): boolean;
  /** Replaces the answer to a `read` that has found damage. Later reads are answered. */
  onReadFailed(): void;
}

/** A request to delete the damaged records of a log (rule damage-repair). */
export interface DropRequest {
  /** Asked when all records were read. It must return false if the log was changed since the request. */
  isWanted(): boolean;
  /** @param lost the live messages that were in these records. They are holes, and a sync is open if there are any */
  onDropped(lost: PositionSet): void;
}

export interface ReplicaLog {
  /** Its reader replaces it by `NOTHING_RECOVERED`, so that the log does not keep it for as long as the node runs. */
  recovered: RecoveredReplica;
  /**
   * True while the log may contain large messages that were adopted from an ordinary log. Their bodies are stored
   * outside the log, so followers can't receive them. The leader refuses joins until these messages are gone.
   */
  readonly hasOwnParts: boolean;
  /**
   * Whether `lanes()` and `live(until, lane)` are exact. After an ordinary log was adopted, this can be false until the
   * survey has found the lane of each position.
   */
  readonly hasKnownLanes: boolean;
  /**
   * Returns whether the sizes of `lanes()` include settled messages at present, and begins to measure these. Absent: the
   * sizes are always exact.
   */
  watchSurplus?(): boolean;
  /** Calls `done` in a later turn, when these messages have left the sizes, or when damage prevents that. */
  whenCounted?(done: (surplus: readonly Surplus[]) => void): void;
  /**
   * Appends the next operation. The store keeps a reference to it until it is written.
   *
   * @param isAwaited false: it may be delayed until `write`, or until another commit includes it
   */
  append(operation: Operation, isAwaited?: boolean): void;
  /** Adds positions without operations, directly after an `append`. The next commit must have a watermark above them. */
  skip?(count: number): void;
  /** False while the next commit might leave the log out. This and `tieTo` are absent in stores in memory. */
  readonly canTie?: boolean;
  /** As in `TiedLog`. */
  tieTo?(others: Tie | null): Tie;
  /** Writes all delayed operations. */
  write(): void;
  /**
   * Sets the watermark. Calls of `settle` and `requeue` in the same turn are in the same commit. A
   * start does not return operations at or below the watermark.
   *
   * @param rows the publishers that have changed
   */
  commit(position: number, rows: readonly PublisherRow[]): void;
  /**
   * Settles the messages from `first` to `last`, and deletes them. Positions without a live message are
   * ignored (rule committed-removal).
   */
  settle(first: number, last: number): void;
  /** Records a rest, or the return of a message, which may also be wanted or a hole. A settled one is ignored. */
  requeue(row: ReturnRow): void;
  /** Deletes epochs that end below `first` (rule epoch-history). */
  trimHistory(first: number): void;
  /**
   * Removes everything above `last`, including messages. `last` must not be below the watermark, except for a
   * diff sync.
   */
  truncate(last: number): void;
  startSync(sync: SyncStart): void;
  /** Adds a message that was wanted or a hole. Afterwards the message is no longer wanted. */
  insert(entry: ReplicaEntry): void;
  /**
   * Calls `done` when the inserted messages are written and the store can take more, possibly before it returns. Not
   * called after `remove`.
   */
  whenWritten(done: () => void): void;
  /** Marks messages as not wanted, because they are settled or gone. */
  dropWanted(first: number, last: number): void;
  /**
   * Ends the diff sync. The messages in `holes` are missing here: each remains a hole until it is inserted,
   * settled or truncated.
   */
  endSync(holes: PositionSet): void;
  /**
   * Returns true for every live message, and false for every settled one. May return true for positions that
   * never had a message.
   */
  isLive(position: number): boolean;
  /**
   * Returns all live messages from `from` (0) to `until`, including holes and wanted messages. May include positions
   * without a message.
   *
   * @param lane limits the result to stored messages of this lane. Holes are then left out, because their lane is
   * unknown
   */
  live(until: number, lane?: number | null, from?: number): PositionSet;
  /**
   * Returns the last position of a part of the log that begins at `from`, and whose live messages form about
   * `rangeCount` ranges. The work of a settle depends on that number. Infinity if the rest has fewer.
   */
  sliceEnd?(from: number, rangeCount: number): number;
  /** Begins to prepare `startSync` in parts. Null if the log cannot do that at present. */
  planSync?(): SyncPlan | null;
  /**
   * Returns the lanes with live messages that are here, after all earlier calls. The size of the bodies may
   * include messages that were settled by position.
   */
  lanes(): readonly ReplicaLane[];
  /** Returns the rows of returned messages at or below `until`. @param from `REST_POSITION_MIN` for the rests */
  counts(until: number, from?: number): ReturnPages;
  /**
   * Reads messages. Reads are answered in order.
   * @param bytesMax approximate limit
   * @param lane null: all lanes
   */
  read(first: number, last: number, bytesMax: number, lane: number | null): void;
  /** Reads the whole log, and deletes its damaged records. Replaces an earlier request. Absent in stores in memory. */
  dropDamaged?(request: DropRequest): void;
  /**
   * Removes the replica. No call may follow. Its rows are deleted in slices. The queue may get a new replica
   * here immediately. The new replica is empty, and stores nothing before the old rows are deleted.
   */
  remove(): void;
}

export interface ReplicaStore {
  /**
   * Stores transient messages of an ordinary queue for the replica that is about to adopt its log. Positions must
   * increase, and those before a large message must be free for its parts. Call it again only after `done`.
   */
  carry(queueId: number, items: readonly QueuedMessage[], done: () => void): void;
  /**
   * Ends the ordinary log of the queue, which must not be used any more. After `done`, `open` finds its persistent
   * messages and the carried ones, all committed and in one epoch. Persistent messages are not copied, and `open` also
   * finds them after a crash before `done`.
   */
  adopt(queueId: number, done: () => void): void;
  /** Opens the existing log, or an empty one. Call it once for each replica. */
  open(queueId: number, listener: ReplicaLogListener): ReplicaLog;
  /** Removes the logs of all queues that are not in `queueIds`: this node has no replicas of them any more. */
  keepOnly(queueIds: ReadonlySet<number>): void;
}

/** Prepares the deletions of a diff sync, without changing the log. The planned positions must not change meanwhile. */
export interface SyncPlan {
  /** `live` and `wanted` are those of `SyncStart`, complete up to `until`, which must not fall from call to call. */
  advance(live: PositionSet, wanted: PositionSet, until: number): void;
  /** Only the log calls it, in `startSync`. */
  apply(): void;
}
