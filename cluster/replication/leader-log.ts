/**
 * The leader's side of a queue's log: assigns positions, and sends operations to the followers.
 *
 * In: operations of the queue, frames of followers, stored positions of the local disk, the applied roster (QueueRole),
 * and the time. Out: frames and LeaderOutput. There is one object per epoch; the Replica outlives it. It passes each event
 * to the parts that it concerns: `Inheritance`, `LeaderJoins`, `Followers`, `Commits`, `InSyncSet` and `LoneBounds`.
 *
 * Use by a queue:
 *
 *   publish     Call admit(publisher, sequence). If it returns -1, publish() the entry for nextPosition. Otherwise it
 *               returns the position of the original: confirm when that is committed, and mayConfirm is true (rule
 *               last-sequence). Accept publishes of a node in order, and only after telling it that this node leads the
 *               queue. Otherwise a later sequence would make earlier ones look like duplicates (rule repeat-in-order).
 *   deliver     Immediately while isFlowing, otherwise when committed (rule confirm-after-commit). `DeliveryBound`
 *               limits this further (rules delivery-bound and leader-witnesses). isCurrent() checks whether an ack
 *               names a position of this log (rule message-identity).
 *   settle      settle(ranges) for acks, auto-acks and expiry. Answer, and release the message, when it is committed.
 *   promotion   Read the live messages from the store.
 *   joins       Pass joins through WaitingJoins first, because this node may not know yet that it leads.
 *   flush       Call it at the end of each turn in which `wake` was called.
 *
 * Source: rules message-identity, last-sequence, join-first and caught-up.
 */

import { invariant, isChecking } from '../../proto/base/invariant.ts';
import {
  OPERATION_BYTES_MAX,
  OPERATION_PAIRS_MAX,
  Operation,
  OperationKind,
  PUBLISH_HEAD_BYTES,
} from '../../proto/entry/operation.ts';
import type { PartEntries } from '../../proto/entry/part-entry.ts';
import type { FetchFrame, JoinFrame, StoredFrame } from '../../proto/peer/replication-frames.ts';
import type { StoredEntry } from '../../storage/replicas/replica-store.ts';
import { BatchBuilder } from './batch-builder.ts';
import { BodySender, FETCH_RANGES_MAX } from './body-sender.ts';
import type { Bound } from './bound.ts';
import { Commits } from './commits.ts';
import { Followers } from './followers.ts';
import { InSyncSet, type ReplicaHealth } from './in-sync-set.ts';
import { Inheritance, type InheritingLog } from './inheritance.ts';
import { type JoinedLog, LeaderJoins } from './leader-joins.ts';
import type { LeaderNode, LeaderOutput } from './leader-output.ts';
import { type LogReader, LogReads } from './log-reads.ts';
import { type BoundKind, LoneBounds } from './lone-bounds.ts';
import { type Replica, type ReplicaOwner, UNKNOWN } from './replica.ts';
import { type QueueRole, replicaOf } from './role.ts';

export class LeaderLog implements ReplicaOwner, InheritingLog, JoinedLog {
  readonly node: LeaderNode;
  readonly replica: Replica;
  readonly epoch: number;
  readonly startLast: number;
  role: QueueRole;
  nowMs: number;
  lastPublish = -1;
  isStopped = false;
  /** True if the followers must be sent the watermark even without new operations. */
  isWatermarkDue = false;
  /**
   * `due` lasts from `hurry` or `endDelay` until `onBatchSent`. Clients are waiting for the first batch of a new
   * leader.
   */
  private nextBatch: 'may-wait' | 'due' = 'due';
  /** The queue must not open while this is `unchecked`. */
  readonly inheritance: Inheritance;
  readonly loneBounds: LoneBounds;
  readonly followers: Followers;
  private readonly output: LeaderOutput;
  private readonly set: InSyncSet;
  private readonly commits: Commits;
  private readonly joins: LeaderJoins;
  private readonly batch: BatchBuilder;
  private readonly reads: LogReads;
  private readonly bodies: BodySender;

  constructor(node: LeaderNode, replica: Replica, role: QueueRole, output: LeaderOutput, nowMs: number) {
    const self = node.nodeId;
    invariant(role.leader === self && role.epoch > replica.history.lastEpoch, 'a leader begins an epoch of its own');
    this.node = node;
    this.replica = replica;
    this.role = role;
    this.epoch = role.epoch;
    this.startLast = replica.last;
    this.output = output;
    this.nowMs = nowMs;
    this.set = new InSyncSet(self, role, node.health);
    this.batch = new BatchBuilder(replica, role.epoch);
    this.followers = new Followers(this, this.set);
    this.reads = new LogReads(replica);
    this.inheritance = new Inheritance(this);
    const { set, batch, followers, reads, inheritance } = this;
    this.bodies = new BodySender({ reads, followers, links: node.links, sender: this }, node.syncPace);
    this.loneBounds = new LoneBounds(this, set, followers, inheritance.isPairHandedOver);
    this.commits = new Commits(this, set, followers, output);
    this.joins = new LeaderJoins(this, followers, inheritance, this.commits, batch);
    replica.owner = this;
    inheritance.takeOver();
    invariant(!replica.isSyncOpen, 'a leader fetches no messages (rule forget-publishers)');
    if (isChecking) invariant(role.inSync.includes(self), 'only a member leads (rule restart-mark)');
    output.wake();
  }

  // Calls of the queue

  get nextPosition(): number {
    return this.replica.last + 1;
  }

  get watermark(): number {
    return this.replica.watermark;
  }

  get isShared(): boolean {
    return this.role.replicas.length > 1;
  }

  /** True if this is the only replica and no other can ever lead. Everything on this disk is then committed. */
  get isSole(): boolean {
    return this.role.replicas.length === 1 && !this.role.isUncleanAllowed && !this.role.isShort;
  }

  /** True while a database commit of a sole replica is running. New operations would only wait for its end. */
  get isSoleAndWriting(): boolean {
    return this.replica.applied > this.replica.watermark && this.isSole;
  }

  /** Returns whether new operations will probably be committed soon (rule confirm-after-commit). */
  get isFlowing(): boolean {
    return this.commits.isFlowing;
  }

  /** Returns whether (epoch, position) is in this log. The message itself may be settled already. */
  isCurrent(epoch: number, position: number): boolean {
    const { replica } = this;
    return position <= replica.last && replica.history.epochAt(position) === epoch;
  }

  /**
   * Returns -1 for a new publish, otherwise the position of the original. Confirm the duplicate when the original is
   * committed (rule last-sequence).
   */
  admit(publisherId: number, sequence: number): number {
    return publisherId === 0 ? -1 : this.replica.publishers.positionOf(publisherId, sequence);
  }

  /**
   * False while this node may have lost the leadership without knowing it (rule leader-lease). Check it before
   * confirming a duplicate whose original is committed. If false, confirm at the next `onCommitted` or `advance`.
   */
  get mayConfirm(): boolean {
    return this.commits.mayConfirm;
  }

  /** False while another replica may lead (rule leader-witnesses). */
  get isWitnessed(): boolean {
    return this.role.replicas.length === 1 || this.node.isWitnessed();
  }

  /** Returns memory for an entry that `publish` then need not copy. `publish` must be the next call. */
  entryRoom(bytes: number): Buffer {
    return this.isSole ? Buffer.allocUnsafe(bytes) : this.batch.entryRoom(bytes);
  }

  /** Appends the next part of a body and returns its size, or 0 after the last one. */
  publishPart(parts: PartEntries, epoch: number, isPersistent: boolean): number {
    const part = parts.next(epoch, isPersistent, !this.isSole);
    if (part === null) return 0;
    this.publish(isPersistent, 0, 0, this.isSole ? part.subarray(PUBLISH_HEAD_BYTES) : this.batch.adopt(part));
    return part.length;
  }

  /**
   * Appends a message and returns its position.
   * @param entry the message, encoded for (epoch, nextPosition). The caller must not change it afterwards.
   */
  publish(isPersistent: boolean, publisherId: number, sequence: number, entry: Buffer): number {
    const position = this.nextPosition;
    invariant(entry.length <= OPERATION_BYTES_MAX, 'a body that is too large for an operation has parts');
    this.lastPublish = position;
    this.appendOperation(Operation.publish(this.epoch, position, isPersistent, publisherId, sequence, entry));
    if (isChecking && publisherId !== 0) {
      invariant(this.admit(publisherId, sequence) >= 0, 'the log recognises its publishes (rule last-sequence)');
    }
    return position;
  }

  /**
   * Appends a settle and returns its position.
   * @param isPersistent true if any of the messages is persistent
   * @param ranges pairs of first and last position, at most OPERATION_PAIRS_MAX
   */
  settle(isPersistent: boolean, ranges: readonly number[]): number {
    return this.append(OperationKind.settle, isPersistent, ranges);
  }

  purge(isPersistent: boolean, ranges: readonly number[]): number {
    return this.append(OperationKind.purge, isPersistent, ranges);
  }

  /** Appends a requeue and returns its position. @param rows see return-row */
  requeue(isPersistent: boolean, rows: readonly number[]): number {
    return this.append(OperationKind.requeue, isPersistent, rows);
  }

  /** Forgets publishers that will not return. @param ids ranges, as pairs of first and last id */
  forget(ids: readonly number[]): number {
    return this.append(OperationKind.forget, true, ids);
  }

  /** Appends a bound and returns its position. Nothing may be handed out after the `last` one. */
  bound(bound: Bound, kind: BoundKind): number {
    return this.append(OperationKind.bound, true, bound.toNumbers(this.loneBounds.add(bound, kind)));
  }

  /** Leaves positions unused. It must follow an operation of this epoch. */
  skip(count: number): void {
    if (this.isSole && this.replica.skip(count)) return;
    for (let i = 0; i < count; i++) this.settle(false, []);
  }

  append(kind: OperationKind, isPersistent: boolean, numbers: readonly number[]): number {
    const position = this.nextPosition;
    invariant(numbers.length <= 2 * OPERATION_PAIRS_MAX, 'whoever has more appends another operation');
    this.appendOperation(Operation.of(kind, this.epoch, position, isPersistent, numbers));
    return position;
  }

  private appendOperation(operation: Operation): void {
    invariant(!this.isStopped, 'a leader that was deposed takes nothing');
    this.output.wake();
    this.replica.append(operation, false);
    if (this.isSole) {
      this.replica.tail.reset(operation.position + 1); // no follower needs the operation
      return;
    }
    if (!this.batch.add(operation)) return;
    this.batch.close();
    this.hurry();
  }

  // The end of a turn

  /**
   * Sends new operations to the followers, together with the watermark. While all followers are storing a batch, new
   * operations are collected until one answers, at the latest until the next `advance`. A new watermark without
   * operations is sent only after `advance` (rule join-first). This usually saves a frame, because the next batch
   * carries the watermark.
   * @param isUrgent sends everything now
   * @returns false if operations are being collected
   */
  flush(isUrgent = false): boolean {
    if (this.isStopped) return true;
    this.replica.log.write();
    this.commits.raise();
    if (!isUrgent && !this.isWatermarkDue && this.followers.areStoring) return false;
    this.batch.close();
    const isWatermarkDue = isUrgent || this.isWatermarkDue;
    this.isWatermarkDue = false;
    this.followers.feed(isWatermarkDue);
    this.replica.evict();
    return true;
  }

  /** True if the next batch must not be delayed. */
  get isBatchDue(): boolean {
    return this.nextBatch === 'due';
  }

  /**
   * Ends the delay of new operations and requests a `flush`, because a client may be waiting until they are committed.
   */
  hurry(): void {
    this.nextBatch = 'due';
    this.output.wake();
  }

  /** Like `hurry`, for a caller that has already arranged a `flush`. */
  endDelay(): void {
    this.nextBatch = 'due';
  }

  /** Called after a `flush` that has sent the batch. Later operations may be delayed again. */
  onBatchSent(): void {
    this.nextBatch = 'may-wait';
  }

  /** Requests a call of `flush`. */
  wake(): void {
    this.output.wake();
  }

  /** Returns whether the log was sent to all followers up to `position`. */
  hasSentToAll(position: number): boolean {
    return this.followers.haveUpTo(position);
  }

  // Frames of followers

  onJoin(nodeId: string, join: JoinFrame): void {
    this.joins.onJoin(nodeId, join);
  }

  onStoredAnswer(nodeId: string, frame: StoredFrame): void {
    const feed = this.followers.feedOf(nodeId, frame);
    if (feed === null || frame.position <= feed.stored) return;
    feed.stored = Math.min(frame.position, this.replica.last);
    feed.owesSinceMs = feed.stored + 1 < feed.next ? this.nowMs : -1;
    if (feed.next <= this.replica.last) this.output.wake(); // to send the collected operations
    this.commits.raise();
    if (!this.set.isWhole) this.review();
  }

  onFetch(nodeId: string, frame: FetchFrame): void {
    const feed = this.followers.feedOf(nodeId, frame);
    if (feed === null) return;
    this.output.wake(); // so that `advance` is called, which continues the transfer
    if (!this.bodies.fetch(feed, frame.ranges))
      this.followers.endFeed(nodeId, `more than ${FETCH_RANGES_MAX} ranges asked for at once`);
  }

  /** Treats a follower that has sent a malformed frame as if its link had broken, and lets it join again. */
  onMalformed(nodeId: string, reason: string): void {
    if (this.isStopped) return;
    this.followers.endFeed(nodeId, reason);
    this.onLinkDown(nodeId);
  }

  /** Reads live messages for the queue. A message is live until its settle is committed. Results arrive in order. */
  read(reader: LogReader, first: number, last: number, bytesMax: number, lane: number | null): void {
    this.reads.add(reader, first, last, bytesMax, lane);
  }

  onRead(first: number, last: number, entries: readonly StoredEntry[]): void {
    this.reads.onRead(first, last, entries);
  }

  onReadFailed(): void {
    this.reads.onReadFailed();
  }

  onLinkDown(nodeId: string): void {
    this.followers.forget(nodeId);
    this.joins.forget(nodeId);
    if (replicaOf(this.role, nodeId) === null) return;
    this.followers.setBroken(nodeId);
    this.review();
  }

  // Events of the disk, the metadata and the clock

  onStored(_position: number): void {
    if (this.isStopped) return;
    this.commits.raise();
    this.joins.retry();
  }

  /** Applies another version of the roster in the same epoch. */
  onRole(role: QueueRole): void {
    invariant(role.epoch === this.epoch, 'a leader serves one epoch');
    if (isChecking) invariant(role.version >= this.role.version, 'rosters are applied in order (rule roster-version)');
    this.batch.close(); // close the batch now: a role without followers builds no batches
    this.replica.applySkipped();
    this.role = role;
    this.followers.onRole(role);
    this.set.onRole(role);
    this.commits.raise();
    this.joins.retry();
    this.review();
  }

  /**
   * Called when the last proposal was refused or lost. The call comes after a short delay, because it may lead to
   * another proposal.
   */
  onProposalEnded(): void {
    this.set.onProposalEnded();
    this.review();
  }

  /**
   * Removes replicas with overdue answers from the in-sync set, and resumes commits when the lease is valid again. Call
   * this periodically.
   */
  advance(nowMs: number): void {
    this.nowMs = nowMs;
    if (this.isStopped) return;
    if (this.inheritance.state === 'unchecked') this.inheritance.advance(this.followers);
    this.commits.raise();
    this.joins.retry();
    const appendedCount = this.commits.measure();
    this.loneBounds.advance();
    this.review();
    this.followers.withholdFromFull();
    this.bodies.advance(nowMs, appendedCount);
    if (this.followers.isAllSent) return;
    this.isWatermarkDue = true;
    this.output.wake();
  }

  /** True while `advance` would do nothing: no answer is due, no replica is awaited, and everything is committed. */
  get isIdle(): boolean {
    if (this.inheritance.state === 'unchecked' || this.loneBounds.awaitsPairFlag) return false;
    const isSent = this.followers.isAllSent && !this.bodies.isOwing;
    if (!this.joins.isEmpty || this.replica.watermark < this.replica.last || !isSent) return false;
    return this.set.required.every((nodeId) => !this.followers.expectsAnswerFrom(nodeId));
  }

  /** Ends the leadership. Nothing is confirmed afterwards. */
  stop(): void {
    this.batch.close();
    this.replica.applySkipped();
    this.replica.log.write();
    this.isStopped = true;
    this.reads.stop();
    this.bodies.stop();
    this.followers.forgetAll();
    this.joins.forgetAll();
    if (this.replica.owner === this) this.replica.owner = null;
  }

  /** Returns whether the link to a follower is broken, or its answers are overdue. */
  isLost(nodeId: string): boolean {
    return this.followers.isLost(nodeId);
  }

  /** Proposes the next change of the in-sync set, if one is needed. */
  private review(): void {
    if (this.isStopped) return;
    const { loneBounds } = this;
    if (loneBounds.noticePairChange()) this.output.wake(); // so that `DeliveryBound` renews the bound
    const change = this.set.review(this.healthOf, loneBounds.positionToNote, this.commits.isStuck);
    if (change === null) return;
    for (const { nodeId } of change.added) {
      if (nodeId === this.node.nodeId) continue;
      const stored = this.followers.get(nodeId)?.stored ?? UNKNOWN;
      invariant(
        stored >= this.watermark && stored >= this.startLast,
        'a new member has every confirmed message (rule caught-up)',
      );
      invariant(this.set.required.includes(nodeId), 'commits wait for a proposed member (rule required-set)');
      if (isChecking) invariant(stored >= loneBounds.loneAt, 'a new member has the lone bound (rule lone-bound)');
    }
    this.output.propose(change);
  }

  /** The position that a new member must have stored (rules caught-up and pair-bound). */
  private get completeAt(): number {
    if (this.inheritance.state === 'unchecked' || this.loneBounds.awaitsPairFlag) return Infinity;
    return Math.max(this.replica.watermark, this.inheritance.syncTarget, this.loneBounds.loneAt);
  }

  private readonly healthOf = (nodeId: string): ReplicaHealth => this.followers.healthOf(nodeId, this.completeAt);
}
