/**
 * Ends a run early if a connection fails or the user interrupts it. All waits of a run use this class, which sends the
 * heartbeats while it waits.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { ClientConnection, ConnectionUser } from './client/connection.ts';
import type { ConnectionFailure } from './client/failure.ts';
import { monotonicNs } from './monotonic.ts';

const lookEveryMs = 10;
const beatEveryMs = 1000;

export class Supervisor {
  private readonly connections = new Set<ClientConnection>();
  private readonly beating: NodeJS.Timeout;
  private failure: ConnectionFailure | null = null;
  private wantsEnd = false;

  constructor() {
    this.beating = setInterval(() => this.beat(), beatEveryMs);
  }

  get isInterrupted(): boolean {
    return this.wantsEnd;
  }

  /** Ends the current wait. The run then finishes normally. */
  interrupt(): void {
    this.wantsEnd = true;
  }

  /** Notes a failure. Only the first one counts. */
  readonly fail = (failure: ConnectionFailure): void => {
    this.failure ??= failure;
  };

  add(connection: ClientConnection): void {
    this.connections.add(connection);
  }

  /** Closes `connections` normally, all at the same time. */
  async close(connections: readonly ClientConnection[]): Promise<void> {
    for (const connection of connections) this.connections.delete(connection);
    await Promise.all(connections.map((connection) => connection.close()));
  }

  /** Closes all remaining connections immediately. */
  end(): void {
    clearInterval(this.beating);
    for (const connection of this.connections) connection.destroy();
    this.connections.clear();
  }

  /** @throws ConnectionFailure */
  check(): void {
    if (this.failure !== null) throw this.failure;
  }

  /** Waits until `isDone`, an interruption, or the time-out. @throws ConnectionFailure if a connection failed. */
  async wait(timeoutMs: number, isDone: () => boolean = () => false): Promise<void> {
    const untilMs = performance.now() + timeoutMs;
    await new Promise<void>((resolve) => {
      const look = (): void => {
        const restMs = untilMs - performance.now();
        if (restMs <= 0 || this.failure !== null || this.wantsEnd || isDone()) resolve();
        else setTimeout(look, Math.min(lookEveryMs, restMs));
      };
      look();
    });
    this.check();
  }

  /**
   * Waits until `isDone`, or until `count` has not changed for `quietMs`. An interruption does not end this
   * wait. It counts checks instead of time, so that suspending this process does not end the wait.
   *
   * @throws ConnectionFailure
   */
  async waitForRest(quietMs: number, count: () => number, isDone: () => boolean): Promise<void> {
    const looksMax = Math.ceil(quietMs / lookEveryMs);
    let last = count();
    for (let looks = 0; looks < looksMax && !isDone(); looks++) {
      await pause(lookEveryMs);
      this.check();
      if (count() !== last) looks = -1;
      last = count();
    }
  }

  private beat(): void {
    const nowNs = monotonicNs();
    for (const connection of this.connections) connection.beat(nowNs);
  }
}

/** A `ConnectionUser` for connections that send and receive no messages. */
export class SilentUser implements ConnectionUser {
  readonly onFailure: (failure: ConnectionFailure) => void;

  constructor(onFailure: (failure: ConnectionFailure) => void) {
    this.onFailure = onFailure;
  }

  onDelivery(): void {}
  onReturn(): void {}
  onConfirm(): void {}
  onGate(): void {}

  fill(): boolean {
    return false;
  }
}

/** Calls `work` with 0 to `count` - 1, at most `parallel` at a time, until one call fails or `isOver`. */
export async function inParallel(
  count: number,
  parallel: number,
  isOver: () => boolean,
  work: (index: number) => Promise<void>,
): Promise<void> {
  let next = 0;
  let isFailed = false;
  const worker = async (): Promise<void> => {
    while (next < count && !isFailed && !isOver()) {
      try {
        await work(next++);
      } catch (error) {
        isFailed = true; // a fault, which the caller handles; the other workers start nothing new
        throw error;
      }
    }
  };
  await Promise.all(Array.from({ length: Math.min(count, parallel) }, worker));
}
