/**
 * Publishes of this node's clients to a queue that another node leads, kept by
 * sequence until the leader has answered them.
 *
 * The publishes are stored in a ring of parallel arrays, at slot `sequence & mask`. An object per publish and queue
 * would make garbage collection the largest cost of a fan-out.
 */
import type { Message } from '../../../proto/entry/message.ts';
import type { QueueRequestHandler } from '../../../proto/peer/queue-frames.ts';
import type { QueuePath } from '../calls/carrier.ts';
import { isTakenOver } from '../calls/taken-over.ts';
import { PublishOutcome, type PublishSink, type Queue } from '../queue/queue.ts';

/**
 * The queue is full when its unanswered publishes exceed one of these limits. The limits are low because the acks
 * of this node's consumers wait behind the publishes on the link.
 */
const PENDING_COUNT_MAX = 16_384;
const PENDING_BYTES_MAX = 1024 * 1024;
/** Limits of the unanswered publishes to a leader whose mirror is away (rule 64). The leader keeps them in memory. */
const LONE_COUNT_MAX = 32_768;
const LONE_BYTES_MAX = 32 * 1024 * 1024;

const SLOTS_MIN = 8;
const SLOTS_KEPT_WHEN_EMPTY = 1024;

class Slots {
  readonly mask: number;
  /**
   * The message of each slot, or null once the publish is answered. A message points into the frame in which it was
   * sent, so that only one copy is kept.
   */
  readonly messages: (Message | null)[];
  readonly sinks: (PublishSink | null)[];
  readonly tokens: Float64Array;
  /** `Message.isRepeated` at the time of the publish. That field can change later. */
  readonly repeated: Uint8Array;

  /** @param count 0 or a power of two */
  constructor(count: number) {
    this.mask = count - 1;
    this.messages = new Array<Message | null>(count).fill(null);
    this.sinks = new Array<PublishSink | null>(count).fill(null);
    this.tokens = new Float64Array(count);
    this.repeated = new Uint8Array(count);
  }

  set(sequence: number, message: Message | null, sink: PublishSink | null, token: number, isRepeated: boolean): void {
    const slot = sequence & this.mask;
    this.messages[slot] = message;
    this.sinks[slot] = sink;
    this.tokens[slot] = token;
    this.repeated[slot] = isRepeated ? 1 : 0;
  }
}

const NO_SLOTS = new Slots(0);

export class RemotePublishes {
  private readonly queue: Queue;
  private slots = NO_SLOTS;
  /** The oldest unanswered publish; `nextSequence` if there is none. */
  private firstSequence = 1;
  private nextSequence = 1;
  /** The publishes from this one on have reached no leader, so none of them can be stored twice (rule 22). */
  private unsentSequence = 1;
  /** The publishes before this one have waited for a link or a leader. Infinity while that lasts. */
  private waitedBelow = 0;
  private bytes = 0;
  /** The part of `bytes` from `unsentSequence` on. */
  private unsentBytes = 0;

  constructor(queue: Queue) {
    this.queue = queue;
  }

  get isFull(): boolean {
    return this.bytes > PENDING_BYTES_MAX || this.span > PENDING_COUNT_MAX;
  }

  /** Like `isFull`, but only the publishes that were sent count. */
  isWindowFull(isLeaderLone: boolean): boolean {
    if (this.unsentSequence - this.firstSequence > (isLeaderLone ? LONE_COUNT_MAX : PENDING_COUNT_MAX)) return true;
    return this.bytes - this.unsentBytes > (isLeaderLone ? LONE_BYTES_MAX : PENDING_BYTES_MAX);
  }

  get hasUnsent(): boolean {
    return this.unsentSequence < this.nextSequence;
  }

  /** The unsent bytes that fit into the window. 0 while a publish that was sent is unanswered. */
  get firstBatchBytes(): number {
    return this.unsentSequence > this.firstSequence ? 0 : Math.min(this.unsentBytes, PENDING_BYTES_MAX);
  }

  /** The message that `sendNext` sends. */
  get nextUnsent(): Message | null {
    return this.unanswered(this.unsentSequence);
  }

  get oldestSequence(): number {
    return this.firstSequence;
  }

  get newestSequence(): number {
    return this.nextSequence - 1;
  }

  /** Returns the publishers that wait for an answer. */
  sinks(): Set<PublishSink> {
    return new Set(this.slots.sinks.filter((sink) => sink !== null));
  }

  /** Slots in use, gaps included. */
  get span(): number {
    return this.nextSequence - this.firstSequence;
  }

  /**
   * Keeps and sends a publish. It never overtakes an unsent one.
   * @param path null while the publish has to wait
   * @returns true if a queue of this node has accepted the message at once. The sink is not called then
   */
  add(message: Message, sink: PublishSink, token: number, path: QueuePath | null): boolean {
    if (this.span > this.slots.mask) this.grow();
    const sequence = this.nextSequence++;
    message.retain(); // it may be sent again after its delivery
    this.slots.set(sequence, message, sink, token, message.isRepeated);
    this.bytes += message.memoryBytes;
    const { id } = this.queue;
    if (path === null || sequence > this.unsentSequence) {
      message.own();
      this.unsentBytes += message.memoryBytes;
      return false;
    }
    this.unsentSequence = this.nextSequence;
    if (path.publishHere === undefined) path.requests.onPublish(id, sequence, false, message, message.isRepeated);
    else if (path.publishHere(id, sequence, message)) return this.forget(sequence);
    return false;
  }

  /**
   * Passes on the leader's answer to `count` publishes, except for those that were already answered.
   * @returns by how many bytes the unanswered publishes have shrunk
   */
  answer(outcome: PublishOutcome, firstSequence: number, count: number): number {
    const { bytes } = this;
    for (let sequence = firstSequence; sequence < firstSequence + count; sequence++) this.tell(sequence, outcome);
    return Math.max(0, bytes - this.bytes);
  }

  /** Answers the pending publishes with `outcome`. Those that may wait do not get `unavailable`. */
  end(outcome: PublishOutcome): void {
    for (let sequence = this.firstSequence; sequence < this.nextSequence; sequence++) {
      const message = this.unanswered(sequence);
      if (message === null) continue;
      if (outcome === PublishOutcome.unavailable && this.sinkOf(sequence)?.mayWait?.(message) === true) continue;
      if (sequence >= this.unsentSequence) this.unsentBytes -= message.memoryBytes;
      this.tell(sequence, outcome);
    }
    this.unsentSequence = Math.max(this.unsentSequence, this.firstSequence);
  }

  /** Called when the link or the leader is lost. `onContinued` ends the wait. */
  onInterrupted(): void {
    this.waitedBelow = Number.POSITIVE_INFINITY;
  }

  onContinued(): void {
    this.waitedBelow = Math.min(this.waitedBelow, this.nextSequence);
  }

  /** Sends the publishes again that a leader may have seen, in order. The leader detects duplicates by their sequence. */
  repeat(writer: QueueRequestHandler): void {
    // If another node may have taken over the publisher's work, the leader must see that even unsent publishes are late.
    const { unsentSequence } = this;
    const repeatedBelow = isTakenOver(this.queue.definition, null) ? this.nextSequence : unsentSequence;
    for (let sequence = this.firstSequence; sequence < unsentSequence; sequence++) this.send(writer, sequence, true);
    while (this.unsentSequence < repeatedBelow) this.sendNext(writer, true);
    this.onContinued();
  }

  /** Sends the publishes that no leader has seen, including those that are added during this call. */
  sendUnsent(writer: QueueRequestHandler): void {
    while (this.hasUnsent) this.sendNext(writer);
  }

  sendNext(writer: QueueRequestHandler, isRepeated = false): void {
    this.unsentBytes -= this.nextUnsent?.memoryBytes ?? 0;
    const sequence = this.unsentSequence++;
    if (this.sinkOf(sequence)?.isSentAway === true) this.tell(sequence, PublishOutcome.unavailable);
    else this.send(writer, sequence, isRepeated);
  }

  private sinkOf(sequence: number): PublishSink | null {
    return this.slots.sinks[sequence & this.slots.mask] ?? null;
  }

  private send(writer: QueueRequestHandler, sequence: number, isRepeated: boolean): void {
    const message = this.unanswered(sequence);
    if (message === null) return;
    const isSecond = this.slots.repeated[sequence & this.slots.mask] === 1;
    writer.onPublish(this.queue.id, sequence, isRepeated, message, isSecond);
  }

  unanswered(sequence: number): Message | null {
    if (sequence < this.firstSequence || sequence >= this.nextSequence) return null;
    return this.slots.messages[sequence & this.slots.mask] ?? null;
  }

  private tell(sequence: number, outcome: PublishOutcome): void {
    const { mask, sinks, tokens } = this.slots;
    const sink = sinks[sequence & mask];
    // A queue may have been deleted because this node was away. Its publishers must not take that for a confirm.
    const told = outcome === PublishOutcome.gone && sequence < this.waitedBelow ? PublishOutcome.unavailable : outcome;
    if (this.forget(sequence)) sink!.onPublished(this.queue, tokens[sequence & mask]!, told);
  }

  /** Returns false if the publish was already answered. */
  private forget(sequence: number): boolean {
    const message = this.unanswered(sequence);
    if (message === null) return false;
    const { mask, messages, sinks } = this.slots;
    const slot = sequence & mask;
    messages[slot] = null;
    sinks[slot] = null;
    this.bytes -= message.memoryBytes;
    while (this.span > 0 && messages[this.firstSequence & mask] === null) this.firstSequence++;
    if (this.span === 0 && mask >= SLOTS_KEPT_WHEN_EMPTY) this.slots = NO_SLOTS;
    return true;
  }

  private grow(): void {
    const { mask, messages, sinks, tokens, repeated } = this.slots;
    this.slots = new Slots(Math.max(SLOTS_MIN, (mask + 1) * 2));
    for (let sequence = this.firstSequence; sequence < this.nextSequence; sequence++) {
      const slot = sequence & mask;
      this.slots.set(sequence, messages[slot] ?? null, sinks[slot] ?? null, tokens[slot]!, repeated[slot] === 1);
    }
  }
}
