/**
 * The messages of a replicated queue, from the choice of their position to their commit. Most enter the leader's log at
 * once. The others are **unwritten** for a while, in one of two states:
 *
 *   deferred   a message of a queue without followers, which may be settled before it has to be written
 *   sliced     a large message that is appended part by part, or a message behind it
 *
 * Unwritten messages have their positions already, so no other operation may be appended before them. A queue never has
 * both kinds at the same time.
 *
 * Source: rules confirm-after-commit, deferred-publish and lone-progress.
 */
import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import { invariant, isChecking } from '../../../proto/base/invariant.ts';
import { hasParts } from '../../../proto/entry/entry-codec.ts';
import { MESSAGE_OVERHEAD_BYTES } from '../../../proto/entry/message.ts';
import { partEntryCount } from '../../../proto/entry/part-entry.ts';
import { type QueuedMessage, StoreState } from '../../../proto/entry/queued-message.ts';
import type { LogPositions } from '../../../storage/messages/message-store.ts';
import type { DeliveryBound } from '../../replication/delivery-bound.ts';
import type { LeaderLog } from '../../replication/leader-log.ts';
import { TRANSIENT_DEFERRAL_MS } from '../../replication/when-to-send.ts';
import { DeferredPublishes, type DeferredTarget, hasPublisher, type UnwrittenPublish } from './deferred-publishes.ts';
import type { LogBarriers } from './log-barriers.ts';
import { entryOf } from './log-entries.ts';
import { SlicedPublishes } from './sliced-publishes.ts';
import type { UnsentSettles } from './unsent-settles.ts';

/**
 * Messages are deferred only while the uncommitted ones are smaller than this. Further publishers wait for the commit,
 * so a slow disk causes back-pressure even if every message is settled immediately.
 */
export const DEFERRING_BYTES_MAX = 4 * 1024 * 1024;

export class LogPublishes implements LogPositions, DeferredTarget {
  /** Size of the messages that are not committed yet. */
  uncommittedBytes = 0;
  private readonly leader: LeaderLog;
  private readonly settles: UnsentSettles;
  private readonly barriers: Pick<LogBarriers, 'isEmpty'>;
  private readonly deliveryBound: Pick<DeliveryBound, 'isLone'>;
  private readonly requestFlush: () => void;
  /**
   * Every appended message until its commit, also if it was delivered, confirmed or settled meanwhile. The commit sets
   * its `storeState`. The queue has two lists of its own, which messages leave earlier: `ReadyAfterCommit` and
   * `PendingConfirms`.
   */
  private readonly uncommitted = new RingQueue<QueuedMessage>();
  private readonly sliced = new SlicedPublishes();
  private readonly deferred = new DeferredPublishes();
  /** True if a publisher may be waiting for a deferred message. */
  private isDeferredUrgent = false;
  /** The transient messages below this position were deferred before `agedAtMs`. */
  private agedTransientEnd = 0;
  private agedAtMs = Number.NEGATIVE_INFINITY;
  private hasAppended = false;

  constructor(
    leader: LeaderLog,
    settles: UnsentSettles,
    barriers: Pick<LogBarriers, 'isEmpty'>,
    deliveryBound: Pick<DeliveryBound, 'isLone'>,
    requestFlush: () => void,
  ) {
    this.leader = leader;
    this.settles = settles;
    this.barriers = barriers;
    this.deliveryBound = deliveryBound;
    this.requestFlush = requestFlush;
  }

  // Calls of the queue

  get next(): number {
    return this.leader.nextPosition + this.sliced.positionCount + this.deferred.length;
  }

  placeOf(bodyBytes: number): number {
    return this.next + partEntryCount(bodyBytes);
  }

  get isFlowing(): boolean {
    return this.leader.isFlowing;
  }

  /**
   * Returns whether a message may be delivered before it is committed. It may not if it is large or follows a large
   * message that is still being sliced.
   */
  mayHandOut(bodyBytes: number, isPersistent = true): boolean {
    // No commit makes a transient message safer if there are no followers.
    const isSafe = this.isFlowing || this.deliveryBound.isLone || (!isPersistent && this.leader.isSole);
    return isSafe && !this.isSlicing && !hasParts(bodyBytes);
  }

  deferTransient(item: QueuedMessage): boolean {
    const { deferred } = this;
    const isFree = deferred.length === 0 || (deferred.isTransient && deferred.bytes <= DEFERRING_BYTES_MAX);
    if (!isFree || !this.leader.isSole) return false;
    const { publisherId, sequence } = item.message!;
    deferred.add({ item, publisherId, sequence });
    this.requestFlush();
    return true;
  }

  appendDeferredTransient(): void {
    if (!this.hasDeferredTransient) return;
    this.endDeferring();
    this.settles.append();
    this.requestFlush();
  }

  appendEarlierSettles(): void {
    if (!this.hasUnwritten) this.settles.append();
  }

  append(item: QueuedMessage): void {
    if (this.hasDeferredTransient) this.endDeferring();
    item.storeState = StoreState.writing;
    this.awaitCommit(item);
    const { publisherId, sequence } = item.message!;
    const isNext = !this.isSlicing && !hasParts(item.bodyBytes);
    if (isNext && item.isPersistent && this.leader.isSoleAndWriting && this.uncommittedBytes <= DEFERRING_BYTES_MAX) {
      this.deferred.add({ item, publisherId, sequence });
      return;
    }
    this.endDeferring();
    if (isNext) {
      this.write(item, publisherId, sequence);
      return;
    }
    this.sliced.add({ item, publisherId, sequence });
    this.sliced.moveTo(this.leader, this);
  }

  hurry(): void {
    if (this.deferred.length > 0 && !this.hasDeferredTransient) this.isDeferredUrgent = true;
    this.leader.hurry();
  }

  // Unwritten messages

  get hasUnwritten(): boolean {
    return this.isSlicing || this.deferred.length > 0;
  }

  hasUnwrittenOf(publisherId: number): boolean {
    return hasPublisher(this.sliced.publishes, publisherId) || hasPublisher(this.deferred.publishes, publisherId);
  }

  get isSlicing(): boolean {
    return this.sliced.length > 0;
  }

  get hasDeferredTransient(): boolean {
    return this.deferred.isTransient;
  }

  /**
   * Appends the unwritten messages, except those that wait for a running commit: persistent ones of a sole replica, and
   * the parts of large bodies beyond their limit.
   */
  flush(): void {
    if (this.hasDeferredTransient || !this.leader.isSoleAndWriting) this.endDeferring();
    this.sliced.moveTo(this.leader, this);
  }

  appendAll(): void {
    this.endDeferring();
    this.sliced.moveTo(this.leader, this, Infinity);
  }

  /** Appends the deferred messages to the log. */
  endDeferring(): void {
    if (this.deferred.length === 0) return;
    this.deferred.moveTo(this);
    if (this.isDeferredUrgent || !this.barriers.isEmpty) this.leader.hurry();
    this.isDeferredUrgent = false;
  }

  /** Frees deferred messages that the log will not need. */
  forgetSettled(): void {
    this.deferred.trim();
  }

  /** Appends the transient messages that no consumer has taken in time. */
  appendAgedTransient(nowMs: number): void {
    if (!this.hasDeferredTransient || nowMs < this.agedAtMs + TRANSIENT_DEFERRAL_MS) return;
    const { isEmpty, lastAt } = this.settles;
    this.deferred.moveTo(this, this.agedTransientEnd);
    if (!isEmpty && this.settles.lastAt === lastAt) this.appendDeferredTransient(); // no skipped position has carried them
    this.agedTransientEnd = this.next;
    this.agedAtMs = nowMs;
    this.requestFlush();
  }

  /**
   * Appends what would otherwise wait for a commit: the next parts of large messages, which hold up all other operations,
   * and settles, which a crash of this node would lose (rule lone-progress).
   */
  writeWhileLone(nowMs: number): void {
    if (this.isSlicing) {
      this.sliced.onStored(this.leader.replica.stored);
      this.requestFlush();
    } else if (this.deferred.length === 0) this.settles.appendAtLonePace(nowMs);
  }

  appendDeferred({ item, publisherId, sequence }: UnwrittenPublish): void {
    if (!item.isPersistent) this.awaitCommit(item);
    this.write(item, publisherId, sequence);
    if (item.storeState === StoreState.settled) this.settles.add(item);
    else item.storeState = StoreState.writing;
  }

  /** While transient messages are deferred, a skipped position is the only place for the settles of earlier ones. */
  skipPositions(count: number): void {
    if (this.hasDeferredTransient && this.settles.isOneOperation) this.settles.append();
    else this.leader.settle(false, []);
    this.leader.skip(count - 1);
  }

  // Messages in the log

  write(item: QueuedMessage, publisherId: number, sequence: number): void {
    this.hasAppended = true;
    this.requestFlush();
    const entry = entryOf(this.leader, item, publisherId, sequence);
    const position = this.leader.publish(item.isPersistent, publisherId, sequence, entry);
    invariant(position === item.position, 'a message goes where it was told that it goes');
  }

  /** Returns whether a message has entered the log since the last call. */
  noticeAppends(): boolean {
    const { hasAppended } = this;
    this.hasAppended = false;
    return hasAppended;
  }

  private awaitCommit(item: QueuedMessage): void {
    this.uncommitted.push(item);
    this.uncommittedBytes += MESSAGE_OVERHEAD_BYTES + item.bodyBytes;
  }

  onCommitted(watermark: number): void {
    const { uncommitted } = this;
    for (let item = uncommitted.peek(); item !== null && item.position <= watermark; item = uncommitted.peek()) {
      uncommitted.shift();
      this.uncommittedBytes -= MESSAGE_OVERHEAD_BYTES + item.bodyBytes;
      if (item.storeState === StoreState.writing) item.storeState = StoreState.stored;
    }
    this.sliced.onStored(watermark);
  }

  clear(): void {
    this.uncommitted.clear();
    this.uncommittedBytes = 0;
    this.sliced.publishes.clear();
    this.deferred.clear();
  }

  check(): void {
    const { sliced, deferred } = this;
    invariant(sliced.length === 0 || deferred.length === 0, 'deferred and sliced messages do not share positions');
    if (!isChecking) return;
    invariant(
      !deferred.isTransient || this.leader.isSole,
      'a confirmed message is in the log before there are followers',
    );
    invariant(sliced.length > 0 === sliced.positionCount > 0, 'only sliced messages reserve positions');
    invariant(deferred.publishes.length > 0 === deferred.bytes > 0, 'only deferred messages count as such');
    invariant(this.uncommitted.length > 0 === this.uncommittedBytes > 0, 'only uncommitted messages count as such');
  }
}
