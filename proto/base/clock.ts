/**
 * The clocks of the broker. Only `node/main` reads the machine's clock; everything else gets a `Clock`,
 * so that the simulator can replace it.
 */
export interface Clock {
  /** Milliseconds that never go back, with fractions. For heartbeats, leases, time-outs and x-expires. */
  monotonicMs(): number;
  /** Unix time in whole milliseconds, which may jump. For timestamps and logins; never delete a message by it. */
  wallMs(): number;
}

/** The time that decides when messages expire: by their TTL or expiry interval, or by the age limit of a stream. */
export interface MessageTime {
  /**
   * Whole milliseconds, close to Unix time. All nodes of a cluster have the same time, and setting a machine's clock does
   * not change it. Messages with a TTL are stored with the time at which they expire.
   */
  nowMs(): number;
}

export class SystemClock implements Clock {
  monotonicMs(): number {
    return performance.now();
  }

  wallMs(): number {
    return Date.now();
  }
}
