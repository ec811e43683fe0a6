/**
 * Decides when the rights of a consumer are checked again, if they are on a login server. Such a server announces no change.
 * Only a delivery starts a check, so an idle consumer costs the server nothing.
 *
 * Time is counted in periods of a quarter of the cache's lifetime, so that a delivery compares two integers:
 *
 *   the last check ended in this period    the delivery passes
 *   in the period before                   it passes, and a check starts
 *   earlier                                it waits for the check, unless any question lacks its answer for `HOLD_MS_MAX`
 *
 * A check renews each answer that is older than half the lifetime. If the server is too slow for all consumers, they read in
 * turns: each for one or two periods after its check.
 */
import { Slices } from '../base/slices.ts';
import { WaitingLine } from '../base/waiting-line.ts';
import { Undecided } from './access.ts';
import { GrowingLimit, QUICK_MS } from './growing-limit.ts';

export const HOLD_MS_MAX = 1000;
/** Number of checks that wait for a slow server. It is below the number of connections, so that logins still get one. */
export const CHECKS_AT_ONCE = 40;
/** A consumer with more questions also goes to the end of the line, so several of its turns can run at once. */
const QUESTIONS_PER_TURN = 8;
const PERIOD_MS_MAX = 3_600_000;

/** Ends a consumer if it lacks one permission. @throws Undecided */
export type ReadCheck = () => void;

interface Answers {
  readonly renewal: Promise<void>;
}

/** The running check of one consumer. */
interface Progress {
  /** The remaining questions. */
  readonly checks: Iterator<ReadCheck, undefined>;
  /** The value of `ReadGuards.expiryCount` at its start. */
  readonly expiryCount: number;
  /** Turns that run or are in the line. */
  openTurns: number;
}

export class ReadGuards {
  period = 0;
  readonly line = new WaitingLine<ReadGuard>(Number.POSITIVE_INFINITY);
  /** The guards whose deliveries wait. */
  readonly holding = new Set<ReadGuard>();
  private readonly answers: Answers;
  private readonly periodMs: number;
  private timer: NodeJS.Timeout | undefined;
  private readonly limit = new GrowingLimit(CHECKS_AT_ONCE);
  private runningCount = 0;
  private expiryCount = 0;

  constructor(answers: Answers, ttlMs: number) {
    this.answers = answers;
    this.periodMs = Math.min(ttlMs / 4, PERIOD_MS_MAX);
  }

  /**
   * Returns the guard of a consumer whose rights have just been checked.
   * @param onOpen called when `admits` has returned false, and the wait is over. The consumer may have ended by then.
   */
  create(checks: () => Iterable<ReadCheck>, onOpen: () => void): ReadGuard {
    this.timer ??= setInterval(() => this.period++, this.periodMs).unref();
    return new ReadGuard(this, checks, onOpen);
  }

  /** Makes the next delivery of every consumer wait for a check. */
  expire(): void {
    this.period += 2;
    this.expiryCount++;
  }

  stop(): void {
    clearInterval(this.timer);
  }

  enqueue(guard: ReadGuard): void {
    this.line.add(guard, 0);
    if (this.runningCount < this.limit.count) void this.run();
  }

  private async run(): Promise<void> {
    this.runningCount++;
    await undefined; // a consumer must not end inside a delivery
    const slices = new Slices();
    for (let guard = this.next(); guard !== null; guard = this.next()) {
      guard.progress ??= { checks: Iterator.from(guard.checks()), expiryCount: this.expiryCount, openTurns: 1 };
      const { progress } = guard;
      const turn = Array.from({ length: QUESTIONS_PER_TURN }, () => progress.checks.next().value);
      if (turn.at(-1) !== undefined) {
        progress.openTurns++;
        this.enqueue(guard);
      }
      for (const check of turn) {
        if (check === undefined) break;
        await this.checkAndRenew(check);
        await slices.pause();
      }
      if (--progress.openTurns > 0) continue;
      guard.onChecked(progress.expiryCount === this.expiryCount ? this.period : this.period - 1);
    }
    this.runningCount--;
  }

  /** Returns the guard for the next turn, or null if this run should end. */
  private next(): ReadGuard | null {
    if (this.line.length === 0) this.limit.reset();
    return this.runningCount > this.limit.count ? null : this.line.takeNext(0);
  }

  private readonly openAll = (): void => {
    for (const guard of this.holding) guard.excuse();
  };

  private async checkAndRenew(check: ReadCheck): Promise<void> {
    for (;;) {
      try {
        const { renewal } = this.answers;
        check();
        if (renewal === this.answers.renewal) return;
        await this.waitFor(this.answers.renewal);
        return check();
      } catch (error) {
        if (!(error instanceof Undecided)) throw error;
        await this.waitFor(error.decided);
      }
    }
  }

  private async waitFor(answer: Promise<void>): Promise<void> {
    const overdue = setInterval(this.openAll, HOLD_MS_MAX).unref();
    let isQuick = true;
    const late = setTimeout(() => (isQuick = false), QUICK_MS).unref();
    await answer;
    clearInterval(overdue);
    clearTimeout(late);
    if (this.line.length === 0) return;
    this.limit.onAnswer(isQuick);
    if (this.runningCount < this.limit.count) void this.run();
  }
}

export class ReadGuard {
  readonly checks: () => Iterable<ReadCheck>;
  progress: Progress | null = null;
  private readonly guards: ReadGuards;
  private readonly onOpen: () => void;
  private checkedPeriod: number;
  /** `excused` is like `checking`, but the deliveries have already waited for a silent server. */
  private state: 'idle' | 'checking' | 'excused' | 'closed' = 'idle';

  constructor(guards: ReadGuards, checks: () => Iterable<ReadCheck>, onOpen: () => void) {
    this.guards = guards;
    this.checks = checks;
    this.onOpen = onOpen;
    this.checkedPeriod = guards.period;
  }

  /** Returns whether a message may be delivered now. Hot path. */
  admits(): boolean {
    if (this.state === 'idle' && this.checkedPeriod !== this.guards.period) this.startCheck();
    if (this.state !== 'checking' || this.isCurrent) return true;
    this.guards.holding.add(this);
    return false;
  }

  /** False if a delivery would have to wait for a check. */
  get isCurrent(): boolean {
    return this.guards.period - this.checkedPeriod <= 1;
  }

  onChecked(period: number): void {
    if (this.state === 'closed') return; // the checks of a consumer that has ended ask nothing
    this.checkedPeriod = period;
    this.state = 'idle';
    this.progress = null;
    this.open();
  }

  /** Call it when the consumer ends. */
  close(): void {
    this.state = 'closed';
    this.guards.line.delete(this);
    this.open();
  }

  private startCheck(): void {
    this.state = 'checking';
    this.guards.enqueue(this);
  }

  /** Lets the deliveries pass until the running check ends. */
  excuse(): void {
    if (this.state === 'checking') this.state = 'excused';
    this.open();
  }

  private open(): void {
    if (this.guards.holding.delete(this)) this.onOpen();
  }
}
