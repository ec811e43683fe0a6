/**
 * Figures about the messages of a queue that only some readers need, and that are therefore not part of its status.
 * Their cost does not depend on the number of waiting messages. Cold path.
 */
import type { ReadyLane } from '../lanes/ready-lane.ts';
import { DUE_LANE } from '../lanes/ready-lanes.ts';
import type { QueueParts } from './queue-status.ts';

/**
 * Returns the age of the oldest ready, delayed, blocked or unsettled message. It is 0 for an empty queue, and null until
 * a recovered queue has read from disk. A message that was requeued at the tail counts when it is first in its lane.
 *
 * It visits every unsettled message, whose number the share of the queue limits. They are not in the order of their arrival,
 * and keeping such an order would add work to every delivery.
 */
export function oldestMessageMs({ contents, unsettled }: QueueParts, messageTimeMs: number): number | null {
  let oldestMs = Math.min(messageTimeMs, contents.delayed?.list(0, 1)[0]?.arrivedAtMs ?? messageTimeMs);
  for (const lane of contents.lanes.all()) {
    const { arrivals, requeued, passed } = lane;
    if (passed !== null && passed.count > 0) oldestMs = Math.min(oldestMs, passed.arrivedAtMs);
    const first = arrivals.peekHead() ?? (arrivals.gap.count > 0 ? arrivals.gap : null);
    if (first?.arrivedAtMs === null) return null;
    oldestMs = Math.min(oldestMs, first?.arrivedAtMs ?? oldestMs, requeued.peek()?.arrivedAtMs ?? oldestMs);
  }
  for (const { items } of unsettled.all()) {
    for (const { arrivedAtMs } of items.values()) if (arrivedAtMs < oldestMs) oldestMs = arrivedAtMs;
  }
  return Math.round(messageTimeMs - oldestMs);
}

export type TakenStatus = { readonly count: number; readonly oldestMs: number };

/** Describes the unsettled messages of basic.get and of cancelled consumers. Null if there are none. */
export function takenStatus({ unsettled }: QueueParts, nowMs: number): TakenStatus | null {
  let [count, sinceMs] = [0, nowMs];
  for (const { consumer, items, heldSinceMs } of unsettled.all()) {
    if (consumer !== null || items.size === 0) continue;
    count += items.size;
    sinceMs = Math.min(sinceMs, heldSinceMs);
  }
  return count === 0 ? null : { count, oldestMs: Math.round(nowMs - sinceMs) };
}

/** Counts the ready messages that are back at their former positions, or were scheduled. */
export function returnedCount({ contents }: QueueParts): number {
  return contents.lanes.all().reduce((sum, lane) => sum + returnedIn(lane), 0);
}

function returnedIn({ lane, count, requeued }: ReadyLane): number {
  return lane === DUE_LANE ? count : requeued.count;
}

/** Counts the other ready messages of each priority that has some, as RabbitMQ 4.3 does. */
export function countsByPriority({ contents: { lanes } }: QueueParts): Readonly<Record<string, number>> {
  const counts: Record<string, number> = {};
  for (const lane of lanes.all()) {
    const others = lane.count - returnedIn(lane);
    if (others > 0) counts[lanes.rankOf(lane.lane)] = others;
  }
  return counts;
}
