/**
 * Keeps the metadata log short: finds the entries that are not needed any more.
 *
 * Applied entries are also in the saved rows. So the log needs only the latest ones, those whose rows are not saved
 * yet, and those that another member lacks. The last kind is kept until it is about as large as a snapshot, which is then
 * the cheaper way to catch up. While all members are up to date, the log is short, and costs neither memory nor time at
 * a start.
 */
import type { RaftLog } from '../raft/raft-log.ts';

/** The entries that a compaction keeps. A compaction runs when the log exceeds twice either limit. */
interface Kept {
  readonly entries: number;
  readonly chars: number;
}

const LATEST: Kept = { entries: 1000, chars: 16 * 1024 * 1024 };
/** The length of a binding in a snapshot. */
const ROW_CHARS = 256;
/** The minimum while a member receives a snapshot. Otherwise, the member could need the next one when it has finished. */
const AFTER_SNAPSHOT_CHARS = 32 * 1024 * 1024;

export interface LogUsers {
  /** The entries above this index must stay. */
  readonly savedIndex: number;
  /** The applied index of each other member. Null: unknown. */
  readonly appliedIndexes: readonly (number | null)[];
  /** The index of the snapshot that this node offers. Null: none. */
  readonly snapshotIndex: number | null;
  /** The number of rows of the metadata. */
  readonly rowCount: number;
}

export function isShort(log: RaftLog): boolean {
  return isWithinTwice(log, LATEST);
}

/** Returns the last index to remove, or null if the log stays as it is. */
export function indexToCompact(log: RaftLog, users: LogUsers): number | null {
  const { savedIndex, appliedIndexes, snapshotIndex, rowCount } = users;
  const compactedIndex = log.firstIndex - 1;
  let unusedIndex = savedIndex;
  for (const applied of appliedIndexes) {
    const index = applied ?? compactedIndex;
    // A member that the log does not reach continues from a snapshot.
    unusedIndex = Math.min(unusedIndex, index >= compactedIndex ? index : (snapshotIndex ?? savedIndex));
  }
  const forOthers: Kept = {
    entries: snapshotIndex === null ? Math.max(LATEST.entries, rowCount) : Number.POSITIVE_INFINITY,
    chars: Math.max(snapshotIndex === null ? LATEST.chars : AFTER_SNAPSHOT_CHARS, rowCount * ROW_CHARS),
  };
  return lastToRemove(log, LATEST, unusedIndex) ?? lastToRemove(log, forOthers, savedIndex);
}

function isWithinTwice(log: RaftLog, kept: Kept): boolean {
  return log.entryCount <= 2 * kept.entries && log.heldChars <= 2 * kept.chars;
}

function lastToRemove(log: RaftLog, kept: Kept, indexMax: number): number | null {
  if (isWithinTwice(log, kept)) return null;
  let index = log.firstIndex - 1;
  let chars = log.heldChars;
  while (index < indexMax && (log.lastIndex - index > kept.entries || chars > kept.chars)) {
    chars -= log.charsOf(++index);
  }
  // A compaction moves all remaining entries. So skip it if only a few entries can be removed, which happens while
  // saving or another member lags behind.
  if (index - log.firstIndex + 1 < LATEST.entries && chars >= log.heldChars / 2) return null;
  return index;
}
