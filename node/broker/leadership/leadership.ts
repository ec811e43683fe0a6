/**
 * One epoch of this node's leadership of a replicated queue. The queue opens in three states:
 *
 *   gathering   accepts messages and consumers, but delivers nothing; each node reports what its clients hold
 *   claiming    these messages are looked up in the log and assigned to their holders
 *   open        the other messages are ready; those below the bound are marked as redelivered
 *
 * A client that keeps its connection therefore keeps its unsettled messages, and its acks are valid. A report of held
 * messages is called a claim. If a node reports too late, its messages are delivered again.
 *
 * Source: docs/internals/replication.md, consumers; replication rules repeat-in-order, kept-settles and delivery-bound.
 */

import type { ReplicatedQueueLog } from '../../../cluster/replicas/queue-log/replicated-queue-log.ts';
import type { LeaderLog } from '../../../cluster/replication/leader-log.ts';
import { LazyMap } from '../../../proto/base/collections/lazy-map.ts';
import { PositionSet } from '../../../proto/base/collections/position-set.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { CLAIMS_MAX, type HeldMessage } from '../../../proto/peer/queue-frames.ts';
import type { DeadlineItem, Deadlines } from '../base/deadlines.ts';
import type { LiveQueue } from '../queue/live-queue.ts';
import type { LocalQueue } from '../queue/local-queue.ts';
import type { HolderId } from '../queue/queue.ts';
import { canRefusePublishes, type FormerRefusals } from '../queue/settings/can-refuse.ts';
import type { StreamLeader } from '../stream/stream-leader.ts';

/** Time for the nodes to report their claims. A healthy node needs a few milliseconds. */
const GATHER_MS = 1000;
/** With groups or `max-unacked`, a second delivery breaks a promise, so a slow node gets more time. */
const EXACT_GATHER_MS = 10_000;
/**
 * Interval of the checks whether a node that has handed over has stopped. A pair cannot declare it down (rule
 * pair-bound).
 */
const PAIR_CHECK_MS = 50;
const CLAIMS_PER_STEP_MAX = 20_000;

type OpeningQueue = LiveQueue &
  Pick<LocalQueue, 'stopLeading'> &
  Partial<Pick<LocalQueue, 'claim' | 'startServing' | 'boundPlanner' | 'lifetime'> & Pick<StreamLeader, 'onResumed'>>;

/** What the metadata says about a node. */
export type NodeState = 'up' | 'silent' | 'ended';

interface Claim {
  readonly epoch: number;
  readonly holder: HolderId;
}

export class Leadership implements DeadlineItem {
  deadlineIndex = -1;
  deadlineAtMs = Number.POSITIVE_INFINITY;
  readonly queue: OpeningQueue;
  readonly epoch: number;
  /**
   * The nodes that were told that this node leads in this epoch. Requests of other nodes were meant for a former epoch,
   * and may follow requests that were dropped when it ended (rule one-leader).
   */
  readonly clientNodes = new WeakSet<object>();
  /** The log that the queue appends to. Its `hurry` commits without delay. */
  readonly output: Pick<LeaderLog, 'hurry'>;
  private readonly leader: LeaderLog;
  /** Null for a stream, whose consumers hold no messages at the leader. */
  private readonly log: ReplicatedQueueLog | null;
  private readonly deadlines: Deadlines;
  private readonly refusals: FormerRefusals;
  private state: 'gathering' | 'claiming' | 'open' = 'gathering';
  /**
   * The members that have not reported yet. The opening waits for those that are up. The queue may have consumers on
   * those that have not ended (rule silent-node). All may still repeat publishes which they had sent to a former
   * leader.
   */
  private readonly unheard: Map<string, NodeState>;
  /** By node: which of its repeated publishes may have originals that the table of publishers lacks. */
  private readonly unsure = new LazyMap<string, 'all' | 'transient'>();
  /** The latest claim of each holder. */
  private readonly claims = new LazyMap<HolderId, readonly HeldMessage[]>();
  /** By holder and position: the delivery counts of the claimed messages that its client has returned. */
  private readonly returned = new LazyMap<HolderId, Map<number, number>>();
  private claimCount = 0;
  /** Each call of `next` compares some claims. Null outside of that work. */
  private comparison: Iterator<void> | null = null;
  private checksUntilMs = Number.NEGATIVE_INFINITY;
  private deferred: (() => void)[] = [];
  private isEnded = false;

  /** @param members all nodes, including this one */
  constructor(
    queue: OpeningQueue,
    leader: LeaderLog,
    log: ReplicatedQueueLog | null,
    deadlines: Deadlines,
    refusals: FormerRefusals,
    members: Iterable<readonly [nodeId: string, state: NodeState]>,
  ) {
    this.queue = queue;
    this.epoch = leader.epoch;
    this.leader = leader;
    this.log = log;
    this.output = log ?? leader;
    this.deadlines = deadlines;
    this.refusals = refusals;
    this.unheard = new Map(members);
  }

  /** Starts the opening. Call it after the queue was registered in Leaderships. */
  begin(nowMs: number): void {
    // The consumers of an empty queue hold nothing, but one of them may be the single active consumer.
    const hasActive = this.epoch > 1 && this.queue.settings.isSingleActive;
    // And the former leader may still deliver messages that this log lacks, until its node reports (rule leader-witnesses).
    const mayOverlap = this.queue.boundPlanner?.isDoubtful === true;
    if (this.log === null || (this.log.recovered.lanes.length === 0 && !hasActive && !mayOverlap)) this.open();
    else {
      const { groups, maxUnacked } = this.queue.settings;
      if (groups !== null || maxUnacked !== null) this.deadlines.set(this, nowMs + EXACT_GATHER_MS);
      else if (this.leader.inheritance.isPairHandedOver) {
        this.checksUntilMs = nowMs + GATHER_MS;
        this.deadlines.set(this, nowMs + PAIR_CHECK_MS);
      } else this.deadlines.set(this, nowMs + GATHER_MS);
    }
  }

  get isOpen(): boolean {
    return this.state === 'open';
  }

  /**
   * Runs `run` now if the queue is open, and otherwise when the claimed messages have been assigned to their holders.
   */
  whenOpen(run: () => void): void {
    if (this.isOpen) run();
    else this.deferred.push(run);
  }

  /**
   * Returns whether a repeated publish is already committed, by a previous leader or by this one (rule last-sequence).
   */
  hasTaken(publisherId: number, sequence: number): boolean {
    // If the queue can reject publishes, a later sequence in the log does not prove that this publish was accepted.
    if (canRefusePublishes(this.queue.settings) || this.refusals.isInThisEpoch) return false;
    const { startLast, watermark, mayConfirm } = this.leader;
    const position = this.leader.admit(publisherId, sequence);
    return position >= 0 && (position <= startLast || (position <= watermark && mayConfirm));
  }

  /** Called when a node repeats publishes, and this node does not remember which of them it has taken. */
  onRepeating(nodeId: string, publisherId: number): void {
    if (this.log === null) return;
    // An original whose sequence is unknown is not in the queue, so it matters only if a consumer has had it (rule
    // transient-holes).
    const { isOpen, lanes } = this.log.deliveryBound.inherited;
    const mayBeConsumed = (isOpen || lanes.size > 0) && this.leader.replica.publishers.mayBeBehind(publisherId);
    if (this.log.publishes.hasUnwrittenOf(publisherId)) this.unsure.set(nodeId, 'all');
    else if (mayBeConsumed && !this.unsure.has(nodeId)) this.unsure.set(nodeId, 'transient');
  }

  /**
   * Returns whether a consumer may get, or may have had, another copy of a publish that is stored again (rule
   * repeat-in-order).
   */
  mayBeSecond(nodeId: string, { publisherId, sequence, isPersistent }: Message): boolean {
    const { boundPlanner, settings, definition } = this.queue;
    if (boundPlanner?.isDoubtful !== false || settings.overflow === 'reject-publish-dlx') return true;
    const unsure = this.unsure.get(nodeId);
    if (unsure === 'all' || (unsure === 'transient' && !(isPersistent && definition.isDurable))) return true;
    return this.leader.admit(publisherId, sequence) >= 0;
  }

  /** Replaces the claim of a holder. Returns false if it is too late. */
  claim(holder: HolderId, held: readonly HeldMessage[]): boolean {
    if (this.state !== 'gathering') return false;
    this.claimCount -= this.claims.get(holder)?.length ?? 0;
    this.claims.delete(holder);
    this.returned.delete(holder);
    const claimed = held.slice(0, CLAIMS_MAX - this.claimCount);
    this.claimCount += claimed.length;
    this.claims.set(holder, claimed);
    return true;
  }

  /**
   * Records that a holder claims `count` messages only to requeue them.
   * @param deliveryCount is named only by a repeated requeue. Any other answers the latest delivery
   */
  onReturned(holder: HolderId, position: number, count: number, deliveryCount = Number.MAX_SAFE_INTEGER): void {
    if (this.state !== 'gathering') return;
    const returned = this.returned.get(holder) ?? new Map<number, number>();
    for (let i = 0; i < count && returned.size < CLAIMS_MAX; i++) returned.set(position + i, deliveryCount);
    this.returned.set(holder, returned);
  }

  /**
   * Returns whether `holder` has returned a message that `other` still holds, or has returned later (rule
   * kept-settles).
   */
  private yieldsTo(holder: HolderId, other: HolderId, position: number): boolean {
    const count = this.returned.get(holder)?.get(position);
    return count !== undefined && count <= (this.returned.get(other)?.get(position) ?? Number.POSITIVE_INFINITY);
  }

  /** Chooses between two epochs that used one position. Returns false if the log has the message of `other`. */
  private isNewer(epoch: number, other: number, position: number): boolean {
    return epoch === other || !this.isCurrent(other, position);
  }

  /** Returns false if a message was lost with a former leader, so that its position may belong to another one. */
  isCurrent(epoch: number, position: number): boolean {
    // A message of this epoch may have been delivered before it enters the log.
    return epoch === this.epoch || this.leader.isCurrent(epoch, position);
  }

  /** Returns the messages with one epoch for each position, preferably the one that the log has. */
  withoutLost(held: readonly HeldMessage[]): readonly HeldMessage[] {
    if (held.every(({ epoch }) => epoch === held[0]!.epoch)) return held;
    const epochs = new Map<number, number>();
    for (const { epoch, position } of held) {
      const other = epochs.get(position);
      if (other === undefined || this.isNewer(epoch, other, position)) epochs.set(position, epoch);
    }
    if (epochs.size === held.length) return held;
    return [...epochs].map(([position, epoch]) => ({ epoch, position }));
  }

  /** Called when a node has repeated its publishes, and has reported all its claims. */
  onResumed(nodeId: string): void {
    const { queue, unheard } = this;
    queue.onResumed?.(nodeId);
    if (!unheard.delete(nodeId)) return;
    // A publish that was refused can be repeated once more, if the answer is lost.
    if (unheard.size === 0 && !canRefusePublishes(queue.settings)) queue.boundPlanner?.endDoubt();
    this.endWaits();
  }

  onNodeDown(nodeId: string, state: Exclude<NodeState, 'up'>): void {
    if ((this.unheard.get(nodeId) ?? 'ended') === 'ended') return;
    this.unheard.set(nodeId, state);
    // The node may have had consumers until its end, and they need time to connect to another one.
    if (state === 'ended' && this.queue.settings.expiresMs !== null) this.queue.touch();
    this.endWaits();
  }

  private endWaits(): void {
    const states = [...this.unheard.values()];
    if (states.every((state) => state === 'ended')) this.queue.lifetime?.keepUntil(0);
    if (!states.includes('up')) this.lookUp();
  }

  advance(nowMs: number): void {
    const mayReport = ([nodeId, state]: [string, NodeState]): boolean => state === 'up' && !this.leader.isLost(nodeId);
    if (this.comparison !== null) this.compareSome(nowMs + 1);
    else if (nowMs < this.checksUntilMs && [...this.unheard].some(mayReport))
      this.deadlines.set(this, nowMs + PAIR_CHECK_MS);
    else this.lookUp();
  }

  private lookUp(): void {
    if (this.state !== 'gathering' || this.isEnded) return;
    this.state = 'claiming';
    this.deadlines.set(this, Number.POSITIVE_INFINITY);
    this.comparison = this.compareClaims();
    this.compareSome(0);
  }

  private compareSome(againAtMs: number): void {
    if (this.comparison?.next().done === false) this.deadlines.set(this, againAtMs);
    else this.comparison = null;
  }

  /** The last claim wins: the message may have been requeued and delivered to another holder. */
  private *compareClaims(): Iterator<void> {
    const claims = new Map<number, Claim>();
    const positions = new PositionSet();
    let count = 0;
    for (const [holder, held] of this.claims) {
      let claim: Claim = { epoch: -1, holder }; // shared by consecutive messages, to save memory
      for (const { epoch, position } of held) {
        if (++count % CLAIMS_PER_STEP_MAX === 0) yield;
        if (epoch !== claim.epoch) claim = { epoch, holder };
        positions.add(position, position);
        const other = claims.get(position);
        if (other?.epoch === epoch && this.yieldsTo(holder, other.holder, position)) continue;
        if (other === undefined || this.isNewer(epoch, other.epoch, position)) claims.set(position, claim);
      }
    }
    this.claims.clear();
    this.returned.clear();
    const assign = (item: QueuedMessage): void => {
      const claim = claims.get(item.position);
      if (claim === undefined || claim.epoch !== item.epoch) return;
      this.queue.claim?.(claim.holder, item);
    };
    if (positions.isEmpty) this.open();
    else this.log?.claim(positions, assign, () => this.open());
  }

  private open(): void {
    if (this.isEnded) return;
    this.state = 'open';
    this.queue.startServing?.();
    const runs = this.deferred;
    this.deferred = [];
    for (const run of runs) run();
  }

  /** Ends the leadership. */
  end(): void {
    this.isEnded = true;
    this.deadlines.set(this, Number.POSITIVE_INFINITY);
    this.deferred = [];
    this.log?.end();
    this.queue.stopLeading();
  }
}
