/**
 * The interface of the journal, which stores the QoS 2 exchanges of a session across connections. It is a small
 * table of numbers with one writer. `QueueJournal` implements it. A session that ends with its connection has none.
 *
 * Changes take effect in the order of the calls, and callbacks run in that order. If the journal fails or is closed,
 * the remaining callbacks never run. "Rule QN" in this folder refers to docs/decisions/0034-exactly-once.md.
 */

/** Incoming exchanges use their packet id as the key. Outgoing ones use keys from here on. */
export const OUTGOING_KEY_MIN = 65_536;

export interface JournalRow {
  readonly key: number;
  readonly values: readonly number[];
  /** Greater than the stamp of every earlier `put` in this journal, also of earlier connections. */
  readonly stamp: number;
}

export interface Journal {
  /** Unique in the lifetime of the cluster. Known as soon as the journal has a row. */
  readonly id: number;
  /** Adds or replaces a row. `done` runs when it is durable, never inside this call. */
  put(key: number, values: readonly number[], done: (stamp: number) => void): void;
  /** Removes a row. `done` runs when that is durable, never inside this call. */
  delete(key: number, done: () => void): void;
  /** Removes a row without a write of its own. The row may reappear after a crash. */
  forget(key: number): void;
  /** Runs `done` when all earlier changes are durable, possibly inside this call. */
  whenWritten(done: () => void): void;
}
