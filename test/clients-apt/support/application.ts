/** An application that runs until it is stopped. After each fault, it connects to the next one of its brokers. */
import { setTimeout as delay } from 'node:timers/promises';

const RECONNECT_MS = 100;

export type Ports = Readonly<Record<'amqp' | 'mqtt', number>>;

/** The time from one attempt to connect until the next fault. */
export interface Attempt {
  /** The first one has its turn. */
  readonly brokers: readonly Ports[];
  readonly signal: AbortSignal;
  /** Ends the attempt. */
  fail(reason: unknown): void;
  after(cleanUp: () => unknown): void;
}

/** Resolves when the application is set up, or runs until the attempt ends. */
export type Work = (attempt: Attempt) => Promise<unknown>;

export class Application {
  readonly name: string;
  /** Why each attempt has ended, except by `stop`. */
  readonly faults: string[] = [];
  private readonly work: Work;
  private stopping = new AbortController();
  private stopped = Promise.resolve();

  constructor(name: string, work: Work) {
    this.name = name;
    this.work = work;
  }

  /** Restarts the application with these addresses in its configuration. */
  async use(brokers: readonly Ports[]): Promise<void> {
    await this.stop();
    this.stopping = new AbortController();
    this.stopped = this.run(brokers, this.stopping.signal);
  }

  stop(): Promise<void> {
    this.stopping.abort();
    return this.stopped;
  }

  private async run(brokers: readonly Ports[], stopping: AbortSignal): Promise<void> {
    while (!stopping.aborted) {
      const failing = new AbortController();
      const signal = AbortSignal.any([stopping, failing.signal]);
      const cleanUps: (() => unknown)[] = [];
      const fail = (reason: unknown) => failing.abort(reason);
      const after = (cleanUp: () => unknown) => void (signal.aborted ? cleanUp() : cleanUps.push(cleanUp));
      await new Promise((resolve) => {
        signal.addEventListener('abort', resolve);
        this.work({ brokers, signal, fail, after }).catch(fail);
      });
      if (!stopping.aborted) this.faults.push(String(signal.reason));
      await Promise.all(cleanUps.map((cleanUp) => cleanUp()));
      if (!stopping.aborted) await delay(RECONNECT_MS);
      brokers = [...brokers.slice(1), brokers[0]!];
    }
  }
}
