/**
 * Memory that a node has already taken. It is charged (shares.ts) only as far as its share has room, so that no other
 * holder pays for the excess.
 */
import { Share } from './shares.ts';

export class Claim {
  bytes = 0;
  private readonly share: Share;

  constructor(owner: Share) {
    this.share = new Share(owner);
  }

  get isBeyondShare(): boolean {
    return this.bytes > this.share.bytes && this.bytes - this.share.bytes > this.share.roomBytes;
  }

  /** Returns the change of the account. @param bytes negative to release memory */
  add(bytes: number): number {
    this.bytes += bytes;
    const charged = Math.min(this.bytes - this.share.bytes, Math.max(0, Math.floor(this.share.roomBytes)));
    this.share.add(charged);
    return charged;
  }
}
