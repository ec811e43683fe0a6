/** What `Liveness` remembers about another node. All times are those of this node's monotonic clock. */
import type { NodeSigns } from './node-states.ts';

export interface Peer extends NodeSigns {
  appliedIndex: number;
  aliveNumber: number;
  aliveAtMs: number;
  answeredNumber: number;
  /** Whether the controller answers its next `alive` by repeating the last heartbeat. */
  isRepeatDue: boolean;
}

export function unknownPeer(): Peer {
  return {
    heardAtMs: Number.NEGATIVE_INFINITY,
    reportedAtMs: Number.NEGATIVE_INFINITY,
    linkedAtMs: Number.NEGATIVE_INFINITY,
    refusedAtMs: -1,
    isPortClosed: false,
    heardNodes: null,
    incarnation: 0,
    appliedIndex: 0,
    aliveNumber: 0,
    aliveAtMs: 0,
    answeredNumber: 0,
    isRepeatDue: false,
    isProposing: false,
    endedIncarnation: 0,
  };
}

export function setIncarnation(peer: Peer, incarnation: number): void {
  if (incarnation === peer.incarnation) return;
  peer.incarnation = incarnation;
  peer.appliedIndex = 0;
  peer.aliveNumber = 0;
}
