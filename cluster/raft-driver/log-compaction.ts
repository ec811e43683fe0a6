/**
 * Keeps the metadata log short: finds the entries that are not needed any more.
 *
 * Applied entries are also in the saved rows. So the log needs only the latest ones, for followers that lag a little,
 * and those whose rows are not saved yet.
 */
import type { RaftLog } from '../raft/raft-log.ts';

/**
 * Number and size of the entries that a compaction keeps. A compaction runs when the log exceeds twice either limit.
 */
const ENTRIES_KEPT = 1000;
const CHARS_KEPT = 16 * 1024 * 1024;

/** Returns the last index to remove, or null if the log stays as it is. @param savedIndex entries above it must stay */
export function indexToCompact(log: RaftLog, savedIndex: number): number | null {
  if (log.entryCount <= 2 * ENTRIES_KEPT && log.heldChars <= 2 * CHARS_KEPT) return null;
  let index = log.firstIndex - 1;
  let chars = log.heldChars;
  while (index < savedIndex && (log.lastIndex - index > ENTRIES_KEPT || chars > CHARS_KEPT)) {
    chars -= log.charsOf(++index);
  }
  // A compaction moves all remaining entries. So skip it if only a few entries can be removed, which happens while
  // saving lags behind.
  if (index - log.firstIndex + 1 < ENTRIES_KEPT && chars >= log.heldChars / 2) return null;
  return index;
}
