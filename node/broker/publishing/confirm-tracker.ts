/**
 * Tracks the pending publishes of one publisher: for each token, the message and the number of missing answers.
 *
 *       head                        a ring, sorted by token. A completed token leaves
 *        v                          a gap until all earlier tokens are completed
 *   [ .  7  8  -  10 11 .  . ]
 *
 * Parallel arrays avoid an object per message. Most tokens are consecutive, so a lookup tries the distance from the head
 * before it does a binary search.
 *
 * The message is kept because it is published again if a queue answers `moved`.
 */
import { invariant, isChecking } from '../../../proto/base/invariant.ts';
import type { Message } from '../../../proto/entry/message.ts';

/** Initial size of the ring. V8 keeps typed arrays of up to 64 bytes in its own heap, which is cheaper. */
const SLOTS_MIN = 8;
/** Read-only arrays that all trackers share until their first `open`, because many channels never publish. */
const NO_TOKENS = new Float64Array(0);
const NO_COUNTS = new Int32Array(0);
const NO_MESSAGES: null[] = new Array<null>(1).fill(null);
/** Number of answers for a publish to one queue: the queue's answer, and the extra one of `QueueWriter.write`. */
const PLAIN_ANSWERS = 2;
/** A new peak above this number is no sign of a waiting publisher. Each message of a large transaction sets one. */
const NEW_PEAK_MAX = 1024;

export class ConfirmTracker {
  /** Number of pending tokens. */
  count = 0;
  /** Memory of the pending messages. */
  bytes = 0;
  private tokens = NO_TOKENS;
  private remaining = NO_COUNTS;
  /** The queues that have the message or may still take it. A rejection sets it to 0. */
  private takers = NO_COUNTS;
  private messages: (Message | null)[] = NO_MESSAGES;
  private mask = -1;
  private head = 0;
  /** Slots in use, gaps included. */
  private span = 0;
  private lastToken = -1;
  /** Peak number of pending tokens in the current burst. A burst ends when no token is pending. */
  private most = 0;
  /** Peak of the previous burst, or of the current one if that is higher. */
  private usualMost = 1;
  private isNewPeak = false;
  /** The memory of pending transient messages. A message counts once for each missing answer beyond `PLAIN_ANSWERS`. */
  fanOutBytes = 0;

  /**
   * True if the number of pending tokens is at its recent peak. A publisher with a fixed confirm window is then waiting
   * for an answer.
   */
  get isAtMost(): boolean {
    return this.count === this.usualMost && !(this.isNewPeak && this.count > NEW_PEAK_MAX);
  }

  get oldestToken(): number | null {
    return this.count === 0 ? null : this.tokens[this.head]!;
  }

  /** Adds a token that needs `PLAIN_ANSWERS` answers. The token must be greater than all earlier tokens. */
  open(token: number, message: Message, queueCount = 1): void {
    invariant(token > this.lastToken, 'the tokens of a publisher rise');
    if (this.span > this.mask) this.makeRoom();
    const slot = (this.head + this.span) & this.mask;
    this.span++;
    this.tokens[slot] = token;
    this.remaining[slot] = PLAIN_ANSWERS;
    this.takers[slot] = queueCount;
    this.messages[slot] = message;
    this.lastToken = token;
    this.count++;
    if (this.count > this.most) this.most = this.count;
    this.isNewPeak = this.count > this.usualMost;
    if (this.isNewPeak) this.usualMost = this.count;
    this.bytes += message.memoryBytes;
  }

  /** Increases the number of answers that a token needs. */
  expect(token: number): void {
    const slot = this.slotOf(token);
    if (++this.remaining[slot]! > PLAIN_ANSWERS) this.countCopies(slot, 1);
  }

  /** Counts an answer. Returns true if it was the last one: the caller then calls `close`. */
  answer(token: number, isRejected: boolean): boolean {
    const slot = this.slotOf(token);
    if (isRejected) this.takers[slot] = 0;
    if (this.remaining[slot]! > PLAIN_ANSWERS) this.countCopies(slot, -1);
    return --this.remaining[slot]! === 0;
  }

  /** Notes queues whose failure rejects the message only if no other queue takes it. */
  omit(token: number, queueCount: number): void {
    this.takers[this.slotOf(token)]! -= queueCount;
  }

  message(token: number): Message {
    return this.messages[this.slotOf(token)]!;
  }

  /** Returns whether the publish was accepted. */
  close(token: number): boolean {
    const slot = this.slotOf(token);
    this.count--;
    if (this.count === 0) {
      this.usualMost = this.most;
      this.most = 0;
    }
    this.bytes -= this.messages[slot]!.memoryBytes;
    this.messages[slot] = null;
    while (this.span > 0 && this.messages[this.head] === null) {
      this.head = (this.head + 1) & this.mask;
      this.span--;
    }
    if (isChecking)
      invariant(this.count > 0 || this.bytes + this.fanOutBytes === 0, 'answered publishes use no memory');
    return this.takers[slot]! > 0;
  }

  private countCopies(slot: number, count: number): void {
    const message = this.messages[slot]!;
    if (!message.isPersistent) this.fanOutBytes += count * message.memoryBytes;
  }

  private slotOf(token: number): number {
    const { tokens, head, mask } = this;
    let low = 0;
    let high = Math.min(token - tokens[head]!, this.span - 1);
    while (low < high && tokens[(head + high) & mask] !== token) {
      const middle = (low + high) >> 1;
      if (tokens[(head + middle) & mask]! < token) low = middle + 1;
      else high = middle;
    }
    const slot = (head + high) & mask;
    invariant(tokens[slot] === token && this.messages[slot] !== null, 'a queue answers each pending publish once');
    return slot;
  }

  /** Compacts the ring, and doubles its size if at least half of it is in use. */
  private makeRoom(): void {
    const slots = this.count * 2 > this.mask ? Math.max(SLOTS_MIN, (this.mask + 1) * 2) : this.mask + 1;
    const tokens = new Float64Array(slots);
    const remaining = new Int32Array(slots);
    const takers = new Int32Array(slots);
    const messages = new Array<Message | null>(slots).fill(null);
    let to = 0;
    for (let i = 0; i < this.span; i++) {
      const from = (this.head + i) & this.mask;
      if (this.messages[from] === null) continue;
      tokens[to] = this.tokens[from]!;
      remaining[to] = this.remaining[from]!;
      takers[to] = this.takers[from]!;
      messages[to++] = this.messages[from]!;
    }
    this.tokens = tokens;
    this.remaining = remaining;
    this.takers = takers;
    this.messages = messages;
    this.mask = slots - 1;
    this.head = 0;
    this.span = to;
  }
}
