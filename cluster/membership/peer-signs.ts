/** What `Liveness` remembers about other nodes and heartbeats. All times are those of this node's monotonic clock. */
import type { HeartbeatFrame } from '../../proto/peer/member-frames.ts';
import type { Membership } from '../raft/raft-log.ts';
import type { NodeSigns } from './node-states.ts';

export interface Peer extends NodeSigns {
  appliedIndex: number;
  aliveNumber: number;
  aliveAtMs: number;
  answeredNumber: number;
  roundTripMs: number;
  /** The heartbeat that the controller repeats when it is confirmed, and a newer `alive` than `heardNumber` is here. */
  repeat: Pick<HeartbeatFrame, 'number' | 'heardNumber' | 'firstSent'> | null;
}

export interface Beat {
  readonly term: number;
  readonly number: number;
  /**
   * The start of the lease that this heartbeat grants. On a member, it is the time of the acknowledged `alive`. On the
   * controller, it is the time of the heartbeat.
   */
  readonly sinceMs: number;
  readonly index: number;
}

export interface ReceivedBeat extends Pick<Beat, 'term' | 'number'> {
  readonly nodeId: string;
  readonly link: number;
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
    roundTripMs: 0,
    repeat: null,
    isProposing: false,
    endedIncarnation: 0,
  };
}

export function setIncarnation(peer: Peer, incarnation: number): void {
  if (incarnation === peer.incarnation) return;
  peer.incarnation = incarnation;
  peer.appliedIndex = 0;
  peer.aliveNumber = 0;
  peer.repeat = null;
}

export function appliedBy(peers: ReadonlyMap<string, Peer>): HeartbeatFrame['applied'] {
  const applied: { nodeId: string; incarnation: number; appliedIndex: number }[] = [];
  for (const [nodeId, { incarnation, appliedIndex }] of peers) {
    if (appliedIndex > 0) applied.push({ nodeId, incarnation, appliedIndex });
  }
  return applied;
}

/** Returns whether the controller and any other member include a majority of the voters. */
export function isAnyPairMajority({ voters, learners }: Membership): boolean {
  return voters.length <= (learners.length === 0 ? 3 : 1);
}
