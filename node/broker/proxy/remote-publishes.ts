/**
 * The publishes that this node has sent to a queue's leader, kept by sequence until the leader has answered them.
 *
 * The publishes are stored in a ring of parallel arrays, at slot `sequence & mask`. An object per publish and queue
 * would make garbage collection the largest cost of a fan-out.
 */
import { invariant, isChecking } from '../../../proto/base/invariant.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { QueueRequestHandler } from '../../../proto/peer/queue-frames.ts';
import type { QueuePath } from '../calls/carrier.ts';
import { PublishOutcome, type PublishSink, type Queue } from '../queue/queue.ts';
import type { WaitingShare } from './waiting-memory.ts';

const SLOTS_MIN = 8;
const SLOTS_KEPT_WHEN_EMPTY = 1024;

/** The message is in the node's account. */
export const COUNTED = 1;
/** The leader gets even the first attempt as a repetition (rule repeat-in-order). */
export const LATE = 2;
/** `Message.isRepeated` at the time of the publish. That field can change later. */
const SECOND = 4;

class Slots {
  readonly mask: number;
  /**
   * The message of each slot, or null once the publish is answered. A message points into the frame in which it was
   * sent, so that only one copy is kept.
   */
  readonly messages: (Message | null)[];
  readonly sinks: (PublishSink | null)[];
  readonly tokens: Float64Array;
  readonly flags: Uint8Array;

  /** @param count 0 or a power of two */
  constructor(count: number) {
    this.mask = count - 1;
    this.messages = new Array<Message | null>(count).fill(null);
    this.sinks = new Array<PublishSink | null>(count).fill(null);
    this.tokens = new Float64Array(count);
    this.flags = new Uint8Array(count);
  }

  set(sequence: number, message: Message | null, sink: PublishSink | null, token: number, flags: number): void {
    const slot = sequence & this.mask;
    this.messages[slot] = message;
    this.sinks[slot] = sink;
    this.tokens[slot] = token;
    this.flags[slot] = flags;
  }
}

const NO_SLOTS = new Slots(0);

export class RemotePublishes {
  /** The oldest unanswered publish; `nextSequence` if there is none. */
  firstSequence = 1;
  nextSequence = 1;
  /** The memory of the unanswered publishes. */
  bytes = 0;
  private readonly queue: Queue;
  private readonly share: WaitingShare;
  private slots = NO_SLOTS;

  constructor(queue: Queue, share: WaitingShare) {
    this.queue = queue;
    this.share = share;
  }

  /** Slots in use, gaps included. */
  get span(): number {
    return this.nextSequence - this.firstSequence;
  }

  /** Returns the publishers that wait for an answer. */
  sinks(): Set<PublishSink> {
    return new Set(this.slots.sinks.filter((sink) => sink !== null));
  }

  /**
   * Keeps and sends a publish. Hot path.
   * @param path null if `repeat` will send it
   * @returns true if a queue of this node has accepted the message at once. The sink is not called then
   */
  add(message: Message, sink: PublishSink, token: number, path: QueuePath | null, flags: number): boolean {
    if (this.span > this.slots.mask) this.grow();
    const sequence = this.nextSequence++;
    this.slots.set(sequence, message, sink, token, message.isRepeated ? flags | SECOND : flags);
    this.bytes += message.memoryBytes;
    if ((flags & COUNTED) !== 0) this.share.add(message);
    const isLate = (flags & LATE) !== 0;
    if (path === null) message.own();
    else if (path.publishHere !== undefined && !isLate) {
      return path.publishHere(this.queue.id, sequence, message) && this.forget(sequence);
    } else path.requests.onPublish(this.queue.id, sequence, isLate, message, message.isRepeated);
    return false;
  }

  /** Passes on an answer, unless the publish already has one. */
  answer(sequence: number, outcome: PublishOutcome): void {
    const { mask, sinks, tokens } = this.slots;
    const sink = sinks[sequence & mask];
    if (this.forget(sequence)) sink!.onPublished(this.queue, tokens[sequence & mask]!, outcome);
  }

  /** Refuses the publishes that may not wait for a queue whose nodes have ended. The others keep their sequences. */
  refuse(): void {
    this.forEach((sequence, message, sink, slot) => {
      if (sink.mayWait?.(message, this.slots.tokens[slot]!) !== true) this.answer(sequence, PublishOutcome.unavailable);
    });
  }

  /**
   * Sends the publishes again, in order. The leader detects duplicates by their sequence.
   * @param mustStore sends them as new and redelivered ones, so that the leader does not ask its log (rule
   * last-sequence)
   */
  repeat(writer: QueueRequestHandler, mustStore: boolean): void {
    this.forEach((sequence, message, sink, slot) => {
      const { flags, tokens } = this.slots;
      const isSecond = mustStore || (flags[slot]! & SECOND) !== 0 || sink.mayBeOvertaken?.(tokens[slot]!) === true;
      if (sink.isSentAway === true) this.answer(sequence, PublishOutcome.unavailable);
      else writer.onPublish(this.queue.id, sequence, !mustStore, message, isSecond);
    });
  }

  /** Visits the unanswered publishes, including those that are added during this call. */
  private forEach(visit: (sequence: number, message: Message, sink: PublishSink, slot: number) => void): void {
    for (let sequence = this.firstSequence; sequence < this.nextSequence; sequence++) {
      const message = this.unanswered(sequence);
      const slot = sequence & this.slots.mask;
      if (message !== null) visit(sequence, message, this.slots.sinks[slot]!, slot);
    }
  }

  private unanswered(sequence: number): Message | null {
    if (sequence < this.firstSequence || sequence >= this.nextSequence) return null;
    return this.slots.messages[sequence & this.slots.mask] ?? null;
  }

  /** Returns false if the publish was already answered. */
  private forget(sequence: number): boolean {
    const message = this.unanswered(sequence);
    if (message === null) return false;
    const { mask, messages, sinks, flags } = this.slots;
    const slot = sequence & mask;
    messages[slot] = null;
    sinks[slot] = null;
    this.bytes -= message.memoryBytes;
    if ((flags[slot]! & COUNTED) !== 0) this.share.remove(message);
    while (this.span > 0 && messages[this.firstSequence & mask] === null) this.firstSequence++;
    if (isChecking) invariant(this.span > 0 || this.bytes + this.share.bytes === 0, 'answered publishes use no memory');
    if (this.span === 0 && mask >= SLOTS_KEPT_WHEN_EMPTY) this.slots = NO_SLOTS;
    return true;
  }

  private grow(): void {
    const { mask, messages, sinks, tokens, flags } = this.slots;
    this.slots = new Slots(Math.max(SLOTS_MIN, (mask + 1) * 2));
    for (let sequence = this.firstSequence; sequence < this.nextSequence; sequence++) {
      const slot = sequence & mask;
      this.slots.set(sequence, messages[slot] ?? null, sinks[slot] ?? null, tokens[slot]!, flags[slot]!);
    }
  }
}
