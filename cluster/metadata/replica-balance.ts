/**
 * Plans the moves of replicas for `rebalance`: first to spread each queue over the zones, then to give all nodes about
 * the same number of replicas. A plan is stored in the rosters of the queues, and `placement` carries it out. Pure.
 *
 * Each move spreads its queue better, or equally well and reduces the difference between two nodes. So the number of
 * moves is finite. A plan moves at most one replica of a queue; the next plan continues.
 */
import type { SetReplicas } from './commands.ts';
import type { NodeDefinition, QueueDefinition, ReplicaMove } from './definitions.ts';
import { isReplicated, type ReplicatedDefinition } from './election.ts';
import { membersOf } from './members.ts';
import { mayReceive, nextStep, nodeOf, type PlacementNode, type ReplicationWish } from './placement.ts';
import { crowdOf } from './zones.ts';

/** Returns the commands that store the planned moves. Only the given queues count as the load of a node. */
export function planMoves(
  queues: readonly QueueDefinition[],
  wishOf: (queue: QueueDefinition) => ReplicationWish | null,
  nodes: readonly PlacementNode[],
): SetReplicas[] {
  const movable = queues.filter(isReplicated).filter((queue) => isMovable(queue, wishOf(queue)));
  const loads = new Map<string, number>();
  const count = (nodeId: string, by: number): void => void loads.set(nodeId, (loads.get(nodeId) ?? 0) + by);
  for (const queue of movable) for (const nodeId of membersAfterMove(queue)) count(nodeId, 1);
  const targets = nodes.filter(mayReceive);
  const plan: SetReplicas[] = [];
  for (const queue of movable) {
    const { vhost, name, id, leader, replication } = queue;
    const { version, inSync, marked, minInSync, promoteOnFailure } = replication;
    const replicas = membersOf(queue);
    if (replication.move !== undefined || inSync.length < replicas.length || marked.length > 0) continue;
    // Among equal moves, that of a follower wins, because clients do not notice it.
    const move = bestMove([...replicas.filter((nodeId) => nodeId !== leader), leader], targets, nodes, loads);
    if (move === null || nextStep(queue, wishOf(queue), nodes) !== null) continue;
    count(move.from, -1);
    count(move.to, 1);
    plan.push({
      type: 'set-replicas',
      queue: { vhost, name, id },
      version,
      replicas,
      minInSync,
      promoteOnFailure,
      move,
    });
  }
  return plan;
}

/** Returns false for a single replica, and if a policy or an operator has chosen the nodes. */
function isMovable({ replication }: ReplicatedDefinition, wish: ReplicationWish | null): boolean {
  return wish?.mode === 'exactly' && replication.size === undefined && replication.replicas.length > 1;
}

function membersAfterMove(queue: ReplicatedDefinition): readonly string[] {
  const { move } = queue.replication;
  const members = membersOf(queue);
  return move === undefined ? members : [...members.filter((id) => id !== move.from && id !== move.to), move.to];
}

/**
 * Returns the most useful move of one of `members` to one of `targets`, or null if none is useful.
 * @param loads the number of replicas by node id. Without it, only zones count
 */
export function bestMove(
  members: readonly string[],
  targets: readonly NodeDefinition[],
  nodes: readonly NodeDefinition[],
  loads: ReadonlyMap<string, number> = new Map(),
): ReplicaMove | null {
  let best: ReplicaMove | null = null;
  let [bestSpread, bestGap] = [0, 1];
  for (const from of members) {
    const others = members.filter((nodeId) => nodeId !== from);
    const crowd = crowdOf(nodeOf(nodes, from)!, others, nodes);
    for (const target of targets) {
      if (members.includes(target.nodeId)) continue;
      const spread = crowd - crowdOf(target, others, nodes);
      const gap = (loads.get(from) ?? 0) - (loads.get(target.nodeId) ?? 0);
      if (spread < bestSpread || (spread === bestSpread && gap <= bestGap)) continue;
      best = { from, to: target.nodeId };
      [bestSpread, bestGap] = [spread, gap];
    }
  }
  return best;
}
