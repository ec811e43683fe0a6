/**
 * Gives the dead letters of one queue to their targets. Each source queue has its own writer, so the back-pressure of a
 * target reaches only the queues that send to it.
 *
 * Once letters wait in the line of a target that is stalled, down or blocked, that target gets no more. Further
 * ones go back to their source, which holds them on disk (holds.ts). So does a letter whose target is deleted meanwhile.
 *
 * The source also holds a letter that has no route, or that a target refuses. Such a target is asked for room (full-target.ts),
 * and gets the refused letters marked as repeated. The strategy of the source decides how long these stranded letters wait:
 *
 *   at-least-once   for ever, and they count as messages of the queue
 *   none            while there is room, and clients do not see them
 *   at-most-once    not at all
 *
 * An exclusive source may end at any time. So its letters go on into the line, as long as the node has memory to spare.
 */
import { queueText } from '../../../proto/base/text/resource-text.ts';
import { type Flushable, TurnStage } from '../../../proto/base/time/turn-queue.ts';
import { IfDuplicate, type Message } from '../../../proto/entry/message.ts';
import type { DeadlineItem } from '../base/deadlines.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import { PublishResult } from '../front-end/session.ts';
import type { LetterSink, PublishLine } from '../publishing/publish-line.ts';
import { QueueWriter, type QueueWriterContext } from '../publishing/queue-writer.ts';
import { NO_EXCESS } from '../queue/contents/length-limits.ts';
import {
  DELETED,
  type DeadLetter,
  type DeadLetterFlow,
  type DeadLetterSink,
  type Hold,
  type LetterSums,
  NO_LETTERS,
  TOO_SMALL,
} from '../queue/context.ts';
import type { Queue } from '../queue/queue.ts';
import { type DeadLetterStrategy, deadLettersRefused } from '../queue/settings/arguments.ts';
import { UnusableQueue } from '../queue/unusable-queue.ts';
import { FullTarget } from './full-target.ts';
import { Holds, type HoldsOwner, type Routes, TargetHold } from './holds.ts';
import { LOW_DISK, type Loss, NO_TARGET, REFUSED, SHORTAGES } from './losses.ts';

export const RETRY_MS = 1000;

interface Letter {
  readonly dead: DeadLetter;
  readonly strategy: DeadLetterStrategy;
  /** The targets that it was sent to, until they refuse it. They are listed by name, which an heir shares. */
  readonly sent: Map<string, QueueDestination>;
  /** The targets for which the source must hold the letter. */
  readonly left: QueueDestination[];
  wasRefused: boolean;
  isLost: boolean;
}

export interface WriterOwner {
  readonly sourceId: number;
  readonly isExclusive: boolean;
  /** Returns whether all nodes know requests for room. */
  mayReserve(): boolean;
  /** Returns whether all nodes know stranded letters. Another leader would count them, and drop live messages for them. */
  mayStrand(): boolean;
  strategy(): DeadLetterStrategy;
  /** Returns whether a disk that stores the source is about to raise its alarm, or has raised it. */
  isDiskShort(): boolean;
  routes(): Routes;
  onLost(cause: Loss): void;
}

export class DeadLetterWriter implements DeadLetterFlow, HoldsOwner, LetterSink, DeadlineItem, Flushable {
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  deadlineIndex = -1;
  deadlineAtMs = 0;
  isPaused = false;
  readonly writer: QueueWriter;
  holds: Holds;
  private readonly context: QueueWriterContext;
  private readonly owner: WriterOwner;
  private readonly underWay = new Map<number, Letter>();
  private readonly full = new Map<QueueDestination, FullTarget>();
  /** The targets that `flush` must look at. */
  private readonly changed = new Set<QueueDestination>();
  private hasStalledLine = false;
  private isBlocked = false;
  /** True if the strategy at-least-once has applied to a letter since the holds were last empty. */
  private hasKept = false;
  /** Null until the source waits. */
  private source: DeadLetterSink | null = null;
  private lastToken = 0;

  constructor(context: QueueWriterContext, owner: WriterOwner) {
    this.context = context;
    this.owner = owner;
    this.writer = new QueueWriter(context, this, 'dead-letters');
    this.holds = new Holds(context.clock, this);
  }

  get isStalled(): boolean {
    return this.hasStalledLine || this.isBlocked;
  }

  get isHolding(): boolean {
    return this.isStalled || this.holds.count > 0 || this.full.size > 0;
  }

  /** The strategy for the letters that wait. A policy that is only replaced or cleared does not end at-least-once for them. */
  private get heldStrategy(): DeadLetterStrategy {
    return this.owner.strategy() ?? (this.hasKept && this.holds.count > 0 ? 'at-least-once' : null);
  }

  get stranded(): LetterSums {
    return this.holds.count === 0 || this.heldStrategy === 'at-least-once' ? NO_LETTERS : this.holds.stranded;
  }

  get holdsOnlyStranded(): boolean {
    return !this.isStalled && this.holds.count === this.holds.stranded.count && this.heldStrategy !== 'at-least-once';
  }

  get isShedding(): boolean {
    const strategy = this.heldStrategy;
    return strategy === 'at-most-once' || (strategy === null && this.owner.isDiskShort());
  }

  get waitedMs(): number {
    return this.holds.waitedMs;
  }

  get isOpen(): boolean {
    return !this.isPaused || this.isHolding;
  }

  get waitsFor(): string | null {
    const { holds, writer } = this;
    const stuck = holds.missingRoute ?? writer.stuckQueue;
    const [target = this.isPaused ? writer.slowestLine?.destination : undefined] = holds.awaited.keys();
    if (stuck !== null || target === undefined) return stuck;
    if (target.isGone) return `${queueText(target.queue.definition)} ${DELETED}`;
    const full = this.full.get(target);
    return `${writer.lineTo(target).describe()} ${full === undefined ? '(busy)' : full.isTooSmall ? TOO_SMALL : '(full)'}`;
  }

  waitForRoom(source: DeadLetterSink): void {
    this.source = source;
  }

  clear(): void {
    this.holds = new Holds(this.context.clock, this);
    this.reviewAll();
  }

  /**
   * A stalled target takes letters as long as its gate does, because it may deliver them without a commit (rule
   * lone-progress). A pause stops the source, except while it holds letters: it then holds those for the paused target too.
   */
  private isStuck(target: QueueDestination): boolean {
    const { state, isStalled, isPaused, share } = this.writer.lineTo(target);
    const isStuck = (isStalled && state !== 'open') || state === 'stalled' || state === 'down' || state === 'blocked';
    return (isStuck && (!this.owner.isExclusive || share.memory.isHalfFull)) || (isPaused && this.isHolding);
  }

  roomOf(target: QueueDestination): number {
    if (target.isGone) return Number.POSITIVE_INFINITY;
    return this.isStuck(target) ? 0 : (this.full.get(target)?.room ?? Number.POSITIVE_INFINITY);
  }

  /** A target that does not answer may have room when it returns, even if it was full before. */
  strands(targets: readonly QueueDestination[]): boolean {
    return targets.every((target) => {
      if (target.isGone || !this.full.has(target)) return target.isGone;
      const { state, isStalled } = this.writer.lineTo(target);
      return !isStalled && state !== 'stalled' && state !== 'down';
    });
  }

  routes(): Routes {
    return this.owner.routes();
  }

  /** Returns the strategy that applies to a letter. One that its queue has refused has no place to wait. */
  strategyOf({ sink, hold }: DeadLetter): DeadLetterStrategy {
    if (sink === null) return 'at-most-once';
    return hold === null ? this.owner.strategy() : this.heldStrategy;
  }

  /**
   * Returns why a stranded letter is dropped, or null if it waits.
   * @param isNew false if the letter has waited already. A limit does not drop it then
   */
  lossOf(dead: DeadLetter, cause: Loss, isNew: boolean): Loss | null {
    const strategy = this.strategyOf(dead);
    if (strategy !== null) return strategy === 'at-most-once' ? cause : null;
    if (isNew && !this.owner.mayStrand()) return cause;
    if (this.owner.isDiskShort()) return LOW_DISK;
    const { count, bytes } = this.holds.stranded;
    const shortage = isNew ? dead.sink!.shortageFor(count + 1, bytes + dead.message.bodyBytes) : null;
    return shortage && SHORTAGES[shortage];
  }

  private mustWait(target: QueueDestination, { dead, strategy }: Letter): boolean {
    if (dead.sink === null) return false;
    if (target.isGone) return true;
    if (strategy === 'at-most-once' && this.full.has(target)) return this.isStuck(target);
    return this.holds.hasEarlier(target, dead.hold) || this.roomOf(target) <= 0;
  }

  /**
   * Publishes to the targets. The source is answered when they have answered, which may be inside this call. A letter
   * without a source waits in the lines.
   */
  send(targets: readonly QueueDestination[], message: Message, dead: DeadLetter): void {
    const strategy = this.strategyOf(dead);
    const mayWait = strategy !== 'at-most-once';
    const letter: Letter = { dead, strategy, sent: new Map(), left: [], wasRefused: false, isLost: false };
    const lines: PublishLine[] = [];
    for (const target of targets) {
      if (this.mustWait(target, letter)) {
        letter.left.push(target);
        continue;
      }
      const full = this.full.get(target);
      if (mayWait && full !== undefined) full.room--;
      letter.sent.set(target.queue.definition.name, target);
      lines.push(this.writer.lineTo(target));
    }
    if (mayWait) message.sourceId = this.owner.sourceId;
    if (strategy === 'at-least-once') message.ifDuplicate = IfDuplicate.staysInSource;
    const token = ++this.lastToken;
    this.underWay.set(token, letter);
    const result = lines.length === 0 ? PublishResult.accepted : this.writer.write(lines, message, token);
    if (result !== PublishResult.pending) this.onPublishDone(token);
  }

  /** Has the source hold a dead letter until it has a route. @param missing describes that route, for operators */
  holdUnrouted(dead: DeadLetter, missing: string): void {
    this.hold(dead, this.holds.forRoute(dead, missing), false);
  }

  afterDeletion(token: number, hasWaited: boolean): 'refuse' | 'wait' | 'end' {
    const { dead, strategy, sent, left } = this.underWay.get(token)!;
    const others = [...sent.values()].filter(({ isGone }) => !isGone);
    const isOnlyCopy = strategy !== 'at-most-once' && others.length + left.length === 0;
    if (!(hasWaited || isOnlyCopy || dead.hold !== null)) return 'end';
    if (dead.sink?.isWaitingFor(dead.token) !== true)
      return dead.sink === null || this.owner.isExclusive ? 'wait' : 'end';
    // The source would get the letter back only when its other targets have answered.
    return others.some((other) => this.writer.lineTo(other).stuckText !== null) ? 'wait' : 'refuse';
  }

  /** The next leader of the source sends the dead letter again, and that copy may arrive before this one. */
  mayBeOvertaken(token: number): boolean {
    const dead = this.underWay.get(token)?.dead;
    return dead !== undefined && dead.sink !== null && !(dead.sink.isWaitingFor(dead.token) && dead.sink.isWitnessed);
  }

  onRefusedBy(queue: Queue, token: number): void {
    const { name } = queue.definition;
    const letter = this.underWay.get(token)!;
    const target = letter.sent.get(name)!;
    // With reject-publish-dlx, the target has made its own dead letter of this one, unless `staysInSource` was set.
    const isPassedOn = deadLettersRefused(target.queue.settings) && !(target.queue instanceof UnusableQueue);
    const mayWait = letter.strategy === null ? !isPassedOn : letter.strategy === 'at-least-once';
    if (letter.dead.sink === null || !(mayWait || target.isGone)) {
      letter.isLost = true;
      return;
    }
    const { bodyBytes } = letter.dead.message;
    letter.wasRefused = true; // the target may have stored the copy before its leader failed
    letter.sent.delete(name);
    letter.left.push(target);
    if (target.isGone) return;
    this.full
      .getOrInsertComputed(target, () => new FullTarget(bodyBytes, () => this.review(target)))
      .onRefused(bodyBytes);
    this.review(target);
  }

  /** Answers the source after the last answer to a letter. */
  onPublishDone(token: number): void {
    const letter = this.underWay.get(token)!;
    const { dead, sent, left } = letter;
    this.underWay.delete(token);
    if (letter.isLost) this.owner.onLost(REFUSED);
    if (this.full.size > 0) {
      for (const target of sent.values()) this.full.get(target)?.onTaken(dead.message.bodyBytes);
      for (const target of [...sent.values(), ...left]) if (this.full.has(target)) this.review(target);
    }
    if (left.length === 0) dead.sink?.onDeadLettered(dead.token);
    else if (dead.sink!.isWaitingFor(dead.token)) this.holdForTargets(letter);
  }

  /** Has the source hold a letter for the targets that lack it, or drops it. */
  private holdForTargets({ dead, sent, left, wasRefused }: Letter): void {
    const from = dead.hold instanceof TargetHold ? dead.hold : null;
    const isDeleted = left.some(({ isGone }) => isGone);
    // A letter whose target was deleted under way may have another route. It finds that out from its hold.
    const isJudged = this.strands(left) && (!isDeleted || from?.isStranded === true);
    const isNew = dead.hold === null || from?.isStranded === false;
    const loss = isJudged ? this.lossOf(dead, isDeleted ? NO_TARGET : REFUSED, isNew) : null;
    if (loss === null) {
      const isPartial = sent.size > 0 || from?.isPartial === true;
      this.hold(dead, this.holds.forTargets(dead, { targets: left, isPartial }), wasRefused);
      return;
    }
    this.owner.onLost(loss);
    dead.sink!.onDeadLettered(dead.token);
  }

  onPublisherFlow(isOpen: boolean): void {
    this.isPaused = !isOpen;
    if (isOpen) this.reviewAll();
  }

  onQueueStalled(isAny: boolean): void {
    this.hasStalledLine = isAny;
    this.reviewAll();
  }

  onBlocked(block: object | null): void {
    this.isBlocked = block !== null;
    this.reviewAll();
  }

  advance(nowMs: number): void {
    if (this.source?.hasHeld !== true && this.full.size === 0) return;
    for (const full of this.full.values()) full.onSecond();
    const round = this.holds.advance(nowMs);
    if (round !== null) this.source?.onDeadLetterRoom(round);
    for (const target of [...this.holds.awaited.keys(), ...this.full.keys()]) this.review(target);
    this.planRetry();
  }

  private reviewAll(): void {
    for (const target of [...this.holds.awaited.keys(), ...this.full.keys()]) this.review(target);
    (this.source ?? this.underWay.values().next().value?.dead.sink)?.onDeadLetterRoom();
  }

  private review(target: QueueDestination): void {
    this.changed.add(target);
    this.context.turn.markDirty(this);
  }

  flush(): void {
    for (const target of this.changed) {
      this.askForRoom(target);
      this.changed.delete(target);
      const mayLeave = this.roomOf(target) > 0 || this.isShedding;
      for (const hold of this.holds.awaited.get(target)?.holds ?? [])
        if (this.holds.classify(hold) || mayLeave) this.source!.onDeadLetterRoom(hold);
    }
  }

  private askForRoom(target: QueueDestination): void {
    const { holds, owner, source } = this;
    const full = this.full.get(target);
    if (full === undefined) return;
    const { pendingCount, stuckText } = this.writer.lineTo(target);
    const count = target.isGone ? 0 : (holds.awaited.get(target)?.count ?? 0);
    if (count === 0 && pendingCount === 0) this.full.delete(target);
    else if (count === 0 || stuckText !== null || !source!.isWitnessed || !full.isDue(pendingCount)) return;
    // A copy that frees nothing here would let a circle grow without end.
    const excess =
      count === 0 || holds.isAhead(target) ? NO_EXCESS : Math.max(NO_EXCESS, source!.excess - pendingCount);
    full.ask(owner.mayReserve() ? target.queue : null, { sourceId: owner.sourceId, count, excess });
  }

  private hold(dead: DeadLetter, hold: Hold, mayHaveArrived: boolean): void {
    this.hasKept = this.owner.strategy() === 'at-least-once' || (this.hasKept && this.holds.count > 1);
    this.source = dead.sink!;
    this.source.onDeadLetterHeld(dead.token, hold, mayHaveArrived);
    this.planRetry();
  }

  private planRetry(): void {
    if (this.deadlineIndex === -1) this.context.deadlines.set(this, this.context.clock.monotonicMs() + RETRY_MS);
  }
}
