/**
 * Dead letters with the strategy at-least-once. If a target refuses its copy because it is full or down, the copy is
 * retried every second until the target accepts it or is deleted. The source keeps the message meanwhile. If an
 * exchange cannot route the dead letter, the routing is retried in the same way.
 *
 * Retried copies are marked as repeated. Above a limit of refused bytes, the sources are paused.
 */
import type { Message } from '../../../proto/entry/message.ts';
import type { DeadlineItem } from '../base/deadlines.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import { type PublisherSink, PublishResult } from '../front-end/session.ts';
import type { PublishTarget } from '../publishing/publish-target.ts';
import { QueueWriter, type QueueWriterContext } from '../publishing/queue-writer.ts';
import type { DeadLetterSink } from '../queue/context.ts';
import type { PublishSink } from '../queue/queue.ts';

export const RETRY_MS = 1000;
const REFUSED_BYTES_MAX = 64 * 1024 * 1024;

interface Letter {
  readonly sink: DeadLetterSink;
  readonly token: number;
  /** The targets that have not accepted the dead letter yet. */
  missing: number;
}

interface Copy {
  readonly letter: Letter;
  readonly target: PublishTarget;
  readonly message: Message;
}

/** A dead letter that an exchange could not route. No target has a copy of it. */
interface Unrouted {
  readonly letter: Pick<Letter, 'sink' | 'token'>;
  readonly message: Message;
  readonly retry: () => void;
}

export class PatientLetters implements PublisherSink, DeadlineItem {
  deadlineIndex = -1;
  deadlineAtMs = 0;
  private readonly context: QueueWriterContext;
  private readonly writer: QueueWriter;
  private readonly onRoom: () => void;
  private readonly underWay = new Map<number, Copy>();
  private refused: (Copy | Unrouted)[] = [];
  private refusedBytes = 0;
  private isFlowOpen = true;
  private wasOpen = true;
  private lastToken = 0;

  /** @param onRoom called when `isOpen` becomes true again */
  constructor(context: QueueWriterContext, onRoom: () => void) {
    this.context = context;
    this.writer = new QueueWriter(context, this);
    this.onRoom = onRoom;
  }

  get isOpen(): boolean {
    return this.isFlowOpen && this.refusedBytes <= REFUSED_BYTES_MAX;
  }

  isOwn(sink: PublishSink): boolean {
    return sink === this.writer;
  }

  /** Publishes to all targets. Returns false if all accepted immediately; otherwise, `sink` is notified later. */
  send(destinations: readonly QueueDestination[], message: Message, sink: DeadLetterSink, token: number): boolean {
    // `missing` starts one too high, so that an answer during the loop cannot complete the letter.
    const letter: Letter = { sink, token, missing: destinations.length + 1 };
    for (const destination of destinations) this.give({ letter, target: this.writer.target(destination), message });
    return --letter.missing > 0;
  }

  onPublishDone(token: number, isAccepted: boolean): void {
    const copy = this.underWay.get(token);
    if (copy === undefined) return;
    this.underWay.delete(token);
    this.answered(copy, isAccepted);
  }

  onPublisherFlow(isOpen: boolean): void {
    this.isFlowOpen = isOpen;
    this.tellRoom();
  }

  /** Copies for a blocked queue wait, and their sources stop at their own limits. */
  onBlocked(): void {}

  /** Retries the refused copies. */
  advance(): void {
    const copies = this.refused;
    this.refused = [];
    this.refusedBytes = 0;
    for (const copy of copies) {
      if (!copy.letter.sink.isWaitingFor(copy.letter.token)) continue;
      if ('retry' in copy) {
        copy.retry();
        continue;
      }
      copy.message.isRepeated = true; // the target may have stored the copy before its node failed
      this.give(copy);
    }
    this.tellRoom();
  }

  private give(copy: Copy): void {
    const token = ++this.lastToken;
    this.underWay.set(token, copy);
    const result = this.writer.write([copy.target], copy.message, token);
    if (result === PublishResult.pending) return;
    this.underWay.delete(token);
    this.answered(copy, result !== PublishResult.rejected);
  }

  private answered(copy: Copy, isAccepted: boolean): void {
    const { letter } = copy;
    if (!isAccepted) this.postpone(copy);
    else if (--letter.missing === 0) letter.sink.onDeadLettered(letter.token);
  }

  /** Keeps a copy or a dead letter for the next retry. */
  postpone(copy: Copy | Unrouted): void {
    const { message } = copy;
    message.own();
    if (this.refused.length === 0) this.context.deadlines.set(this, this.context.clock.monotonicMs() + RETRY_MS);
    this.refused.push(copy);
    this.refusedBytes += message.memoryBytes;
    this.wasOpen = this.wasOpen && this.isOpen;
  }

  private tellRoom(): void {
    const { isOpen } = this;
    const isNew = isOpen && !this.wasOpen;
    this.wasOpen = isOpen;
    if (isNew) this.onRoom();
  }
}
