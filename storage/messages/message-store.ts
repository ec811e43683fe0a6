/**
 * The interface between the broker and a store of messages.
 *
 * There is one store per node and one log per queue. Calls only record changes; the store writes them at
 * the end of the turn, or when the current commit has ended. Calls on the data plane are synchronous and
 * return no promises. Callbacks never run inside the call that caused them.
 *
 * A large body takes several commits, so a settle can overtake an earlier append. A caller that needs both together
 * passes the copy to `settle`, or uses `storeTogether`.
 *
 * A failed sync is fatal: the owner of the store stops the node. A full disk is not; see
 * `MessageStoreEvents`.
 */
import type { QueuedMessage } from '../../proto/entry/queued-message.ts';
import type { ReturnPages, ReturnRow } from '../../proto/entry/return-row.ts';
import type { PieceSharing } from '../database/key-value.ts';
import type { Tie } from '../database/tie.ts';

export interface MessageStoreEvents {
  /** Called after a disk or database fault. Nothing may be confirmed any more, and the node stops. */
  onFatal(error: Error): void;
  /**
   * Called when the disk is full. No unsynced write has been confirmed. Writes wait until `onSpaceBack`; reads
   * continue.
   */
  onNoSpace(error: Error): void;
  onSpaceBack(): void;
}

/** Callbacks from a log to its queue. They come from the event loop, never from inside a call to the log. */
export interface QueueLogListener {
  /** True while the queue keeps publishes that it has not passed to the log. The log cannot be tied then. */
  readonly hasWaitingPublishes?: boolean;
  /**
   * Called when every persistent operation at or below `position` is on disk and synced (rule stored-position). The
   * position never decreases. There is one call per commit that concerned this queue.
   */
  onStored(position: number): void;
  /**
   * Answer to `QueueLog.read`: live messages of the lane in order of position, with content, `storeState`
   * stored, and the values of their last `requeue`. `isEnd` is true if no live message follows on disk below the
   * requested end.
   */
  onRead(lane: number, items: QueuedMessage[], isEnd: boolean): void;
  /** Returns the position below which messages of the lane may have been delivered. Called at a normal stop. */
  handedOutBelow(lane: number): number;
  /** Answer to `QueueLog.page`: these messages are on disk, and their content may be removed from memory. */
  onPaged(items: readonly QueuedMessage[]): void;
}

export interface RecoveredLane {
  readonly lane: number;
  /** Live messages on disk, and the total size of their bodies. Exact, unless the queue has a surplus. */
  readonly count: number;
  readonly bodyBytes: number;
  /** The same for the persistent ones among them. Absent if the log recovers no others. */
  readonly persistentCount?: number;
  readonly persistentBytes?: number;
  /**
   * The answer of `QueueLogListener.handedOutBelow` at the last stop, if that was a normal one. Otherwise it is above
   * every position, because the deliveries are unknown.
   */
  readonly handedOutBelow: number;
  /** No message at or above this position has a due time. Absent if no message of the queue has one. */
  readonly delayedBelow?: number;
  /** The same for the messages that are stored as dead. */
  readonly deadBelow?: number;
  /** The scheduled messages of the queue that were about to be due. */
  readonly dueSoon?: readonly number[];
}

export interface RecoveredQueue {
  /** Next free position, higher than any position that this queue ever used, as far as the disk shows. */
  readonly nextPosition: number;
  /** Highest epoch in the log, or 0 if it is empty. */
  readonly lastEpoch: number;
  readonly lanes: readonly RecoveredLane[];
  /** Present if the sizes of the lanes still include settled messages. It reads their records, and then calls `done`. */
  readonly countSurplus?: ((done: (surplus: readonly Surplus[]) => void) => void) | undefined;
}

/** The size of the settled messages that a `RecoveredLane` has included. */
export interface Surplus {
  readonly lane: number;
  readonly isPersistent: boolean;
  readonly surplusBytes: number;
}

/**
 * Assigns positions to messages. Only replicated logs do this themselves, because their other operations need
 * positions, too.
 */
export interface LogPositions {
  /** Higher than every assigned position. */
  readonly next: number;
  /** Returns the position of the next message. */
  placeOf(bodyBytes: number): number;
  /** True while entries of the log are committed quickly, as far as this node can know. */
  readonly isFlowing: boolean;
  /**
   * Returns whether a message may be delivered before `onStored` has reached it, because it will be committed
   * in a moment.
   */
  mayHandOut(bodyBytes: number, isPersistent: boolean): boolean;
  /**
   * Takes a ready, transient message instead of `append`, if its confirm needs no commit. The log writes it later,
   * unless it is settled by then.
   */
  deferTransient(item: QueuedMessage): boolean;
  /** Writes these messages, because the queue needs their commit. */
  appendDeferredTransient(): void;
  /** Puts the settles so far before the next message, if no unwritten one has the next position (rule derived-keys). */
  appendEarlierSettles(): void;
}

/** What `storeTogether` needs from a log. A log without these members cannot be tied. */
export interface TiedLog {
  /** The size of the large bodies that `tieTo` would put into a single commit. Infinity if it must not be called. */
  readonly tiedBytes?: number;
  /**
   * Writes everything that the log has received so far in the same commit as the changes of the other logs.
   * @param others the result of the call for the previous log; null for the first one
   */
  tieTo?(others: Tie | null): Tie;
}

export interface QueueLog extends TiedLog {
  readonly recovered: RecoveredQueue;

  /**
   * Adds a persistent message to the next commit. The log reads `item` when that commit begins, so a message that is
   * settled earlier is never written. Positions must increase from call to call.
   */
  append(item: QueuedMessage): void;

  /**
   * Returns whether the log has written this sequence, or a later one, of an idempotent publisher. Settled messages
   * count too. Only logs that outlive their queue object need this call.
   */
  hasPublish?(publisherId: number, sequence: number): boolean;

  /**
   * Writes a transient message to free memory. It is not synced, and the next start deletes it. Answered by
   * `onPaged`.
   */
  page(item: QueuedMessage): void;

  /** Returns false if no paged message of the lane is on disk. */
  hasPaged?(lane: number): boolean;

  /**
   * Removes a message that was consumed, expired, dropped or moved. For a persistent message, this is durable
   * after the next commit. A pending message is never written if its `storeState` is `settled` after this call.
   *
   * @param copy the message that was just appended in its place. The settle is then not durable before the copy
   */
  settle(item: QueuedMessage, copy?: QueuedMessage): void;

  /**
   * Records the counts, `dueAtMs` and `death` of a message that returns to its position. It is batched like
   * a settle, and accepts any live message.
   */
  requeue(item: QueuedMessage): void;

  /** Stores or deletes rests of groups (see return-row). No later settle or requeue is durable before that. */
  rest(row: ReturnRow): void;
  /** Returns the rests, possibly without the changes that are not committed. */
  rests(): ReturnPages;

  /**
   * Settles all stored messages of a lane with first <= position <= last that are only on disk. The caller
   * must settle messages that are also in memory one by one.
   *
   * @param count exact number of these messages
   * @param bodyBytes exact total size of their bodies
   */
  settleRange(lane: number, first: number, last: number, count: number, bodyBytes: number): void;

  /**
   * Reads live messages of `lane` from position `from` (inclusive) to `until` (exclusive), at most `maxCount`
   * and about `maxBytes`. Only one read at a time per lane. The answer includes the live messages that were
   * reported as stored (onStored, onPaged) before the call. It omits messages that were settled before the call.
   */
  read(lane: number, from: number, until: number, maxCount: number, maxBytes: number): void;

  /**
   * Calls `done` with `token` in the stores stage when everything that this log received so far is on disk.
   * If nothing is pending, `done` is called without waiting for a commit, but never inside this call. Used for
   * tx.commit and normal stops.
   * @param allowsDelay true if the commit may be delayed as usual
   */
  barrier(done: LogBarrier, token: number, allowsDelay?: boolean): void;

  /** Deletes the queue's records in slices. No other call may follow. */
  remove(): void;
}

export interface LogBarrier {
  onBarrier(token: number): void;
}

export interface MessageStore {
  /** Opens a queue's log. Synchronous, because the required data was read when the database was opened. */
  open(queueId: number, epoch: number, listener: QueueLogListener): QueueLog;
  /**
   * Deletes the records of queues that are not in `known`, in slices. Such records remain if a crash interrupts a
   * delete.
   */
  removeUnknown(known: ReadonlySet<number>): void;
  /** Writes pending data without delay, because a client may be waiting for it. */
  hurry(): void;
  /** Bytes passed to the store that are not on disk yet. Publishers are slowed down when this grows. */
  readonly unwrittenBytes: number;
  /** True if stored messages still take memory. */
  readonly isInMemory?: boolean | undefined;
  /** Returns about how much space the messages of a queue take, with either kind of log. Absent in memory, like `reclaimer`. */
  bytesOf?(queueId: number): number;
  /** Returns about how much space a persistent body takes in this many queues. */
  bytesOfCopies?(bodyBytes: number, count: number): number;
  readonly pieces?: PieceSharing | undefined;
  readonly reclaimer?: { setAlarm(isRaised: boolean): void };
  /** Commits pending data and closes the store. No other call may follow. */
  close(): Promise<void>;
}
