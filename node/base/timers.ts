/** One-shot timers for client connections. Tests replace them with a manual clock, so that they never have to wait. */
export interface TimerHandle {
  cancel(): void;
}

export interface Timers {
  /** Calls `run` once after `delayMs`, unless cancelled. Never keeps the process alive. */
  after(delayMs: number, run: () => void): TimerHandle;
}

export function delay(timers: Timers, delayMs: number): Promise<void> {
  return new Promise((resolve) => timers.after(delayMs, resolve));
}

/** Calls `run` after each interval until it is cancelled, which `run` itself may do. */
export function every(timers: Timers, intervalMs: number, run: () => void): TimerHandle {
  const tick = (): void => {
    timer = timers.after(intervalMs, tick);
    run();
  };
  let timer = timers.after(intervalMs, tick);
  return { cancel: () => timer.cancel() };
}

/** The longest delay of `setTimeout`, about 25 days. With a longer one, it would call back after 1 ms. */
export const TIMEOUT_MS_MAX = 2 ** 31 - 1;

class SystemTimerHandle implements TimerHandle {
  private timeout: NodeJS.Timeout;

  constructor(delayMs: number, run: () => void) {
    this.timeout = this.start(delayMs, run);
  }

  private start(delayMs: number, run: () => void): NodeJS.Timeout {
    if (!(delayMs > TIMEOUT_MS_MAX)) return setTimeout(run, delayMs).unref();
    const startRest = (): void => {
      this.timeout = this.start(delayMs - TIMEOUT_MS_MAX, run);
    };
    return this.start(TIMEOUT_MS_MAX, startRest);
  }

  cancel(): void {
    clearTimeout(this.timeout);
  }
}

export class SystemTimers implements Timers {
  after(delayMs: number, run: () => void): TimerHandle {
    return new SystemTimerHandle(delayMs, run);
  }
}
