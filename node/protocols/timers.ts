/** One-shot timers for client connections. Tests replace them with a manual clock, so that they never have to wait. */
export interface TimerHandle {
  cancel(): void;
}

export interface Timers {
  /** Calls `run` once after `delayMs`, unless cancelled. Never keeps the process alive. */
  after(delayMs: number, run: () => void): TimerHandle;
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
