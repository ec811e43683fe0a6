/**
 * Removes a stopped node from the cluster only if that loses no queue and no message. `forget_cluster_node` has no
 * such check.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { queueText } from '../../../proto/base/text/resource-text.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { Slices } from '../../base/slices.ts';
import type { ClusterOperations } from './cluster-operations.ts';

export interface NodeHoldings {
  /** The number of queues that have a copy on the node. The next field counts the queues that the node leads. */
  readonly copyCount: number;
  readonly leaderCount: number;
  /** Queues that could lose messages, because no running disc node is known to have all of their messages. */
  readonly dependent: readonly QueueDefinition[];
}

/** @param running names of the running nodes. @throws AdminRefusal no-node */
export async function holdingsOf(
  view: Pick<MetadataView, 'rows'>,
  name: string,
  running: readonly string[],
): Promise<NodeHoldings> {
  const nodes = [...view.rows('nodes')];
  const id = nodes.find((node) => node.name === name)?.nodeId;
  if (id === undefined) throw new AdminRefusal('no-node', `node '${name}' is not a member of the cluster`);
  const others = nodes.filter((node) => node.nodeId !== id && running.includes(node.name));
  const isSafe = ({ leader, replication }: QueueDefinition): boolean =>
    replication !== null &&
    replication.uncompared?.includes(id) !== true &&
    others.some(({ nodeId }) => nodeId === leader) &&
    others.some(({ nodeId, kind }) => kind === 'disc' && replication.inSync.includes(nodeId));
  const dependent: QueueDefinition[] = [];
  let copyCount = 0;
  let leaderCount = 0;
  for await (const batch of new Slices().batches([...view.rows('queues')])) {
    for (const queue of batch) {
      if (queue.leader === id) leaderCount++;
      else if (!queue.replication?.replicas.some(({ nodeId }) => nodeId === id)) continue;
      copyCount++;
      if (!isSafe(queue)) dependent.push(queue);
    }
  }
  return { copyCount, leaderCount, dependent };
}

/** @throws AdminRefusal no-node, node-running, in-use if messages could be lost, unavailable */
export async function removeWithoutLoss(
  view: Pick<MetadataView, 'rows'>,
  cluster: ClusterOperations,
  name: string,
): Promise<void> {
  const running = cluster.runningNodes();
  if (running.includes(name)) throw new AdminRefusal('node-running', `node '${name}' is running: stop it first`);
  const [first, ...others] = (await holdingsOf(view, name, running)).dependent;
  if (first === undefined) return void (await cluster.forget(name));
  const queues = `${queueText(first)}${others.length > 0 ? ` and ${others.length} more` : ''}`;
  const advice = 'Start the node, or accept the loss with warrenctl forget_cluster_node';
  throw new AdminRefusal('in-use', `removing node '${name}' could lose messages of ${queues}. ${advice}`);
}
