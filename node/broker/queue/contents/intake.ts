/**
 * Takes the messages that are published to a queue: refuses them or gives them a position, writes them to the log, and
 * makes them ready.
 *
 * A replicated queue gets its positions from the log. A message that may not be delivered before its commit waits in
 * `readyAfterCommit`.
 */
import { needsFeature } from '../../../../cluster/metadata/features.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import { partEntryCount } from '../../../../proto/entry/part-entry.ts';
import { QueuedMessage, StoreState } from '../../../../proto/entry/queued-message.ts';
import type { LogPositions, QueueLog } from '../../../../storage/messages/message-store.ts';
import type { BoundPlanner } from '../bound-planner.ts';
import type { ContentsOwner } from '../contents-owner.ts';
import type { QueueContext } from '../context.ts';
import { inheritCount } from '../dead-letters/carried-count.ts';
import type { PendingDeadLetters } from '../dead-letters/pending-dead-letters.ts';
import type { Deduplication } from '../deduplication/deduplication.ts';
import { laneOf, type ReadyLanes, SCHEDULED_LANE } from '../lanes/ready-lanes.ts';
import { DuplicatePublishes } from '../publishes/duplicate-publishes.ts';
import type { QueueFlow } from '../publishes/flow.ts';
import { PendingConfirms } from '../publishes/pending-confirms.ts';
import type { ReadyAfterCommit } from '../publishes/ready-after-commit.ts';
import { PublishOutcome, type PublishSink } from '../queue.ts';
import { deliveryTimeOf } from '../schedule/delivery-time.ts';
import { isLinkQueue } from '../schedule/link-queue.ts';
import type { QueueSettings } from '../settings/arguments.ts';
import { canRefusePublishes } from '../settings/can-refuse.ts';
import type { QueueTypeRules } from '../settings/type-rules.ts';
import { isExemptFromWork } from '../settings/work-settings.ts';
import type { LengthLimits } from './length-limits.ts';
import type { Tap } from './tap.ts';

/** A larger message pauses its publisher while the disk is behind, even in an idle queue: the next may go to another one. */
const PAUSING_BYTES = 64 * 1024;
/** The log names the first message that cannot be scheduled, and then one of this many. */
const UNSCHEDULED_PER_NOTE = 10_000;

/** The persistent messages of a queue, wherever they wait. */
export class PersistentSum {
  count = 0;
  bytes = 0;

  add(count: number, bytes: number): void {
    this.count += count;
    this.bytes += bytes;
  }
}

export interface IntakeOwner {
  readonly settings: QueueSettings;
  readonly typeRules: QueueTypeRules;
  readonly countsReturns: boolean;
  readonly timeMs: number;
  readonly lanes: ReadyLanes;
  readonly log: QueueLog;
  readonly flow: QueueFlow;
  readonly pendingDeadLetters: PendingDeadLetters;
  readonly readyAfterCommit: ReadyAfterCommit | null;
  readonly boundPlanner: BoundPlanner | null;
  readonly deduplication: Deduplication | null;
  readonly groups: { refuses(message: Message): boolean; onAdded(position: number, message: Message): void } | null;
  readonly eviction: {
    readonly limits: LengthLimits;
    readonly mayHaveDeadlines: boolean;
    deadlineOf(expirationMs: number, messageTtlMs: number | null): number;
    wouldOverflow(message: Message): boolean;
    refuse(message: Message, duplicates: DuplicatePublishes | null): PublishOutcome;
    enforceLimits(): void;
  };
  readonly persistent: PersistentSum;
  readonly tap: Tap | null;
  openSchedule(): { add(item: QueuedMessage): void };
}

export class Intake {
  readonly pendingConfirms: PendingConfirms;
  readonly epoch: number;
  private readonly contents: IntakeOwner;
  private readonly queue: ContentsOwner;
  private readonly context: QueueContext;
  private readonly isStoring: boolean;
  /** Assigns the positions in a replicated queue. If null, this class assigns them. */
  private readonly positions: LogPositions | null;
  private ownNext: number;
  /** Null until the first idempotent publish. */
  private knownDuplicates: DuplicatePublishes | null = null;

  constructor(contents: IntakeOwner, queue: ContentsOwner, context: QueueContext) {
    this.contents = contents;
    this.queue = queue;
    this.context = context;
    this.positions = context.positions;
    this.epoch = queue.definition.epoch;
    this.isStoring = queue.definition.isDurable;
    this.ownNext = contents.log.recovered.nextPosition;
    this.pendingConfirms = new PendingConfirms(queue);
  }

  get duplicates(): DuplicatePublishes {
    this.knownDuplicates ??= new DuplicatePublishes(this.queue, this.contents.log);
    return this.knownDuplicates;
  }

  get nextPosition(): number {
    return this.positions === null ? this.ownNext : this.positions.next;
  }

  /** All messages below this position are ready or were ready. */
  get readyEnd(): number {
    return this.contents.readyAfterCommit?.first ?? this.nextPosition;
  }

  private waitsForDisk(sink: PublishSink): boolean {
    const { store, limits, deadLetters } = this.context;
    return store.unwrittenBytes > limits.unwrittenBytesMax && !deadLetters.isOwn(sink);
  }

  /** An ordinary queue leaves room for the parts of a large transient body, which a replicated log would need. */
  assignPosition(bodyBytes: number, isPersistent: boolean): number {
    if (this.positions !== null) return this.positions.placeOf(bodyBytes);
    if (!isPersistent) this.ownNext += partEntryCount(bodyBytes);
    return this.ownNext++;
  }

  /**
   * Adds a message. Do not split this function: V8 would inline its parts into the callers, and then lack the budget to
   * inline the constructor of the item, which adds 5 % to the instructions of a fanout.
   */
  publish(message: Message, sink: PublishSink, token: number): PublishOutcome {
    const { contents } = this;
    const { eviction, deduplication, groups } = contents;
    const { messageTtlMs, overflow } = contents.settings;
    const { bodyBytes } = message;
    if (canRefusePublishes(contents.settings) && contents.boundPlanner?.isHandingOver === true)
      return PublishOutcome.moved;
    if (contents.flow.isFull || (bodyBytes > PAUSING_BYTES && this.waitsForDisk(sink))) this.pausePublisher(sink);
    if (deduplication?.holdsBack(message, sink, token) === true) return PublishOutcome.pending;
    if (message.isIdempotent && this.duplicates.has(message)) return this.duplicates.confirm(sink, token);
    if (deduplication !== null) {
      const outcome = deduplication.check(message, sink, token);
      if (outcome !== null) return outcome;
      this.positions?.appendEarlierSettles(); // one of them may have freed this key
    }
    if (groups?.refuses(message) === true) return eviction.refuse(message, this.knownDuplicates);
    if (eviction.limits.isSet && overflow !== 'drop-head' && !message.isRestored && eviction.wouldOverflow(message)) {
      return eviction.refuse(message, this.knownDuplicates);
    }
    if (message.isIdempotent) this.duplicates.add(message);

    const lane = this.isScheduled(message) ? SCHEDULED_LANE : laneOf(message.priority, contents.settings);
    const isPersistent = this.isStoring && (message.isPersistent || contents.typeRules.persistsAll);
    const isMortal = message.expirationMs >= 0 || messageTtlMs !== null;
    const expiresAtMs = isMortal ? eviction.deadlineOf(message.expirationMs, messageTtlMs) : 0;
    const position = this.assignPosition(bodyBytes, isPersistent);
    const { epoch } = this;
    const { timeMs } = contents;
    const item = new QueuedMessage(epoch, position, message, lane, isPersistent, bodyBytes, timeMs, expiresAtMs);
    if (message.isRepeated) item.isRepeated = item.isRedelivered = true;
    deduplication?.onAdded(item, message);
    if (lane !== SCHEDULED_LANE) groups?.onAdded(position, message);
    if (message.deaths > 0 && contents.countsReturns) inheritCount(item, message, contents.settings);
    const isDeferred = this.append(item);
    if (isPersistent) {
      contents.persistent.add(1, bodyBytes);
      this.queue.counters.diskWrites++;
    }

    if (eviction.limits.isSet && this.isAllReady) eviction.enforceLimits();
    if (this.contents.readyAfterCommit === null || isDeferred) {
      if (!isPersistent || item.storeState === StoreState.settled) return PublishOutcome.accepted;
    }
    this.pendingConfirms.add(item, sink, token);
    return PublishOutcome.pending;
  }

  private isScheduled(message: Message): boolean {
    const dueMs = deliveryTimeOf(message);
    if (dueMs === 0 || dueMs <= this.context.clock.wallMs()) return false;
    const { definition } = this.queue;
    if (isExemptFromWork(definition) || isLinkQueue(definition)) return false;
    if (this.context.cluster.hasFeature('scheduled_messages')) return true;
    if (this.context.meters.unscheduledCount++ % UNSCHEDULED_PER_NOTE === 0) {
      const text = `a message is ready before its x-opt-delivery-time, which ${needsFeature('scheduled_messages')}`;
      this.context.owner.note(this.queue, text);
    }
    return false;
  }

  /**
   * Pauses a publisher. The publisher of dead letters is not paused if the only reason is that too many dead letters
   * are in flight, because that could deadlock.
   */
  private pausePublisher(sink: PublishSink): void {
    if (!this.contents.flow.isPausedForDeadLetters || !this.context.deadLetters.isOwn(sink))
      this.contents.flow.pausePublisher(this.queue, sink);
  }

  /** Appends a message to its lane and to the log. Returns true if a replicated log needs no commit for it. */
  append(item: QueuedMessage): boolean {
    if (item.isPersistent) this.contents.tap?.onAdded(item);
    if (item.lane === SCHEDULED_LANE) this.contents.openSchedule().add(item);
    else if (this.contents.readyAfterCommit === null || this.mayHandOut(item)) {
      this.contents.lanes.push(item);
      if (!item.isPersistent && this.positions?.deferTransient(item) === true) return true;
    } else this.contents.readyAfterCommit.push(item);
    if (item.isPersistent || this.contents.readyAfterCommit !== null) this.contents.log.append(item);
    return false;
  }

  get isAllReady(): boolean {
    return this.contents.readyAfterCommit === null || this.contents.readyAfterCommit.count === 0;
  }

  /** True while publishes wait until the queue has read the keys of its messages. */
  get hasWaitingPublishes(): boolean {
    return this.contents.deduplication?.hasWaiting === true;
  }

  /** True if messages are expected to become deliverable shortly, by their own commit or that of a bound. */
  get isCommitting(): boolean {
    if (this.hasWaitingPublishes) return true;
    return (
      (!this.isAllReady || this.contents.boundPlanner?.awaitsOpenBound === true) && this.positions?.isFlowing === true
    );
  }

  /**
   * Returns whether a message may be delivered before its commit (rule confirm-after-commit).
   *
   * A confirm promises that the message survives this node, but a delivery promises nothing of that kind. If this node
   * fails first, the publisher's node repeats the publish, and the next leader marks it as redelivered (rule
   * repeat-in-order). So a classic queue need not make its consumers wait for the replicas.
   *
   * That is not enough where a repetition breaks a promise, as `needsCommit` lists. And a message must never pass one
   * that waits for its commit, because a lane must be in order of position: its bound is a single number.
   */
  private mayHandOut(item: QueuedMessage): boolean {
    if (this.needsCommit(item)) return false;
    if (this.contents.boundPlanner?.awaitsOpenBound === true) return false; // or a length limit would drop what a consumer could take
    return this.isAllReady && this.positions?.mayHandOut(item.bodyBytes, item.isPersistent) === true;
  }

  private needsCommit({ message }: QueuedMessage): boolean {
    const { settings, typeRules, groups } = this.contents;
    return settings.waitsForCommit || typeRules.waitsForCommit || groups !== null || message?.isIdempotent === true;
  }

  /** True if the first message of `readyAfterCommit` could be delivered by a lone leader (rule lone-progress). */
  get canReleaseUncommitted(): boolean {
    const item = this.contents.readyAfterCommit?.peek() ?? null;
    return item !== null && !this.needsCommit(item);
  }

  /** True if a dead letter waits for a commit, or if a message does that may expire into one. */
  get isDeadLetterAwaitingCommit(): boolean {
    if (this.contents.settings.deadLetterExchange === null) return false;
    return (
      this.contents.pendingDeadLetters.isCommitting ||
      (this.canReleaseUncommitted && this.contents.eviction.mayHaveDeadlines)
    );
  }

  /** Makes such messages ready. A large one must be on this node's disk, which has the log up to `position`. */
  releaseUncommitted(position: number): void {
    while (this.canReleaseUncommitted) {
      const item = this.contents.readyAfterCommit!.peek()!;
      if (item.position > position && this.positions?.mayHandOut(item.bodyBytes, item.isPersistent) !== true) return;
      this.contents.lanes.push(this.contents.readyAfterCommit!.shift(item.position)!);
      this.queue.wake();
    }
  }

  /** Makes the messages up to `position` ready. */
  commit(position: number): void {
    const { readyAfterCommit } = this.contents;
    if (readyAfterCommit === null || readyAfterCommit.count === 0) return;
    for (let item = readyAfterCommit.shift(position); item !== null; item = readyAfterCommit.shift(position)) {
      this.contents.lanes.push(item);
    }
    if (this.contents.eviction.limits.isSet) this.contents.eviction.enforceLimits();
    this.queue.wake();
  }
}
