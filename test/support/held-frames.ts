/** The sending side of one link. Frames stay queued until the test takes them. */

import {
  type FrameHandler,
  PEER_QUEUE_LOW_BYTES,
  PEER_QUEUE_REST_BYTES,
  type PeerChannel,
  type PeerListener,
  type PeerNetwork,
} from '../../cluster/peer-network.ts';
import { joinFrame, type OutgoingFrame } from '../../proto/peer/split-frame.ts';

export class HeldFrames implements PeerNetwork {
  readonly port = 0;
  /** 0 while the link is down. */
  link = 1;
  /** Frames on their way to the other end. */
  sent: Uint8Array[] = [];
  takenBytes = 0;
  private readonly waiters = new Set<{ readonly isDue: () => boolean; readonly call: () => void }>();

  subscribe(_listener: PeerListener): void {}

  handle(_kind: number, _handler: FrameHandler): void {}

  send(_nodeId: string, link: number, _channel: PeerChannel, frame: OutgoingFrame<Uint8Array>): boolean {
    if (link !== this.link) return false;
    this.sent.push(joinFrame(frame));
    return true;
  }

  linkOf(): number {
    return this.link;
  }

  queuedBytes(): number {
    return this.sent.reduce((sum, frame) => sum + frame.length, 0);
  }

  whenDrained(_nodeId: string, call: () => void): void {
    this.waiters.add({ isDue: () => this.queuedBytes() < PEER_QUEUE_LOW_BYTES, call });
  }

  whenSent(_nodeId: string, call: () => void): void {
    const dueBytes = this.takenBytes + this.queuedBytes() - PEER_QUEUE_REST_BYTES;
    this.waiters.add({ isDue: () => this.takenBytes >= dueBytes, call });
  }

  /** Runs the callbacks that are due, and removes the next frame. */
  take(): Uint8Array | null {
    this.callWaiters();
    const frame = this.sent.shift() ?? null;
    this.takenBytes += frame?.length ?? 0;
    this.callWaiters();
    return frame;
  }

  /** Ends the link. */
  lose(): void {
    this.link = 0;
    this.sent = [];
    this.waiters.clear();
  }

  private callWaiters(): void {
    for (const waiter of [...this.waiters].filter(({ isDue }) => isDue())) {
      this.waiters.delete(waiter);
      waiter.call();
    }
  }
}
