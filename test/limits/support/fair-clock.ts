/**
 * Measures the duration of an operation on a busy machine. The clock subtracts the time that this process or the other
 * one waited for a processor. If both waited, it subtracts only the longer wait. Both often wait at the same time, so
 * subtracting the sum would hide a slow broker.
 *
 * Source: Linux, scheduler/sched-stats (/proc/PID/schedstat).
 */
import { readFileSync } from 'node:fs';

export interface Moment {
  readonly atMs: number;
  readonly waitedMs: readonly number[];
}

export class FairClock {
  private readonly pids: readonly number[];

  /** @param pid the other process */
  constructor(pid: number) {
    this.pids = [process.pid, pid];
  }

  now(): Moment {
    return { atMs: performance.now(), waitedMs: this.pids.map(waitedMs) };
  }

  msSince(start: Moment): number {
    const end = this.now();
    return end.atMs - start.atMs - Math.max(...end.waitedMs.map((ms, index) => ms - start.waitedMs[index]!));
  }
}

/**
 * Returns how long the main thread of a process was ready to run but did not get a processor. Returns 0 if
 * the system does not provide this.
 */
function waitedMs(pid: number): number {
  try {
    const [, nanoseconds = '0'] = readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'latin1').split(' ');
    return Number(nanoseconds) / 1e6;
  } catch {
    return 0; // expected: a kernel without it, or the process has ended
  }
}
