/**
 * Adds up the messages of a replica's log for each lane, and the persistent ones separately. This is the
 * result of `ReplicaLog.lanes`.
 */
import type { ReplicaLane } from './replica-store.ts';

const LANE_AT = 6;

/** Returns the lane of an encoded entry. */
export function laneOf(entry: Buffer): number {
  return entry[LANE_AT]!;
}

interface LaneSum {
  readonly lane: number;
  count: number;
  bodyBytes: number;
  persistentCount: number;
  persistentBytes: number;
}

export class LaneSums {
  private readonly sums: LaneSum[] = [];

  /** The lanes that have messages, the lowest first. */
  get lanes(): readonly ReplicaLane[] {
    return this.sums.sort((a, b) => a.lane - b.lane);
  }

  add(lane: number, isPersistent: boolean, count: number, bodyBytes: number): void {
    if (count === 0) return;
    let sum = this.sums.find((one) => one.lane === lane);
    if (sum === undefined) {
      sum = { lane, count: 0, bodyBytes: 0, persistentCount: 0, persistentBytes: 0 };
      this.sums.push(sum);
    }
    sum.count += count;
    sum.bodyBytes += bodyBytes;
    if (!isPersistent) return;
    sum.persistentCount += count;
    sum.persistentBytes += bodyBytes;
  }
}
