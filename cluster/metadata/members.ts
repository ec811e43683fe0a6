/**
 * Finds the next command when an operator adds a member to a quorum queue or removes one.
 *
 * In: the queue's roster, the member, the nodes. Out: a change of the roster that also stores the new number
 * of members, so that the policy does not undo the change. If the member to remove is the leader, the
 * leadership is moved first. Null if nothing can be done now.
 *
 * Source: rabbitmq-queues add_member, delete_member.
 */
import { singleReplicaRoster } from './apply-replication.ts';
import type { MoveLeader, SetReplicas } from './commands.ts';
import type { QueueDefinition } from './definitions.ts';
import { isAlive, minInSyncOf, nodeOf, type PlacementNode, type ReplicationWish } from './placement.ts';

/** The wanted state: whether a node is a member of a queue. */
export interface MemberChange {
  readonly nodeId: string;
  readonly isMember: boolean;
}

export function membersOf({ replication, leader }: Pick<QueueDefinition, 'replication' | 'leader'>): readonly string[] {
  return replication === null ? [leader] : replication.replicas.map(({ nodeId }) => nodeId);
}

/** Returns the next command, or null. @param wish the queue's target replicas before this change */
export function memberStep(
  queue: QueueDefinition,
  { nodeId, isMember }: MemberChange,
  wish: ReplicationWish,
  nodes: readonly PlacementNode[],
): SetReplicas | MoveLeader | null {
  const members = membersOf(queue);
  if (members.includes(nodeId) === isMember) return null;
  const { vhost, name, id, epoch, leader } = queue;
  const { version, inSync, marked, promoteOnFailure, move } = queue.replication ?? singleReplicaRoster(leader);
  const ref = { vhost, name, id };
  if (!isMember && leader === nodeId) {
    const able = (member: string): boolean => !marked.includes(member) && isAlive(nodeOf(nodes, member));
    const to = inSync.find((member) => member !== nodeId && able(member));
    return to === undefined ? null : { type: 'move-leader', queue: ref, epoch, version, to };
  }
  const replicas = isMember ? [...members, nodeId] : members.filter((member) => member !== nodeId);
  if (replicas.length === 0) return null;
  // Change the wanted number by one, not the actual number, which may include a replica that is being added on another
  // node.
  const size = Math.max(1, Math.min(wish.count, members.length) + (isMember ? 1 : -1));
  const minInSync = minInSyncOf(wish, replicas, nodes);
  const step = { type: 'set-replicas', queue: ref, version, replicas, minInSync, promoteOnFailure, size } as const;
  return move === undefined ? step : { ...step, move: null }; // the operator's choice ends a planned move
}
