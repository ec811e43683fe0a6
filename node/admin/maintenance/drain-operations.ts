/**
 * Drains a node before it stops or leaves the cluster.
 *
 * Before a stop, the node marks itself as drained in the metadata, so that leaders take back replicas on probation. It
 * waits until its queues have enough other replicas in sync. In a rolling restart, the previous node may still be catching
 * up, and its queues would otherwise become unavailable. If members that are down will be started again, it also waits for
 * those that a queue or the majority needs. The node then hands over its leaderships (`HandOver`). The drain
 * fails unless the stop is then known to be safe (`StopImpact`).
 *
 * Before it leaves, the node marks itself as leaving and waits until the controller has moved its replicas. It also
 * waits for nodes that began to leave earlier, so that a majority of the voters is always available.
 *
 * For the hook of a pod, both procedures have a time limit. A node that could not leave remains a member, and stays drained
 * until its next start. `decommission` has the time to be stricter: it leaves only while all other members answer.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { NodeDefinition, QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { membersOf } from '../../../cluster/metadata/members.ts';
import { nodeNameOf } from '../../../cluster/metadata/node-names.ts';
import { siteOf } from '../../../cluster/metadata/site.ts';
import { isOnlySilent } from '../../../cluster/metadata/state.ts';
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import { fetchModeOf } from '../../../cluster/replicas/joins/sync-orders.ts';
import type { Clock } from '../../../proto/base/time/clock.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { within } from '../../base/within.ts';
import { count, names, queueNames } from '../../base/words.ts';
import type { Log } from '../../plugin-api/log.ts';
import { propose } from '../metadata-proposer.ts';
import type { PolicyNames } from '../objects/policy-names.ts';
import type { ClusterPeers, ReplicaStatusSource } from '../peers/cluster-peers.ts';
import { departureEffects } from './departure-effects.ts';
import { StopImpact, type StopPeers } from './stop-impact.ts';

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
/** Maximum wait for replicas that do not fetch messages, or whose nodes are silent. */
const STANDSTILL_MS = 30_000;
/** The number of queues that a line of progress names. */
const PROGRESS_QUEUES_MAX = 3;

interface DrainPeers extends StopPeers, Pick<ClusterPeers, 'handOver' | 'minority'> {
  readonly replicas: ReplicaStatusSource;
}

export interface DrainParts {
  readonly nodeId: string;
  readonly incarnation: number;
  readonly metadata: MetadataClient;
  /** Null on a standalone node. */
  readonly peers: DrainPeers | null;
  readonly policies: Pick<PolicyNames, 'namesOfQueue'>;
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
  /** True if members that are down will be started again. False if the whole cluster may be stopping. */
  readonly expectsMembers?: boolean;
}

export interface DepartureState {
  readonly isLeaving: boolean;
  /** Why the node cannot leave, or null. */
  readonly obstacle: string | null;
  /** The queues or members that keep the node from leaving now, or null. */
  readonly waitsFor: string | null;
  readonly effects: readonly string[];
}

/** Prepares a shutdown: moves the queue leaders to other nodes, and accepts no new ones until the next start. */
export class DrainOperations {
  private readonly parts: DrainParts;

  constructor(parts: DrainParts) {
    this.parts = parts;
  }

  /** Returns null, or the reason why this node cannot leave the cluster, or should not stop. */
  async drain({ isLeaving, patienceMs, reason, expectsMembers = false }: DrainRequest): Promise<string | null> {
    const { metadata, nodeId, peers, log } = this.parts;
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
    const impact = new StopImpact(metadata.view, nodeId, peers);
    const untilSafe = (): Promise<boolean> => this.untilOthersSuffice(untilMs, impact, peers, expectsMembers);
    const wasSafe = !isLeaving && (await untilSafe());
    await within(Math.max(0, untilMs - this.nowMs()), peers.handOver());
    if (whyNot !== null) return whyNot;
    if (wasSafe) await untilSafe(); // a replica can fall behind during the hand-over
    const harm = this.whyNotStop(impact);
    if (harm !== null) log.warn(`a stop of this node is not safe: ${harm}`);
    return harm;
  }

  departure(): DepartureState {
    const { metadata, nodeId, policies } = this.parts;
    const isPinned = (queue: QueueDefinition): boolean =>
      policies.namesOfQueue(queue).definition['ha-mode'] === 'nodes';
    const effects = departureEffects(metadata.view, nodeId, isPinned);
    return { isLeaving: this.isLeaving, obstacle: this.obstacle(), waitsFor: this.waitsFor(), effects };
  }

  /**
   * Marks this node as leaving, so that the controller moves its replicas. Returns true if it can leave now.
   * @throws AdminRefusal unavailable
   */
  async prepareDeparture(): Promise<boolean> {
    const { log } = this.parts;
    const obstacle = this.obstacle();
    if (obstacle !== null) throw new AdminRefusal('unavailable', obstacle);
    if (!this.isLeaving) {
      const refusal = await this.mark(true);
      if (refusal !== null) throw new AdminRefusal('unavailable', refusal);
      log.info('this node is decommissioned: its queues move to other nodes');
    }
    return this.isLeaving && this.waitsFor() === null;
  }

  private get isLeaving(): boolean {
    return this.parts.metadata.view.get('nodes', this.parts.nodeId)?.drain?.isLeaving === true;
  }

  private obstacle(): string | null {
    const { metadata, nodeId } = this.parts;
    const copy = this.standbyObstacle();
    if (copy !== null || this.isLeaving) return copy;
    const others = [...metadata.view.rows('nodes')].filter((node) => node.nodeId !== nodeId);
    if (others.length === 0) return 'there is no other node';
    const absent = this.absentMembers();
    if (absent.length > 0) {
      return `all other members must answer. Start ${names(absent)}, or remove a lost node with forget_cluster_node`;
    }
    const hasHeir = others.some(({ kind, drain }) => kind === 'disc' && drain === undefined);
    return hasHeir ? null : 'its queues need another disc node that is neither drained nor leaving';
  }

  /** The copy of a standby site cannot move, and it is all that is left if the other site is lost. */
  private standbyObstacle(): string | null {
    const { role, copy } = siteOf(this.parts.metadata.view);
    if (copy?.nodeId !== this.parts.nodeId || role === 'active' || role === 'closing') return null;
    return 'it stores the copy of the other site. To give up that copy, run stop_app and reset on it, and standby follow on another node';
  }

  private waitsFor(): string | null {
    const absent = this.absentMembers();
    if (absent.length > 0) return `an answer of ${names(absent)}`;
    const held = this.heldQueues();
    if (held.length > 0) return `${count(held.length, 'queue')} to move: ${this.progressOf(held)}`;
    const earlier = this.earlier(new Map());
    return earlier === null ? null : `${earlier.name}, which leaves first`;
  }

  /** Without one of these, the members that stay could lack a majority, and their queues a copy. */
  private absentMembers(): readonly string[] {
    const { metadata, nodeId, peers } = this.parts;
    if (peers === null) return [];
    const impact = new StopImpact(metadata.view, nodeId, peers);
    const others = [...metadata.view.rows('nodes')].filter((node) => node.nodeId !== nodeId);
    return others.filter((node) => !impact.answers(node.nodeId)).map(({ name }) => name);
  }

  /** Names the first queues. Only the leader of a queue knows how much a new replica has fetched. */
  private progressOf(queues: readonly QueueDefinition[]): string {
    const texts = queues.slice(0, PROGRESS_QUEUES_MAX).map((queue) => {
      const replicas = this.parts.peers?.replicas.status(queue)?.replicas ?? [];
      const shares = replicas.flatMap(({ isInSync, synced }) => (isInSync || synced === null ? [] : synced));
      const copied = shares.length === 0 ? '' : ` (${Math.floor(100 * Math.min(...shares))} % copied)`;
      return `'${queue.name}' in vhost '${queue.vhost}'${copied}`;
    });
    return texts.join(', ') + (queues.length > texts.length ? ' and others' : '');
  }

  private whyNotStop(impact: StopImpact): string | null {
    const { metadata, nodeId } = this.parts;
    const queues = this.queuesThatNeedThisNode(impact);
    const last = queues.filter(
      (queue) => queue.replication?.inSync.includes(nodeId) && impact.otherCopies(queue).length === 0,
    );
    if (last.length > 0) return `it has the last complete copy of ${queueNames(last)}`;
    if (queues.length > 0) {
      const missing = [...new Set(queues.flatMap((queue) => impact.missingCopies(queue)))].map((id) => {
        return `${nodeNameOf(metadata.view, id)} ${impact.answers(id) ? 'has not caught up' : 'does not answer'}`;
      });
      return [`${queueNames(queues)} would confirm nothing without it`, ...missing].join('; ');
    }
    const voters = impact.neededVoters();
    return voters.length === 0 ? null : `the cluster has no majority without it and ${names(voters)}`;
  }

  /**
   * Waits for the missing copies of the queues that need this node. A replica that fetches messages gets all the time
   * until `untilMs`: only its leader knows its progress, and it can be behind the transfers of other queues. So does
   * a member that is expected back. Returns false if it has waited in vain.
   */
  private async untilOthersSuffice(
    untilMs: number,
    impact: StopImpact,
    peers: DrainPeers,
    expectsMembers: boolean,
  ): Promise<boolean> {
    const { metadata, log } = this.parts;
    let hopefulAtMs: number | null = null;
    while (this.nowMs() < untilMs) {
      // Without a majority, the metadata shows no end of a node, and no replica can enter an in-sync set.
      const minority = peers.minority();
      // A cluster without a majority has nothing more to lose, and its other pods may be waiting for the end of this one.
      const awaitsMembers = expectsMembers && (minority === null || minority.mayBeRelinking);
      const mayReturn = (id: string): boolean =>
        awaitsMembers ||
        (minority?.endedIds.includes(id) !== true &&
          (metadata.view.get('nodes', id)?.isUp !== false || isOnlySilent(metadata.view, id)));
      const queues = this.queuesThatNeedThisNode(impact).filter((queue) => {
        const missing = impact.missingCopies(queue);
        return missing.length === 0 || missing.some(mayReturn); // without any, a lost replica is about to be added
      });
      const lacksVoters = awaitsMembers && impact.neededVoters().length > 0;
      if (queues.length === 0 && !lacksVoters) return true;
      if (hopefulAtMs === null) log.info(`this node waits before it stops: ${this.whyNotStop(impact)}`);
      const isDown = (queue: QueueDefinition): boolean => impact.missingCopies(queue).some((id) => !impact.answers(id));
      const lacksMember = lacksVoters || (awaitsMembers && queues.some(isDown));
      const isFetching = minority === null && queues.some((queue) => this.isFetching(queue, impact, peers.replicas));
      if (hopefulAtMs === null || isFetching || lacksMember) hopefulAtMs = this.nowMs();
      if (this.nowMs() - hopefulAtMs >= STANDSTILL_MS) break;
      await pause(PAUSE_MS);
    }
    return false;
  }

  private queuesThatNeedThisNode(impact: StopImpact): readonly QueueDefinition[] {
    return [...this.parts.metadata.view.rows('queues')].filter((queue) => impact.losesConfirms(queue));
  }

  /** Returns whether a replica on another node fetches its missing messages, by its policy or by an order. */
  private isFetching(queue: QueueDefinition, impact: StopImpact, source: ReplicaStatusSource): boolean {
    const { metadata, policies } = this.parts;
    const status = source.status(queue);
    if (status === null || status.isSyncStopped) return false;
    const { definition } = policies.namesOfQueue(queue);
    const missing = impact.missingCopies(queue);
    return status.replicas.some(({ nodeId, synced }) => {
      if (!missing.includes(nodeId) || !impact.answers(nodeId)) return false;
      return (synced ?? 0) > 0 || fetchModeOf(queue, definition, nodeId, metadata.view).isAutomatic;
    });
  }

  /** Waits until all replicas have moved to other nodes. Returns null, or the reason why this node cannot leave. */
  private async giveAwayAll(untilMs: number): Promise<string | null> {
    const refusal = this.standbyObstacle() ?? (await this.mark(true));
    if (refusal !== null) return refusal;
    const downSinceMs = new Map<string, number>();
    for (;;) {
      if (!this.isLeaving) return 'an operator has revived it';
      const heldCount = this.heldQueues().length;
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

  /** Returns the queues that have a replica on this node, except transient and exclusive ones. */
  private heldQueues(): readonly QueueDefinition[] {
    const { metadata, nodeId } = this.parts;
    return [...metadata.view.rows('queues')].filter(
      (queue) => queue.owner === null && membersOf(queue).includes(nodeId),
    );
  }

  /** Returns a member that began to leave before this node and must be waited for, or null. */
  private earlier(downSinceMs: Map<string, number>): NodeDefinition | null {
    const { metadata, nodeId } = this.parts;
    const own = metadata.view.get('nodes', nodeId)?.drain?.since ?? Number.POSITIVE_INFINITY;
    const nowMs = this.nowMs();
    for (const node of metadata.view.rows('nodes')) {
      if (node.nodeId === nodeId || node.drain?.isLeaving !== true || node.drain.since > own) continue;
      if (node.isUp !== false) return node;
      const sinceMs = downSinceMs.getOrInsert(node.nodeId, nowMs);
      if (nowMs - sinceMs < LEAVING_MS_MAX) return node;
    }
    return null;
  }

  private nowMs(): number {
    return this.parts.clock.monotonicMs();
  }
}
