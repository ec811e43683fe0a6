/**
 * Records when this process did not run: its machine was suspended or swapping, or one step blocked the event loop. The
 * node hears no client in that time, so time limits leave it out (`dueMs`, `ClientTimers`).
 *
 * A regular timer that comes late shows a pause. It is unknown when the pause began, so all the time since the previous
 * tick counts as paused. Source: docs/internals/architecture.md, "Time limits of clients".
 */
import type { Clock } from '../../proto/base/clock.ts';

/** Interval of `tick`. */
export const PAUSES_TICK_MS = 250;
/** Shorter delays of the timer are normal on a busy node. */
const DELAY_MS_MIN = 200;
/** Number of remembered pauses. They add up to more than seven minutes. */
export const PAUSES_MAX = 1000;

export class Pauses {
  private readonly clock: Clock;
  /** Oldest first. */
  private readonly pauses: { readonly startMs: number; readonly endMs: number }[] = [];
  /** The last time at which the process is known to have run. Infinity before the first tick. */
  private ranAtMs = Number.POSITIVE_INFINITY;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  tick(): void {
    this.ranAtMs = this.notePause();
  }

  /** Returns for how long the process has been paused since this monotonic time. */
  msSince(sinceMs: number): number {
    this.notePause(); // other timers and input can come before the late tick
    let pausedMs = 0;
    for (let i = this.pauses.length - 1; i >= 0 && this.pauses[i]!.endMs > sinceMs; i--) {
      const { startMs, endMs } = this.pauses[i]!;
      pausedMs += endMs - Math.max(startMs, sinceMs);
    }
    return pausedMs;
  }

  /** Records a pause that has just ended, if there is one. Returns the current time. */
  private notePause(): number {
    const nowMs = this.clock.monotonicMs();
    if (nowMs - this.ranAtMs < PAUSES_TICK_MS + DELAY_MS_MIN) return nowMs;
    if (this.pauses.push({ startMs: this.ranAtMs, endMs: nowMs }) > PAUSES_MAX) this.pauses.shift();
    this.ranAtMs = nowMs;
    return nowMs;
  }
}
