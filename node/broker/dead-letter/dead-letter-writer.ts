/**
 * Gives the dead letters of one queue to their targets. Each source queue has its own writer, so the back-pressure of a
 * target reaches only the queues that send to it. The writers of a node share a limit on their memory. Each may use as
 * much of it as remains free, and can always send one message.
 *
 * With the strategy at-least-once, a copy that a target refuses is retried every second, until the target accepts it or
 * is deleted. The source keeps the message meanwhile. Retried copies are marked as repeated. If all its targets are
 * deleted before one has a copy, the dead letter is routed again. Without a route, it waits in `UnroutedLetters`.
 */
import type { Message } from '../../../proto/entry/message.ts';
import type { DeadlineItem } from '../base/deadlines.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import { type PublisherSink, PublishResult } from '../front-end/session.ts';
import type { PublishLine } from '../publishing/publish-line.ts';
import { QueueWriter, type QueueWriterContext } from '../publishing/queue-writer.ts';
import type { DeadLetterFlow, DeadLetterSink } from '../queue/context.ts';
import { type DeadLetterNode, type DeadMessage, isWanted, RETRY_MS, UnroutedLetters } from './unrouted-letters.ts';

interface Letter {
  readonly dead: DeadMessage;
  /** True for the strategy at-least-once. */
  readonly isKept: boolean;
  /** The copies that are not finished yet. */
  missing: number;
  /** True once a target has accepted its copy. */
  hasArrived: boolean;
}

/** A letter that is kept has a copy for each target, so that a retry does not reach the others again. */
interface Copy {
  readonly letter: Letter;
  readonly targets: readonly PublishLine[];
  readonly message: Message;
}

export class DeadLetterWriter implements DeadLetterFlow, PublisherSink, DeadlineItem {
  deadlineIndex = -1;
  deadlineAtMs = 0;
  readonly writer: QueueWriter;
  private readonly context: QueueWriterContext;
  private readonly node: DeadLetterNode;
  private readonly onLost: () => void;
  private readonly underWay = new Map<number, Copy>();
  private refused: Copy[] = [];
  /** Null until a dead letter has no route. */
  private unrouted: UnroutedLetters | null = null;
  /** The memory of `underWay` and `refused`. */
  private copiesBytes = 0;
  private isAnyQueueStalled = false;
  private isFlowOpen = true;
  private waitingSource: DeadLetterSink | null = null;
  private lastToken = 0;

  /** @param onLost called if a target refuses a letter that is not kept */
  constructor(context: QueueWriterContext, node: DeadLetterNode, onLost: () => void) {
    this.context = context;
    this.node = node;
    this.onLost = onLost;
    this.writer = new QueueWriter(context, this, 'dead-letters');
  }

  private get bytes(): number {
    return this.copiesBytes + (this.unrouted?.bytes ?? 0);
  }

  get isStalled(): boolean {
    return this.isAnyQueueStalled || this.bytes > this.copiesBytes;
  }

  get isHolding(): boolean {
    return this.isStalled || this.refused.length > 0;
  }

  get isOpen(): boolean {
    return this.isFlowOpen && (this.bytes === 0 || this.bytes < this.node.freeBytes);
  }

  /** Becomes false well before `isOpen`, so that a target whose node has ended does not stop the source. */
  get hasRoomToWait(): boolean {
    return this.bytes * 2 < this.node.freeBytes;
  }

  get waitsFor(): string | null {
    return this.unrouted?.missing ?? this.refused[0]?.targets[0]?.describe() ?? this.writer.stuckQueue;
  }

  waitForRoom(source: DeadLetterSink): void {
    this.waitingSource = source;
    this.planRetry(); // other writers may free memory
  }

  /** Publishes to all targets. The sink is notified when they have answered, which may be inside this call. */
  send(destinations: readonly QueueDestination[], message: Message, dead: DeadMessage, isKept: boolean): void {
    const targets = destinations.map((destination) => this.writer.lineTo(destination));
    const letter = { dead, isKept, missing: isKept ? targets.length : 1, hasArrived: false };
    if (isKept) for (const target of targets) this.give({ letter, targets: [target], message });
    else this.give({ letter, targets, message });
  }

  /** Keeps a dead letter until it has a route. @param missing describes the missing route, for operators */
  keepUnrouted(dead: DeadMessage, missing: string): void {
    const wasStalled = this.isStalled;
    this.unrouted ??= new UnroutedLetters(this.context, this.node);
    this.unrouted.add(dead, missing);
    if (!wasStalled) dead.sink?.onDeadLetterRoom();
  }

  mustArrive(token: number): boolean {
    return this.underWay.get(token)!.letter.isKept;
  }

  /** The next leader of the source sends the dead letter again, and that copy may arrive before this one. */
  mayBeOvertaken(token: number): boolean {
    const dead = this.underWay.get(token)?.letter.dead;
    return dead !== undefined && dead.sink !== null && !(isWanted(dead) && dead.sink.isWitnessed);
  }

  onPublishDone(token: number, isAccepted: boolean): void {
    const copy = this.underWay.get(token)!;
    this.underWay.delete(token);
    this.count(-copy.message.memoryBytes);
    this.answered(copy, isAccepted);
    this.tellRoom();
  }

  onPublisherFlow(isOpen: boolean): void {
    this.isFlowOpen = isOpen;
    this.tellRoom();
  }

  onQueueStalled(isAny: boolean): void {
    this.isAnyQueueStalled = isAny;
    if (isAny) this.underWay.values().next().value?.letter.dead.sink?.onDeadLetterRoom();
  }

  /** Copies for a blocked queue wait, and their source stops at its own limits. */
  onBlocked(): void {}

  advance(): void {
    this.node.runExclusively(() => this.retryRefused());
    this.tellRoom();
    if (this.waitingSource !== null) this.planRetry();
  }

  private retryRefused(): void {
    const copies = this.refused;
    this.refused = [];
    for (const copy of copies) {
      this.count(-copy.message.memoryBytes);
      const { letter } = copy;
      if (!isWanted(letter.dead)) continue;
      if (copy.targets[0]!.destination.isGone) {
        this.finish(letter);
        continue;
      }
      copy.message.isRepeated = true; // the target may have stored the copy before its node failed
      this.give(copy);
    }
  }

  private give(copy: Copy): void {
    const token = ++this.lastToken;
    this.underWay.set(token, copy);
    const result = this.writer.write(copy.targets, copy.message, token);
    if (result === PublishResult.pending) this.count(copy.message.memoryBytes);
    else {
      this.underWay.delete(token);
      this.answered(copy, result !== PublishResult.rejected);
    }
  }

  private answered(copy: Copy, isAccepted: boolean): void {
    const { letter } = copy;
    if (!isAccepted && letter.isKept) {
      this.postpone(copy);
      return;
    }
    if (isAccepted) letter.hasArrived = true;
    else this.onLost();
    this.finish(letter);
  }

  /** Ends one copy of a letter. */
  private finish(letter: Letter): void {
    if (--letter.missing > 0) return;
    if (letter.isKept && !letter.hasArrived) this.node.route(letter.dead);
    else letter.dead.sink?.onDeadLettered(letter.dead.token);
  }

  private postpone(copy: Copy): void {
    copy.message.own();
    copy.letter.dead.message.own();
    this.refused.push(copy);
    this.count(copy.message.memoryBytes);
    this.planRetry();
  }

  private count(bytes: number): void {
    this.copiesBytes += bytes;
    this.node.usedBytes += bytes;
  }

  private planRetry(): void {
    if (this.deadlineIndex === -1) this.context.deadlines.set(this, this.context.clock.monotonicMs() + RETRY_MS);
  }

  private tellRoom(): void {
    const source = this.waitingSource;
    if (source === null || !this.isOpen) return;
    this.waitingSource = null;
    source.onDeadLetterRoom();
  }
}
