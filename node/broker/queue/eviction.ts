/**
 * Decides which messages leave a queue without a consumer: expired messages, and
 * messages that exceed a length limit.
 *
 * Consumers are served first, so a message with a TTL of 0 still reaches a
 * waiting consumer. `Contents.die` then drops or dead-letters the message.
 * Eviction pauses while too many dead letters are in flight.
 */
import type { Message } from '../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import type { Contents, ContentsOwner } from './contents.ts';
import type { DeadLetters } from './context.ts';
import { LengthLimits } from './length-limits.ts';
import { PublishOutcome } from './queue.ts';
import type { ReadyLane } from './ready-lane.ts';
import type { ReadyLanes } from './ready-lanes.ts';
import type { ReturnRule } from './returns.ts';

/** Deaths (expiry, limits) of one queue in one go; the rest waits for the next turn. */
const DEATHS_PER_TURN_MAX = 4096;

export class Eviction {
  private readonly contents: Contents;
  private readonly lanes: ReadyLanes;
  private readonly queue: ContentsOwner;
  private readonly deadLetters: DeadLetters;
  private readonly returns: ReturnRule;
  /** Some message had a deadline, or may have had one before this epoch. */
  private hasDeadlines: boolean;
  /** From here on not offered to consumers yet: they are before their deadline counts (behaviour 129). */
  private freshFrom: number;
  readonly limits = new LengthLimits();
  private isEnforcing = false;

  constructor(contents: Contents, queue: ContentsOwner, deadLetters: DeadLetters, returns: ReturnRule) {
    this.contents = contents;
    this.lanes = contents.lanes;
    this.queue = queue;
    this.deadLetters = deadLetters;
    this.returns = returns;
    const { nextPosition, lanes } = contents.log.recovered;
    this.freshFrom = nextPosition;
    this.hasDeadlines = lanes.length > 0;
  }

  /** The smaller of queue TTL and message expiration counts (behaviour 129). */
  deadlineOf(expirationMs: number, messageTtlMs: number | null): number {
    this.hasDeadlines = true;
    if (messageTtlMs === null) return this.contents.timeMs + expirationMs;
    return this.contents.timeMs + (expirationMs < 0 ? messageTtlMs : Math.min(messageTtlMs, expirationMs));
  }

  // Limits (behaviours 128 and 134)

  /** Hands out what consumers can take, and lets go what lives no longer, before it says yes. */
  wouldOverflow(bodyBytes: number): boolean {
    const count = 1 + (this.contents.uncommitted?.count ?? 0);
    const bytes = bodyBytes + (this.contents.uncommitted?.bytes ?? 0);
    if (!this.limits.isOver(this.lanes.count + count, this.lanes.bytes + bytes)) return false;
    this.makeRoom(this.contents.readyEnd);
    return this.limits.isOver(this.lanes.count + count, this.lanes.bytes + bytes);
  }

  refuse(message: Message): PublishOutcome {
    this.queue.counters.dropped++;
    if (
      this.contents.settings.overflow === 'reject-publish-dlx' &&
      this.contents.settings.deadLetterExchange !== null
    ) {
      this.queue.counters.deadLettered++;
      this.contents.meters.onDeath(this.queue, message, 0, 'maxlen', true);
      this.deadLetters.publish(this.queue, message, 'maxlen', message.isRepeated, null, 0);
    }
    return PublishOutcome.rejected;
  }

  private isOverLimits(): boolean {
    return this.limits.isOver(this.lanes.count, this.lanes.bytes);
  }

  /** A message has come in: consumers first, then what had expired before it, the limits, and what then is at the head. */
  enforceLimits(): void {
    if (this.isEnforcing || !this.isOverLimits() || this.contents.settings.overflow !== 'drop-head') return;
    const isOffered = this.makeRoom(this.contents.readyEnd - 1);
    this.dropOverLimits();
    if (!isOffered) return;
    this.offered();
    this.expire();
  }

  /** Offers everything to consumers; what nobody took of that below `position` may expire. False: not all was offered. */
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

  /** Messages have come back: as in RabbitMQ the limits come before consumers. */
  limitReturned(): void {
    if (this.limits.isSet && this.contents.settings.overflow === 'drop-head' && !this.returns.requeuesToTail)
      this.dropOverLimits();
  }

  /** Drops the oldest of the lowest priority; goes on in a later turn where one has to be read from disk first. */
  private dropOverLimits(): void {
    if (this.isEnforcing) return;
    this.isEnforcing = true;
    for (let count = 0; this.isOverLimits(); count++) {
      const lane = this.lanes.lowest();
      if (lane === null || lane.peek() === null || !this.mayDie) break;
      if (count === DEATHS_PER_TURN_MAX) {
        this.queue.wake();
        break;
      }
      this.queue.counters.dropped++;
      this.contents.die(lane.shift(), 'maxlen');
    }
    this.isEnforcing = false;
  }

  // Expiry (behaviour 129)

  /**
   * The next message that may be handed out (`lanes.shift` takes it); expired ones before it go. Null: nothing is ready,
   * or it is not at hand yet.
   */
  nextReady(): QueuedMessage | null {
    for (let count = 0; count < DEATHS_PER_TURN_MAX; count++) {
      const item = this.lanes.peek();
      if (item === null || item.expiresAtMs === 0) return item;
      if (item.expiresAtMs > this.contents.timeMs || item.position >= this.freshFrom) return item;
      if (!this.mayDie) return null;
      this.queue.counters.expired++;
      this.contents.die(this.lanes.shift(), 'expired');
    }
    this.queue.wake();
    return null;
  }

  /** Consumers have had their chance of everything that is here. */
  offered(): void {
    this.freshFrom = this.contents.readyEnd;
  }

  expire(): void {
    if (!this.hasDeadlines) return;
    const lanes = this.lanes.all();
    for (let i = 0; i < lanes.length; i++) this.expireHead(lanes[i]!);
  }

  private expireHead(lane: ReadyLane): void {
    for (let count = 0; count < DEATHS_PER_TURN_MAX; count++) {
      const item = lane.peek();
      if (item === null || item.expiresAtMs === 0) return;
      if (item.expiresAtMs > this.contents.timeMs || item.position >= this.freshFrom || !this.mayDie) return;
      this.queue.counters.expired++;
      this.contents.die(lane.shift(), 'expired');
    }
    this.queue.wake();
  }

  /** When the first message expires, by `MessageTime`; 0: none does. */
  firstDeadlineMs(): number {
    let first = 0;
    if (!this.hasDeadlines || !this.mayDie) return first;
    for (const lane of this.lanes.all()) {
      const expiresAtMs = lane.peek()?.expiresAtMs ?? 0;
      if (expiresAtMs !== 0 && (first === 0 || expiresAtMs < first)) first = expiresAtMs;
    }
    return first;
  }

  /** Enough dead letters are under way: the next deaths wait for `onDyingRoom`. */
  private get mayDie(): boolean {
    return this.contents.settings.deadLetterExchange === null || !this.contents.dying.isFull;
  }

  /** Publishes would add to the dead letters faster than these leave. */
  get isHeldForDeaths(): boolean {
    const { overflow, deadLetterExchange } = this.contents.settings;
    if (!this.limits.isSet || deadLetterExchange === null) return false;
    if (overflow === 'reject-publish-dlx') return !this.deadLetters.isOpen;
    return overflow === 'drop-head' && this.contents.dying.isFull && this.isOverLimits();
  }
}
