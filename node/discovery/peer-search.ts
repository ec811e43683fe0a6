/**
 * What the searches in DNS and in the Kubernetes API have in common. A node with an empty disk repeats its search until
 * it belongs to a cluster, because nodes appear as they start.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Founders } from '../../cluster/membership/discovery.ts';
import type { PeerAddress } from '../../cluster/transport/peer/address.ts';

const EVERY_MS = 1000;
/**
 * A list that may be incomplete is trusted after this many equal answers in a row. Its source reports new nodes with a
 * delay, and the members of a cluster need up to 3 s to dial a node that has returned.
 */
export const STABLE_ANSWERS = 5;

export interface FoundPeers extends Founders {
  /** The nodes to dial, possibly with this one. Any of them may belong to a cluster already. */
  readonly peers: readonly PeerAddress[];
}

export interface PeerSearch {
  ask(): Promise<FoundPeers>;
}

/** Calls `onFound` once per second, until `signal` is aborted. */
export async function repeatSearch(
  search: PeerSearch,
  signal: AbortSignal,
  onFound: (found: FoundPeers) => void,
): Promise<void> {
  while (!signal.aborted) {
    const found = await search.ask();
    if (signal.aborted) return;
    onFound(found);
    await pause(EVERY_MS, undefined, { ref: false });
  }
}
