/** Rules that let honest applications share room (docs/internals/waits.md). */
import type { PlantedFault } from './fault.ts';

export const WAIT_FAULTS: readonly PlantedFault[] = [
  {
    name: 'shared room: a small due message does not wait for the writes of other queues',
    file: 'node/broker/queue/schedule/schedule.ts',
    from: 'writes.isOpen ?',
    to: 'this.context.store.unwrittenBytes <= this.context.limits.unwrittenBytesMax ?',
    by: { habit: 'steady-publishers' },
  },
  {
    name: 'shared room: the workers of one queue leave loans to other queues',
    file: 'node/broker/base/loan-rules.ts',
    from: 'QUEUE_SHARE = 1 / 2',
    to: 'QUEUE_SHARE = 1',
    by: { test: 'broker/queue/large-deliveries.test.ts' },
  },
  {
    name: 'shared room: a worker that has settled its latest delivery is idle',
    file: 'node/broker/queue/delivery/large-deliveries.ts',
    from: ' && latestPosition !== SETTLED',
    to: '',
    by: { habit: 'busy-workers' },
  },
  {
    name: 'shared room: a worker with automatic acknowledgements may be busy',
    file: 'node/broker/queue/delivery/large-deliveries.ts',
    from: 'deliveredCount > 0 || request.wasActive === true',
    to: 'false',
    by: { habit: 'busy-auto-ack' },
  },
  {
    name: 'shared room: the entries that every queue may have are not charged',
    file: 'node/broker/queue/queue-share.ts',
    from: 'heldBytes > this.ownBytes ? heldBytes - this.ownBytes : 0',
    to: 'this.ownBytes === Infinity ? 0 : heldBytes',
    by: { habit: 'held-prefetches' },
  },
  {
    name: 'shared room: a slow reader of direct replies is not closed',
    file: 'node/broker/front-end/reply-to.ts',
    from: 'STALLED_MS = 15_000',
    to: 'STALLED_MS = 1',
    by: { habit: 'slow-replies' },
  },
  {
    name: 'shared room: a queue that is only slow refuses nothing',
    file: 'node/broker/proxy/publish-gate.ts',
    from: "? 'stalled' : 'slow'",
    to: "? 'stalled' : 'stalled'",
    by: { habit: 'slow-syncs' },
  },
];
