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
const NO_SLOTS_MASK = -1;
/** Number of answers for a publish to one queue: the queue's answer, and the extra one of `QueueWriter.write`. */
const PLAIN_ANSWERS = 2;
/** A new peak above this number is no sign of a waiting publisher. Each message of a large transaction sets one. */
const NEW_PEAK_MAX = 1024;

export class ConfirmTracker {
  private tokens = NO_TOKENS;
  private remaining = NO_COUNTS;
  /** The queues that have the message or may still take it. A rejection sets it to 0. */
  private takers = NO_COUNTS;
  private messages: (Message | null)[] = NO_MESSAGES;
  private mask = NO_SLOTS_MASK;
  private head = 0;
  /** Slots in use, gaps included. */
  private span = 0;
  private lastToken = -1;
  private live = 0;
  /** Peak number of pending tokens in the current burst. A burst ends when no token is pending. */
  private most = 0;
  /** Peak of the previous burst, or of the current one if that is higher. */
  private usualMost = 1;
  private isNewPeak = false;
  private liveBytes = 0;
  /** The memory of pending transient messages. A message counts once for each missing answer beyond `PLAIN_ANSWERS`. */
  fanOutBytes = 0;

  /** Number of pending tokens. */
  get count(): number {
    return this.live;
  }

  /**
   * True if the number of pending tokens is at its recent peak. A publisher with a fixed confirm window is then waiting
   * for an answer.
   */
  get isAtMost(): boolean {
    return this.live === this.usualMost && !(this.isNewPeak && this.live > NEW_PEAK_MAX);
  }

  get oldestToken(): number | null {
    return this.live === 0 ? null : this.tokens[this.head]!;
  }

  /** Memory of the pending messages. */
  get bytes(): number {
    return this.liveBytes;
  }

  /** Adds a token that needs `answers` answers. The token must be greater than all earlier tokens. */
  open(token: number, message: Message, answers: number, queueCount = 1): void {
    invariant(token > this.lastToken, 'the tokens of a publisher rise');
    if (this.span > this.mask) this.makeRoom();
    const slot = (this.head + this.span) & this.mask;
    this.span++;
    this.tokens[slot] = token;
    this.remaining[slot] = answers;
    this.takers[slot] = queueCount;
    this.messages[slot] = message;
    this.lastToken = token;
    this.live++;
    if (this.live > this.most) this.most = this.live;
    this.isNewPeak = this.live > this.usualMost;
    if (this.isNewPeak) this.usualMost = this.live;
    this.liveBytes += message.memoryBytes;
    if (answers > PLAIN_ANSWERS) this.countCopies(slot, answers - PLAIN_ANSWERS);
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
    this.live--;
    if (this.live === 0) {
      this.usualMost = this.most;
      this.most = 0;
    }
    this.liveBytes -= this.messages[slot]!.memoryBytes;
    this.messages[slot] = null;
    while (this.span > 0 && this.messages[this.head] === null) {
      this.head = (this.head + 1) & this.mask;
      this.span--;
    }
    if (isChecking)
      invariant(this.live > 0 || this.liveBytes + this.fanOutBytes === 0, 'answered publishes use no memory');
    return this.takers[slot]! > 0;
  }

  /** Frees the ring if no token is pending. */
  shrink(): void {
    if (this.live > 0) return;
    this.tokens = NO_TOKENS;
    this.remaining = this.takers = NO_COUNTS;
    this.messages = NO_MESSAGES;
    this.mask = NO_SLOTS_MASK;
    this.head = 0;
  }

  private countCopies(slot: number, count: number): void {
    const message = this.messages[slot]!;
    if (!message.isPersistent) this.fanOutBytes += count * message.memoryBytes;
  }

  private slotOf(token: number): number {
    const slot = this.find(token);
    invariant(slot !== -1, 'a queue answers each pending publish once');
    return slot;
  }

  private find(token: number): number {
    if (this.span === 0) return -1;
    const distance = token - this.tokens[this.head]!;
    if (distance < 0) return -1;
    const guess = (this.head + Math.min(distance, this.span - 1)) & this.mask;
    if (this.tokens[guess] === token) return this.messages[guess] === null ? -1 : guess;
    let low = 0;
    let high = this.span - 1;
    while (low <= high) {
      const middle = (low + high) >> 1;
      const slot = (this.head + middle) & this.mask;
      const found = this.tokens[slot]!;
      if (found === token) return this.messages[slot] === null ? -1 : slot;
      if (found < token) low = middle + 1;
      else high = middle - 1;
    }
    return -1;
  }

  /** Compacts the ring, and doubles its size if at least half of it is in use. */
  private makeRoom(): void {
    const slots = this.live * 2 > this.mask ? Math.max(SLOTS_MIN, (this.mask + 1) * 2) : this.mask + 1;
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
