/**
 * Repeating timers. Tests replace them.
 *
 * Waking up costs an idle process more than its periodic work does. So all intervals that are multiples of 50 ms share
 * one timer of the system. Their work ends in the same turn, and their frames for another node leave in one write. The
 * timer slows down to 200 ms if one job has that interval and the others have longer ones.
 */

export interface Repeater {
  /** Calls `run` at this interval until the returned function is called. */
  every(intervalMs: number, run: () => void): () => void;
}

/** Intervals of the shared timer. */
const SHARED_MS = 50;
const SLOW_MS = 200;

interface Job {
  readonly intervalMs: number;
  readonly run: () => void;
  readonly isReferenced: boolean;
  ranAtMs: number;
}

/** Runs each job at the tick that is nearest to the end of its interval. The timer exists only while there are jobs. */
export class SharedTimer {
  private readonly nowMs: () => number;
  private readonly jobs = new Set<Job>();
  private timer: NodeJS.Timeout | null = null;
  private timerMs = SHARED_MS;
  private dueAtMs = 0;
  private readonly delayListeners = new Set<(delayMs: number) => void>();

  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
  }

  /** @param isReferenced whether its jobs keep the process alive */
  repeater(isReferenced: boolean): Repeater {
    return {
      every: (intervalMs, run) => {
        if (intervalMs % SHARED_MS === 0) return this.add({ intervalMs, run, isReferenced, ranAtMs: this.nowMs() });
        const timer = setInterval(run, intervalMs);
        if (!isReferenced) timer.unref();
        return () => clearInterval(timer);
      },
    };
  }

  /** Reports how late each tick comes, until the returned function is called. It causes no wake-up of its own. */
  watchDelay(listener: (delayMs: number) => void): () => void {
    this.delayListeners.add(listener);
    return () => void this.delayListeners.delete(listener);
  }

  private add(job: Job): () => void {
    this.jobs.add(job);
    this.updateTimer();
    return () => {
      if (this.jobs.delete(job)) this.updateTimer();
    };
  }

  private updateTimer(): void {
    const jobs = [...this.jobs];
    const frequent = jobs.filter((job) => job.intervalMs <= SLOW_MS);
    const timerMs = frequent.length === 1 && frequent[0]!.intervalMs === SLOW_MS ? SLOW_MS : SHARED_MS;
    if (this.timer !== null && (jobs.length === 0 || timerMs !== this.timerMs)) {
      clearInterval(this.timer);
      this.timer = null;
    }
    if (jobs.length === 0) return;
    this.timerMs = timerMs;
    if (this.timer === null) this.dueAtMs = this.nowMs() + timerMs;
    this.timer ??= setInterval(() => this.tick(), timerMs);
    if (jobs.some((job) => job.isReferenced)) this.timer.ref();
    else this.timer.unref();
  }

  private tick(): void {
    const nowMs = this.nowMs();
    for (const listener of this.delayListeners) listener(Math.max(0, nowMs - this.dueAtMs));
    this.dueAtMs = nowMs + this.timerMs;
    for (const job of this.jobs) {
      if (nowMs - job.ranAtMs < job.intervalMs - this.timerMs / 2) continue;
      job.ranAtMs = nowMs;
      job.run();
    }
  }
}

export const sharedTimer = new SharedTimer(() => performance.now());

/** Uses the system's timers. They do not keep the process alive. */
export const systemRepeater = sharedTimer.repeater(false);

/** Its timers keep the process alive until they are stopped. */
export const referencedTimers = sharedTimer.repeater(true);
