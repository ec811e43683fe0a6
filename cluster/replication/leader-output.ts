/**
 * What the log of a leader needs from its node.
 */
import type { OutgoingFrame } from '../../proto/peer/split-frame.ts';
import type { InSyncChange } from './in-sync-set.ts';
import type { Severity } from './role.ts';
import type { SyncPace } from './sync-pace.ts';

export interface LeaderOutput {
  /** Sends a frame. The frame belongs to the network afterwards. */
  send(nodeId: string, frame: OutgoingFrame): void;
  /** Returns false if too much data is waiting for that node. `flush` is called again when there is room. */
  canSend(nodeId: string): boolean;
  /** Returns how sick a node is, also this one. `advance` is called after a change. */
  severityOf(nodeId: string): Severity;
  /** Proposes a change to the metadata log. If it is refused or gets no answer, `onProposalEnded` is called. */
  propose(change: InSyncChange): void;
  /**
   * Returns whether the controller's last heartbeat is recent enough (rule 39). The leader asks only if it could be
   * replaced without noticing.
   */
  isLeaseValid(): boolean;
  /** Returns whether this node would know if it had been replaced (rule 57). */
  isWitnessed(): boolean;
  onCommitted(watermark: number): void;
  /** Requests a call of `flush` at the end of this turn, or a moment later. */
  wake(): void;
  /** Requests a call of `flush` without delay, because a client is waiting. */
  hurry(): void;
}

export interface LeaderOptions {
  /**
   * Maximum time that a replica may take to answer. A slower replica leaves the in-sync set. Setting
   * `cluster.replica_lag_max`.
   */
  readonly replicaLagMaxMs: number;
  /** Shared by all leaders of the node. */
  readonly pace: SyncPace;
}
