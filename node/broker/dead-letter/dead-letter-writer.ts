/**
 * Gives the dead letters of one queue to their targets. Each source queue has its own writer, so the back-pressure of a
 * target reaches only the queues that send to it. The writers of a node share a limit on their memory. Each may use as
 * much of it as remains free, and can always send one message.
 *
 * With the strategy at-least-once, a copy that a target refuses is retried every second, until the target accepts it or
 * is deleted. The source keeps the message meanwhile. If an exchange cannot route the dead letter, the routing is
 * retried in the same way. Retried copies are marked as repeated.
 */
import type { Message } from '../../../proto/entry/message.ts';
import type { DeadlineItem } from '../base/deadlines.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import { type PublisherSink, PublishResult } from '../front-end/session.ts';
import type { PublishTarget } from '../publishing/publish-target.ts';
import { QueueWriter, type QueueWriterContext } from '../publishing/queue-writer.ts';
import type { DeadLetterFlow, DeadLetterSink } from '../queue/context.ts';

export const RETRY_MS = 1000;

/** What the writers of a node share. */
export interface DeadLetterNode {
  freeBytes: number;
  /** Runs `work`. The dead letters that it causes follow afterwards, so that no write is nested in another. */
  runAlone(work: () => void): void;
}

interface Letter {
  /** Null if the source needs no answer. */
  readonly sink: DeadLetterSink | null;
  readonly token: number;
  /** True for the strategy at-least-once. */
  readonly isKept: boolean;
  /** The copies that are not finished yet. */
  missing: number;
}

/** A letter that is kept has a copy for each target, so that a retry does not reach the others again. */
interface Copy {
  readonly letter: Letter;
  readonly targets: readonly PublishTarget[];
  readonly message: Message;
}

/** A dead letter that an exchange could not route. No target has a copy of it. */
interface Unrouted {
  readonly letter: Pick<Letter, 'sink' | 'token'>;
  readonly message: Message;
  readonly retry: () => void;
}

export class DeadLetterWriter implements DeadLetterFlow, PublisherSink, DeadlineItem {
  deadlineIndex = -1;
  deadlineAtMs = 0;
  hasStalledTarget = false;
  readonly writer: QueueWriter;
  private readonly context: QueueWriterContext;
  private readonly node: DeadLetterNode;
  private readonly onLost: () => void;
  private readonly underWay = new Map<number, Copy>();
  private refused: (Copy | Unrouted)[] = [];
  /** The memory of `underWay` and `refused`. */
  private bytes = 0;
  private isFlowOpen = true;
  private waitingSource: DeadLetterSink | null = null;
  private lastToken = 0;

  /** @param onLost called if a target refuses a letter that is not kept */
  constructor(context: QueueWriterContext, node: DeadLetterNode, onLost: () => void) {
    this.context = context;
    this.node = node;
    this.onLost = onLost;
    this.writer = new QueueWriter(context, this, 'retrying');
  }

  get isOpen(): boolean {
    return this.isFlowOpen && (this.bytes === 0 || this.bytes < this.node.freeBytes);
  }

  /** Becomes false well before `isOpen`, so that a target whose node has ended does not stop the source. */
  get hasRoomToWait(): boolean {
    return this.bytes * 2 < this.node.freeBytes;
  }

  get waitsFor(): string | null {
    const refused = this.refused.find((copy) => 'targets' in copy);
    return refused === undefined ? this.writer.stuckQueue : refused.targets[0]!.describe();
  }

  waitForRoom(source: DeadLetterSink): void {
    this.waitingSource = source;
    this.planRetry(); // other writers may free memory
  }

  /** Publishes to all targets. The sink is notified when they have answered, which may be inside this call. */
  send(destinations: readonly QueueDestination[], message: Message, source: Unrouted['letter'], isKept: boolean): void {
    const targets = destinations.map((destination) => this.writer.target(destination));
    const letter = { sink: source.sink, token: source.token, isKept, missing: isKept ? targets.length : 1 };
    if (isKept) for (const target of targets) this.give({ letter, targets: [target], message });
    else this.give({ letter, targets, message });
  }

  /** Keeps a copy or a dead letter for the next retry. */
  postpone(copy: Copy | Unrouted): void {
    copy.message.own();
    this.refused.push(copy);
    this.count(copy.message.memoryBytes);
    this.planRetry();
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
    this.hasStalledTarget = isAny;
    if (isAny) this.underWay.values().next().value?.letter.sink?.onDeadLetterRoom();
  }

  /** Copies for a blocked queue wait, and their source stops at its own limits. */
  onBlocked(): void {}

  advance(): void {
    this.node.runAlone(() => this.retryRefused());
    this.tellRoom();
    if (this.waitingSource !== null) this.planRetry();
  }

  private retryRefused(): void {
    const copies = this.refused;
    this.refused = [];
    for (const copy of copies) {
      this.count(-copy.message.memoryBytes);
      if (copy.letter.sink?.isWaitingFor(copy.letter.token) !== true) continue;
      if ('retry' in copy) {
        copy.retry();
        continue;
      }
      copy.message.isRepeated = true; // the target may have stored the copy before its node failed
      this.give(copy);
    }
  }

  private give(copy: Copy): void {
    const token = ++this.lastToken;
    const result = this.writer.write(copy.targets, copy.message, token);
    if (result === PublishResult.pending) {
      this.underWay.set(token, copy);
      this.count(copy.message.memoryBytes);
    } else this.answered(copy, result !== PublishResult.rejected);
  }

  private answered(copy: Copy, isAccepted: boolean): void {
    const { letter } = copy;
    if (!isAccepted && letter.isKept) {
      this.postpone(copy);
      return;
    }
    if (!isAccepted) this.onLost();
    if (--letter.missing === 0) letter.sink?.onDeadLettered(letter.token);
  }

  private count(bytes: number): void {
    this.bytes += bytes;
    this.node.freeBytes -= bytes;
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
