/** Repeating timers. Tests replace them. */

export interface Repeater {
  /** Calls `run` at this interval until the returned function is called. */
  every(intervalMs: number, run: () => void): () => void;
}

/** Uses the system's timers. They do not keep the process alive. */
export const systemRepeater: Repeater = {
  every: (intervalMs, run) => {
    const timer = setInterval(run, intervalMs);
    timer.unref();
    return () => clearInterval(timer);
  },
};

/** Its timers keep the process alive until they are stopped. */
export const referencedTimers: Repeater = {
  every: (intervalMs, run) => {
    const timer = setInterval(run, intervalMs);
    return () => clearInterval(timer);
  },
};
