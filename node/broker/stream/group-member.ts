/**
 * One member of a group with a single active consumer, on the consumer's node. `groups.ts` is the leader's side.
 *
 *   waiting    asks for its `turn`. When it is chosen, it asks for a `lease`, and only then becomes active
 *   active     renews the lease. It stops when the leader answers the next `turn`, or when the lease ends
 *   stopping   reads nothing, and waits until its client has stopped
 *
 * The lease counts from the question, so it ends here before it ends at the leader. A member that is cut off or paused
 * has therefore stopped before the next one begins. Source: docs/decisions/0048-streams.md.
 */
import type { DeadlineItem } from '../base/deadlines.ts';
import type { HolderId } from '../queue/queue.ts';
import { leaseMsOf } from './groups.ts';
import type { LeaderCalls } from './leader-calls.ts';
import type { Answers, Membership } from './questions.ts';

/** The interval between two renewals: half of the shortest lease. */
const RENEW_MS = 750;

export interface MemberOwner {
  onActive(isActive: boolean): void;
  fail(error: unknown): void;
}

export class GroupMember implements DeadlineItem {
  deadlineIndex = -1;
  deadlineAtMs = Number.POSITIVE_INFINITY;
  private readonly calls: LeaderCalls;
  private readonly holder: HolderId;
  private readonly membership: Membership;
  private readonly owner: MemberOwner;
  private state: 'waiting' | 'active' | 'stopping' = 'waiting';
  private leaseUntilMs = Number.NEGATIVE_INFINITY;
  /** The questions of a closed round are not repeated, and their answers are ignored. */
  private round = { isClosed: false };

  constructor(calls: LeaderCalls, holder: HolderId, membership: Membership, owner: MemberOwner) {
    this.calls = calls;
    this.holder = holder;
    this.membership = membership;
    this.owner = owner;
  }

  /** Checks the time itself, because a process that was paused may serve its sockets before its timers. */
  get mayRead(): boolean {
    return this.state === 'active' && this.nowMs < this.leaseUntilMs;
  }

  private get nowMs(): number {
    return this.calls.context.clock.monotonicMs();
  }

  join(): void {
    this.endRound();
    this.state = 'waiting';
    this.ask('turn', () => this.begin());
  }

  /** Called when the client has stopped. */
  stepDown(): void {
    if (this.state === 'stopping') this.join();
  }

  /** Gives up the lease, so that the next member need not wait for its end. */
  leave(): void {
    if (this.state !== 'waiting') this.join();
    this.endRound();
  }

  private begin(): void {
    const askedAtMs = this.nowMs;
    const leaseMs = leaseMsOf(this.calls.context.cluster);
    if (leaseMs === Infinity) {
      this.activate(askedAtMs, leaseMs);
      return;
    }
    this.ask('lease', ({ isGranted }) => {
      const isLate = this.nowMs - askedAtMs > leaseMs / 2;
      if (!isGranted) this.join();
      else if (isLate) this.begin();
      else this.activate(askedAtMs, leaseMs);
    });
  }

  private activate(askedAtMs: number, leaseMs: number): void {
    this.state = 'active';
    this.extend(askedAtMs, leaseMs);
    this.ask('turn', () => this.stop());
    this.owner.onActive(true);
  }

  /** Renews the lease, or ends it. */
  advance(nowMs: number): void {
    if (nowMs >= this.leaseUntilMs) {
      this.endRound();
      this.stop();
      return;
    }
    const leaseMs = leaseMsOf(this.calls.context.cluster);
    if (leaseMs === Infinity) {
      this.extend(nowMs, leaseMs);
      return;
    }
    this.leaseUntilMs = Math.min(this.leaseUntilMs, nowMs + leaseMs);
    this.calls.context.deadlines.set(this, this.leaseUntilMs);
    this.ask('lease', () => {
      if (this.nowMs < this.leaseUntilMs) this.extend(nowMs, leaseMs);
    });
  }

  private extend(askedAtMs: number, leaseMs: number): void {
    this.leaseUntilMs = askedAtMs + leaseMs;
    this.calls.context.deadlines.set(this, askedAtMs + RENEW_MS);
  }

  private stop(): void {
    if (this.state !== 'active') return;
    this.state = 'stopping';
    this.owner.onActive(false);
  }

  private endRound(): void {
    this.round.isClosed = true;
    this.round = { isClosed: false };
    this.calls.context.deadlines.set(this, Number.POSITIVE_INFINITY);
  }

  private ask<T extends 'turn' | 'lease'>(topic: T, onAnswer: (answer: Answers[T]) => void): void {
    const { round } = this;
    this.calls.ask(topic, { ...this.membership, isActive: this.state !== 'waiting' }, this.holder, round).then(
      ({ answer }) => round.isClosed || onAnswer(answer),
      (error) => round.isClosed || this.owner.fail(error),
    );
  }
}
