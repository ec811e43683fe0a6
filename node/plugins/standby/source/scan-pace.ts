/** Gives scans a fifth of a busy node's time, and most of an idle one's. They wait during a memory alarm. */
import { setTimeout as pause } from 'node:timers/promises';

const PAUSE_FACTOR_MAX = 4;
/** From this utilisation of the event loop on, a node counts as busy. */
const BUSY_SHARE = 0.6;
/** A read that takes longer has waited for the disk or for memory, which has cost the clients nothing. */
const READ_MS_MAX = 250;
const ALARM_MS = 100;

export class ScanPace {
  private readonly isAlarmed: () => boolean;
  /** The utilisation during the last pause. */
  private share = BUSY_SHARE;

  constructor(isAlarmed: () => boolean) {
    this.isAlarmed = isAlarmed;
  }

  /** During an alarm, it only waits. */
  async run(read: () => Promise<unknown>): Promise<void> {
    if (this.isAlarmed()) return pause(ALARM_MS, undefined, { ref: false });
    const startMs = performance.now();
    await read();
    const readMs = Math.min(performance.now() - startMs, READ_MS_MAX);
    const before = performance.eventLoopUtilization();
    await pause(1 + readMs * PAUSE_FACTOR_MAX * Math.min(1, this.share / BUSY_SHARE), null, { ref: false });
    this.share = performance.eventLoopUtilization(before).utilization;
  }
}
