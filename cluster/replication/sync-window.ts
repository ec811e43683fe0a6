/**
 * Limits the missing messages that are on their way to one node, from the start of their read until the node has written
 * them. This limits the memory on both nodes if the link or the disk is slow. The queues that wait take turns.
 */
import { invariant, isChecking } from '../../proto/base/invariant.ts';

/** Below the size at which a link pauses its senders, so that new operations still reach the followers. */
export const WINDOW_BYTES = 6 * 1024 * 1024;
/** If nothing moves for this long, the node is considered stalled. Pauses of `SyncPace` then do not wait for it. */
const STALLED_MS = 1000;

export interface WindowUser {
  onRoom(): void;
}

export class SyncWindow {
  private readonly pace: { readonly maySend: boolean };
  private readonly waiting = new Set<WindowUser>();
  private bytes = 0;
  private hasMoved = false;
  private movedAtMs = 0;

  constructor(pace: { readonly maySend: boolean }) {
    this.pace = pace;
  }

  /** Calls `onRoom` once, possibly before it returns. */
  wait(user: WindowUser): void {
    this.waiting.add(user);
    this.run();
  }

  /** Counts bytes that enter the window, or leave it if the number is negative. */
  add(bytes: number): void {
    this.bytes += bytes;
    if (isChecking) invariant(this.bytes >= 0, 'a receipt frees only bytes that were sent');
    this.hasMoved = true;
  }

  /** Removes a user that still has `bytes` in the window. */
  remove(user: WindowUser, bytes: number): void {
    this.waiting.delete(user);
    this.bytes -= bytes;
    if (isChecking) invariant(this.bytes >= 0, 'only bytes that have entered a window leave it');
  }

  run(): void {
    for (const user of this.waiting) {
      if (!this.pace.maySend || this.bytes >= WINDOW_BYTES) return;
      this.waiting.delete(user);
      user.onRoom();
    }
  }

  /** Returns whether messages were on their way since the last call. */
  endStep(nowMs: number): boolean {
    if (!this.hasMoved) return this.bytes > 0 && nowMs - this.movedAtMs < STALLED_MS;
    this.hasMoved = false;
    this.movedAtMs = nowMs;
    return true;
  }
}
