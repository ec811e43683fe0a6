/**
 * Drains a node before it stops or leaves the cluster.
 *
 * Before a stop, the node marks itself as drained in the metadata, so that leaders take back replicas on probation. It
 * waits until its queues have enough other replicas in sync. In a rolling restart, the previous node may still be catching
 * up, and its queues would otherwise become unavailable. The node then hands over its leaderships (`HandOver`). The drain
 * fails if the node still has the last complete copy of a replicated queue, because its disk may be replaced next.
 *
 * Before it leaves, the node marks itself as leaving and waits until the controller has moved its replicas. It also
 * waits for nodes that began to leave earlier, so that a majority of the voters is always available.
 *
 * Both procedures have a time limit. A node that could not leave remains a member, and stays drained until its next
 * start.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { NodeDefinition, QueueDefinition, QueueReplication } from '../../../cluster/metadata/definitions.ts';
import { membersOf } from '../../../cluster/metadata/members.ts';
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import type { Clock } from '../../../proto/base/clock.ts';
import type { Warnings } from '../../alarms/warnings.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { within } from '../../base/within.ts';
import { queueNames } from '../../base/words.ts';
import type { Log } from '../../plugin-api/log.ts';
import { propose } from '../metadata-proposer.ts';
import type { ClusterPeers, ReplicaStatusSource } from '../peers/cluster-peers.ts';

const PAUSE_MS = 200;
/**
 * Maximum wait for the metadata log to mark the node. The limit is needed because there is no majority when the whole
 * cluster stops.
 */
const AGREEMENT_MS = 2000;
/**
 * Maximum wait for a node that began to leave earlier and is down. Such a node is either being removed or has failed.
 */
const LEAVING_MS_MAX = 30_000;
/** Maximum wait for replicas that make no progress. */
const STANDSTILL_MS = 30_000;

interface DrainPeers extends Pick<ClusterPeers, 'handOver'> {
  readonly replicas: ReplicaStatusSource;
  readonly questions: Pick<ClusterPeers['questions'], 'isLinked'>;
}

export interface DrainParts {
  readonly nodeId: string;
  readonly incarnation: number;
  readonly metadata: MetadataClient;
  /** Null on a standalone node. */
  readonly peers: DrainPeers | null;
  readonly warnings: Pick<Warnings, 'faults'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly log: Pick<Log, 'info' | 'warn'>;
}

export interface DrainRequest {
  /** True if the node leaves the cluster permanently. Its replicas then move to other nodes too. */
  readonly isLeaving: boolean;
  /** Time after which the drain ends, even if it is incomplete. */
  readonly patienceMs: number;
  /** For the log. */
  readonly reason: string;
}

/** Prepares a shutdown: moves the queue leaders to other nodes, and accepts no new ones until the next start. */
export class DrainOperations {
  private readonly parts: DrainParts;

  constructor(parts: DrainParts) {
    this.parts = parts;
  }

  /** Returns null, or the reason why this node cannot leave the cluster, or should not stop. */
  async drain({ isLeaving, patienceMs, reason }: DrainRequest): Promise<string | null> {
    const { peers, log } = this.parts;
    log.info(`this node is drained before it ${isLeaving ? 'leaves the cluster for good' : 'stops'}: ${reason}`);
    if (peers === null) return isLeaving ? 'there is no other node' : null;
    const untilMs = this.nowMs() + patienceMs;
    const whyNot = isLeaving ? await this.giveAwayAll(untilMs) : null;
    if (isLeaving && whyNot === null) {
      log.info('other nodes have everything this one had');
      return null;
    }
    if (whyNot !== null) log.warn(`this node stays a member of the cluster: ${whyNot}`);
    await within(AGREEMENT_MS, this.mark(false));
    if (!isLeaving) await this.untilOthersSuffice(untilMs, peers.replicas);
    await within(Math.max(0, untilMs - this.nowMs()), peers.handOver());
    return whyNot ?? this.whyNotStop();
  }

  private whyNotStop(): string | null {
    const last = [...this.parts.metadata.view.rows('queues')].filter(({ replication }) => {
      if (replication === null || (replication.replicas.length === 1 && !replication.lostDisks)) return false;
      return replication.inSync.includes(this.parts.nodeId) && this.otherCopies(replication) === 0;
    });
    if (last.length === 0) return null;
    const why = `it has the last complete copy of ${queueNames(last)}`;
    this.parts.log.warn(`this node must keep its disk: ${why}`);
    return why;
  }

  /** Counts the complete replicas on other running nodes. */
  private otherCopies({ inSync, marked }: QueueReplication): number {
    return inSync.filter((nodeId) => nodeId !== this.parts.nodeId && !marked.includes(nodeId) && this.isUp(nodeId))
      .length;
  }

  private isUp(nodeId: string): boolean {
    const { metadata, peers, warnings } = this.parts;
    const node = metadata.view.get('nodes', nodeId);
    // Without a majority, the metadata still names the former disks of nodes that have returned empty.
    const isEmpty = warnings.faults().some((fault) => fault.cause === 'lost-disk' && fault.node === node?.name);
    return node?.isUp !== false && (!isEmpty || peers?.questions.isLinked(nodeId) === true);
  }

  private async untilOthersSuffice(untilMs: number, source: ReplicaStatusSource): Promise<void> {
    let before = '';
    let sinceMs = this.nowMs();
    for (;;) {
      const queues = this.queuesThatNeedThisNode();
      const nowMs = this.nowMs();
      if (queues.length === 0 || nowMs >= untilMs) return;
      const shares = queues.flatMap((queue) => source.status(queue)?.replicas.map(({ synced }) => synced) ?? []);
      // Whole percents: a slow replica follows the traffic for ever without getting in sync.
      const state = `${queues.length} ${shares.map((share) => Math.round(100 * (share ?? 0))).join()}`;
      if (before === '') this.parts.log.info(`${queues.length} queues need this node until a replica has caught up`);
      if (state !== before) sinceMs = nowMs;
      else if (nowMs - sinceMs >= STANDSTILL_MS) return;
      before = state;
      await pause(PAUSE_MS);
    }
  }

  /**
   * Returns the queues that would have too few replicas in sync without this node, and that have a running replica that
   * can catch up.
   */
  private queuesThatNeedThisNode(): readonly QueueDefinition[] {
    const { metadata, nodeId: self } = this.parts;
    return [...metadata.view.rows('queues')].filter(({ replication }) => {
      if (replication === null) return false;
      const { inSync, marked, minInSync, replicas } = replication;
      const complete = inSync.filter((nodeId) => !marked.includes(nodeId));
      if (!complete.includes(self) || this.otherCopies(replication) >= Math.max(1, minInSync)) return false;
      return replicas.some(({ nodeId }) => !complete.includes(nodeId) && this.isUp(nodeId));
    });
  }

  /** Waits until all replicas have moved to other nodes. Returns null, or the reason why this node cannot leave. */
  private async giveAwayAll(untilMs: number): Promise<string | null> {
    const refusal = await this.mark(true);
    if (refusal !== null) return refusal;
    const downSinceMs = new Map<string, number>();
    for (;;) {
      const heldCount = this.countHeld();
      const earlier = this.earlier(downSinceMs);
      if (heldCount === 0 && earlier === null) return null;
      if (this.nowMs() >= untilMs) {
        return heldCount > 0
          ? `${heldCount} of its queues could not be moved in time`
          : `${earlier?.name} leaves before it and was not gone in time`;
      }
      await pause(PAUSE_MS);
    }
  }

  /** Marks this node as drained in the metadata. Returns null, or the reason for the failure. */
  private async mark(isLeaving: boolean): Promise<string | null> {
    const { metadata, nodeId, incarnation } = this.parts;
    try {
      await propose(metadata, { type: 'drain-node', nodeId, incarnation, isLeaving });
      return null;
    } catch (error) {
      if (error instanceof AdminRefusal) return error.message;
      throw error;
    }
  }

  /** Counts the queues that have a replica on this node, except transient and exclusive ones. */
  private countHeld(): number {
    const { metadata, nodeId } = this.parts;
    let count = 0;
    for (const queue of metadata.view.rows('queues')) {
      if (queue.owner === null && membersOf(queue).includes(nodeId)) count++;
    }
    return count;
  }

  /** Returns a member that began to leave before this node and must be waited for, or null. */
  private earlier(downSinceMs: Map<string, number>): NodeDefinition | null {
    const { metadata, nodeId } = this.parts;
    const own = metadata.view.get('nodes', nodeId)?.drain?.since ?? Number.POSITIVE_INFINITY;
    const nowMs = this.nowMs();
    for (const node of metadata.view.rows('nodes')) {
      if (node.nodeId === nodeId || node.drain?.isLeaving !== true || node.drain.since > own) continue;
      if (node.isUp !== false) return node;
      const sinceMs = downSinceMs.get(node.nodeId) ?? nowMs;
      downSinceMs.set(node.nodeId, sinceMs);
      if (nowMs - sinceMs < LEAVING_MS_MAX) return node;
    }
    return null;
  }

  private nowMs(): number {
    return this.parts.clock.monotonicMs();
  }
}
