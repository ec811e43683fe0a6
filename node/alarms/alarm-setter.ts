/**
 * The dependencies of the monitors: the receiver of alarms, which blocks publishers, and a timer. Tests replace both.
 */

export type AlarmName = 'memory' | 'disk';

export interface AlarmSetter {
  /** Called when the state changes, not at each check. */
  set(name: AlarmName, isRaised: boolean): void;
  /** While memory is critical, the broker refuses new objects. Memory can be critical only during a memory alarm. */
  setMemoryCritical(isCritical: boolean): void;
}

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
