/**
 * Connections that have not logged in yet. Their number is limited, so that they cannot use up the memory. At the
 * limit, the oldest one is closed instead of the new one. A normal client logs in quickly, so slow clients cannot lock
 * it out.
 */
import { ChurnSet } from '../../../proto/base/churn-set.ts';

export interface PendingHandshake {
  /** Closes the socket. @param reason for the log */
  giveUp(reason: string): void;
}

export const HANDSHAKES_MAX = 4096;

export class Handshakes {
  private readonly max: number;
  private readonly onCrowd: (max: number) => void;
  private readonly pending = new ChurnSet<PendingHandshake>();
  private isCrowded = false;

  /**
   * @param onCrowd called when the limit is reached. It is not called again until the count has fallen to half the
   * limit.
   */
  constructor(max: number, onCrowd: (max: number) => void) {
    this.max = max;
    this.onCrowd = onCrowd;
  }

  get count(): number {
    return this.pending.size;
  }

  begin(handshake: PendingHandshake): void {
    if (this.pending.size >= this.max) {
      if (!this.isCrowded) this.onCrowd(this.max);
      this.isCrowded = true;
      this.giveUpOldest();
    }
    this.pending.add(handshake);
  }

  end(handshake: PendingHandshake): void {
    this.pending.delete(handshake);
    if (this.pending.size <= this.max / 2) this.isCrowded = false;
  }

  /** Call it after the ports were closed. A client could otherwise log in after all others have been sent away. */
  giveUpAll(): void {
    while (this.count > 0) this.giveUpOldest('its port was closed');
  }

  /** Closes the oldest connection. Returns false if there is none. */
  giveUpOldest(cause = 'its place was needed'): boolean {
    for (const oldest of this.pending) {
      this.pending.delete(oldest);
      oldest.giveUp(`${cause} while it had not logged in`);
      return true;
    }
    return false;
  }
}
