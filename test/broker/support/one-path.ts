/** Parts for tests that replace the writers of a link. */
import type { Carrier, QueuePath } from '../../../node/broker/calls/carrier.ts';
import type { StalledQueues } from '../../../node/broker/proxy/stalled-queues.ts';

/** Never finds a queue stalled. */
export const UNWATCHED = { watch() {} } as unknown as StalledQueues;

/** Returns a carrier whose only path is open. @param writers the methods that the test needs */
export function onePath(writers: Partial<Record<'requests' | 'answers' | 'outcomes', object>>): Carrier {
  const path = { ...writers, isOpen: true } as QueuePath;
  return { pathOf: () => path };
}
