/** A session for tests that replace the writers of a link. */
import type { QueueLane, QueueSession } from '../../../node/broker/calls/queue-session.ts';

/** Returns a session whose only lane is open. @param writers the methods that the test needs */
export function oneLane(writers: Partial<Record<'requests' | 'answers' | 'outcomes', object>>): QueueSession {
  const lane = { ...writers, isOpen: true } as QueueLane;
  return { laneOf: () => lane };
}
