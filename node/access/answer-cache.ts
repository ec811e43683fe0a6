/**
 * Caches the permission decisions of external servers for a limited time.
 *
 *   ask -> known: the answer
 *       -> not known: Undecided, and one request for all callers with the same question
 *
 * Publishers cache routes that were allowed. `onExpired` is called when answers are dropped, so that those routes are
 * checked again.
 */
import { createHash } from 'node:crypto';
import type { Clock } from '../../proto/base/clock.ts';
import { Undecided } from './access.ts';

/** The cache needs a limit because clients choose the routing keys. The oldest answers are dropped first. */
const ANSWERS_MAX = 20_000;
/** A longer question is stored as its hash, because a client id can have 64 KiB. */
const KEY_LENGTH_MAX = 256;
/**
 * Shortest lifetime of an answer. With a shorter one, a method that needs several answers might never have all of them
 * at the same time.
 */
const TTL_MS_MIN = 1000;

interface Answer {
  readonly isAllowed: boolean | null;
  readonly atMs: number;
}

export class AnswerCache {
  private readonly clock: Clock;
  private readonly ttlMs: number;
  private readonly onExpired: () => void;
  private readonly answers = new Map<string, Answer>();
  private readonly asked = new Map<string, Promise<void>>();
  private timer: NodeJS.Timeout | null = null;
  private readonly clearedListeners: (() => void)[] = [];
  private clearCount = 0;
  private isFull = false;

  constructor(clock: Clock, ttlMs: number, onExpired: () => void) {
    this.clock = clock;
    this.ttlMs = Math.max(ttlMs, TTL_MS_MIN);
    this.onExpired = onExpired;
  }

  get size(): number {
    return this.answers.size;
  }

  /**
   * Returns the number of calls of `clear`. An answer must not be cached if this number changed while it was being
   * fetched.
   */
  get clears(): number {
    return this.clearCount;
  }

  /** Registers a listener for `clear`, so that other caches of the same servers are cleared too. */
  onCleared(listener: () => void): void {
    this.clearedListeners.push(listener);
  }

  /**
   * Returns the cached answer, or starts to fetch it.
   * @param question identifies the user and the question
   * @param ask fetches the answer, or null if the server gives none; it must never reject
   * @throws Undecided if the answer has to be fetched
   */
  get(question: string, ask: () => Promise<boolean | null>): boolean | null {
    const key = question.length > KEY_LENGTH_MAX ? createHash('sha256').update(question).digest('base64') : question;
    const known = this.answers.get(key);
    if (known !== undefined) return known.isAllowed;
    let answered = this.asked.get(key);
    if (answered === undefined) {
      answered = this.fetch(key, ask);
      this.asked.set(key, answered);
    }
    throw new Undecided(answered);
  }

  /** Drops all answers. Called when users or their passwords have changed. */
  clear(): void {
    this.clearCount++;
    for (const listener of this.clearedListeners) listener();
    this.asked.clear();
    if (this.answers.size === 0) return;
    this.answers.clear();
    this.onExpired();
  }

  /** Drops answers older than half the lifetime. It runs every half lifetime, so no answer exceeds the lifetime. */
  sweep(): void {
    const oldestMs = this.clock.monotonicMs() - this.ttlMs / 2;
    const before = this.answers.size;
    for (const [key, { atMs }] of this.answers) {
      if (atMs > oldestMs) break; // the map is ordered by age
      this.answers.delete(key);
    }
    if (this.answers.size < before || this.isFull) this.onExpired();
    this.isFull = false;
    if (this.answers.size === 0) this.stop();
  }

  stop(): void {
    if (this.timer !== null) clearInterval(this.timer);
    this.timer = null;
  }

  private async fetch(key: string, ask: () => Promise<boolean | null>): Promise<void> {
    const { clears } = this;
    const isAllowed = await ask();
    if (clears !== this.clears) return;
    this.asked.delete(key);
    this.answers.set(key, { isAllowed, atMs: this.clock.monotonicMs() });
    if (this.answers.size > ANSWERS_MAX) {
      this.answers.delete(this.answers.keys().next().value ?? '');
      this.isFull = true;
    }
    this.timer ??= setInterval(() => this.sweep(), this.ttlMs / 2).unref();
  }
}
