/**
 * Gives each message to its queues and combines their answers into one result. Clients' publishers, dead-lettering and
 * the broker's own messages all use it. It does no routing.
 *
 * A result that is known immediately is returned; other results go to the sink. If a queue answers `moved`, the publish
 * is retried at the end of the turn, and later with growing pauses. Newer messages never overtake it. If too many
 * publishes are pending, the publisher is paused.
 *
 * If a queue has no leader, publishes of clients are rejected, unless the sink has `waitsForLeaders`. A queue writer
 * with the role `retrying`, as for dead letters, retries a limited number of such publishes instead. Only that writer
 * waits for the queues of QoS 0 subscriptions (best-effort.ts).
 *
 * Messages for a queue that the alarm of another node blocks are held (blocked-targets.ts), if the sink has
 * `onBlocked`. The other queues of such a message get it at once.
 *
 * A message with very many queues reaches them over several turns (wide-fanout.ts). In a transaction, a large body
 * is no reason for that, because the transaction should be stored in one commit.
 *
 * Hot path: `write` and `onPublished`.
 */
import type { Cache, CacheBudget } from '../../../proto/base/cache-budget.ts';
import type { Clock } from '../../../proto/base/clock.ts';
import { LazyMap, LazySet } from '../../../proto/base/lazy-map.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../../proto/base/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { MessageStore } from '../../../storage/messages/message-store.ts';
import type { PeerAlarms, PeerAlarmWatcher, PeerBlock } from '../alarms/peer-alarms.ts';
import type { DeadlineItem, Deadlines } from '../base/deadlines.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import { type PublisherSink, PublishResult } from '../front-end/session.ts';
import { DEAD_LETTERS_BYTES_MAX, DEAD_LETTERS_COUNT_MAX } from '../queue/dead-letters/pending-dead-letters.ts';
import { PublishOutcome, type PublishSink, type Queue } from '../queue/queue.ts';
import { deadLettersRefused } from '../queue/settings/arguments.ts';
import { UnusableQueue } from '../queue/unusable-queue.ts';
import { BlockedTargets, type BlockedWriter } from './blocked-targets.ts';
import { ConfirmTracker } from './confirm-tracker.ts';
import { PublishTarget } from './publish-target.ts';
import {
  AT_ONCE_COUNT_MAX,
  isWide,
  WAITING_BYTES_MAX,
  WaitingTargets,
  type WideFanout,
  type WideWriter,
} from './wide-fanout.ts';
import type { PausedPublisher, WindDown } from './wind-down.ts';

/**
 * Limits of pending publishes: about 100 ms of a fast publisher. The publisher is paused above these limits and resumes
 * at half of them.
 */
export const PENDING_COUNT_MAX = 65_536;
export const PENDING_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Limit on the memory of pending copies of transient messages that go to many queues. Copies take almost no room on a
 * link, so the link's back-pressure does not limit the work that they cause per turn. Persistent messages are exempt,
 * because they gain from large commits. It does not apply while a queue is stalled, whose copies cause no work.
 */
export const FAN_OUT_BYTES_MAX = 16 * 1024 * 1024;

/** Limits of one queue's dead letters that wait for a queue without a leader. Higher limits could stall the source. */
const AWAY_COUNT_MAX = DEAD_LETTERS_COUNT_MAX / 2;
const AWAY_BYTES_MAX = DEAD_LETTERS_BYTES_MAX / 2;

const ATTEMPTS_PER_TURN = 3;
const RETRY_MS_MIN = 10;
const RETRY_MS_MAX = 500;
/** The size of a target, with its place in the table. */
const TARGET_BYTES = 250;

export interface QueueWriterContext {
  readonly clock: Clock;
  readonly turn: TurnQueue;
  readonly deadlines: Deadlines;
  readonly store: Pick<MessageStore, 'hurry'>;
  readonly peerAlarms: PeerAlarms;
  /** Null for the writers that it uses itself. */
  readonly bestEffort: { write(destination: QueueDestination, message: Message): void } | null;
  readonly windDown?: WindDown;
  /** Absent for writers with a single queue. */
  readonly wideFanout?: WideFanout;
  readonly caches?: CacheBudget;
}

export class QueueWriter
  implements PublishSink, Flushable, DeadlineItem, PeerAlarmWatcher, BlockedWriter, PausedPublisher, WideWriter, Cache
{
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  deadlineIndex = -1;
  deadlineAtMs = 0;
  isSentAway = false;
  /** If true, a queue that was deleted before it stored a message has rejected it. Otherwise, that counts as accepted. */
  rejectsIfDeleted = false;
  private readonly context: QueueWriterContext;
  private readonly sink: PublisherSink;
  private readonly role: 'client' | 'retrying' | 'broker';
  private readonly tracker = new ConfirmTracker();
  private readonly targets = new LazyMap<number, PublishTarget>();
  private readonly movedTargets = new LazySet<PublishTarget>();
  /** Null if the sink ignores the alarms of other nodes. */
  private readonly peerAlarms: PeerAlarms | null;
  /** Null until such an alarm blocks this publisher. */
  private blocked: BlockedTargets | null = null;
  /** Null until a message has very many queues. */
  private waiting: WaitingTargets | null = null;
  /** Null except during `queuesOf`. */
  private pendingTargets: Set<PublishTarget> | null = null;
  private isCheckDue = false;
  private lastQueue: Queue | null = null;
  private lastTarget: PublishTarget | null = null;
  /** Targets that have asked for a pause. A `WindDown` counts as one. */
  private closedTargets = 0;
  /** The last target that has asked for a pause. */
  private pausedBy: PublishTarget | null = null;
  private stalledTargets = 0;
  /** True once a message has had several queues. */
  private hasFanOut = false;
  private isOverLimit = false;
  private isFlowOpen = true;
  private isClosed = false;

  constructor(context: QueueWriterContext, sink: PublisherSink, role: QueueWriter['role'] = 'broker') {
    this.context = context;
    this.sink = sink;
    this.role = role;
    this.peerAlarms = sink.onBlocked === undefined ? null : context.peerAlarms;
  }

  /** Returns the target for a queue, and creates it on first use. */
  target(destination: QueueDestination): PublishTarget {
    return this.targets.get(destination.queue.id) ?? this.list(new PublishTarget(destination));
  }

  /** Returns the target that has the state for the same queue. */
  private current(target: PublishTarget): PublishTarget {
    return target.isListed ? target : (this.targets.get(target.destination.queue.id) ?? this.list(target));
  }

  private list(target: PublishTarget): PublishTarget {
    this.context.caches?.keep(this, TARGET_BYTES);
    this.targets.set(target.destination.queue.id, target);
    target.isListed = true;
    return target;
  }

  /**
   * Forgets the idle targets. There is one for each publisher and queue, and it keeps a deleted queue in memory. One
   * queue that ends with this node stays, because `waitingFor` needs it.
   */
  clear(): boolean {
    const ending = [...this.targets.values()].findLast(({ destination: { queue, isGone } }) => {
      return !isGone && queue.waitsForNodes === undefined && queue.definition.owner !== null;
    });
    for (const [id, target] of this.targets.entries()) {
      target.isListed = !target.isIdle || target === ending;
      if (!target.isListed) this.targets.delete(id);
    }
    this.lastQueue = this.lastTarget = this.pausedBy = null;
    this.tracker.shrink();
    return this.targets.size > 0;
  }

  /** Publishes a message. @param targets at least one, without duplicates */
  write(targets: readonly PublishTarget[], message: Message, token: number): PublishResult {
    if (this.peerAlarms?.isAny === true) for (const target of targets) this.checkAlarm(this.current(target));
    const isSpread = targets.length > 1 && this.beginFanOut(targets.length, message);
    let isPending = false;
    let isRejected = false;
    let endedCount = 0;
    for (let i = 0; i < targets.length; i++) {
      const outcome = this.give(this.current(targets[i]!), message, token, isSpread);
      if (outcome === PublishOutcome.pending) {
        // Expect one extra answer, given after the loop, so that the token can't complete during the loop.
        if (isPending) this.tracker.expect(token);
        else this.tracker.open(token, message, 2, targets.length);
        isPending = true;
        this.pendingTargets?.add(this.current(targets[i]!));
      } else if (outcome === PublishOutcome.rejected) isRejected = true;
      else if (outcome === PublishOutcome.unavailable && ++endedCount === targets.length) isRejected = true;
    }
    if (isPending && endedCount > 0) this.tracker.omit(token, endedCount);
    if (isPending && !this.tracker.answer(token, isRejected)) {
      if (!this.isOverLimit) this.checkLimit();
      if (this.tracker.isAtMost && !isSpread) this.hurry(targets);
      if (this.context.windDown?.publishers) this.pauseForClose(this.context.windDown.publishers);
      return PublishResult.pending;
    }
    if (isPending) {
      isRejected = this.tracker.wasRejected(token);
      this.tracker.close(token);
    }
    return isRejected ? PublishResult.rejected : PublishResult.accepted;
  }

  /** See `Publisher`. */
  queuesOf(publish: () => void): Queue[] | null {
    this.pendingTargets = new Set();
    publish();
    const targets = [...this.pendingTargets];
    this.pendingTargets = null;
    const isGiven = targets.every(({ buffered }) => buffered.length === 0);
    return isGiven ? targets.map(({ destination }) => destination.queue) : null;
  }

  /** Returns whether the message must be spread over several turns. */
  private beginFanOut(queueCount: number, message: Message): boolean {
    this.hasFanOut = true;
    if (this.context.wideFanout === undefined) return false;
    return this.isTransactional ? queueCount > AT_ONCE_COUNT_MAX : isWide(queueCount, message);
  }

  /** Asks for an immediate commit, because the client is probably waiting for a confirm before it sends more. */
  private hurry(targets: readonly PublishTarget[]): void {
    this.context.store.hurry();
    for (const { destination } of targets) if (!destination.isBestEffort) destination.queue.hurry?.();
  }

  /** Stops calls of the sink. Pending publishes are still completed, unless the node has no room to hold them. */
  close(): void {
    this.isClosed = true;
    this.context.caches?.release(this, 0);
    for (const { outstanding, destination } of this.targets.values()) {
      if (outstanding > 0) destination.queue.onSinkClosed?.();
    }
    this.blocked?.close();
    this.updateWatch();
  }

  onPublished(queue: Queue, token: number, outcome: PublishOutcome): void {
    const target = queue === this.lastQueue ? this.lastTarget! : this.targetOf(queue);
    target.outstanding--;
    const told = isRefusal(outcome) ? this.afterRefusal(target, outcome, this.tracker.message(token)) : outcome;
    if (told === PublishOutcome.moved) {
      const message = this.tracker.message(token);
      // The failed leader may have accepted the message.
      if (outcome === PublishOutcome.unavailable) message.isRepeated = true;
      target.buffer(token, message);
      this.setMoved(target);
    } else {
      target.attempts = 0;
      this.answered(token, told);
    }
    if (target.isMoved && target.outstanding === 0) this.retryLater(target);
  }

  onFlow(queue: Queue, isOpen: boolean): void {
    const target = this.targets.get(queue.id);
    if (target !== undefined) this.setTargetFlow(target, isOpen);
  }

  onStalled(queue: Queue, isStalled: boolean): void {
    const target = this.targets.get(queue.id);
    if (target === undefined || target.isStalled === isStalled) return;
    target.isStalled = isStalled;
    this.stalledTargets += isStalled ? 1 : -1;
    this.checkLimit();
    if (!this.isClosed) this.sink.onQueueStalled?.(this.stalledTargets > 0);
  }

  get isTransactional(): boolean {
    return this.sink.isTransactional === true;
  }

  get ignoresResults(): boolean {
    return this.sink.ignoresResults === true;
  }

  /** The target that has paused the publisher, or else the one with the most pending publishes. */
  get slowestTarget(): PublishTarget | null {
    if (this.pausedBy?.isFlowOpen === false) return this.pausedBy;
    let slowest: PublishTarget | null = null;
    for (const target of this.targets.values()) {
      if (!target.isFlowOpen) return target;
      if (target.pendingCount > (slowest?.pendingCount ?? 0)) slowest = target;
    }
    return slowest;
  }

  get stuckQueue(): string | null {
    for (const target of this.targets.values()) if (target.isStuck && target.pendingCount > 0) return target.describe();
    return null;
  }

  /** Retries publishes to queues whose leader has moved. Runs at the end of the turn. */
  flush(): void {
    if (this.isCheckDue) this.checkAlarms();
    for (const target of [...this.movedTargets.values()]) {
      if (target.outstanding === 0 && target.alarm === null) this.askAgain(target);
    }
  }

  /** Called when the pause before a retry has ended. */
  advance(): void {
    this.context.turn.markDirty(this);
  }

  private give(target: PublishTarget, message: Message, token: number, isSpread: boolean): PublishOutcome {
    if ((isSpread || target.waitingBytes > 0) && target.alarm === null && !target.isMoved) {
      return this.spread(target, message, token);
    }
    if (this.isBestEffort(target)) return this.giveBestEffort(target, message);
    if (target.alarm !== null) {
      this.blocked!.hold(target, message, token);
      return PublishOutcome.pending;
    }
    if (target.isMoved) {
      if (target.isAway && !this.mayWait(message)) return PublishOutcome.rejected;
      target.buffer(token, message);
      return PublishOutcome.pending;
    }
    // Count the publish before the call, because the queue may answer an earlier token during the call.
    target.outstanding++;
    const told = target.destination.queue.publish(message, this, token);
    if (told === PublishOutcome.pending) return told;
    target.outstanding--;
    const outcome = isRefusal(told) ? this.afterRefusal(target, told, message) : told;
    if (outcome !== PublishOutcome.moved) return outcome;
    target.buffer(token, message);
    this.setMoved(target);
    if (target.outstanding === 0) this.retryLater(target);
    return PublishOutcome.pending;
  }

  private giveBestEffort({ destination }: PublishTarget, message: Message): PublishOutcome {
    this.context.bestEffort!.write(destination, message);
    return PublishOutcome.accepted;
  }

  private isBestEffort({ destination }: PublishTarget): boolean {
    return destination.isBestEffort && this.role !== 'retrying' && this.context.bestEffort !== null;
  }

  private answered(token: number, outcome: PublishOutcome): void {
    if (outcome === PublishOutcome.unavailable) this.tracker.omit(token, 1);
    if (!this.tracker.answer(token, outcome === PublishOutcome.rejected)) {
      if (this.isOverLimit) this.checkLimit();
      return;
    }
    const isAccepted = !this.tracker.wasRejected(token);
    this.tracker.close(token);
    if (this.isOverLimit) this.checkLimit();
    if (!this.isClosed) this.sink.onPublishDone(token, isAccepted);
  }

  private targetOf(queue: Queue): PublishTarget {
    // The target exists, because it is kept while it has unanswered publishes.
    const target = this.targets.get(queue.id)!;
    this.lastQueue = queue;
    this.lastTarget = target;
    return target;
  }

  // Cold: the leader of a queue has moved.

  private setMoved(target: PublishTarget): void {
    if (target.isMoved) return;
    target.isMoved = true;
    target.attempts++;
    this.movedTargets.add(target);
    // Back-pressure from the former leader does not apply to the new one.
    this.setTargetFlow(target, true);
  }

  private retryLater(target: PublishTarget): void {
    if (target.attempts < ATTEMPTS_PER_TURN) {
      this.context.turn.markDirty(this);
      return;
    }
    const pauseMs = Math.min(RETRY_MS_MIN * 2 ** (target.attempts - ATTEMPTS_PER_TURN), RETRY_MS_MAX);
    const atMs = this.context.clock.monotonicMs() + pauseMs;
    // All targets share one deadline. The earliest one wins, and all targets are retried then.
    if (this.deadlineIndex === -1 || atMs < this.deadlineAtMs) this.context.deadlines.set(this, atMs);
  }

  private askAgain(target: PublishTarget): void {
    for (let buffered = target.buffered.shift(); buffered !== null; buffered = target.buffered.shift()) {
      const outcome = this.giveBuffered(target, buffered.message, buffered.token);
      if (outcome === PublishOutcome.moved) {
        target.attempts++;
        target.buffer(buffered.token, buffered.message);
        if (target.outstanding === 0) this.retryLater(target);
        return;
      }
      if (outcome === PublishOutcome.pending) continue;
      target.attempts = 0;
      this.answered(buffered.token, outcome);
    }
    target.isMoved = false;
    target.isAway = false;
    this.movedTargets.delete(target);
  }

  private giveBuffered(target: PublishTarget, message: Message, token: number): PublishOutcome {
    if (target.destination.isGone) return this.afterRefusal(target, PublishOutcome.gone, message);
    if (this.isBestEffort(target)) return this.giveBestEffort(target, message);
    target.outstanding++;
    const outcome = target.destination.queue.publish(message, this, token);
    if (outcome !== PublishOutcome.pending) target.outstanding--;
    return isRefusal(outcome) ? this.afterRefusal(target, outcome, message) : outcome;
  }

  mayWait(message: Message): boolean {
    if (this.isClosed) return false;
    return this.sink.isMover === true || (this.sink.waitsForLeaders === true && message.isPersistent);
  }

  /** Returns `moved` to retry a publish that a queue has not taken, or its final outcome. */
  private afterRefusal(target: PublishTarget, outcome: PublishOutcome, message: Message): PublishOutcome {
    if (outcome === PublishOutcome.gone) return this.rejectsIfDeleted ? PublishOutcome.rejected : outcome;
    if (outcome === PublishOutcome.unavailable) return this.whileAway(target, message);
    const { sink } = this;
    const willRetry = sink.isMover === true || sink.willRetry?.(message) === true;
    const { queue } = target.destination;
    if (willRetry && deadLettersRefused(queue.settings) && !(queue instanceof UnusableQueue))
      return PublishOutcome.accepted;
    return sink.isMover === true && this.hasFanOut && !this.isClosed ? PublishOutcome.moved : outcome;
  }

  /**
   * Returns the outcome of a publish to a queue without a leader: `moved` to retry it, or `rejected`. For a queue that has
   * ended with its owner, it stays `unavailable`. That rejects the message only if no other queue takes it, because a
   * repetition could only give the others a second copy.
   */
  private whileAway(target: PublishTarget, message: Message): PublishOutcome {
    if (this.mayWait(message)) {
      target.isAway = true;
      return PublishOutcome.moved;
    }
    const isExclusive = (target.destination.queue.definition.owner?.connectionId ?? null) !== null;
    if (isExclusive && this.role === 'client' && !this.isSentAway) return PublishOutcome.unavailable;
    const count = this.tracker.count - (this.blocked?.heldCount ?? 0);
    const bytes = this.tracker.bytes - (this.blocked?.heldBytes ?? 0);
    const isRoomLeft = count <= AWAY_COUNT_MAX && bytes <= AWAY_BYTES_MAX && this.sink.hasRoomToWait !== false;
    return this.role === 'retrying' && isRoomLeft ? PublishOutcome.moved : PublishOutcome.rejected;
  }

  // Cold: a message has very many queues.

  private spread(target: PublishTarget, message: Message, token: number): PublishOutcome {
    target.buffer(token, message);
    this.waiting ??= new WaitingTargets(this);
    this.context.wideFanout!.add(this.waiting, target, message);
    return PublishOutcome.pending;
  }

  giveWaiting(target: PublishTarget): void {
    if (target.isMoved || target.alarm !== null) return; // `flush` continues with it
    target.isMoved = true; // so that new messages wait behind the buffered ones
    this.askAgain(target);
    if (target.isMoved) this.movedTargets.add(target);
  }

  onSliceGiven(): void {
    this.checkLimit();
  }

  /** Returns null if no message waits for its turn. Otherwise, the promise resolves when the queues have them. */
  whenGiven(): Promise<void> | null {
    const { waiting } = this;
    return waiting?.isListed === true ? new Promise((resolve) => waiting.onEmpty.push(resolve)) : null;
  }

  // Cold: another node has an alarm.

  onPeerAlarms(): void {
    this.isCheckDue = true;
    this.context.turn.markDirty(this);
  }

  /** Blocks the publisher if it has sent a direct reply to a node that is low on memory. */
  onReplySent(nodeId: string | null): void {
    if ((this.peerAlarms?.reasonForReplies(nodeId) ?? null) !== null) this.openBlocked().addReplyNode(nodeId);
  }

  /** Blocks the target if its queue is blocked. */
  private checkAlarm(target: PublishTarget): void {
    if (target.alarm !== null || this.isBestEffort(target)) return;
    const alarm = this.context.peerAlarms.reasonFor(target.destination, this.role === 'client');
    if (alarm !== null) this.openBlocked().add(target, alarm);
  }

  private openBlocked(): BlockedTargets {
    this.blocked ??= new BlockedTargets(this.context.peerAlarms, this.context.clock, this, this.role === 'client');
    return this.blocked;
  }

  private checkAlarms(): void {
    this.isCheckDue = false;
    this.blocked?.review();
    // A paused publisher writes nothing, and would not learn why its queue does not answer.
    if (!this.isFlowOpen && !this.isClosed) {
      for (const target of this.targets.values()) if (target.outstanding > 0) this.checkAlarm(target);
    }
    this.blocked?.report();
  }

  rejectWaiting({ buffered }: PublishTarget): void {
    while (buffered.length > 0) this.answered(buffered.shift()!.token, PublishOutcome.rejected);
  }

  onBlockChanged(block: PeerBlock | null): void {
    this.updateWatch();
    if (block === null || !this.isClosed) this.sink.onBlocked?.(block);
  }

  private updateWatch(): void {
    if (this.blocked?.isBlocked === true || !(this.isFlowOpen || this.isClosed)) this.peerAlarms?.watch(this);
    else this.peerAlarms?.unwatch(this);
  }

  // Cold: back-pressure.

  private setTargetFlow(target: PublishTarget, isOpen: boolean): void {
    if (target.isFlowOpen === isOpen) return;
    target.isFlowOpen = isOpen;
    if (!isOpen) this.pausedBy = target;
    this.closedTargets += isOpen ? -1 : 1;
    this.tellFlow();
  }

  private pauseForClose(publishers: Set<PausedPublisher>): void {
    if (this.role !== 'client' || this.ignoresResults || publishers.has(this)) return;
    publishers.add(this);
    this.closedTargets++;
    this.tellFlow();
  }

  /**
   * See `Waiter`. A queue that ends with this node confirms without other nodes. But a node that is cut off closes its
   * consumers, so it must close the publishers too. Their confirmed messages would otherwise be lost.
   */
  waitingFor(isServedElsewhere: (queue: Queue) => boolean): number | null {
    let isWaiting = false;
    for (const { destination, pendingCount } of this.targets.values()) {
      if (destination.isGone || !isServedElsewhere(destination.queue)) continue;
      if (destination.queue.waitsForNodes === undefined) return 0;
      isWaiting ||= pendingCount > 0;
    }
    return isWaiting ? this.tracker.oldestToken : null;
  }

  /** Only a client that gets the result of every message knows what to repeat. A transaction must stay whole. */
  onSentAway(): void {
    this.isSentAway = this.sink.ignoresResults === false && !this.isTransactional;
  }

  get hasPending(): boolean {
    return this.tracker.count > 0;
  }

  resume(): void {
    this.closedTargets--;
    this.tellFlow();
  }

  private checkLimit(): void {
    const { count, bytes, fanOutBytes } = this.tracker;
    const share = this.isOverLimit ? 0.5 : 1;
    const isOver =
      count > PENDING_COUNT_MAX * share ||
      bytes > PENDING_BYTES_MAX * share ||
      (this.waiting !== null && this.waiting.bytes > WAITING_BYTES_MAX * share) ||
      (fanOutBytes > FAN_OUT_BYTES_MAX * share && this.role !== 'retrying' && this.stalledTargets === 0);
    if (isOver === this.isOverLimit) return;
    this.isOverLimit = isOver;
    this.tellFlow();
  }

  private tellFlow(): void {
    const isOpen = this.closedTargets === 0 && !this.isOverLimit;
    if (isOpen === this.isFlowOpen) return;
    this.isFlowOpen = isOpen;
    this.updateWatch();
    if (!this.isClosed) this.sink.onPublisherFlow(isOpen);
  }
}

function isRefusal(outcome: PublishOutcome): boolean {
  return (
    outcome === PublishOutcome.rejected || outcome === PublishOutcome.unavailable || outcome === PublishOutcome.gone
  );
}
