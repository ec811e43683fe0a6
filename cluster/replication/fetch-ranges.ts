/**
 * Chooses the ranges of a follower's next request for missing messages.
 *
 * Settles have positions too, so the messages of a queue with consumers form many short ranges. Each range costs the
 * leader a read. Ranges are therefore joined across short gaps in which the follower has no message.
 */
import type { PositionSet } from '../../proto/base/position-set.ts';
import type { ReplicaLog } from '../../storage/replicas/replica-store.ts';

/** Maximum number of ranges in one request. */
const RANGES_MAX = 64;
const GAP_POSITIONS_MAX = 64;

type Log = Pick<ReplicaLog, 'isLive'>;

/** Returns pairs of first and last position that cover the first `positionsMax` missing positions above `after`. */
export function fetchRanges(missing: PositionSet, log: Log, after: number, positionsMax: number): number[] {
  const ranges: number[] = [];
  let left = Math.max(1, positionsMax);
  for (let i = missing.indexOf(after + 1); i < missing.rangeCount && ranges.length < 2 * RANGES_MAX && left > 0; i++) {
    const first = Math.max(missing.first(i), after + 1);
    const last = Math.min(missing.last(i), first + left - 1);
    if (ranges.length > 0 && isShortAndEmpty(log, ranges.at(-1)! + 1, first - 1)) ranges[ranges.length - 1] = last;
    else ranges.push(first, last);
    left -= last - first + 1;
  }
  return ranges;
}

function isShortAndEmpty(log: Log, first: number, last: number): boolean {
  if (last - first >= GAP_POSITIONS_MAX) return false;
  for (let position = first; position <= last; position++) if (log.isLive(position)) return false;
  return true;
}
