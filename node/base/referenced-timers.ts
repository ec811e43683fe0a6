/** Repeating timers that keep the process alive until they are stopped, unlike `systemRepeater`. */
import type { Repeater } from '../alarms/alarm-setter.ts';

export const referencedTimers: Repeater = {
  every: (intervalMs, run) => {
    const timer = setInterval(run, intervalMs);
    return () => clearInterval(timer);
  },
};
