/**
 * Decides which messages a queue removes undelivered: expired messages, and
 * messages that exceed a length limit.
 *
 * Consumers are served first, so a message with a TTL of 0 still reaches a
 * waiting consumer. `Contents.die` then drops or dead-letters the message.
 * Eviction pauses while too many dead letters are in flight. A delayed message
 * counts towards the limits, but is neither dropped nor expired before it is due.
 * A scheduled one is dropped only if no message is ready.
 *
 * A message gets its deadline when it arrives. If the queue gets a shorter TTL
 * later, that TTL counts from then on. Stored messages are not rewritten.
 */

import { TTL_SINCE_KEY } from '../../../../cluster/metadata/policy-ttl.ts';
import { IfDuplicate, type Message } from '../../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { ContentsOwner } from '../contents-owner.ts';
import type { DeadLetters } from '../context.ts';
import type { ReadyLane } from '../lanes/ready-lane.ts';
import { type ReadyLanes, SCHEDULED_LANE } from '../lanes/ready-lanes.ts';
import type { DuplicatePublishes } from '../publishes/duplicate-publishes.ts';
import { PublishOutcome } from '../queue.ts';
import { deadLettersRefused, type EffectivePolicy, type QueueSettings } from '../settings/arguments.ts';
import type { Contents } from './contents.ts';
import { LengthLimits } from './length-limits.ts';
import type { Reservations } from './reservations.ts';

/** Maximum number of messages that one call evicts. The rest follows in the next turn. */
const DEATHS_PER_TURN_MAX = 4096;

export class Eviction {
  private readonly contents: Contents;
  private readonly lanes: ReadyLanes;
  private readonly queue: ContentsOwner;
  private readonly deadLetters: DeadLetters;
  /** True once a message in a lane had a TTL or a due time, and after recovery. It never becomes false again. */
  private hasDeadlines: boolean;
  /** Messages from this position on were not offered to consumers yet, so they do not expire (behaviour 129). */
  private freshFrom: number;
  private ttlMs: number | null = null;
  /** The `MessageTime` from which `ttlMs` counts for messages that arrived before. Null until the first `configureTtl`. */
  private ttlSinceMs: number | null = null;
  readonly limits = new LengthLimits();
  /** Null until dead letters wait for this queue. */
  reservations: Reservations | null = null;
  /** Whether the size of the recovered messages is known. A limit of bytes applies only to an exact one. */
  private size: 'rough' | 'counting' | 'exact';
  /** A recovered message below this position may be a dead letter that its lane still counts. 0 once all are found. */
  private deadBelow: number;
  private isEnforcing = false;
  /** The size of the last message that was refused. */
  private refusedBytes = 0;

  constructor(contents: Contents, queue: ContentsOwner, deadLetters: DeadLetters) {
    this.contents = contents;
    this.lanes = contents.lanes;
    this.queue = queue;
    this.deadLetters = deadLetters;
    const { nextPosition, lanes, countSurplus } = contents.log.recovered;
    this.size = countSurplus === undefined ? 'exact' : 'rough';
    this.freshFrom = nextPosition;
    this.deadBelow = lanes[0]?.deadBelow ?? 0;
    this.hasDeadlines = lanes.length > 0;
  }

  /**
   * Returns when a message expires. The smaller of the queue's TTL and the message's expiration applies (behaviour
   * 129).
   */
  deadlineOf(expirationMs: number, messageTtlMs: number | null): number {
    this.hasDeadlines = true;
    if (messageTtlMs === null) return this.contents.timeMs + expirationMs;
    return this.contents.timeMs + (expirationMs < 0 ? messageTtlMs : Math.min(messageTtlMs, expirationMs));
  }

  /** False if no message can expire or be delayed in its lane. */
  get mayHaveDeadlines(): boolean {
    return this.hasDeadlines;
  }

  /** Called when a message with a due time enters a lane. */
  onDueTime(): void {
    this.hasDeadlines = true;
  }

  /** Call it when the queue is created, and whenever its policy may have changed. @param timeMs `MessageTime` */
  configureTtl(ttlMs: number | null, policy: EffectivePolicy, timeMs: number): void {
    const recorded = policy?.[TTL_SINCE_KEY];
    const policyMs = typeof recorded === 'number' ? recorded : null;
    // An old policy can be new to this queue, because another one that had priority was deleted.
    const isShorter = ttlMs !== null && (this.ttlMs === null || ttlMs < this.ttlMs);
    if (this.ttlSinceMs === null) this.ttlSinceMs = policyMs ?? timeMs;
    else this.ttlSinceMs = Math.max(isShorter ? timeMs : this.ttlSinceMs, policyMs ?? 0);
    this.ttlMs = ttlMs;
    if (ttlMs !== null) this.hasDeadlines = true;
  }

  /** Returns the `MessageTime` at which a message expires, or 0 for never. */
  expiryOf({ arrivedAtMs, expiresAtMs }: QueuedMessage): number {
    if (this.ttlMs === null) return expiresAtMs;
    const byQueueMs = Math.max(arrivedAtMs, this.ttlSinceMs ?? 0) + this.ttlMs;
    return expiresAtMs === 0 ? byQueueMs : Math.min(expiresAtMs, byQueueMs);
  }

  isExpired(item: QueuedMessage): boolean {
    const expiresAtMs = this.expiryOf(item);
    return expiresAtMs !== 0 && expiresAtMs <= this.contents.timeMs && item.position < this.freshFrom;
  }

  evict(item: QueuedMessage, reason: 'maxlen' | 'expired'): void {
    if (reason === 'maxlen') this.queue.counters.dropped++;
    else this.queue.counters.expired++;
    this.contents.boundPlanner?.onEvicted();
    this.contents.die(item, reason);
  }

  // Limits (behaviours 128 and 134)

  configureLimits(settings: QueueSettings): void {
    this.limits.configure(this.size === 'exact' ? settings : { ...settings, maxBytes: null });
    if (this.size !== 'rough' || (settings.maxBytes === null && this.contents.schedule === null)) return;
    this.size = 'counting';
    this.contents.log.recovered.countSurplus!((surplus) => {
      for (const { lane, isPersistent, surplusBytes: bytes } of surplus) {
        const arrivals = this.lanes.all().find((one) => one.lane === lane)?.arrivals;
        (lane === SCHEDULED_LANE ? this.contents.schedule : arrivals)?.removeSurplus(bytes, isPersistent ? bytes : 0);
      }
      this.size = 'exact';
      this.configureLimits(this.contents.settings);
      this.queue.wake();
    });
  }

  /**
   * Returns whether a message would exceed a limit, even after deliveries and expiry. The room that is reserved for other
   * messages counts as used.
   */
  wouldOverflow(message: Message): boolean {
    if (this.reservations?.use(message) === true || !this.isOverLimitsWith(message.bodyBytes)) return false;
    this.makeRoom(this.contents.intake.readyEnd);
    return this.isOverLimitsWith(message.bodyBytes);
  }

  /**
   * True while a new leader reads its lanes for dead letters that may be stranded. Until then, the lanes count them as ready.
   * So the limits do not apply, and questions for counts wait.
   */
  get isFindingLetters(): boolean {
    if (this.deadBelow === 0 || this.contents.settings.deadLetterStrategy === 'at-least-once') return false;
    const isUnread = ({ arrivals }: ReadyLane): boolean =>
      arrivals.peekHead() === null && arrivals.gap.count > 0 && arrivals.gap.first < this.deadBelow;
    if (!this.lanes.all().some(isUnread)) this.deadBelow = 0;
    return this.deadBelow > 0;
  }

  private isOverLimitsWith(bodyBytes: number): boolean {
    if (this.isFindingLetters) return false;
    const count = this.usedCount + (this.reservations?.count ?? 0) + 1;
    return this.limits.isOver(count, this.usedBytes + (this.reservations?.bytes ?? 0) + bodyBytes);
  }

  /** True while dead letters count towards the limits. With the strategy at-least-once, those that wait do, as in RabbitMQ. */
  get countsLetters(): boolean {
    return this.contents.settings.deadLetterStrategy === 'at-least-once' && this.contents.pendingDeadLetters.isHolding;
  }

  get usedCount(): number {
    const { waitingCount, readyAfterCommit, inTransit } = this.contents;
    return waitingCount + (readyAfterCommit?.count ?? 0) + (this.countsLetters ? inTransit.count : 0);
  }

  get usedBytes(): number {
    const { waitingBytes, readyAfterCommit, inTransit } = this.contents;
    return waitingBytes + (readyAfterCommit?.bytes ?? 0) + (this.countsLetters ? inTransit.bytes : 0);
  }

  get excess(): number {
    return this.limits.excess(this.usedCount, this.usedBytes);
  }

  get isRefusing(): boolean {
    return this.contents.settings.overflow !== 'drop-head';
  }

  refuse(message: Message, duplicates: DuplicatePublishes | null): PublishOutcome {
    this.queue.counters.dropped++;
    const isOnlyCopy = message.ifDuplicate !== IfDuplicate.staysInSource;
    if (isOnlyCopy && deadLettersRefused(this.contents.settings) && duplicates?.wasRefused(message) !== true) {
      this.contents.meters.onDeath(this.queue, message, 0, 'maxlen', true);
      this.refusedBytes = message.bodyBytes;
      const { queue } = this;
      const isSecond = message.isRepeated;
      this.deadLetters.publish({
        queue,
        message,
        reason: 'maxlen',
        isSecond,
        sink: null,
        token: 0,
        deliveryCount: 0,
        hold: null,
        sinceMs: null,
      });
    } else if (message.sourceId === 0) this.contents.meters.onDrop(this.queue, 'refused', 1);
    return PublishOutcome.rejected;
  }

  private isOverLimits(): boolean {
    return this.limits.isOver(this.contents.waitingCount, this.contents.waitingBytes) && !this.isFindingLetters;
  }

  /** Applies drop-head after a publish: delivers, expires older messages, drops the excess, and expires again. */
  enforceLimits(): void {
    if (this.isEnforcing || !this.isOverLimits() || this.contents.settings.overflow !== 'drop-head') return;
    const isOffered = this.makeRoom(this.contents.intake.readyEnd - 1);
    this.dropOverLimits();
    if (!isOffered) return;
    this.offered();
    this.expire();
  }

  /** Delivers, and then expires messages below `position`. Returns true if all messages were offered. */
  private makeRoom(position: number): boolean {
    if (this.isEnforcing) return false;
    this.isEnforcing = true; // dead-lettering may publish to this queue again, inside the call
    const isOffered = this.queue.dispatch();
    if (isOffered) {
      this.freshFrom = Math.max(this.freshFrom, position);
      this.expire();
    }
    this.isEnforcing = false;
    return isOffered;
  }

  /** Applies drop-head after a requeue. As in RabbitMQ, this happens before consumers are served. */
  limitReturned(): void {
    if (this.limits.isSet && this.contents.settings.overflow === 'drop-head' && this.contents.typeRules.limitsReturned)
      this.dropOverLimits();
  }

  /** Drops the oldest messages of the lowest priority. Continues in a later turn if they must be read first. */
  private dropOverLimits(): void {
    if (this.isEnforcing) return;
    this.isEnforcing = true;
    const { groups, schedule } = this.contents;
    for (let count = 0; this.isOverLimits(); count++) {
      const lane = this.lanes.lowest();
      const item = lane === null ? (schedule?.peek(Number.POSITIVE_INFINITY) ?? null) : lane.peek();
      if (item === null || !this.mayDie) break;
      if (count === DEATHS_PER_TURN_MAX) {
        this.queue.wake();
        break;
      }
      if (lane === null) {
        schedule!.remove(item);
        this.evict(item, 'maxlen');
        continue;
      }
      if (item.position === groups?.backlog.uncommittedPosition) break; // a consumer waits for it
      if (this.isDelayed(item)) {
        if (this.isStuck(lane)) break;
        this.contents.delayAgain(lane.shift());
        continue;
      }
      this.evict(lane.shift(), 'maxlen');
    }
    this.isEnforcing = false;
  }

  /** Returns whether the first message of a lane was stored as dead, or with a due time that has not come yet. */
  isDelayed(item: QueuedMessage): boolean {
    return item.isWithheld && this.contents.requeuer.isStillDelayed(item);
  }

  /** Returns whether a delayed message must wait at the head of its lane, because far too many are set aside. */
  private isStuck(lane: ReadyLane): boolean {
    return this.contents.delayed?.isOverfull === true && (lane.peek()?.dueAtMs ?? 0) > this.contents.timeMs;
  }

  /** Returns a lane that may deliver although too many messages are delayed. */
  private passingLane(): ReadyLane | null {
    return this.lanes.all().find((lane) => lane.isNextReturned && !this.isStuck(lane)) ?? null;
  }

  /** True if the lanes have messages, but none may be delivered because too many are set aside. */
  get isStoppedBySetAside(): boolean {
    if (this.contents.groups !== null) return this.contents.groups.backlog.isStopped;
    return this.contents.delayed?.isFull === true && this.lanes.count > 0 && this.passingLane() === null;
  }

  /** True if a message may become deliverable without a settle: after a read, a commit, or in a later turn. */
  get expectsReady(): boolean {
    return this.contents.groups?.expectsReady ?? (this.lanes.count > 0 && !this.isStoppedBySetAside);
  }

  // Expiry (behaviour 129)

  /**
   * Returns the next message to deliver, after removing expired and delayed ones before it. `lanes.shift` takes it.
   * @returns null if no message is ready, the next one is not in memory, or `isStoppedBySetAside` is true
   */
  nextReady(): QueuedMessage | null {
    return this.hasDeadlines || this.contents.delayed !== null ? this.skipToReady() : this.lanes.peek();
  }

  private skipToReady(): QueuedMessage | null {
    for (let count = 0; count < DEATHS_PER_TURN_MAX; count++) {
      const item = this.contents.delayed?.isFull === true ? this.lanes.peekIn(this.passingLane()) : this.lanes.peek();
      if (item !== null && this.isDelayed(item)) {
        this.contents.delayAgain(this.lanes.shift());
        continue;
      }
      if (item === null || !this.isExpired(item)) return item;
      if (!this.mayDie) return null;
      this.evict(this.lanes.shift(), 'expired');
    }
    this.queue.wake();
    return null;
  }

  /** Records that all ready messages were offered to the consumers. */
  offered(): void {
    const { groups } = this.contents;
    const { readyEnd } = this.contents.intake;
    this.freshFrom = groups === null ? readyEnd : Math.min(readyEnd, groups.backlog.uncommittedPosition);
  }

  expire(): void {
    if (!this.hasDeadlines) return;
    const lanes = this.lanes.all();
    for (let i = 0; i < lanes.length; i++) this.expireHead(lanes[i]!);
  }

  private expireHead(lane: ReadyLane): void {
    for (let count = 0; count < DEATHS_PER_TURN_MAX; count++) {
      const item = lane.peek();
      if (item !== null && this.isDelayed(item)) {
        if (this.isStuck(lane)) return;
        this.contents.delayAgain(lane.shift());
        continue;
      }
      if (item === null || !this.isExpired(item) || !this.mayDie) return;
      this.evict(lane.shift(), 'expired');
    }
    this.queue.wake();
  }

  /** Returns whether a first message leaves its lane as soon as it has its content. */
  mustLeave(item: QueuedMessage): boolean {
    const isOverflowing = this.limits.isSet && this.contents.settings.overflow === 'drop-head' && this.isOverLimits();
    return isOverflowing || item.isWithheld || this.isExpired(item);
  }

  /** Returns the earliest `MessageTime` at which the first message of a lane expires or is due, or 0 for none. */
  firstDeadlineMs(): number {
    let first = 0;
    if (!this.hasDeadlines || !this.mayDie) return first;
    for (const lane of this.lanes.all()) {
      const head = lane.first;
      if (head === null || (head.message === null && this.mustLeave(head))) continue; // its read wakes the queue
      const expiresAtMs = head.death === null ? head.dueAtMs || this.expiryOf(head) : this.contents.timeMs;
      if (expiresAtMs !== 0 && (first === 0 || expiresAtMs < first)) first = expiresAtMs;
    }
    return first;
  }

  /**
   * Returns whether a message may remain that had to leave as a dead letter by `timeMs`, when the queue expired. Messages
   * that arrived later do not count, so publishers cannot keep the queue alive.
   *
   * The time of the queue starts again with its leader, but `MessageTime` may then have gone back. So a recovered message
   * also counts if its whole TTL is no longer than `expiresMs`.
   */
  hasDeadLettersDue(timeMs: number, expiresMs: number): boolean {
    const { inTransit, delayed, readyAfterCommit, log, settings } = this.contents;
    const isRecovered = (item: QueuedMessage): boolean => item.position < log.recovered.nextPosition;
    const isOld = (item: QueuedMessage): boolean => item.arrivedAtMs <= timeMs || isRecovered(item);
    const { heldCount, stranded } = this.contents.pendingDeadLetters;
    if (heldCount > stranded.count || inTransit.someUnderWay(isOld)) return true;
    if ((delayed?.span?.firstMs ?? Number.POSITIVE_INFINITY) <= timeMs) return true;
    const isOverflowing = settings.overflow === 'drop-head' && this.isOverLimits();
    const isDue = (item: QueuedMessage): boolean => {
      if (isOverflowing && isOld(item)) return true;
      const atMs = this.expiryOf(item);
      return atMs !== 0 && (atMs <= timeMs || (isRecovered(item) && atMs - item.arrivedAtMs <= expiresMs));
    };
    const uncommitted = readyAfterCommit?.peek() ?? null;
    if (uncommitted !== null && isDue(uncommitted)) return true;
    return this.lanes.all().some((lane) => {
      const head = lane.first;
      return head === null ? !lane.isEmpty : isDue(head); // a message on disk may be due
    });
  }

  /**
   * False while too many dead letters are in flight, or none may be sent (rule leader-witnesses): the bound would
   * include messages that never left. The queue is woken when that ends.
   */
  get mayDie(): boolean {
    const { settings, pendingDeadLetters, boundPlanner } = this.contents;
    if (settings.deadLetterExchange === null) return true;
    return !(pendingDeadLetters.isFull || pendingDeadLetters.isCommitFull) && boundPlanner?.mayDeliver !== false;
  }

  /** True if each publish would cause a dead letter while too many are in flight. */
  get mustPauseForDeadLetters(): boolean {
    const { overflow, deadLetterExchange } = this.contents.settings;
    if (!this.limits.isSet || deadLetterExchange === null) return false;
    const { pendingDeadLetters } = this.contents;
    if (overflow === 'drop-head') return pendingDeadLetters.isFull && this.isOverLimits();
    const isPaused = overflow === 'reject-publish-dlx' && pendingDeadLetters.flow?.isPaused === true;
    return isPaused && this.isOverLimitsWith(this.refusedBytes);
  }
}
