/** The dependencies that the owner of a `MetadataDriver` provides, and the events that it receives. */
import type { TurnQueue } from '../../proto/base/turn-queue.ts';
import type { RaftStore } from '../../storage/raft/raft-store-api.ts';
import type { NodeDefinition } from '../metadata/definitions.ts';
import type { PeerNetwork } from '../peer-network.ts';
import type { RaftLogLine } from '../raft/port-logger.ts';
import type { RaftMessage } from '../raft/raft-group-api.ts';
import type { Pace } from '../time/pace.ts';
import type { Timers } from '../time/timers.ts';
import type { Founding } from './registration.ts';

export interface MetadataDriverEvents {
  /** Called when the node must stop, at most once. */
  onFatal(error: Error): void;
  onLeader(leader: string | null, term: number): void;
  /** Called with a message for a peer if there is no network. */
  onMessage(message: RaftMessage): void;
  log(line: RaftLogLine): void;
}

export interface MetadataDriverOptions {
  /** This node. Its `incarnation` is higher than at any earlier start. */
  readonly node: NodeDefinition;
  /** The initial contents of the cluster if the store is new. Null: this node waits to be admitted to a cluster. */
  readonly founding: Founding | null;
  /** True if a start of this node must not raise the feature level of an existing cluster. */
  readonly holdsFeatures?: boolean;
  /** Owned by the caller, which closes it after `stop`. */
  readonly store: RaftStore;
  readonly turn: TurnQueue;
  readonly timers: Timers;
  /** Present if `timers` can rest. */
  readonly pace?: Pick<Pace, 'passedTicks' | 'wake'>;
  /** 0 <= x < 1. */
  readonly random: () => number;
  readonly events: MetadataDriverEvents;
  /** The network to the other nodes. Absent if this node will never have other nodes. */
  readonly network?: PeerNetwork;
}
