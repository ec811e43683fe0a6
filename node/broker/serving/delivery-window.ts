/**
 * Bounds the deliveries of one consumer that are on the link or wait for its socket on the other node. A pause alone
 * cannot do that, because the leader keeps sending until the pause has arrived.
 *
 *   leader            deliveries, checkpoint(bytes so far, wrapping), deliveries, checkpoint ...
 *   consumer's node   returns the last checkpoint as soon as the consumer can take more
 *
 * The large message of a basic.get is followed by a checkpoint too, which ends its loan.
 *
 * Every consumer may have a small window. Beyond that, it may take as much of its node's limit as remains free, so a
 * fast consumer is not slowed by round trips, and stalled ones leave room for the others.
 *
 * The larger window is of no use while the link is the bottleneck: further deliveries would only wait there, in front of
 * the messages of all other clients. It stays open if other traffic has filled the link, which would starve the consumer.
 *
 * Source: Choudhury and Hahne, dynamic queue length thresholds.
 */

import { PEER_QUEUE_REST_BYTES } from '../../../cluster/peer-network.ts';
import { invariant, isChecking } from '../../../proto/base/invariant.ts';
import { NUMBER_MAX } from '../../../proto/peer/queue-frames.ts';
import type { Claim } from '../base/claim.ts';

/** Bytes of deliveries between two checkpoints. */
const CHECKPOINT_BYTES = 256 * 1024;
export const WINDOW_BYTES_MIN = 2 * CHECKPOINT_BYTES;
/** Limit of the larger windows of one node's consumers. One consumer can use half of it. */
export const SHARED_BYTES_MAX = 32 * 1024 * 1024;
/** A link with this much queued does not run empty. The rounds of large messages stay below it. */
export const LINK_BUSY_BYTES = 2 * PEER_QUEUE_REST_BYTES;

export class DeliveryWindow {
  /** The sum of the windows of one node's consumers. */
  private readonly shared: Claim;
  private unmarkedBytes = 0;
  /** The last checkpoint that was sent. After `NUMBER_MAX` follows 1, because 0 stands for none. */
  private sent = 0;
  /** The bytes between the last checkpoint that was returned and `sent`. */
  private unreadBytes = 0;
  private readonly loans: { readonly checkpoint: number; giveBack(): void }[] = [];

  constructor(shared: Claim) {
    this.shared = shared;
  }

  /** A closed window has checkpoints in transit. @param queuedBytes the size of the link's send queue */
  isOpen(queuedBytes: number): boolean {
    const bytes = this.unreadBytes;
    const sharedBytes = this.shared.bytes;
    if (bytes < WINDOW_BYTES_MIN) return true;
    if (bytes >= SHARED_BYTES_MAX - sharedBytes || this.shared.isBeyondShare) return false;
    return queuedBytes < LINK_BUSY_BYTES || 2 * sharedBytes < queuedBytes;
  }

  /** Counts a delivery. Returns true if a checkpoint is due. Hot path. */
  add(bytes: number): boolean {
    this.unmarkedBytes += bytes;
    return this.unmarkedBytes >= CHECKPOINT_BYTES;
  }

  /** Returns the next checkpoint. @param giveBack called when it is released */
  checkpoint(giveBack?: () => void): number {
    const bytes = this.unmarkedBytes;
    this.unmarkedBytes = 0;
    this.shared.add(bytes);
    this.unreadBytes += bytes;
    this.sent += this.sent + bytes > NUMBER_MAX ? bytes - NUMBER_MAX : bytes;
    if (giveBack !== undefined) this.loans.push({ checkpoint: this.sent, giveBack });
    return this.sent;
  }

  /** Frees the bytes up to a checkpoint; without an argument, all of them. */
  release(checkpoint = this.sent): void {
    const { loans } = this;
    const laterBytes = this.bytesAfter(checkpoint);
    while (loans.length > 0 && this.bytesAfter(loans[0]!.checkpoint) >= laterBytes) loans.shift()!.giveBack();
    const bytes = Math.max(0, this.unreadBytes - laterBytes);
    this.unreadBytes -= bytes;
    this.shared.add(-bytes);
    if (isChecking) invariant(this.shared.bytes >= this.unreadBytes, 'the shared window includes each window');
  }

  private bytesAfter(checkpoint: number): number {
    return (this.sent - checkpoint + NUMBER_MAX) % NUMBER_MAX;
  }
}
