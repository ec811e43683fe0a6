/**
 * Sends and checks the heartbeats of one connection.
 *
 * A heartbeat is sent if nothing was sent for half the interval. The client is considered dead after two consecutive
 * checks without input, which takes two to three intervals (behaviour 42). Checks do not count while the broker has
 * paused the connection.
 */
import type { TimerHandle, Timers } from '../base/timers.ts';

/** Consecutive checks without input after which the client is considered dead. */
const SILENT_CHECKS_MAX = 2;

export interface HeartbeatOwner {
  readonly receivedBytes: number;
  /** Bytes written for the client so far, sent or not, heartbeats included. */
  readonly writtenBytes: number;
  /** True while the socket is deliberately not read. */
  readonly isReadingHeld: boolean;
  sendHeartbeat(): void;
  onSilence(intervalSeconds: number): void;
}

export class Heartbeat {
  private readonly owner: HeartbeatOwner;
  private readonly timers: Timers;
  private readonly intervalSeconds: number;
  private timer: TimerHandle | null = null;
  private receivedBytes = -1;
  private writtenBytes = -1;
  private silentChecks = 0;
  private isCheckDue = false;

  /** @param intervalSeconds as tuned, 0 for no heartbeats. */
  constructor(owner: HeartbeatOwner, timers: Timers, intervalSeconds: number) {
    this.owner = owner;
    this.timers = timers;
    this.intervalSeconds = intervalSeconds;
  }

  start(): void {
    if (this.intervalSeconds === 0) return;
    this.writtenBytes = this.owner.writtenBytes;
    this.timer = this.timers.after(this.intervalSeconds * 500, this.onHalfInterval);
  }

  stop(): void {
    this.timer?.cancel();
    this.timer = null;
  }

  private readonly onHalfInterval = (): void => {
    this.timer = this.timers.after(this.intervalSeconds * 500, this.onHalfInterval);
    if (this.owner.writtenBytes === this.writtenBytes) this.owner.sendHeartbeat();
    this.writtenBytes = this.owner.writtenBytes;
    // The timer fires every half interval, and input is checked every second time.
    this.isCheckDue = !this.isCheckDue;
    if (!this.isCheckDue) this.checkForLife();
  };

  private checkForLife(): void {
    const { receivedBytes } = this.owner;
    if (receivedBytes !== this.receivedBytes || this.owner.isReadingHeld) this.silentChecks = 0;
    else this.silentChecks++;
    this.receivedBytes = receivedBytes;
    if (this.silentChecks >= SILENT_CHECKS_MAX) this.owner.onSilence(this.intervalSeconds);
  }
}
