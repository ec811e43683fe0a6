/**
 * Gives each message to its queues and combines their answers into one result. Clients' publishers, dead-lettering and
 * the broker's own messages all use it. It does no routing.
 *
 * A result that is known immediately is returned; other results go to the sink. If a queue answers `moved`, the publish
 * is retried at the end of the turn, and later with growing pauses. Newer messages never overtake it. If too many
 * publishes are pending, the publisher is paused.
 *
 * If a queue has no leader, publishes of clients are rejected. A feeder with `isPatient`, as for dead letters, retries
 * a limited number of them instead.
 *
 * Hot path: `feed` and `onPublished`.
 */
import type { Clock } from '../../proto/base/clock.ts';
import { LazyMap, LazySet } from '../../proto/base/lazy-map.ts';
import type { Flushable, TurnQueue } from '../../proto/base/turn-queue.ts';
import { TurnStage } from '../../proto/base/turn-queue.ts';
import type { Message } from '../../proto/entry/message.ts';
import type { MessageStore } from '../../storage/messages/message-store.ts';
import { ConfirmTracker } from './confirm-tracker.ts';
import { PublishLane } from './publish-lane.ts';
import type { DeadlineItem, Deadlines } from './queue/context.ts';
import { DYING_BYTES_MAX, DYING_COUNT_MAX } from './queue/dying.ts';
import type { PublishSink, Queue } from './queue/queue.ts';
import { PublishOutcome } from './queue/queue.ts';
import type { PublisherSink } from './session.ts';
import { PublishResult } from './session.ts';
import type { QueueDestination } from './vhost.ts';

/** Limits of pending publishes, about 100 ms of a fast publisher. It pauses above them and resumes at half of them. */
export const PENDING_COUNT_MAX = 65_536;
export const PENDING_BYTES_MAX = 64 * 1024 * 1024;

/** Limits of dead letters that wait for a queue without a leader. More could stall the queue that they come from. */
const AWAY_COUNT_MAX = DYING_COUNT_MAX / 2;
const AWAY_BYTES_MAX = DYING_BYTES_MAX / 2;

const ATTEMPTS_PER_TURN = 3;
const RETRY_MS_MIN = 10;
const RETRY_MS_MAX = 500;
const LANES_BEFORE_PRUNING = 64;

export interface FeederContext {
  readonly clock: Clock;
  readonly turn: TurnQueue;
  readonly deadlines: Deadlines;
  readonly store: Pick<MessageStore, 'hurry'>;
}

export class Feeder implements PublishSink, Flushable, DeadlineItem {
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  deadlineIndex = -1;
  deadlineAtMs = 0;
  private readonly context: FeederContext;
  private readonly sink: PublisherSink;
  private readonly isPatient: boolean;
  private readonly tracker = new ConfirmTracker();
  private readonly lanes = new LazyMap<number, PublishLane>();
  private readonly movedLanes = new LazySet<PublishLane>();
  private lastQueue: Queue | null = null;
  private lastLane: PublishLane | null = null;
  private pruneAt = LANES_BEFORE_PRUNING;
  private closedLanes = 0;
  private isOverLimit = false;
  private isFlowOpen = true;
  private isClosed = false;

  constructor(context: FeederContext, sink: PublisherSink, isPatient = false) {
    this.context = context;
    this.sink = sink;
    this.isPatient = isPatient;
  }

  get pendingCount(): number {
    return this.tracker.count;
  }

  get laneCount(): number {
    return this.lanes.size;
  }

  /** Returns the lane to a queue, and creates it on first use. */
  lane(destination: QueueDestination): PublishLane {
    const id = destination.queue.id;
    let lane = this.lanes.get(id);
    if (lane === undefined) {
      if (this.lanes.size >= this.pruneAt) this.prune();
      lane = new PublishLane(destination);
      this.lanes.set(id, lane);
    }
    return lane;
  }

  /** Publishes a message. @param lanes at least one, without duplicates */
  feed(lanes: readonly PublishLane[], message: Message, token: number): PublishResult {
    let isPending = false;
    let isRejected = false;
    for (let i = 0; i < lanes.length; i++) {
      const outcome = this.give(lanes[i]!, message, token);
      if (outcome === PublishOutcome.pending) {
        // Expect one extra answer, given after the loop, so that the token can't complete during the loop.
        if (isPending) this.tracker.expect(token);
        else this.tracker.open(token, message, 2);
        isPending = true;
      } else if (outcome === PublishOutcome.rejected) isRejected = true;
    }
    if (isPending && !this.tracker.answer(token, isRejected)) {
      if (!this.isOverLimit) this.checkLimit();
      if (this.tracker.isAtMost) this.hurry(lanes);
      return PublishResult.pending;
    }
    if (isPending) {
      isRejected = this.tracker.wasRejected(token);
      this.tracker.close(token);
    }
    return isRejected ? PublishResult.rejected : PublishResult.accepted;
  }

  /** Asks for an immediate commit, because the client is probably waiting for a confirm before it sends more. */
  private hurry(lanes: readonly PublishLane[]): void {
    this.context.store.hurry();
    for (const { destination } of lanes) destination.queue.hurry?.();
  }

  /** Stops calls of the sink. Pending publishes are still completed. */
  close(): void {
    this.isClosed = true;
  }

  onPublished(queue: Queue, token: number, outcome: PublishOutcome): void {
    const lane = queue === this.lastQueue ? this.lastLane! : this.laneOf(queue);
    lane.outstanding--;
    const told = outcome === PublishOutcome.unavailable ? this.whileAway() : outcome;
    if (told === PublishOutcome.moved) {
      const message = this.tracker.message(token);
      if (told !== outcome) message.isRepeated = true; // the failed leader may have accepted it
      lane.hold(token, message);
      this.markMoved(lane);
    } else {
      lane.attempts = 0;
      this.answered(token, told === PublishOutcome.rejected);
    }
    if (lane.isMoved && lane.outstanding === 0) this.retryLater(lane);
  }

  onFlow(queue: Queue, isOpen: boolean): void {
    const lane = this.lanes.get(queue.id);
    if (lane !== undefined) this.setLaneFlow(lane, isOpen);
  }

  /** Retries publishes to queues whose leader has moved. Runs at the end of the turn. */
  flush(): void {
    for (const lane of [...this.movedLanes.values()]) {
      if (lane.outstanding === 0) this.askAgain(lane);
    }
  }

  /** Called when the pause before a retry has ended. */
  advance(): void {
    this.context.turn.markDirty(this);
  }

  private give(lane: PublishLane, message: Message, token: number): PublishOutcome {
    if (lane.isMoved) {
      lane.hold(token, message);
      return PublishOutcome.pending;
    }
    // Counted before the call: an answer to an earlier token may come from inside it.
    lane.outstanding++;
    const told = lane.destination.queue.publish(message, this, token);
    if (told === PublishOutcome.pending) return told;
    lane.outstanding--;
    const outcome = told === PublishOutcome.unavailable ? this.whileAway() : told;
    if (outcome !== PublishOutcome.moved) return outcome;
    lane.hold(token, message);
    this.markMoved(lane);
    if (lane.outstanding === 0) this.retryLater(lane);
    return PublishOutcome.pending;
  }

  private answered(token: number, isRejected: boolean): void {
    if (!this.tracker.answer(token, isRejected)) return;
    const isAccepted = !this.tracker.wasRejected(token);
    this.tracker.close(token);
    if (this.isOverLimit) this.checkLimit();
    if (!this.isClosed) this.sink.onPublishDone(token, isAccepted);
  }

  private laneOf(queue: Queue): PublishLane {
    // The lane exists, because even the lane of a deleted queue is kept while it has unanswered publishes.
    const lane = this.lanes.get(queue.id)!;
    this.lastQueue = queue;
    this.lastLane = lane;
    return lane;
  }

  // Cold: the leader of a queue has moved.

  private markMoved(lane: PublishLane): void {
    if (lane.isMoved) return;
    lane.isMoved = true;
    lane.attempts++;
    this.movedLanes.add(lane);
    // Back-pressure from the former leader does not apply to the new one.
    this.setLaneFlow(lane, true);
  }

  private retryLater(lane: PublishLane): void {
    if (lane.attempts < ATTEMPTS_PER_TURN) {
      this.context.turn.markDirty(this);
      return;
    }
    const pauseMs = Math.min(RETRY_MS_MIN * 2 ** (lane.attempts - ATTEMPTS_PER_TURN), RETRY_MS_MAX);
    const atMs = this.context.clock.monotonicMs() + pauseMs;
    // All lanes share one deadline. The earliest one wins, and all lanes are retried then.
    if (this.deadlineIndex === -1 || atMs < this.deadlineAtMs) this.context.deadlines.set(this, atMs);
  }

  private askAgain(lane: PublishLane): void {
    for (let held = lane.held.shift(); held !== null; held = lane.held.shift()) {
      const outcome = this.giveHeld(lane, held.message, held.token);
      if (outcome === PublishOutcome.moved) {
        lane.attempts++;
        lane.hold(held.token, held.message);
        if (lane.outstanding === 0) this.retryLater(lane);
        return;
      }
      if (outcome === PublishOutcome.pending) continue;
      lane.attempts = 0;
      this.answered(held.token, outcome === PublishOutcome.rejected);
    }
    lane.isMoved = false;
    this.movedLanes.delete(lane);
  }

  private giveHeld(lane: PublishLane, message: Message, token: number): PublishOutcome {
    if (lane.destination.isGone) return PublishOutcome.gone;
    lane.outstanding++;
    const outcome = lane.destination.queue.publish(message, this, token);
    if (outcome !== PublishOutcome.pending) lane.outstanding--;
    return outcome === PublishOutcome.unavailable ? this.whileAway() : outcome;
  }

  /** Returns the outcome of a publish to a queue without a leader: `moved` to retry it, or `rejected`. */
  private whileAway(): PublishOutcome {
    const { count, bytes } = this.tracker;
    const isRoomLeft = count <= AWAY_COUNT_MAX && bytes <= AWAY_BYTES_MAX;
    return this.isPatient && isRoomLeft ? PublishOutcome.moved : PublishOutcome.rejected;
  }

  // Cold: back-pressure.

  private setLaneFlow(lane: PublishLane, isOpen: boolean): void {
    if (lane.isFlowOpen === isOpen) return;
    lane.isFlowOpen = isOpen;
    this.closedLanes += isOpen ? -1 : 1;
    this.tellFlow();
  }

  private checkLimit(): void {
    const count = this.tracker.count;
    const bytes = this.tracker.bytes;
    const isOver = this.isOverLimit
      ? count > PENDING_COUNT_MAX / 2 || bytes > PENDING_BYTES_MAX / 2
      : count > PENDING_COUNT_MAX || bytes > PENDING_BYTES_MAX;
    if (isOver === this.isOverLimit) return;
    this.isOverLimit = isOver;
    this.tellFlow();
  }

  private tellFlow(): void {
    const isOpen = this.closedLanes === 0 && !this.isOverLimit;
    if (isOpen === this.isFlowOpen) return;
    this.isFlowOpen = isOpen;
    if (!this.isClosed) this.sink.onPublisherFlow(isOpen);
  }

  /** Removes idle lanes of deleted queues, so that publishing to many temporary queues does not leak memory. */
  private prune(): void {
    for (const [id, lane] of this.lanes.entries()) {
      if (lane.destination.isGone && lane.isIdle) this.lanes.delete(id);
    }
    this.lastQueue = null;
    this.lastLane = null;
    this.pruneAt = Math.max(LANES_BEFORE_PRUNING, this.lanes.size * 2);
  }
}
