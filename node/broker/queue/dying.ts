/**
 * Messages on their way to the dead-letter exchange. The queue keeps each one until all targets have it, so none is
 * lost between two queues. They count as unsettled.
 *
 *   bury -> waiting -> (content is read from disk) -> published -> confirmed and removed
 *
 * The number in flight is limited. Messages that clients reject wait here for room; expiry and length limits check
 * `isFull` first. Dead letters are published in the order of their deaths, also if some must be read from disk.
 * `revive` reads the content of a message that is requeued at the tail.
 */
import { annotated } from '../../../proto/amqp10/annotate.ts';
import { LazyMap } from '../../../proto/base/lazy-map.ts';
import { RingQueue } from '../../../proto/base/ring-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { type QueuedMessage, StoreState } from '../../../proto/entry/queued-message.ts';
import type { DeathReason } from '../meters/drops.ts';
import type { QueueSettings } from './arguments.ts';
import { countAtDeath } from './carried-count.ts';
import type { DeadLetterFlow, DeadLetterSink, DeadLetters } from './context.ts';
import type { LookAhead } from './look-ahead.ts';
import { type Queue, WAITING_ANNOTATIONS_BYTES_MAX } from './queue.ts';
import { Revivals } from './revivals.ts';
import type { ContentWaiter } from './waiting-for-content.ts';

/** Maximum number of dead letters of one queue in flight, and per turn: about 20 ms of work. */
export const DYING_COUNT_MAX = 2048;
export const DYING_BYTES_MAX = 8 * 1024 * 1024;

/** Callbacks to the queue. `onBuried` is called when all targets have a message. */
export interface DyingOwner {
  readonly lookAhead: Pick<LookAhead, 'isWitnessed' | 'isLone' | 'includes'> | null;
  readonly settings: QueueSettings;
  onBuried(item: QueuedMessage): void;
  fetchContent(item: QueuedMessage): void;
  /** Called when the content of a message passed to `revive` has been read. */
  onRevived(item: QueuedMessage, message: Message): void;
  /** Called when more messages can be dead-lettered. */
  onDyingRoom(): void;
}

export class Dying implements DeadLetterSink, ContentWaiter {
  private readonly queue: Queue;
  private readonly owner: DyingOwner;
  private readonly deadLetters: DeadLetters;
  /** By position. */
  private readonly items = new LazyMap<number, QueuedMessage>();
  private readonly waiting = new RingQueue<QueuedMessage>();
  /** Dead letters that wait for their own content, or for that of an earlier one. Created at first use. */
  private unpublished: RingQueue<QueuedMessage> | null = null;
  /**
   * Messages that are not committed yet. They are dead-lettered only after their commit, because a publish that is
   * repeated after a failover would otherwise be dead-lettered twice. Like deliveries, they also wait for the bound, and
   * while this node may have been replaced (rules 36 and 57). A lone leader does not wait for the commit (rule 64).
   */
  private uncommitted: QueuedMessage[] = [];
  /** True if some of them may wait only for witnesses, whose return is reported up to a tick late. */
  private awaitsWitnesses = false;
  /** Created at first use. */
  private revivals: Revivals | null = null;
  private readonly isReplicated: boolean;
  /** The reason of each dead letter that is not published yet, by position. Null for a message passed to `revive`. */
  private readonly reasons = new LazyMap<number, DeathReason | null>();
  /** The annotations to merge when the content is used, by position. Created at first use. */
  private annotations: Map<number, Buffer> | null = null;
  private annotationsBytes = 0;
  private totalBytes = 0;
  private begunCount = 0;
  private begunBytes = 0;
  private unpublishedBytes = 0;
  private begunThisTurn = 0;
  private isBeginning = false;

  constructor(queue: Queue, owner: DyingOwner, deadLetters: DeadLetters, isReplicated: boolean) {
    this.queue = queue;
    this.owner = owner;
    this.deadLetters = deadLetters;
    this.isReplicated = isReplicated;
  }

  get count(): number {
    return this.items.size;
  }

  /** The number of messages between `revive` and `onRevived`. */
  get revivingCount(): number {
    return this.revivals?.count ?? 0;
  }

  values(): Iterable<QueuedMessage> {
    return this.items.values();
  }

  get bytes(): number {
    return this.totalBytes;
  }

  /** While true, expiry and length limits wait for `onDyingRoom`. */
  get isFull(): boolean {
    return this.waiting.length > 0 || !this.hasRoom;
  }

  /** While true, expiry and length limits wait for a commit. */
  get isCommitFull(): boolean {
    const { length } = this.uncommitted;
    return length >= DYING_COUNT_MAX || (length > 0 && this.totalBytes >= DYING_BYTES_MAX);
  }

  get isCommitting(): boolean {
    return this.uncommitted.length > 0;
  }

  get isInFlight(): boolean {
    return this.count > this.revivingCount;
  }

  /** A hand-over does not stop dead letters, because the next leader would mark the messages that have left their lanes. */
  private get isWitnessed(): boolean {
    return this.owner.lookAhead?.isWitnessed !== false;
  }

  private mayEnter(item: QueuedMessage): boolean {
    const { lookAhead } = this.owner;
    return (!isUncommitted(item) || lookAhead?.isLone === true) && lookAhead?.includes(item) !== false;
  }

  get flow(): DeadLetterFlow | null {
    return this.deadLetters.flowOf(this.queue);
  }

  private get hasRoom(): boolean {
    return this.begunThisTurn < DYING_COUNT_MAX && this.hasRoomInFlight;
  }

  /** Dead letters for a stalled target must not stop those for other targets, or the consumers behind an expired one. */
  private get hasRoomInFlight(): boolean {
    const { flow } = this;
    if (flow?.isOpen === false) return false;
    if (flow?.hasStalledTarget !== true) return this.begunCount < DYING_COUNT_MAX && this.begunBytes < DYING_BYTES_MAX;
    return (this.unpublished?.length ?? 0) < DYING_COUNT_MAX && this.unpublishedBytes < DYING_BYTES_MAX;
  }

  bury(item: QueuedMessage, reason: DeathReason, annotations: Buffer | null = null): void {
    if (this.awaitsWitnesses) this.onStored();
    this.add(item, annotations);
    if (this.isReplicated && !(this.mayEnter(item) && this.isWitnessed)) {
      this.awaitsWitnesses ||= !this.isWitnessed;
      this.reasons.set(item.position, reason);
      this.uncommitted.push(item);
    } else this.enter(item, reason);
  }

  private enter(item: QueuedMessage, reason: DeathReason): void {
    if (this.isFull) this.wait(item, reason);
    else this.begin(item, reason);
  }

  /** Called when the log has stored a commit. */
  onStored(): void {
    this.awaitsWitnesses = this.uncommitted.length > 0 && !this.isWitnessed;
    if (this.uncommitted.length === 0 || this.awaitsWitnesses) return;
    const items = this.uncommitted;
    this.uncommitted = [];
    const entering: QueuedMessage[] = [];
    for (const item of items) (this.mayEnter(item) ? entering : this.uncommitted).push(item);
    for (const item of entering) this.enter(item, this.takeReason(item));
    this.owner.onDyingRoom(); // waiting messages continue at the end of the turn
  }

  /** Takes a message that has no content in memory, or must not overtake such a message. `onRevived` follows. */
  revive(item: QueuedMessage, annotations: Buffer | null = null): void {
    this.add(item, annotations);
    this.reasons.set(item.position, null);
    this.revivals ??= new Revivals(this.owner);
    this.revivals.add(item);
  }

  private wait(item: QueuedMessage, reason: DeathReason): void {
    if (item.storeState === StoreState.stored) item.message = null;
    this.reasons.set(item.position, reason);
    this.waiting.push(item);
    if (this.flow?.isOpen === false) this.flow.waitForRoom(this);
  }

  private begin(item: QueuedMessage, reason: DeathReason): void {
    this.begunCount++;
    this.begunThisTurn++;
    this.begunBytes += item.bodyBytes;
    if (item.message !== null && (this.unpublished === null || this.unpublished.length === 0)) {
      this.publish(item, reason);
      return;
    }
    this.reasons.set(item.position, reason);
    this.unpublished ??= new RingQueue();
    this.unpublished.push(item);
    this.unpublishedBytes += item.bodyBytes;
    if (item.message === null) this.owner.fetchContent(item);
  }

  onContent(item: QueuedMessage): void {
    if (this.reasons.get(item.position) === null) {
      for (let next = this.revivals?.shift(); next; next = this.revivals?.shift()) {
        this.reasons.delete(next.position);
        this.forget(next);
        this.owner.onRevived(next, this.takeContent(next));
      }
      return;
    }
    for (let next = this.unpublished?.peek(); next?.message; next = this.unpublished?.peek()) {
      this.unpublished!.shift();
      this.unpublishedBytes -= next.bodyBytes;
      this.publish(next, this.takeReason(next));
    }
    if (this.flow?.hasStalledTarget === true) this.owner.onDyingRoom();
  }

  private takeReason({ position }: QueuedMessage): DeathReason {
    const reason = this.reasons.get(position) ?? 'rejected';
    this.reasons.delete(position);
    return reason;
  }

  onDeadLettered(token: number): void {
    const item = this.items.get(token);
    if (item === undefined) return;
    this.begunCount--;
    this.begunBytes -= item.bodyBytes;
    this.forget(item);
    this.owner.onBuried(item);
    this.beginWaiting();
  }

  isWaitingFor(token: number): boolean {
    return this.items.has(token);
  }

  /** Called when the dead-letter exchange accepts messages again. */
  onDeadLetterRoom(): void {
    this.owner.onDyingRoom();
    this.beginWaiting();
  }

  /** Called at the end of a turn. */
  nextTurn(): void {
    const wasFull = this.isFull;
    this.begunThisTurn = 0;
    this.beginWaiting();
    if (!wasFull || !this.isWitnessed) return;
    if (this.flow?.isOpen === false) this.flow.waitForRoom(this);
    else if (this.hasRoomInFlight) this.owner.onDyingRoom();
  }

  /** Forgets all messages. Later confirms are ignored. */
  clear(): void {
    this.items.clear();
    this.waiting.clear();
    this.unpublished = null;
    this.uncommitted = [];
    this.reasons.clear();
    this.annotations = null;
    this.annotationsBytes = 0;
    this.revivals = null;
    this.totalBytes = 0;
    this.begunCount = 0;
    this.begunBytes = 0;
    this.unpublishedBytes = 0;
  }

  /** Starts waiting messages. A confirm inside the publish can call this again. */
  private beginWaiting(): void {
    if (this.isBeginning || this.waiting.length === 0 || !this.isWitnessed) return;
    this.isBeginning = true;
    while (this.waiting.length > 0 && this.hasRoom) {
      const item = this.waiting.shift()!;
      this.begin(item, this.takeReason(item));
    }
    this.isBeginning = false;
  }

  private add(item: QueuedMessage, annotations: Buffer | null): void {
    this.items.set(item.position, item);
    this.totalBytes += item.bodyBytes;
    if (annotations === null || this.annotationsBytes + annotations.length > WAITING_ANNOTATIONS_BYTES_MAX) return;
    this.annotations ??= new Map();
    this.annotations.set(item.position, annotations);
    this.annotationsBytes += annotations.length;
  }

  private takeContent(item: QueuedMessage): Message {
    const annotations = this.annotations?.get(item.position) ?? null;
    this.annotations?.delete(item.position);
    this.annotationsBytes -= annotations?.length ?? 0;
    return contentOf(item, annotations);
  }

  private forget(item: QueuedMessage): void {
    this.items.delete(item.position);
    this.totalBytes -= item.bodyBytes;
  }

  private publish(item: QueuedMessage, reason: DeathReason): void {
    const count = countAtDeath(item, reason, this.owner.settings);
    // If it is repeated, a previous leader may have dead-lettered it, and failed before it settled the message.
    this.deadLetters.publish(this.queue, this.takeContent(item), reason, item.isRepeated, this, item.position, count);
  }
}

/** Returns the content of a message that is in memory, with the annotations of a consumer. */
export function contentOf({ message }: QueuedMessage, annotations: Buffer | null): Message {
  return annotations === null ? message! : annotated(message!, annotations);
}

export function isUncommitted({ storeState }: QueuedMessage): boolean {
  return storeState === StoreState.pending || storeState === StoreState.writing;
}
