/**
 * The messages of a queue that this node leads, and the lists in which they wait (lists.ts). This
 * class connects the parts, and removes messages. Its other duties have their own classes:
 *
 *   Intake        publishes
 *   Eviction      length limits and expiry
 *   Copies        returns to the tail, due messages of the schedule, and reads for a backup
 *   DiskTraffic   the memory window, and the events of the log
 *
 * None of them knows consumers. When consumers must be served first, they call `dispatch` of their owner.
 */

import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import { type QueuedMessage, StoreState } from '../../../../proto/entry/queued-message.ts';
import type { QueueLog, RecoveredLane } from '../../../../storage/messages/message-store.ts';
import { ENTRY_BYTES } from '../../base/limits.ts';
import type { QueueTypeMeters } from '../../meters/broker-meters.ts';
import type { DeathReason } from '../../meters/drops.ts';
import type { BoundPlanner } from '../bound-planner.ts';
import type { ContentsOwner } from '../contents-owner.ts';
import type { QueueContext } from '../context.ts';
import { type DeadLetterOwner, PendingDeadLetters } from '../dead-letters/pending-dead-letters.ts';
import { type DeduplicatedContents, Deduplication } from '../deduplication/deduplication.ts';
import { Groups, type GroupsOwner } from '../groups/groups.ts';
import { ALL_RESTS_DELETED } from '../groups/rests.ts';
import { FirstContents } from '../lanes/first-contents.ts';
import { type ContentWaiter, InTransit } from '../lanes/in-transit.ts';
import { ReadyLanes, SCHEDULED_LANE } from '../lanes/ready-lanes.ts';
import { Pager } from '../pager/pager.ts';
import { Sums } from '../pager/sums.ts';
import { QueueFlow } from '../publishes/flow.ts';
import { ReadyAfterCommit } from '../publishes/ready-after-commit.ts';
import { PublishOutcome } from '../queue.ts';
import { QueueShare } from '../queue-share.ts';
import { Delayed } from '../requeue/delayed.ts';
import { WATCHED_COUNT } from '../requeue/loop-detector.ts';
import type { PendingCopies } from '../requeue/pending-copies.ts';
import { Requeuer, type RequeuerOwner } from '../requeue/requeuer.ts';
import { Schedule } from '../schedule/schedule.ts';
import { type EffectivePolicy, effectiveSettings, type QueueSettings } from '../settings/arguments.ts';
import { canRefusePublishes } from '../settings/can-refuse.ts';
import type { QueueTypeRules } from '../settings/type-rules.ts';
import { BackupWatch, BackupWatches, type WatchBudget } from './backup-watches.ts';
import { Copies } from './copies.ts';
import { DiskTraffic } from './disk-traffic.ts';
import { Eviction } from './eviction.ts';
import { Intake, PersistentSum } from './intake.ts';
import { type Question, ROWS } from './lists.ts';
import type { Tap } from './tap.ts';

/** Maximum number of purged messages that are settled in one turn. */
const PURGED_PER_TURN_MAX = 16_384;

export class Contents implements ContentWaiter, DeadLetterOwner, GroupsOwner, RequeuerOwner, DeduplicatedContents {
  readonly lanes: ReadyLanes;
  readonly inTransit: InTransit;
  readonly pager: Pager;
  readonly share: QueueShare;
  readonly pendingDeadLetters: PendingDeadLetters;
  readonly intake: Intake;
  readonly eviction: Eviction;
  readonly traffic: DiskTraffic;
  readonly flow: QueueFlow;
  readonly log: QueueLog;
  readonly meters: QueueTypeMeters;
  readonly typeRules: QueueTypeRules;
  readonly requeuer: Requeuer;
  /** Null unless the queue is replicated. */
  readonly boundPlanner: BoundPlanner | null;
  /** These are null until they are needed. */
  groups: Groups | null = null;
  deduplication: Deduplication | null = null;
  delayed: Delayed | null = null;
  schedule: Schedule | null = null;
  backupWatches: BackupWatches | null = null;
  /** Null unless a standby site follows. */
  tap: Tap | null = null;
  settings: QueueSettings;
  /** See `QueueTypeRules.countsReturns`. A field, because every delivery reads it. */
  countsReturns = false;
  readonly persistent = new PersistentSum();
  /** `MessageTime` of this turn; the queue sets it. */
  timeMs = 0;

  readonly queue: ContentsOwner;
  private readonly context: QueueContext;
  /** Messages that wait for their commit. Null if messages are ready immediately. */
  readonly readyAfterCommit: ReadyAfterCommit | null;
  /** Null until a message is copied. */
  private knownCopies: Copies | null = null;
  /** The purged messages that are not settled yet, or null if there are none. The last one is next. */
  private purged: QueuedMessage[] | null = null;

  constructor(
    queue: ContentsOwner,
    definition: QueueDefinition,
    policy: EffectivePolicy,
    context: QueueContext,
    typeRules: QueueTypeRules,
    boundPlanner: BoundPlanner | null,
  ) {
    this.queue = queue;
    this.context = context;
    this.typeRules = typeRules;
    this.boundPlanner = boundPlanner;
    this.meters = context.meters.ofQueue(definition);
    this.settings = effectiveSettings(definition, policy);
    this.flow = new QueueFlow(context.limits);
    this.pendingDeadLetters = new PendingDeadLetters(queue, this, context);
    this.traffic = new DiskTraffic(this, queue, context);
    this.log = context.store.open(definition.id, definition.epoch, this.traffic);
    this.pager = new Pager(queue, definition.vhost, this.log, context);
    this.share = new QueueShare(definition, context);
    this.lanes = new ReadyLanes(this.pager, new FirstContents(this), definition.type === 'quorum');
    this.inTransit = this.pager.manage(new InTransit(this));
    const { nextPosition, lanes } = this.log.recovered;
    this.readyAfterCommit = context.positions === null ? null : new ReadyAfterCommit();
    this.intake = new Intake(this, queue, context);
    this.eviction = new Eviction(this, queue, context.deadLetters);
    this.requeuer = new Requeuer(this, queue.id, context);
    if (lanes.length > 0) this.lanes.delayFirstRead(context.firstReads.plan(context.clock.monotonicMs()));
    for (const lane of lanes) {
      if (lane.lane === SCHEDULED_LANE) this.recoverSchedule(lane, nextPosition);
      else this.lanes.recover(lane, nextPosition - 1);
      queue.counters.recovered += lane.count;
      this.persistent.add(lane.persistentCount ?? lane.count, lane.persistentBytes ?? lane.bodyBytes);
    }
    this.configure(this.settings, policy);
  }

  /** Returns the time since the message arrived in this queue. */
  waitedMs(item: QueuedMessage): number {
    return Math.max(0, this.timeMs - item.arrivedAtMs);
  }

  mustLeave(item: QueuedMessage): boolean {
    return this.eviction.mustLeave(item);
  }

  /** Tells the node how much memory the queue keeps beside its contents. */
  reportShare(): void {
    const count = this.queue.unsettled.count + (this.delayed?.count ?? 0) + this.lanes.unloadedCount;
    const otherBytes =
      (this.groups?.memoryBytes ?? 0) + (this.deduplication?.memoryBytes ?? 0) + (this.schedule?.indexBytes ?? 0);
    this.share.set(count * ENTRY_BYTES + this.pendingDeadLetters.memoryBytes + otherBytes);
  }

  /** Counts the messages in some lists. Cold path. */
  total(question: Question): number {
    return ROWS.reduce((sum, row) => sum + (question(row) ? row.count(this) : 0), 0);
  }

  inMemory(question: Question): QueuedMessage[] {
    return ROWS.filter(question).flatMap((row) => [...row.inMemory(this)]);
  }

  /** The number of messages that wait for a consumer or for their due time. Length limits apply to them. */
  get waitingCount(): number {
    return this.lanes.count + (this.delayed?.count ?? 0) + (this.schedule?.count ?? 0);
  }

  get waitingBytes(): number {
    return this.lanes.bytes + (this.delayed?.bytes ?? 0) + (this.schedule?.bytes ?? 0);
  }

  get nextPosition(): number {
    return this.intake.nextPosition;
  }

  configure(settings: QueueSettings, policy: EffectivePolicy): void {
    if (this.settings.retry !== null && settings.retry === null) this.requeuer.releaseAll();
    if (settings.groups === null && !this.queue.isDeleted) {
      if (this.groups?.rate.rests.hasRows ?? this.log.rests().length > 0) this.log.rest(ALL_RESTS_DELETED);
    }
    if (settings.groups === null) this.endGroups();
    else if (this.groups !== null) this.groups.configure(settings.groups);
    else this.groups = new Groups(this, this.queue, settings.groups, this.context, this.settings.groups === null);
    if (settings.isDeduplicated) this.deduplication ??= new Deduplication(this, this.queue, this.context);
    else this.deduplication?.forgetKeys();
    this.settings = settings;
    this.countsReturns = this.typeRules.countsReturns(settings);
    this.lanes.setPriorities(settings.behaviour.priorities);
    this.eviction.configureLimits(settings);
    if (this.eviction.limits.isSet) this.lanes.allowFirstRead();
    this.eviction.configureTtl(settings.messageTtlMs, policy, this.context.messageTime.nowMs());
  }

  /**
   * True while the next leader would repeat a dead letter or a publish. It cannot recognise the publishes of a queue that
   * may refuse some (rule last-sequence), so such a queue takes no more during a hand-over.
   */
  get hasWorkInFlight(): boolean {
    if (this.backupWatches !== null && this.backupWatches.leaving.size > 0) return true;
    return (
      this.pendingDeadLetters.isSending || (canRefusePublishes(this.settings) && !this.intake.pendingConfirms.isEmpty)
    );
  }

  // Removing and requeuing

  /** Removes a message permanently. The message must have left its lane already. */
  finish(item: QueuedMessage): void {
    if (item.deliveryCount >= WATCHED_COUNT) this.requeuer.forgetLoop();
    if (item.isPersistent) this.persistent.add(-1, -item.bodyBytes);
    this.tap?.onRemoved(item);
    this.groups?.onFinished(item);
    this.deduplication?.onLeft(item);
    const state = item.storeState;
    if (state === StoreState.none) return;
    this.log.settle(item);
    // A log holds the settle of a transaction back. The message is then safe only with the results of that transaction.
    const isDropped = state === StoreState.pending && item.storeState === StoreState.settled;
    if (isDropped && item.sink !== null) this.intake.pendingConfirms.onSettledEarly(item);
  }

  /** Like `finish`, for a message that the broker has moved elsewhere. A backup may still need its content. */
  finishMoved(item: QueuedMessage): void {
    if (this.backupWatches?.wants(item) === true) {
      if (item.message === null) {
        this.backupWatches.leaving.add(item);
        this.copies.read(item, null);
        return;
      }
      this.backupWatches.keep(item, item.message);
    }
    this.finish(item);
  }

  die(item: QueuedMessage, reason: DeathReason, annotations: Buffer | null = null): void {
    this.traffic.onSkipped();
    const isDeadLettered = this.settings.deadLetterExchange !== null || item.death !== null;
    this.meters.onDeath(this.queue, item.message, this.waitedMs(item), reason, isDeadLettered);
    if (!isDeadLettered) {
      this.finish(item);
      return;
    }
    if (item.lane === SCHEDULED_LANE) this.lanes.laneOf(item.lane).handOut(item); // the bound must include a dead letter
    // A length limit may not drop the same message again, and its group goes on without it.
    const needsMark = this.groups !== null && (reason === 'maxlen' || this.groups.needsMark(item));
    this.groups?.onFinished(item);
    this.deduplication?.onLeft(item); // already now, because the dead letter may come back to this queue
    if (item.storeState === StoreState.pending) this.context.positions?.appendDeferredTransient(); // a dead letter waits for the commit
    this.pendingDeadLetters.add(item, reason, annotations, needsMark);
  }

  /**
   * Sets a message aside until its `dueAtMs`, unless the log has it as dead. It has no content if it was returned after
   * leaving memory.
   */
  delay(item: QueuedMessage): void {
    if (item.death !== null) {
      this.die(item, item.death);
      return;
    }
    this.groups?.onDelayed(item);
    this.delayed ??= this.pager.manage(new Delayed(this, this.queue, this.context));
    this.delayed.delay(item, this.timeMs);
  }

  /** Delays the message that was first in its lane, because its log has a due time for it. */
  delayAgain(item: QueuedMessage): void {
    this.traffic.onSkipped();
    this.delay(item);
  }

  /** Creates the schedule at first use. */
  openSchedule(): Schedule {
    this.schedule ??= this.pager.manage(new Schedule(this, this.queue, this.context));
    this.lanes.laneOf(SCHEDULED_LANE).scheduled = this.schedule;
    return this.schedule;
  }

  /** Only the dead letter of a length limit can have left before its time. Other queues need no marks by position. */
  private recoverSchedule(recovered: RecoveredLane, nextPosition: number): void {
    this.openSchedule().recover(recovered, nextPosition);
    const { deadLetterExchange, overflow, maxLength, maxBytes } = this.settings;
    if (deadLetterExchange === null || overflow !== 'drop-head' || (maxLength ?? maxBytes) === null) return;
    const lane = this.lanes.laneOf(SCHEDULED_LANE);
    lane.handedOutBelow = lane.reads.recoveredBelow = recovered.handedOutBelow;
  }

  get takesDue(): boolean {
    return this.boundPlanner?.mayDeliver !== false;
  }

  /** Makes a scheduled message ready, unless it has expired while it waited. */
  onDue(item: QueuedMessage): boolean {
    const { eviction } = this;
    const isDead = item.death !== null || eviction.isExpired(item);
    if (isDead && !eviction.mayDie) return false;
    this.schedule!.remove(item);
    if (!isDead) this.copies.moveDue(item);
    else if (item.death === null) eviction.evict(item, 'expired');
    else this.die(item, item.death);
    return true;
  }

  /** Removes messages that are set aside, for an operator. */
  removeAside(items: readonly QueuedMessage[]): void {
    this.delayed?.removeAll(items);
    for (const item of items) this.finish(item);
  }

  /** Replaces a returned message by a copy at the tail. */
  moveToTail(item: QueuedMessage, annotations: Buffer | null): void {
    this.copies.moveToTail(item, annotations);
  }

  onDeadLetterDone(item: QueuedMessage): void {
    this.finishMoved(item);
    this.queue.wake();
  }

  /**
   * True while messages wait for their content, to be copied to the tail or for a backup. Their end wakes the queue.
   */
  get isCopying(): boolean {
    return this.knownCopies !== null && this.knownCopies.pending.count > 0;
  }

  private get copies(): Copies {
    this.knownCopies ??= new Copies(this, this.queue, this.context.cluster);
    return this.knownCopies;
  }

  onContent(item: QueuedMessage): void {
    if (this.knownCopies?.pending.has(item) === true) this.knownCopies.onContent();
    else this.pendingDeadLetters.onContent();
  }

  get pendingCopies(): PendingCopies | null {
    return this.knownCopies?.pending ?? null;
  }

  /** Forgets the messages of holders, the dead letters and the pending copies, without settling them. */
  forgetUnsettled(): void {
    this.queue.unsettled.clear();
    this.queue.released.clear();
    this.inTransit.takeAll();
    this.pendingDeadLetters.clear();
    this.knownCopies = null;
  }

  private endGroups(): void {
    this.groups?.end();
    this.groups = null;
  }

  /**
   * Begins to keep the messages that leave the queue, for a backup. @param from all positions below it have been read
   */
  watchForBackup(budget: WatchBudget, from: number): BackupWatch {
    this.backupWatches ??= new BackupWatches();
    return new BackupWatch(this.backupWatches, this, budget, from);
  }

  want(lane: number, position: number): void {
    this.pager.readsOf(lane).want(position);
    this.queue.wake();
  }

  /**
   * Removes the ready, delayed and scheduled messages and the waiting dead letters, and returns their number. They leave the queue at
   * once. Those that are only on disk are mostly settled as a range, and the others over several turns.
   */
  purge(): number {
    this.requeuer.forgetLoop();
    this.deduplication?.forgetKeys();
    const inMemory = this.delayed?.takeAll() ?? [];
    const onDisk = this.lanes.purge(this.log, inMemory);
    this.groups?.backlog.onPurge();
    return this.purgeLetters(inMemory, onDisk);
  }

  /** Removes the waiting dead letters, and settles them together with other purged messages. Returns the number of all. */
  purgeLetters(inMemory: QueuedMessage[] = [], onDisk = new Sums()): number {
    onDisk.addAll(this.pendingDeadLetters.purge(inMemory));
    const count = onDisk.count + inMemory.length;
    this.meters.onDrop(this.queue, 'purged', count);
    this.persistent.add(-onDisk.persistentCount, -onDisk.persistentBytes);
    if (onDisk.persistentCount > 0) this.tap?.forget();
    this.purged = inMemory.reverse().concat(this.purged ?? []);
    this.settlePurged(this.purged);
    return count;
  }

  /** True until all purged messages are settled. */
  get isPurging(): boolean {
    return this.purged !== null || this.pager.isPurging;
  }

  private settlePurged(items: QueuedMessage[]): void {
    for (let left = PURGED_PER_TURN_MAX; left > 0 && items.length > 0; left--) this.finish(items.pop()!);
    if (items.length === 0) this.purged = null;
    this.queue.wake();
  }

  // End of the turn

  /** Applies expiry (at the head only, behaviour 129) and the length limits. Call it after consumers were served. */
  endTurn(): void {
    this.deduplication?.endTurn();
    this.eviction.expire();
    if (this.eviction.limits.isSet) this.eviction.enforceLimits();
    this.pendingDeadLetters.nextTurn();
    this.eviction.reservations?.serve();
    if (this.purged !== null) this.settlePurged(this.purged);
    this.groups?.endTurn();
  }

  /** Marks a recovered message as not ready, because a client received it from the previous leader. */
  claim(item: QueuedMessage): void {
    item.isRepeated = true; // that leader may also have dead-lettered it
    this.lanes.claim(item);
  }

  /** Answers the publishers and removes the log of a deleted queue. */
  remove(): void {
    this.backupWatches?.onDeleted(this.queue.unsettledCount > 0);
    this.intake.pendingConfirms.endAll();
    this.deduplication?.end(PublishOutcome.gone);
    this.stopLeading();
    this.log.remove();
  }

  /** Forgets all messages without answering their publishers. The next leader answers them. */
  stopLeading(): void {
    this.boundPlanner?.stop();
    this.backupWatches?.stop();
    this.intake.pendingConfirms.clear();
    this.deduplication?.end(null);
    this.readyAfterCommit?.clear();
    this.flow.resumeAll(this.queue);
    this.forgetUnsettled();
    this.lanes.clear();
    this.pager.stop();
    this.share.set(0);
    this.schedule?.writes.leave();
    this.delayed = this.schedule = null;
    this.endGroups();
    this.purged = null;
    this.persistent.add(-this.persistent.count, -this.persistent.bytes);
  }
}
