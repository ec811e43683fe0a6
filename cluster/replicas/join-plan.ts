/**
 * Decides when followers join their leaders. After a restart there may be thousands of followers, so only some join at
 * the end of each turn. A follower that was refused waits before it tries again. The delay grows with each refusal.
 */
import type { QueueCopy } from './queue-copy.ts';

const PER_TURN = 250;
const AGAIN_MS_MIN = 50;
const AGAIN_MS_MAX = 1600;

export class JoinPlan {
  private readonly wanted = new Set<QueueCopy>();
  /** Refused followers, with the time of their next attempt. */
  private readonly refused = new Map<QueueCopy, number>();

  /** Adds a follower that can join without delay, because its leader or the link to it is new. */
  add(copy: QueueCopy): void {
    copy.refusedMs = 0;
    this.refused.delete(copy);
    this.wanted.add(copy);
  }

  addRefused(copy: QueueCopy, nowMs: number): void {
    copy.refusedMs = Math.min(AGAIN_MS_MAX, Math.max(AGAIN_MS_MIN, 2 * copy.refusedMs));
    this.refused.set(copy, nowMs + copy.refusedMs);
  }

  remove(copy: QueueCopy): void {
    this.wanted.delete(copy);
    this.refused.delete(copy);
  }

  /** Lets refused followers join again once their delay has ended. Returns true if any follower can join now. */
  tick(nowMs: number): boolean {
    for (const [copy, atMs] of this.refused) {
      if (atMs > nowMs) continue;
      this.refused.delete(copy);
      this.wanted.add(copy);
    }
    return this.wanted.size > 0;
  }

  /** Returns some of the followers that can join now, and removes them from the plan. */
  take(): QueueCopy[] {
    const taken: QueueCopy[] = [];
    for (const copy of this.wanted) {
      if (taken.length === PER_TURN) break;
      this.wanted.delete(copy);
      taken.push(copy);
    }
    return taken;
  }

  get isMore(): boolean {
    return this.wanted.size > 0;
  }
}
