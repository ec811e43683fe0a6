/**
 * The account of the memory that cannot be read again from disk. A shortage stops only its large holders.
 *
 *   node > vhost > queue or connection > part, such as a consumer or a group
 *
 * The same rule applies at each level. Any holder may grow while an eighth of its owner's room is free. After that, it
 * may grow only while it holds less than remains free. So a lone holder gets seven eighths, and each further one half
 * of the rest. The account only answers: each holder decides what it stops, and what it may keep in any case.
 *
 * Source: Choudhury and Hahne, dynamic queue length thresholds.
 */
import { invariant, isChecking } from '../../../proto/base/invariant.ts';

export const RESERVE_SHARE = 1 / 8;

export class Share {
  bytes = 0;
  private readonly owner: Share | null;
  private readonly bytesMax: number;

  /** @param bytesMax applies to a share without an owner */
  constructor(owner: Share | null, bytesMax = Number.MAX_SAFE_INTEGER) {
    this.owner = owner;
    this.bytesMax = bytesMax;
  }

  /** How much this share may still grow. Negative if it holds more than it may. */
  get roomBytes(): number {
    return this.owner === null ? this.bytesMax - this.bytes : this.owner.roomOf(this.bytes);
  }

  /** Returns how much a part of this share may still grow. */
  roomOf(partBytes: number): number {
    const { roomBytes } = this;
    const reserveBytes = Math.max(0, this.bytes + roomBytes) * RESERVE_SHARE;
    return Math.max(roomBytes - reserveBytes, (roomBytes - partBytes) / 2);
  }

  /** @param bytes negative to release memory */
  add(bytes: number): void {
    this.bytes += bytes;
    if (isChecking) invariant(this.bytes >= 0, 'a holder releases only what it has taken');
    this.owner?.add(bytes);
  }
}

export class NodeShares extends Share {
  private readonly vhosts = new Map<string, Share>();

  constructor(bytesMax: number) {
    super(null, bytesMax);
  }

  /** Returns the owner of a vhost's queues and connections. */
  ofVhost(name: string): Share {
    return this.vhosts.getOrInsertComputed(name, () => new Share(this));
  }

  /** Call it when a vhost is deleted. Its holders can still release their memory. */
  forgetVhost(name: string): void {
    this.vhosts.delete(name);
  }
}
