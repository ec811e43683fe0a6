/** The name of a node in texts for operators. */
import type { NodeDefinition } from './definitions.ts';
import type { Tables } from './features.ts';

/** Returns the id if the node is not a member. */
export function nodeNameOf(members: Tables | readonly NodeDefinition[], nodeId: string): string {
  const node = 'get' in members ? members.get('nodes', nodeId) : members.find((member) => member.nodeId === nodeId);
  return node?.name ?? nodeId;
}
