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

class SystemTimerHandle implements TimerHandle {
  private readonly timeout: NodeJS.Timeout;

  constructor(timeout: NodeJS.Timeout) {
    this.timeout = timeout;
  }

  cancel(): void {
    clearTimeout(this.timeout);
  }
}

export class SystemTimers implements Timers {
  after(delayMs: number, run: () => void): TimerHandle {
    return new SystemTimerHandle(setTimeout(run, delayMs).unref());
  }
}
