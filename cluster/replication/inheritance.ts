/**
 * Repairs the log that a new leader inherits: it settles the messages that this replica lacks, forgets publishers
 * that may be wrong, and replaces a bound that it cannot trust.
 *
 * The bound must include every message that a consumer may have had. That normally holds, because a leader delivers
 * only below a committed bound. It does not hold if a former leader has delivered under a lone bound that this log
 * lacks, or if this replica was promoted although it was not in sync. The bound is then stale. A leader that trusted it
 * would deliver messages a second time without marking them, so it must replace the bound by an open and doubtful one.
 *
 * The roster shows both cases, except in a pair, where only the join of the other replica shows a lone bound. The queue
 * stays closed until that join arrives. If it does not arrive, the bound counts as stale: marking too many messages is
 * allowed, but marking too few is not.
 *
 * Source: rules leader-holes, forget-publishers, delivery-bound, vacate-first, lone-note and pair-bound.
 */
import { NO_ITEMS } from '../../proto/base/collections/short-lists.ts';
import { OperationKind } from '../../proto/entry/operation.ts';
import type { JoinFrame } from '../../proto/peer/replication-frames.ts';
import { Bound, BoundFlag, UNKNOWN_BOUND } from './bound.ts';
import { cutOf } from './diff-sync.ts';
import type { Followers } from './followers.ts';
import type { LeaderState } from './leader-output.ts';
import { PUBLISHER_ID_MAX } from './publisher-table.ts';
import type { Replica } from './replica.ts';
import { type QueueRole, type ReplicaRole, replicaOf } from './role.ts';

/** Longest wait for the other replica of a pair. Its node has taken part in the election, but may still be starting. */
const JOIN_MS_MAX = 10_000;
/** Maximum number of ranges in one settle of holes. */
const HOLE_RANGES_MAX = 32_768;

export interface InheritingLog extends LeaderState {
  /** Appends an operation and returns its position. */
  append(kind: OperationKind, isPersistent: boolean, numbers: readonly number[]): number;
  endDelay(): void;
}

export class Inheritance {
  /** `unchecked` while joins are awaited. The other two states are final. */
  state: 'trusted' | 'unchecked' | 'stale';
  /** True if the log ends with the last bound of the previous epoch, and that bound announces a pair. */
  readonly isPairHandedOver: boolean;
  /** Position that a replica must store to get in sync: the inherited log and its repairs (rule caught-up). */
  syncTarget: number;
  private readonly log: InheritingLog;
  private readonly untilMs: number;
  private unheard: readonly ReplicaRole[];

  /** Create it before the first operation of the epoch. */
  constructor(log: InheritingLog) {
    const { replica, role, nowMs } = log;
    this.log = log;
    this.syncTarget = replica.last;
    this.untilMs = nowMs + JOIN_MS_MAX;
    const members = role.replicas.filter(({ nodeId }) => nodeId !== role.leader && role.inSync.includes(nodeId));
    const bound = Bound.of(replica.publishers);
    const isLatest =
      Bound.positionIn(replica.publishers) === replica.last && replica.history.lastEpoch === role.epoch - 1;
    this.isPairHandedOver = isLatest && bound?.has(BoundFlag.last) === true;
    if (bound !== null && isBehind(replica, role)) this.state = 'stale';
    else if (bound?.has(BoundFlag.pair) !== true || this.isPairHandedOver) this.state = 'trusted';
    else this.state = members.length > 0 ? 'unchecked' : 'stale';
    this.unheard = this.state === 'unchecked' ? members : NO_ITEMS;
  }

  /** Appends the first operations of the epoch. */
  takeOver(): void {
    const { log } = this;
    const { replica } = log;
    const bound = Bound.of(replica.publishers);
    this.takeOverSync();
    if (this.state === 'stale') this.forgetBound();
    else if (bound !== null && replica.last > log.startLast) {
      // The bound outlasts the publishers (rule delivery-bound).
      log.append(OperationKind.bound, true, bound.withDoubt().toNumbers(bound.flags & ~BoundFlag.last));
    }
    this.settleHoles();
    this.syncTarget = replica.last;
  }

  /**
   * Handles a promotion during a sync (rule forget-publishers): the missing messages are lost and become holes.
   *
   * This method also appends an operation that clears the table of publishers. Otherwise, a lost message that is
   * published again would look like a duplicate. The table is also cleared if holes may remain from an earlier such
   * promotion.
   */
  private takeOverSync(): void {
    const { replica, role } = this.log;
    const { wanted, holes } = replica;
    if (wanted !== null) {
      for (let i = 0; i < wanted.rangeCount; i++) holes.add(wanted.first(i), wanted.last(i));
      replica.endSync();
    } else if (holes.isEmpty || !role.isUncleanAllowed) return;
    this.log.append(OperationKind.forget, true, [0, PUBLISHER_ID_MAX]);
  }

  /** Settles the transient messages that this node has lost, so that all replicas agree (rule leader-holes). */
  private settleHoles(): void {
    const ranges = this.log.replica.holes.toRanges();
    for (let i = 0; i < ranges.length; i += 2 * HOLE_RANGES_MAX) {
      this.log.append(OperationKind.settle, true, ranges.slice(i, i + 2 * HOLE_RANGES_MAX));
    }
  }

  /** Replaces a bound that may be too low. If this leader fails before the commit, the flag tells the next one. */
  private forgetBound(): void {
    this.state = 'stale';
    const flags = this.log.role.loneRoute === undefined ? 0 : BoundFlag.lone;
    this.syncTarget = this.log.append(OperationKind.bound, true, UNKNOWN_BOUND.toNumbers(flags));
    this.log.endDelay();
  }

  onJoin(nodeId: string, join: JoinFrame): void {
    if (this.state !== 'unchecked') return;
    this.unheard = this.unheard.filter((member) => member.nodeId !== nodeId || member.assignment !== join.assignment);
    if (join.hasLoneBound === true && cutOf(this.log.replica, join) < join.last) this.forgetBound();
    else if (this.unheard.length === 0) this.state = 'trusted';
  }

  /** Gives up joins that will not come. Call it only while the state is `unchecked`. */
  advance(followers: Pick<Followers, 'isLost'>): void {
    const { role, nowMs } = this.log;
    const isGone = ({ nodeId, assignment }: ReplicaRole): boolean =>
      replicaOf(role, nodeId)?.assignment !== assignment || (role.loneRoute !== 'pair' && followers.isLost(nodeId));
    if (nowMs >= this.untilMs || this.unheard.some(isGone)) this.forgetBound();
  }
}

/** Returns whether the log ends before a promotion with a possible loss, or before the lone bound in the roster. */
function isBehind({ history: { lastEpoch }, last }: Replica, { lossEpoch = 0, loneBound }: QueueRole): boolean {
  if (lastEpoch < lossEpoch) return true;
  if (loneBound === undefined) return false;
  return lastEpoch < loneBound.epoch || (lastEpoch === loneBound.epoch && last < loneBound.position);
}
