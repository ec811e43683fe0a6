/**
 * Decides which membership changes are allowed. A change is checked before it is proposed, and again before it is
 * applied, because the raft port (port.ts) empties its configuration if it gets an invalid change.
 *
 * Members change one at a time. A new one starts as a learner, and is promoted when it has caught up. A
 * voter can become a learner again. A change begins only after the previous one was applied.
 *
 * Source: etcd raft, confchange; behaviour of the port.
 */
import type { Membership } from './raft-log.ts';

export type MembershipChange =
  | { readonly type: 'add-learner'; readonly nodeId: string }
  | { readonly type: 'add-voter'; readonly nodeId: string }
  | { readonly type: 'remove'; readonly nodeId: string };

/** Returns the members after `change`, or the reason why it is not allowed. */
export function changedMembership(membership: Membership, change: MembershipChange): Membership | string {
  const { nodeId } = change;
  const { voters, learners } = membership;
  if (nodeId === '') return 'a member needs an id';
  switch (change.type) {
    case 'add-learner':
      if (voters.length === 1 && voters[0] === nodeId) return `${nodeId} is the last voter`;
      if (learners.includes(nodeId)) return `${nodeId} is a learner already`;
      return { voters: without(voters, nodeId), learners: [...learners, nodeId] };
    case 'add-voter':
      if (voters.includes(nodeId)) return `${nodeId} votes already`;
      // Only the founder votes without having been a learner, because there is nobody to copy the log from.
      if (!learners.includes(nodeId) && voters.length > 0) return `${nodeId} must be a learner before it votes`;
      return { voters: [...voters, nodeId], learners: without(learners, nodeId) };
    case 'remove':
      if (learners.includes(nodeId)) return { voters, learners: without(learners, nodeId) };
      if (!voters.includes(nodeId)) return `${nodeId} is not a member`;
      if (voters.length === 1) return `${nodeId} is the last voter`;
      return { voters: without(voters, nodeId), learners };
  }
}

function without(ids: readonly string[], id: string): readonly string[] {
  return ids.filter((other) => other !== id);
}
