/**
 * This node's replica of one queue, with its role in the current epoch: leader or follower. While the queue has no
 * leader, the replica is a follower that sends no join.
 *
 *   roster applied -> onRoster(queue) -> LeaderLog | FollowerLog of that epoch, on the same Replica
 *
 * The broker is told about a leadership when all operations of former epochs are committed.
 * `cluster/replication` makes all decisions.
 */

import { invariant, isChecking } from '../../../proto/base/invariant.ts';
import { count } from '../../../proto/base/text/count-text.ts';
import { queueText } from '../../../proto/base/text/resource-text.ts';
import { type JoinFrame, type ReplicationFrame, ReplicationKind } from '../../../proto/peer/replication-frames.ts';
import type { QueueDefinition } from '../../metadata/definitions.ts';
import { choiceOf, type ReplicatedDefinition } from '../../metadata/election.ts';
import { type FetchMode, FollowerLog, type FollowerOutput } from '../../replication/follower-log.ts';
import type { InSyncChange } from '../../replication/in-sync-set.ts';
import { LeaderLog } from '../../replication/leader-log.ts';
import type { LeaderNode, LeaderOutput } from '../../replication/leader-output.ts';
import type { Replica } from '../../replication/replica.ts';
import { type QueueRole, replicaOf, Severity } from '../../replication/role.ts';
import { BUSY_MS, whenToSend } from '../../replication/when-to-send.ts';
import type { SendScheduler } from '../sending/send-scheduler.ts';
import type { DamagedCopies } from './damaged-copies.ts';
import type { Disputes } from './disputes.ts';
import type { CommitListener, LeadershipListener } from './leaderships.ts';

/** Longest wait of a hand-over for the confirms of dead letters. Their queue may be moving too, with a slow replica. */
const DEAD_LETTERS_MS_MAX = 2000;

/** What a replica needs from its node. */
export interface CopyHost extends LeaderNode {
  readonly incarnation: number;
  readonly scheduler: Pick<SendScheduler, 'wake' | 'delay' | 'piggyback'>;
  readonly listener: LeadershipListener;
  readonly disputes: Disputes;
  readonly damaged: DamagedCopies;
  nowMs(): number;
  roleOf(copy: QueueCopy): QueueRole;
  /** Returns whether that node can take over a leadership: it is linked, not about to stop, and no worse a leader. */
  mayLead(nodeId: string): boolean;
  /** Returns whether that node, or this one, is drained or about to stop. */
  isLeaving(nodeId: string): boolean;
  fetchModeOf(queue: QueueDefinition): FetchMode;
  /**
   * Returns whether that node will not answer: its link broke since this node started, its disk is stalled,
   * or the cluster considers it dead.
   */
  isUnresponsive(nodeId: string): boolean;
  isLeaseHeld(): boolean;
  propose(copy: QueueCopy, change: InSyncChange): void;
  /** Requests a call of `join` when there is a link to the leader. */
  wantJoin(copy: QueueCopy, wasRefused: boolean): void;
  warnOfFrame(copy: QueueCopy, nodeId: string, reason: string): void;
  warn(text: string): void;
}

export class QueueCopy implements LeaderOutput {
  readonly replica: Replica;
  /** Assignment number in the roster. If it changes, this is another replica (rule assignment-number). */
  readonly assignment: number;
  queue: ReplicatedDefinition;
  /**
   * Metadata index of the last change to the queue's roster or to the incarnation of one of its nodes (rule
   * applied-index).
   */
  changedAt: number;
  leader: LeaderLog | null = null;
  follower: FollowerLog | null = null;
  private readonly host: CopyHost;
  /** Null while the broker does not serve this queue. */
  private commits: CommitListener | null = null;
  /** `running` also covers the wake-ups that the flush itself causes. */
  private flushState: 'idle' | 'requested' | 'running' = 'idle';
  /** Whether the store has counted the sizes for the present leadership, see `hasNeededSizes`. */
  private sizes: 'rough' | 'counting' | 'exact' = 'rough';
  private piggybackBeganMs = Infinity;
  private hasFrequentBatches = false;
  /** True during a hand-over. The log continues without the broker until another node leads. */
  isHandingOver = false;
  private endsAtMs = 0;
  private advancedAtMs = Number.NEGATIVE_INFINITY;
  /** End of the log at the last batch, and the time of the last batch with messages. */
  private sent = -1;
  private publishedAtMs = Number.NEGATIVE_INFINITY;

  constructor(host: CopyHost, replica: Replica, queue: ReplicatedDefinition, assignment: number, changedAt: number) {
    this.host = host;
    this.replica = replica;
    this.queue = queue;
    this.assignment = assignment;
    this.changedAt = changedAt;
    replica.repairer = this;
  }

  onDamaged(text: string): boolean {
    return this.host.damaged.add(this, text);
  }

  get name(): string {
    return queueText(this.queue);
  }

  /** True while the broker uses this queue's log. */
  get isLeading(): boolean {
    return this.commits !== null;
  }

  /** True from the election of this node until the broker gets the queue's log. */
  get isAboutToLead(): boolean {
    return this.commits === null && this.leader !== null && !this.isHandingOver;
  }

  /** True while a call of `flush` is requested or running. */
  get isWoken(): boolean {
    return this.flushState !== 'idle';
  }

  /** Since when settles or the watermark wait for the next write. Infinity if they do not. */
  get piggybackSinceMs(): number {
    return this.piggybackBeganMs;
  }

  /** See `BUSY_MS`. */
  get isBusy(): boolean {
    return this.hasFrequentBatches;
  }

  /** True if this replica needs no periodic calls of `advance`. */
  get isIdle(): boolean {
    const { leader, commits } = this;
    if (leader === null) return true;
    return (
      leader.isIdle &&
      !this.isBeingSurveyed &&
      commits?.hasDeferredTransient !== true &&
      commits?.deliveryBound?.isIdle !== false
    );
  }

  /**
   * True while the store finds out the lane of each message in an adopted log. The broker cannot open the queue until
   * that has finished.
   */
  private get isBeingSurveyed(): boolean {
    return this.commits === null && !this.isHandingOver && !this.replica.log.hasKnownLanes;
  }

  /** Applies a change of the roster or of its nodes. */
  onRoster(queue: ReplicatedDefinition, changedAt: number): void {
    this.queue = queue;
    this.changedAt = changedAt;
    const isLeader = queue.leader === this.host.nodeId;
    const { replicas, inSync, marked } = queue.replication;
    this.replica.areAllInSync = inSync.length === replicas.length && marked.length === 0;
    this.commits?.appendDeferredTransient?.();
    if (isLeader && this.leader?.epoch === queue.epoch) this.leader.onRole(this.host.roleOf(this));
    else if (isLeader) this.lead();
    else if (this.follower?.epoch !== queue.epoch) this.follow();
  }

  private lead(): void {
    this.endRole();
    const { host, replica, queue } = this;
    const nowMs = host.nowMs();
    const role = host.roleOf(this);
    if (isChecking) {
      const isRegistered = (replicaOf(role, host.nodeId)?.incarnation ?? 0) >= host.incarnation;
      invariant(isRegistered, 'a node leads only after its registration (rule register-first)');
    }
    this.leader = new LeaderLog(host, replica, role, this, nowMs);
    this.advancedAtMs = nowMs;
    this.sizes = 'rough';
    for (const { nodeId } of queue.replication.replicas) {
      if (nodeId !== host.nodeId && host.isUnresponsive(nodeId)) this.leader.onLinkDown(nodeId);
    }
  }

  private follow(): void {
    this.endRole();
    const { host, assignment } = this;
    const role = host.roleOf(this);
    const isUncompared = role.uncompared.includes(host.nodeId);
    const identity = { incarnation: host.incarnation, assignment, isUncompared };
    const output = new FollowerEvents(host, this);
    this.follower = new FollowerLog(this.replica, role, identity, host.fetchModeOf(this.queue), output);
    host.damaged.onFollowing(this);
    host.wantJoin(this, false);
    if (this.queue.type !== 'stream') return;
    host.listener.onFollowing?.(this.queue.id, { log: this.replica.log, readableLast: () => this.readableLast() });
  }

  private readableLast(): number {
    const { host, follower, replica } = this;
    const isSound = !host.damaged.has(this) && host.health.severityOf(host.nodeId) === Severity.none;
    const last = isSound && follower !== null ? follower.readableLast : -1;
    if (isChecking && last >= 0) {
      const isWhole = last <= Math.min(replica.watermark, replica.stored) && replica.holes.isEmpty;
      invariant(isWhole, 'consumers read only what is committed and stored here (rule follower-reads)');
    }
    return last;
  }

  /** Ends the current role. Nothing is accepted or answered until the next one begins. */
  endRole(): void {
    this.commits?.onEnding?.();
    this.leader?.stop();
    this.follower?.stop();
    if (this.follower !== null && this.queue.type === 'stream') this.host.listener.onFollowing?.(this.queue.id, null);
    this.leader = null;
    this.follower = null;
    this.isHandingOver = false;
    this.endLeadership();
  }

  private endLeadership(): void {
    if (this.commits === null) return;
    this.commits = null;
    this.host.listener.onDeposed(this.queue.id);
  }

  /** Ends the feeds, then deletes the data (rule assignment-number). */
  remove(): void {
    this.endRole();
    this.replica.log.remove();
  }

  /**
   * Sends new operations. Called at the end of a turn in which the replica was woken, or after a delay.
   * @returns true if operations were sent
   */
  flush(nowMs: number, advanceAfterMs: number): boolean {
    this.flushState = 'running';
    const hasSent = this.sendIfDue(nowMs, advanceAfterMs);
    this.flushState = 'idle';
    return hasSent;
  }

  private sendIfDue(nowMs: number, advanceAfterMs: number): boolean {
    const { leader, sent, host } = this;
    this.follower?.compare();
    if (leader === null) return false;
    if (nowMs - this.advancedAtMs >= advanceAfterMs) this.advance(nowMs);
    this.tellWhenCommitted(leader);
    let when = whenToSend(leader, sent, this.queue.type, this.commits);
    if (when !== 'with-next-write' && this.commits?.hasSettlesToSend === true) {
      this.commits.appendUnsent?.();
      when = whenToSend(leader, sent, this.queue.type, this.commits);
    }
    if (when === 'with-next-write') host.scheduler.piggyback(this, nowMs);
    if (when === 'soon') host.scheduler.delay(this);
    if (when !== 'now') return false;
    this.send(leader, nowMs);
    if (this.tellWhenCommitted(leader)) this.send(leader, nowMs); // the flush has committed the remaining operations
    return this.sent > sent;
  }

  private send(leader: LeaderLog, nowMs: number): void {
    if (!leader.flush()) return;
    if (leader.lastPublish > this.sent) {
      this.hasFrequentBatches = nowMs - this.publishedAtMs <= BUSY_MS;
      this.publishedAtMs = nowMs;
    }
    leader.onBatchSent();
    this.piggybackBeganMs = Infinity;
    this.sent = this.replica.last;
  }

  /** Records that settles or the watermark wait for the next write. A wait that has begun earlier continues. */
  beginPiggyback(nowMs: number): void {
    this.piggybackBeganMs = Math.min(this.piggybackBeganMs, nowMs);
  }

  /** Ends that wait. The next `flush` sends them. */
  endPiggyback(): void {
    this.piggybackBeganMs = Infinity;
    this.leader?.endDelay();
  }

  onDelayEnded(): void {
    if (this.replica.last <= this.sent && this.leader?.isBatchDue !== true) return;
    this.leader?.endDelay();
    this.wake();
  }

  /**
   * Tells the broker that this node leads, when all former operations are committed.
   * @returns true if it was told just now
   */
  private tellWhenCommitted(leader: LeaderLog): boolean {
    if (this.commits !== null || this.isHandingOver) return false;
    if (leader.watermark < leader.inheritance.syncTarget || leader.inheritance.state === 'unchecked') return false;
    // Wait, because the broker reads the number of messages per lane only once, in `onLeading`.
    if (this.isBeingSurveyed || !this.hasNeededSizes(leader)) return false;
    this.commits = this.host.listener.onLeading(this.queue.id, leader);
    return true;
  }

  /**
   * Returns false while the store counts the sizes for a queue with a limit of bytes. A replica learns the size of a settled
   * message only when it reads its record, which it puts off. A queue that began with these sums could not apply its
   * limit to the publishes that have waited for it. Other queues only show the sums, so they do not wait for the disk.
   */
  private hasNeededSizes(leader: LeaderLog): boolean {
    if (this.sizes !== 'rough') return this.sizes === 'exact';
    const { log } = this.replica;
    if (log.watchSurplus === undefined || log.lanes().every(({ count }) => count === 0)) return true;
    if (this.host.listener.limitsBytes?.(this.queue.id) !== true || !log.watchSurplus()) return true;
    this.sizes = 'counting';
    log.whenCounted!(() => {
      if (this.leader !== leader) return;
      this.sizes = 'exact';
      this.wake();
    });
    return false;
  }

  advance(nowMs: number): void {
    this.advancedAtMs = nowMs;
    if (this.leader === null) return;
    this.leader.advance(nowMs);
    this.commits?.advance?.(nowMs);
    if (this.commits === null) this.wake(); // `tellWhenCommitted` may succeed now, even without a new commit
  }

  /** Answers requests that were waiting for the lease (rule leader-lease). */
  onLeaseBack(): void {
    if (this.leader !== null) this.commits?.onCommitted(this.leader.watermark);
  }

  // Hand-over

  /** Ends the broker's queue. The operations that it has appended are still committed. */
  beginHandOver(): void {
    this.isHandingOver = true;
    this.endsAtMs = this.host.nowMs() + DEAD_LETTERS_MS_MAX;
    this.endWhenQuiet();
  }

  /** Waits for work that the next leader would repeat. Returns true if the broker's queue has ended. */
  private endWhenQuiet(): boolean {
    if (this.commits?.deliveryBound?.beginHandOver() === false && this.host.nowMs() < this.endsAtMs) return false;
    this.endLeadership();
    return true;
  }

  /** Returns true if this node leads and another member could take over. */
  get mayHandOver(): boolean {
    return this.leader !== null && !this.isHandingOver && this.hasMembers;
  }

  /**
   * True if a stop would lose transient messages or a queue that is not durable, while a replica that could take over is
   * catching up (rule serve-until-synced).
   */
  get awaitsMember(): boolean {
    const { queue, host, replica } = this;
    if (this.leader === null || this.isHandingOver || this.hasMembers) return false;
    if (queue.isDurable && replica.log.lanes().every((lane) => lane.persistentCount === lane.count)) return false;
    return queue.replication.replicas.some(({ nodeId }) => nodeId !== host.nodeId && host.mayLead(nodeId));
  }

  /** Returns true if another member could lead, or a replica that is about to become one. */
  get hasMembers(): boolean {
    return this.members().length > 0 || this.isTakingBack;
  }

  /**
   * True if this node is about to stop, and takes back a replica that is out of sync only because it is slow (rule
   * sick-member).
   */
  get isTakingBack(): boolean {
    const { host, leader, queue } = this;
    if (leader === null || !host.isLeaving(host.nodeId)) return false;
    return queue.replication.replicas.some(
      ({ nodeId }) =>
        host.health.severityOf(nodeId) === Severity.slow &&
        leader.followers.isFollowing(nodeId) &&
        host.mayLead(nodeId),
    );
  }

  /**
   * Returns the member that takes over, or null if none is ready. If several are ready, the queue's id selects one,
   * which spreads the queues over the members.
   * @param preferred the preferred member, which is waited for
   * @param isLate if true, a member that lacks the last operations is accepted
   */
  successor(preferred: string | null, isLate: boolean): string | null {
    if (!this.endWhenQuiet()) return null;
    const { leader, queue, host, replica } = this;
    leader?.flush(true); // tells the next leader the current watermark
    const members = this.members();
    const asked = preferred !== null && members.includes(preferred) ? [preferred] : members;
    // A commit would wait for the disk of this node, although the next leader needs only the operations.
    const isSick = host.health.severityOf(host.nodeId) !== Severity.none;
    const complete = asked.filter((id) =>
      isSick ? leader?.followers.reachOf(id) === replica.last : leader?.followers.canTakeOver(id),
    );
    const able = complete.length === 0 && isLate ? asked : complete;
    return choiceOf(queue.id, able);
  }

  private members(): readonly string[] {
    const { inSync, marked } = this.queue.replication;
    const { host } = this;
    return inSync.filter((nodeId) => nodeId !== host.nodeId && !marked.includes(nodeId) && host.mayLead(nodeId));
  }

  // Following

  /** Joins the leader. Call this when there is a link to it. */
  join(feedId: number, metadataIndex: number): void {
    this.follower?.onMetadataIndex(metadataIndex);
    this.follower?.join(feedId);
  }

  /** Allows the deletion of messages that the leader lacks, and joins the leader again. */
  discardDisputed(): void {
    this.follower?.discard();
    this.host.wantJoin(this, false);
  }

  /** Passes a frame to the current role. Ignores frames for the other role. */
  onFrame(nodeId: string, frame: Exclude<ReplicationFrame, JoinFrame>): void {
    const { leader, follower } = this;
    switch (frame.kind) {
      case ReplicationKind.stored:
        leader?.onStoredAnswer(nodeId, frame);
        return;
      case ReplicationKind.fetch:
        leader?.onFetch(nodeId, frame);
        return;
      case ReplicationKind.refused:
        follower?.onRefused(frame);
        return;
      case ReplicationKind.cut:
        follower?.onCut(frame);
        return;
      case ReplicationKind.sync:
        follower?.onSync(frame);
        return;
      case ReplicationKind.batch:
        follower?.onBatch(frame);
        return;
      case ReplicationKind.bodies:
        follower?.onBodies(frame);
    }
  }

  /** Ends the feed to or from a node that has sent a malformed frame. The follower joins again after a pause. */
  onMalformed(nodeId: string, reason: string): void {
    if (this.leader !== null) {
      this.host.warnOfFrame(this, nodeId, reason);
      this.leader.onMalformed(nodeId, reason);
    } else if (this.queue.leader === nodeId) this.follower?.onMalformed(reason);
  }

  onLinkDown(nodeId: string): void {
    if (this.leader !== null) this.leader.onLinkDown(nodeId);
    else if (this.queue.leader === nodeId) this.follower?.onLinkDown();
  }

  // LeaderOutput

  propose(change: InSyncChange): void {
    this.host.propose(this, change);
  }

  /**
   * Returns whether the lease is valid. A queue with a single replica needs none, because no other replica can take
   * over.
   */
  isLeaseValid(): boolean {
    return this.queue.replication.replicas.length === 1 || this.host.isLeaseHeld();
  }

  onCommitted(watermark: number): void {
    this.commits?.onCommitted(watermark);
  }

  wake(): void {
    if (this.flushState !== 'idle') return;
    this.flushState = 'requested';
    this.host.scheduler.wake(this);
  }
}

/** Passes the output of a follower to its node. Closures would take ten times the memory. */
class FollowerEvents implements FollowerOutput {
  private readonly host: CopyHost;
  private readonly copy: QueueCopy;

  constructor(host: CopyHost, copy: QueueCopy) {
    this.host = host;
    this.copy = copy;
  }

  send(frame: Buffer): void {
    this.host.links.send(this.copy.queue.leader, frame);
  }

  onRefused(reason: string, isMalformed: boolean): void {
    const { host, copy } = this;
    if (isMalformed) host.warnOfFrame(copy, copy.queue.leader, reason);
    host.wantJoin(copy, true);
  }

  onLoss(entryCount: number): void {
    this.host.warn(lossText(this.copy.queue, entryCount));
  }

  onDispute(): void {
    this.host.disputes.add(this.copy);
  }

  wake(): void {
    this.host.scheduler.wake(this.copy);
  }
}

function lossText(queue: ReplicatedDefinition, entryCount: number): string {
  const source = 'that this node had and the new leader does not have';
  if (queue.type === 'stream') {
    const chunks = entryCount === 0 ? 'changes' : `up to ${count(entryCount, 'chunk')} of confirmed messages`;
    return `${queueText(queue)} has lost ${chunks} ${source}`;
  }
  const lost = entryCount === 0 ? 'acknowledgements' : `up to ${count(entryCount, 'confirmed message')}`;
  return `${queueText(queue)} has lost ${lost} ${source}; acknowledged messages may be delivered again`;
}
