/**
 * The interfaces that replication needs from its node. Other folders of `cluster` implement them, and
 * so do the replacements in tests and in the simulator.
 */
import type { Clock } from '../../proto/base/time/clock.ts';
import type { TurnQueue } from '../../proto/base/time/turn-queue.ts';
import type { ReplicaStore } from '../../storage/replicas/replica-store.ts';
import type { Health } from '../membership/health.ts';
import type { Command } from '../metadata/commands.ts';
import type { NodeDefinition, QueueDefinition } from '../metadata/definitions.ts';
import type { MetadataListener, MetadataView } from '../metadata-client.ts';
import type { PeerNetwork } from '../peer-network.ts';
import type { ProposalSink } from '../raft-driver/proposals.ts';
import type { Pace } from '../time/pace.ts';
import type { QueuePlacement } from './placement/queue-placement.ts';

/** Implemented by MetadataDriver. */
export interface ReplicationMetadata {
  readonly view: MetadataView;
  readonly appliedIndex: number;
  readonly isController: boolean;
  subscribe(listener: MetadataListener): void;
  onAppliedMoved(call: () => void): void;
  submit(command: Command, waitsForAll: boolean, sink: ProposalSink): void;
}

/** Implemented by Liveness. */
export interface ReplicationLiveness {
  /** Whether this node holds the lease (rule leader-lease). */
  isLeaseHeld(nowMs: number): boolean;
  /** Whether this node would know if its queues had other leaders (rule leader-witnesses). */
  isWitnessed(nowMs: number): boolean;
  /** Returns true if that node has been silent for so long that its lease has expired. For the controller only. */
  isSilent(nodeId: string, nowMs: number): boolean;
  /** Returns whether that node has said farewell, or its port was closed, since its last link with this one. */
  seemsEnded(nodeId: string): boolean;
}

/** Implemented by MetadataPolicySource. */
export interface QueuePolicies {
  /** The steps that patterns have taken so far. */
  readonly stepCount: number;
  /** Returns the merged settings of policy and operator policy, or null if none applies. */
  ofQueue(queue: QueueDefinition): Readonly<Record<string, unknown>> | null;
}

/** Messages for operators. */
export interface ReplicationEvents {
  info(text: string): void;
  warn(text: string): void;
}

export interface ReplicationOptions {
  /** This node, in its current incarnation. */
  readonly node: NodeDefinition;
  readonly metadata: ReplicationMetadata;
  readonly network: PeerNetwork;
  readonly store: ReplicaStore;
  readonly streams: Pick<ReplicaStore, 'open'>;
  readonly turn: TurnQueue;
  readonly clock: Clock;
  /** Calls `run` once after the given time. */
  readonly after: (ms: number, run: () => void) => void;
  readonly liveness: ReplicationLiveness;
  readonly health: Pick<Health, 'severityOf' | 'isRelief' | 'subscribe'>;
  readonly pace: Pick<Pace, 'wake' | 'isResting'>;
  readonly policies: QueuePolicies;
  /** Must subscribe to the metadata before the replication driver does. */
  readonly placement: QueuePlacement;
  /**
   * Maximum time that a replica may take to answer. A slower replica leaves the in-sync set. Setting
   * `cluster.replica_lag_max`.
   */
  readonly replicaLagMaxMs: number;
  /** Maximum size of the part of a queue's log that is kept in memory, for followers that were away for a moment. */
  readonly tailBytesMax: number;
  /** Whether to balance the leaders after nodes have restarted. Setting `cluster.spread_leaders`. */
  readonly isSpreadingLeaders: boolean;
  readonly events: ReplicationEvents;
}
