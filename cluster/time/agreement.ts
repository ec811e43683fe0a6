/**
 * Compares several clocks: finds the time on which a majority agrees, and the
 * clocks that differ from it. Pure.
 */

/** Clocks agree if they differ by at most this. */
export const AGREEMENT_MS = 1000;

/**
 * Returns the earliest time of a majority of clocks that agree, or null if no majority agrees.
 *
 * @param clocks the known clocks, in any order
 * @param count number of all clocks, including unknown ones
 */
export function agreedTime(clocks: readonly number[], count: number): number | null {
  const sorted = [...clocks].sort((a, b) => a - b);
  const majority = Math.floor(count / 2) + 1;
  for (let first = 0; first + majority <= sorted.length; first++) {
    if (sorted[first + majority - 1]! - sorted[first]! <= AGREEMENT_MS) return sorted[first]!;
  }
  return null;
}

/**
 * Returns the message time with which a cluster continues after all of its nodes were down: the time of the majority if its
 * clocks agree, otherwise the last saved time. It is never earlier than `reachedMs`.
 *
 * @param clocks the present message time according to the clock of each known voter
 * @param reachedMs the latest message time that a voter has saved; 0 if none has
 */
export function resumedTime(clocks: readonly number[], voterCount: number, reachedMs: number): number {
  const agreedMs = agreedTime(clocks, voterCount);
  if (agreedMs !== null) return Math.max(agreedMs, reachedMs);
  return reachedMs > 0 ? reachedMs : Math.min(...clocks);
}

export interface ClockDifference {
  readonly nodeId: string;
  /** Negative if the clock is behind. */
  readonly aheadMs: number;
}

/**
 * Returns the Unix time of the cluster: that of a majority of the known clocks, or else the clock that is closest to the
 * message time, which does not change when a clock is set.
 */
export function sharedTime(clocks: readonly number[], messageTimeMs: number): number {
  const distanceOf = (clockMs: number): number => Math.abs(clockMs - messageTimeMs);
  return agreedTime(clocks, clocks.length) ?? clocks.reduce((a, b) => (distanceOf(b) < distanceOf(a) ? b : a));
}

/** Returns the clocks that differ from the `sharedTime`. */
export function clockDifferences(clockByNode: ReadonlyMap<string, number>, messageTimeMs: number): ClockDifference[] {
  const sharedMs = sharedTime([...clockByNode.values()], messageTimeMs);
  const all = [...clockByNode].map(([nodeId, clockMs]) => ({ nodeId, aheadMs: Math.round(clockMs - sharedMs) }));
  return all.filter(({ aheadMs }) => Math.abs(aheadMs) > AGREEMENT_MS);
}
