/**
 * Messages on their way to the dead-letter exchange. The queue keeps each one until all targets have it, so none is
 * lost between two queues. They count as unsettled.
 *
 *   add -> uncommitted -> unread -> sent -> removed
 *                           ^         |
 *                           +- held <-+
 *
 * The number in flight is limited. Messages that clients reject are held until there is room; expiry and length limits
 * check `isFull` first. Dead letters are published in the order of their deaths, and held ones in order of position.
 */

import { LazyMap } from '../../../../proto/base/collections/lazy-map.ts';
import { MESSAGE_OVERHEAD_BYTES } from '../../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { QueueLog } from '../../../../storage/messages/message-store.ts';
import { ENTRY_BYTES, type Limits } from '../../base/limits.ts';
import type { DeathReason } from '../../meters/drops.ts';
import type { BoundPlanner } from '../bound-planner.ts';
import type { ContentsOwner } from '../contents-owner.ts';
import {
  type DeadLetterFlow,
  type DeadLetterSink,
  type Hold,
  type LetterSums,
  NO_LETTERS,
  type QueueContext,
} from '../context.ts';
import { Sums } from '../pager/sums.ts';
import { isUncommitted } from '../publishes/ready-after-commit.ts';
import type { QueueSettings } from '../settings/arguments.ts';
import { countAtDeath } from './carried-count.ts';
import { HeldLetters, type HeldLettersOwner, type LetterSender } from './held-letters.ts';

/** Properties per turn. Their headers are decoded and encoded again, which can take 10 ms for one message. */
export const HEAD_BYTES_PER_TURN = 512 * 1024;
/** The deaths of this many held letters are recorded in the log. Each takes a row in the table of returns. */
const MARKED_COUNT_MAX = 250_000;
/** The memory of a held letter without its content, and that of its row. */
const HELD_BYTES = 16;
const ROW_BYTES = 48;
/** Holds the letters that wait for room in flight. */
const NO_ROOM: Hold = { room: Number.POSITIVE_INFINITY, rank: 0, sinceMs: 0 };
/** Holds the letters that an earlier leader has marked. They have waited already, so no filter or limit drops them. */
const RECOVERED: Hold = { room: Number.POSITIVE_INFINITY, rank: -1, sinceMs: 0 };

/**
 * The state of a dead letter that is not held. A held one is only a number in `HeldLetters`.
 * - uncommitted: it may not be sent yet (`mayEnter`, `isWitnessed`)
 * - unread: it waits for its own content, or for that of an earlier one
 * - sent: its targets have not answered
 */
type LetterState = 'uncommitted' | 'unread' | 'sent';

interface Letter {
  readonly item: QueuedMessage;
  readonly reason: DeathReason;
  readonly isRecovered: boolean;
  state: LetterState | null;
}

/** The letters in one state, by position. They are in the order in which they have entered it. */
class Letters extends LazyMap<number, Letter> {
  bytes = 0;
}

/** Callbacks to the queue. `onDeadLetterDone` is called when all targets have a message. */
export interface DeadLetterOwner extends HeldLettersOwner {
  readonly boundPlanner: Pick<BoundPlanner, 'isWitnessed' | 'isLone' | 'includes'> | null;
  readonly settings: QueueSettings;
  onDeadLetterDone(item: QueuedMessage): void;
  readonly log: QueueLog;
  readonly tap: { onRemoved(item: QueuedMessage): void } | null;
  readonly lanes: { all(): readonly { readonly lane: number }[] };
  readonly eviction: { readonly excess: number; readonly limits: { isOver(count: number, bytes: number): boolean } };
  /** Returns the time since the message arrived. */
  waitedMs(item: QueuedMessage): number;
  readonly traffic: { onSkipped(): void };
}

export class PendingDeadLetters implements DeadLetterSink, LetterSender {
  private readonly queue: ContentsOwner;
  private readonly owner: DeadLetterOwner;
  private readonly context: QueueContext;
  private readonly limits: Limits;
  /** Null until a dead letter must wait. */
  private held: HeldLetters | null = null;
  private letters = noLetters();
  /** True if some uncommitted letters may wait only for witnesses, whose return is reported up to a tick late. */
  private awaitsWitnesses = false;
  private readonly isReplicated: boolean;
  /** `hasWaiting` at the end of the last turn. */
  private hadWaiting = false;
  private begunThisTurn = 0;
  private headBytesThisTurn = 0;

  constructor(queue: ContentsOwner, owner: DeadLetterOwner, context: QueueContext) {
    this.queue = queue;
    this.owner = owner;
    this.context = context;
    this.limits = context.limits;
    this.isReplicated = context.positions !== null;
  }

  /** While true, expiry and length limits wait. The queue is woken when that ends. */
  get isFull(): boolean {
    return this.awaitsRoom || !this.hasRoom(1);
  }

  private get awaitsRoom(): boolean {
    return this.held !== null && (this.held.has(NO_ROOM) || this.held.has(RECOVERED));
  }

  get heldCount(): number {
    return this.held?.count ?? 0;
  }

  get hasHeld(): boolean {
    return this.heldCount > 0;
  }

  get memoryBytes(): number {
    const { count, bytes } = this.stranded;
    return bytesOfHeld(this.heldCount) + this.bytesOfContents(count, bytes);
  }

  /** Returns the memory that the contents of stranded letters keep. */
  private bytesOfContents(count: number, bodyBytes: number): number {
    return this.context.store.isInMemory === true ? count * MESSAGE_OVERHEAD_BYTES + bodyBytes : 0;
  }

  get stranded(): LetterSums {
    return (this.held !== null && this.flow?.stranded) || NO_LETTERS;
  }

  /**
   * Stranded letters have the length limit for themselves, so they take no room from publishers. They may stay for ever, so
   * they leave half of the node's memory to others. A letter without a mark would be delivered again after a restart.
   */
  shortageFor(count: number, bytes: number): 'length' | 'memory' | null {
    if (this.owner.eviction.limits.isOver(count, bytes)) return 'length';
    const { shares } = this.context;
    const isNearlyEmpty =
      bytesOfHeld(count) + this.bytesOfContents(count, bytes) <= this.limits.ownAsideMax * ENTRY_BYTES;
    return count <= MARKED_COUNT_MAX && (isNearlyEmpty || shares.bytes < shares.roomBytes) ? null : 'memory';
  }

  /** Returns whether a message is a stranded letter without a route. */
  leadsNowhere(item: QueuedMessage): boolean {
    return this.stranded.count > 0 && this.held!.isUnrouted(item);
  }

  get excess(): number {
    return this.owner.eviction.excess;
  }

  private get begunCount(): number {
    return this.letters.unread.size + this.letters.sent.size;
  }

  /** False if all dead letters have left, or are held for a target or a route. */
  get isSending(): boolean {
    return this.begunCount > 0 || this.isCommitting || this.awaitsRoom;
  }

  /** True while dead letters wait for a target or a route. */
  private get hasWaiting(): boolean {
    return this.flow?.isHolding === true && (this.hasHeld || this.begunCount > 0);
  }

  /** The same, but stranded letters do not count. */
  get isHolding(): boolean {
    return this.hasWaiting && !this.flow!.holdsOnlyStranded;
  }

  /** The letters that clients count among the messages of the queue. */
  get waitingCount(): number {
    if (!this.isHolding) return 0;
    return this.heldCount - this.stranded.count + this.begunCount + this.letters.uncommitted.size;
  }

  /** While true, expiry and length limits wait for a commit. */
  get isCommitFull(): boolean {
    const { size, bytes } = this.letters.uncommitted;
    return size >= this.limits.deadLettersMax || bytes >= this.limits.deadLetterBytesMax;
  }

  get isCommitting(): boolean {
    return this.letters.uncommitted.size > 0;
  }

  /**
   * Without witnesses, this node could dead-letter a message that a consumer of its successor has acknowledged (rule
   * leader-witnesses). A hand-over does not stop dead letters, because the next leader would mark the messages that have
   * left their lanes.
   */
  get isWitnessed(): boolean {
    return this.owner.boundPlanner?.isWitnessed !== false;
  }

  /**
   * A dead letter cannot be taken back. So its message must be below the bound, so that the next leader marks its own dead
   * letter as a repetition (rule delivery-bound). And it must be committed, or a publish that is repeated after a failover
   * would be dead-lettered twice. Only a lone leader accepts that risk (rule lone-progress).
   *
   * The bound is asked first, so that a message that dies on arrival shares its commit with the higher bound.
   */
  private mayEnter(item: QueuedMessage): boolean {
    const { boundPlanner } = this.owner;
    return boundPlanner?.includes(item) !== false && (!isUncommitted(item) || boundPlanner?.isLone === true);
  }

  get flow(): DeadLetterFlow | null {
    return this.context.deadLetters.flowOf(this.queue);
  }

  /** @param share the part of each limit that may be used */
  private hasRoom(share: number): boolean {
    const isTurnOpen = this.begunThisTurn < this.limits.deadLettersMax * share;
    return isTurnOpen && this.headBytesThisTurn < HEAD_BYTES_PER_TURN * share && this.hasRoomInFlight(share);
  }

  private get mayPublish(): boolean {
    return this.headBytesThisTurn < HEAD_BYTES_PER_TURN;
  }

  /**
   * Dead letters for a stalled target must not stop those for other targets, or the consumers behind an expired one.
   */
  private hasRoomInFlight(share: number): boolean {
    const { flow } = this;
    if (flow?.isOpen === false) return false;
    const { unread, sent } = this.letters;
    const isStalled = flow?.isStalled === true;
    const count = unread.size + (isStalled ? 0 : sent.size);
    const bytes = unread.bytes + (isStalled ? 0 : sent.bytes);
    return count < this.limits.deadLettersMax * share && bytes < this.limits.deadLetterBytesMax * share;
  }

  /** @param state null if the letter is held or has left */
  private move(letter: Letter, state: LetterState | null): void {
    const { position, bodyBytes } = letter.item;
    if (letter.state !== null) {
      this.letters[letter.state].delete(position);
      this.letters[letter.state].bytes -= bodyBytes;
    }
    letter.state = state;
    if (state === null) return;
    this.letters[state].set(position, letter);
    this.letters[state].bytes += bodyBytes;
  }

  /** @param needsMark true if the log must record the death at once */
  add(item: QueuedMessage, reason: DeathReason, annotations: Buffer | null = null, needsMark = false): void {
    if (this.awaitsWitnesses) this.onStored();
    this.owner.inTransit.add(item, annotations);
    const letter: Letter = { item, reason, isRecovered: item.death !== null, state: null };
    if (needsMark) this.mark(letter);
    if (this.isReplicated && !(this.mayEnter(item) && this.isWitnessed)) {
      this.awaitsWitnesses ||= !this.isWitnessed;
      this.move(letter, 'uncommitted');
    } else this.enter(letter);
  }

  private enter(letter: Letter): void {
    if (letter.isRecovered) this.hold(RECOVERED, letter);
    else if (this.isFull) this.hold(NO_ROOM, letter);
    else this.begin(letter, null);
  }

  /** Called when the log has stored a commit. */
  onStored(): void {
    this.awaitsWitnesses = this.isCommitting && !this.isWitnessed;
    if (!this.isCommitting || this.awaitsWitnesses) return;
    const entering = [...this.letters.uncommitted.values()].filter(({ item }) => this.mayEnter(item));
    for (const letter of entering) this.enter(letter);
    this.queue.wake(); // held letters continue at the end of the turn
  }

  /** Records a death in the log. */
  private mark({ item, reason }: Letter): void {
    if (item.death !== null) return;
    item.death = reason;
    this.owner.log.requeue(item);
  }

  /** Without a mark, the fate of a message after a restart would depend on the limits and policies of that time. */
  private markWaiting(letter: Letter): void {
    if (letter.reason === 'delivery_limit' || this.heldCount < MARKED_COUNT_MAX) this.mark(letter);
  }

  private hold(hold: Hold, letter: Letter): void {
    this.move(letter, null);
    this.markWaiting(letter);
    this.held ??= new HeldLetters(this.owner);
    this.held.add(hold, letter.item, letter.reason);
    this.queue.wake();
  }

  /** @param hold the hold for targets or for a route that the letter has left. The letter has its content then */
  private begin(letter: Letter, hold: Hold | null): void {
    this.begunThisTurn++;
    if (this.hadWaiting) this.markWaiting(letter);
    if (hold !== null || (letter.item.message !== null && this.letters.unread.size === 0)) this.publish(letter, hold);
    else {
      this.move(letter, 'unread');
      this.owner.inTransit.need(letter.item);
    }
  }

  /** Called when the content of a dead letter has been read. */
  onContent(): void {
    for (const letter of this.letters.unread.values()) {
      if (letter.item.message === null || !this.mayPublish) break;
      this.publish(letter, null);
    }
    if (this.flow?.isStalled === true) this.queue.wake();
  }

  onDeadLettered(token: number): void {
    const letter = this.letters.sent.get(token);
    if (letter === undefined) return;
    this.move(letter, null);
    this.owner.inTransit.remove(letter.item);
    this.owner.onDeadLetterDone(letter.item);
  }

  onDeadLetterHeld(token: number, hold: Hold, mayHaveArrived: boolean): void {
    const letter = this.letters.sent.get(token)!;
    letter.item.isRepeated ||= mayHaveArrived;
    this.hold(hold, letter);
    if (this.owner.tap !== null && this.leadsNowhere(letter.item)) this.owner.tap.onRemoved(letter.item);
  }

  isWaitingFor(token: number): boolean {
    return this.letters.sent.has(token);
  }

  onDeadLetterRoom(hold?: Hold): void {
    if (hold !== undefined) this.held?.wake(hold);
    this.queue.wake();
  }

  /** Called at the end of a turn. */
  nextTurn(): void {
    const wasFull = this.isFull;
    const wasInterrupted = !this.mayPublish;
    this.begunThisTurn = 0;
    this.headBytesThisTurn = 0;
    if (wasInterrupted) this.onContent();
    if (this.hasHeld) this.held!.resume(this);
    // A letter that has left for a target before that stopped waits as long as the held ones.
    const { hasWaiting, letters } = this;
    if (hasWaiting && !this.hadWaiting)
      for (const letter of [...letters.unread.values(), ...letters.sent.values()]) this.markWaiting(letter);
    this.hadWaiting = hasWaiting;
    if (this.flow?.isOpen === false) this.flow.waitForRoom(this);
    else if (wasFull && this.isWitnessed && this.hasRoomInFlight(1) && !this.awaitsRoom) this.queue.wake();
  }

  /**
   * Letters that have waited for a target or a route leave half of the room to new deaths, because consumers may wait
   * behind an expired message.
   */
  mayResume(hold: Hold): boolean {
    return this.isWitnessed && this.hasRoom(hold === NO_ROOM ? 1 : 1 / 2);
  }

  resume(item: QueuedMessage, reason: DeathReason, hold: Hold): void {
    this.owner.traffic.onSkipped();
    this.begin({ item, reason, isRecovered: false, state: null }, hold === NO_ROOM ? null : hold);
    this.queue.wake();
  }

  /**
   * Removes the waiting letters, and adds those with an object to `into`. The others are settled here, and their sums are
   * returned. A letter that was sent may still arrive.
   */
  purge(into: QueuedMessage[]): Sums {
    if (!this.hasWaiting) return new Sums();
    const { inTransit, pager, lanes } = this.owner;
    for (const { item } of Object.values(this.letters).flatMap((letters) => [...letters.values()])) {
      inTransit.remove(item);
      into.push(item);
    }
    const [positions, sums] = inTransit.takeHeld(into);
    for (const { lane } of lanes.all()) pager.settleAll(lane, positions.copy());
    this.clear();
    return sums;
  }

  /** Forgets all letters. The owner must also clear `inTransit`. */
  clear(): void {
    this.held = null;
    this.flow?.clear();
    this.letters = noLetters();
  }

  private publish(letter: Letter, hold: Hold | null): void {
    const { queue } = this;
    const { item, reason } = letter;
    this.move(letter, 'sent');
    const deliveryCount = countAtDeath(item, reason, this.owner.settings);
    const message = this.owner.inTransit.takeContent(item);
    this.headBytesThisTurn += message.headBytes;
    if (!this.mayPublish) queue.wake(); // so that `nextTurn` follows
    // If it is repeated, a previous leader may have dead-lettered it, and failed before it settled the message.
    const { isRepeated: isSecond, position: token } = item;
    const sinceMs = hold === null ? null : this.takeSinceMs(letter, hold);
    this.context.deadLetters.publish({
      queue,
      message,
      reason,
      isSecond,
      sink: this,
      token,
      deliveryCount,
      hold,
      sinceMs,
    });
  }

  /** The log has no time of death. So a recovered letter counts from its deadline if it has expired, or else from its arrival. */
  private takeSinceMs({ item, reason }: Letter, hold: Hold): number {
    const nowMs = this.context.clock.monotonicMs();
    if (hold === RECOVERED) {
      const livedMs = reason === 'expired' ? Math.max(0, item.expiresAtMs - item.arrivedAtMs) : 0;
      return nowMs - Math.max(0, this.owner.waitedMs(item) - livedMs);
    }
    const { sinceMs } = hold;
    hold.sinceMs = nowMs;
    return sinceMs;
  }
}

function bytesOfHeld(count: number): number {
  return count * HELD_BYTES + Math.min(count, MARKED_COUNT_MAX) * ROW_BYTES;
}

function noLetters(): Record<LetterState, Letters> {
  return { uncommitted: new Letters(), unread: new Letters(), sent: new Letters() };
}
