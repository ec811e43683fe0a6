/**
 * Repeating timers. Tests replace them.
 *
 * Waking up costs an idle process more than its periodic work does. So all intervals that are multiples of 50 ms share
 * one timer of the system. Their work ends in the same turn, and their frames for another node leave in one write.
 */

export interface Repeater {
  /** Calls `run` at this interval until the returned function is called. */
  every(intervalMs: number, run: () => void): () => void;
}

/** Interval of the shared timer. */
const SHARED_MS = 50;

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

  private add(job: Job): () => void {
    this.jobs.add(job);
    this.updateTimer();
    return () => {
      if (this.jobs.delete(job)) this.updateTimer();
    };
  }

  private updateTimer(): void {
    this.timer ??= setInterval(() => this.tick(), SHARED_MS);
    if ([...this.jobs].some((job) => job.isReferenced)) this.timer.ref();
    else this.timer.unref();
    if (this.jobs.size > 0) return;
    clearInterval(this.timer);
    this.timer = null;
  }

  private tick(): void {
    const nowMs = this.nowMs();
    for (const job of this.jobs) {
      if (nowMs - job.ranAtMs < job.intervalMs - SHARED_MS / 2) continue;
      job.ranAtMs = nowMs;
      job.run();
    }
  }
}

const shared = new SharedTimer(() => performance.now());

/** Uses the system's timers. They do not keep the process alive. */
export const systemRepeater = shared.repeater(false);

/** Its timers keep the process alive until they are stopped. */
export const referencedTimers = shared.repeater(true);
