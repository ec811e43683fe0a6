/** Counts the leaders and replicas of each node, and how far the replicas are behind their leaders. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { Slices } from '../../base/slices.ts';
import type { ReplicaStatusSource } from '../peers/cluster-peers.ts';

const NAMED_QUEUES_MAX = 10;

export interface ReplicaCounts {
  leaders: number;
  /** Replicas of queues that the node does not lead. */
  followers: number;
  /** Followers that may lack confirmed messages. */
  outOfSync: number;
  /** The first few queues of those followers. */
  readonly outOfSyncQueues: Pick<QueueDefinition, 'vhost' | 'name'>[];
}

/** Returns the counts in the order of `nodeIds`. */
export async function countReplicas(
  queues: readonly QueueDefinition[],
  nodeIds: readonly string[],
): Promise<readonly ReplicaCounts[]> {
  const byNode = new Map<string, ReplicaCounts>(
    nodeIds.map((nodeId) => [nodeId, { leaders: 0, followers: 0, outOfSync: 0, outOfSyncQueues: [] }]),
  );
  for await (const batch of new Slices().batches(queues)) {
    for (const { vhost, name, leader, replication } of batch) {
      for (const { nodeId } of replication?.replicas ?? [{ nodeId: leader }]) {
        const counts = byNode.get(nodeId);
        if (counts === undefined) continue;
        if (nodeId === leader) counts.leaders++;
        else counts.followers++;
        if (replication === null || replication.inSync.includes(nodeId)) continue;
        if (++counts.outOfSync <= NAMED_QUEUES_MAX) counts.outOfSyncQueues.push({ vhost, name });
      }
    }
  }
  return [...byNode.values()];
}

/**
 * Returns how many committed log entries the replicas of each node lack, by node id. Only the queues that `leader`
 * leads are counted. The value is null if the position of one of the node's replicas is unknown.
 */
export async function entriesBehind(
  queues: readonly QueueDefinition[],
  leader: string,
  source: ReplicaStatusSource,
): Promise<Readonly<Record<string, number | null>>> {
  const byNode: Record<string, number | null> = {};
  for await (const batch of new Slices().batches(queues)) {
    for (const queue of batch) {
      const status = queue.leader === leader ? source.status(queue) : null;
      if (status === null || status.committed === null) continue;
      for (const { nodeId, isInSync, end } of status.replicas) {
        if (isInSync || byNode[nodeId] === null) continue;
        byNode[nodeId] = end === null ? null : (byNode[nodeId] ?? 0) + Math.max(0, status.committed - end);
      }
    }
  }
  return byNode;
}
