/**
 * What a node knows while it has no links to a majority of the disc nodes. The metadata cannot change then, so it does
 * not show which nodes have ended. Only a closed port does.
 */

export interface Minority {
  /** Names the unreachable nodes. */
  readonly reason: string;
  /** The members without a link that are known to have ended. */
  readonly endedIds: readonly string[];
  /** True if the other nodes may be working as a majority, so that clients should go there. */
  readonly isCutOff: boolean;
  /** True in the first seconds, unless the missing nodes have ended. Nothing is refused yet. */
  readonly mayBeRelinking: boolean;
}

/**
 * Half of the voters are not cut off, because the other half has no majority either. A node that has ended counts towards
 * the other side as long as any node there is only silent: it may have been started again.
 */
export function isCutOff(voterCount: number, unreachableIds: readonly string[], endedIds: readonly string[]): boolean {
  return unreachableIds.length * 2 > voterCount && unreachableIds.some((nodeId) => !endedIds.includes(nodeId));
}
