/**
 * Decides when the leaders on this node may send missing messages to replicas. Transfers run at full speed, with pauses.
 *
 * A pause shows how many operations the clients complete when they are not disturbed. Transfers then run until the
 * clients have fallen below `CLIENT_SHARE` of that rate, on average over pause and transfer. So it does not matter
 * whether a processor, a disk or a link is the bottleneck. Every pause ends, so every replica catches up eventually.
 *
 * In: the time, and the operations of all queues that are led here. Out: the `SyncWindow` of each node opens and closes.
 */
import { SyncWindow } from './sync-window.ts';

/** Share of their rate that clients keep. More than the promised half, because compactions continue in a pause. */
const CLIENT_SHARE = 0.6;
/** Minimum time between two decisions. It is below one tick. */
const STEP_MS_MIN = 40;
/** The clients' rate is an average over about this time. A longer step counts only for this time. */
const AVERAGE_MS = 250;
/** Minimum length of a pause, after the last message of the transfers was written. */
const PAUSE_MS_MIN = 90;
/** After transfers of this length, the clients' rate is measured again. Blocked clients would otherwise look idle. */
const TRANSFER_MS_MAX = 2000;
/** Limits of `leadMs`. The lower one limits a pause to about 5 s. */
const LEAD_MS_MIN = -2000;
const LEAD_MS_MAX = 250;
/** Below this rate, the queues count as idle. */
const IDLE_PER_MS = 0.002;

export class SyncPace {
  private readonly windows = new Map<string, SyncWindow>();
  maySend = true;
  private stepAtMs = 0;
  /** Operations of clients since `stepAtMs`. */
  private operations = 0;
  private undisturbedPerMs = 0;
  /** How far the clients are ahead of their share, as time at the undisturbed rate. */
  private leadMs = LEAD_MS_MAX;
  private pauseMs = 0;
  private transferMs = 0;

  windowTo(nodeId: string): SyncWindow {
    const window = this.windows.get(nodeId) ?? new SyncWindow(this);
    this.windows.set(nodeId, window);
    return window;
  }

  /**
   * Begins and ends pauses. Call this periodically for each queue.
   * @param operations the number of operations in this queue since the last call
   */
  advance(nowMs: number, operations: number): void {
    this.operations += operations;
    const elapsedMs = nowMs - this.stepAtMs;
    if (elapsedMs < STEP_MS_MIN) return;
    const stepMs = Math.min(elapsedMs, AVERAGE_MS);
    const perMs = this.operations / elapsedMs;
    let wasBusy = false;
    for (const window of this.windows.values()) wasBusy = window.endStep(nowMs) || wasBusy;
    if (wasBusy) this.countTransfer(stepMs, perMs);
    else this.countPause(stepMs, perMs);
    this.stepAtMs = nowMs;
    this.operations = 0;
    this.leadMs = Math.min(LEAD_MS_MAX, Math.max(LEAD_MS_MIN, this.leadMs));
    const isMeasured = this.maySend ? this.transferMs < TRANSFER_MS_MAX : this.pauseMs >= PAUSE_MS_MIN;
    this.maySend = isMeasured && this.leadMs > 0;
    for (const window of this.windows.values()) window.run();
  }

  private countTransfer(stepMs: number, perMs: number): void {
    const share = this.undisturbedPerMs > IDLE_PER_MS ? perMs / this.undisturbedPerMs : 1;
    this.leadMs += (share - CLIENT_SHARE) * stepMs;
    this.transferMs += stepMs;
    this.pauseMs = 0;
  }

  private countPause(stepMs: number, perMs: number): void {
    this.undisturbedPerMs += ((perMs - this.undisturbedPerMs) * stepMs) / AVERAGE_MS;
    this.leadMs += (1 - CLIENT_SHARE) * stepMs;
    this.pauseMs += stepMs;
    if (this.pauseMs >= PAUSE_MS_MIN) this.transferMs = 0;
  }
}
