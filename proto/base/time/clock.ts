/**
 * The clocks of the broker. Only `node/main` reads the machine's clock; everything else gets a `Clock`,
 * so that the simulator can replace it.
 */
export interface Clock {
  /** Milliseconds that never go back, with fractions. For heartbeats, leases, time-outs and x-expires. */
  monotonicMs(): number;
  /** Unix time in whole milliseconds, which may jump. For timestamps and logins; never delete a message by it. */
  wallMs(): number;
  /** Returns for how long the process has not run since this monotonic time. Only the clock of a node has it. */
  pausedMsSince?(monotonicMs: number): number;
}

/**
 * Returns the monotonic time at which a client has had `limitMs` since `sinceMs`. Pauses of the process do not count, so
 * the result can grow. Ask again when that time has come.
 */
export function dueMs(clock: Pick<Clock, 'pausedMsSince'>, sinceMs: number, limitMs: number): number {
  return sinceMs + limitMs + pausedMs(clock, sinceMs);
}

export function pausedMs(clock: Pick<Clock, 'pausedMsSince'>, sinceMs: number): number {
  return clock.pausedMsSince?.(sinceMs) ?? 0;
}

/** The time that decides when messages expire: by their TTL or expiry interval, or by the age limit of a stream. */
export interface MessageTime {
  /**
   * Whole milliseconds, close to Unix time. All nodes of a cluster have the same time, and setting a machine's clock does
   * not change it. Messages with a TTL are stored with the time at which they expire.
   */
  nowMs(): number;
}

/** The end of the year 9999, which every date type can show. */
export const WALL_MS_MAX = 253_402_300_799_000;

export class SystemClock implements Clock {
  monotonicMs(): number {
    return performance.now();
  }

  wallMs(): number {
    return Math.min(Math.max(0, Date.now()), WALL_MS_MAX);
  }
}
