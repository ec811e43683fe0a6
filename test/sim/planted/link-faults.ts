/** Rules of the links between nodes: `cluster/transport`. */
import type { PlantedFault } from './fault.ts';

export const LINK_FAULTS: readonly PlantedFault[] = [
  {
    name: 'an id is sent only for equal bytes, not for an equal hash',
    file: 'cluster/transport/peer/piece-cache.ts',
    from: 'known !== undefined && isEqual(known.memory.subarray(-known.length), bytes)',
    to: 'known !== undefined',
    by: { test: 'cluster/transport/pieces.test.ts' },
  },
  {
    name: 'a link holds an evicted piece until the other end has forgotten it',
    file: 'cluster/transport/peer/link-pieces.ts',
    from: 'this.queue(frameOf(FrameKind.forget, id, ID_END));',
    to: 'this.held.delete(id);',
    by: { test: 'sim/fanouts.test.ts' },
  },
  {
    name: 'a relayed link ends when the relay has lost its link with the other node (rule repeat-in-order)',
    file: 'cluster/transport/relay/relayed-links.ts',
    from: 'this.end(route, gone === nodeId);',
    to: '',
    by: { test: 'cluster/transport/relayed-links.test.ts' },
  },
  {
    name: 'a link is used only after full packets have arrived in both directions',
    file: 'cluster/transport/peer/adoption.ts',
    from: ' || !link.isProved',
    to: '',
    by: { test: 'cluster/transport/peer-lossy.test.ts' },
  },
  {
    name: 'a closed port shortens a failover only if all linked members have found it closed',
    file: 'cluster/membership/node-states.ts',
    from: 'if (!this.mayBeHeard(nodeId))',
    to: 'if (true)',
    by: { test: 'sim/failover.test.ts' },
  },
  {
    name: 'a closed link or port is no evidence that a process has ended',
    file: 'cluster/membership/node-states.ts',
    from: "return signs.endSign === 'farewell'",
    to: 'return signs.refusedAtMs >= 0',
    by: { test: 'sim/liveness.test.ts' },
  },
  {
    name: 'a queue leaves the large path only after its calls (decision 0038)',
    file: 'node/broker/calls/link-carrier.ts',
    from: 'leavesAt <= large.takenCount',
    to: 'true',
    by: { lives: 'brokers' },
  },
  {
    name: 'replication frames wait behind a large frame of their queue (decision 0038)',
    file: 'cluster/replicas/sending/replica-outbox.ts',
    from: 'this.waiting.get(queueId);',
    to: 'frame.length < LARGE_BYTES ? undefined : this.waiting.get(queueId);',
    by: { lives: 'brokers' },
  },
];
