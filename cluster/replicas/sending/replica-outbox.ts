/**
 * The replication frames for one link. Small frames go to the network immediately. A large frame waits here for its
 * round (`LinkPace`), and so do all later frames of its queue. The queues that wait take turns.
 *
 * The frames of one queue stay in order. Replication needs no order between queues.
 */

import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import { queueIdOf } from '../../../proto/peer/replication-frames.ts';
import { headOf, type OutgoingFrame } from '../../../proto/peer/split-frame.ts';
import { LARGE_BYTES, LinkPace, PACED_BYTES_MAX, type PacedFrames } from '../../link-pace.ts';
import { PEER_QUEUE_HIGH_BYTES, PeerChannel, type PeerNetwork } from '../../peer-network.ts';
import type { ReplicaSender } from '../../replication/leader-output.ts';

export class ReplicaOutbox implements PacedFrames {
  readonly link: number;
  private readonly network: PeerNetwork;
  private readonly nodeId: string;
  private readonly pace: LinkPace;
  /** By queue id. The first queue has the next turn. */
  private readonly waiting = new Map<number, RingQueue<OutgoingFrame>>();
  private waitingBytes = 0;
  /** Senders that wait for room in the network, and for room here. */
  private readonly awaitingDrain = new Set<ReplicaSender>();
  private readonly awaitingRound = new Set<ReplicaSender>();

  constructor(network: PeerNetwork, nodeId: string, link: number) {
    this.network = network;
    this.nodeId = nodeId;
    this.link = link;
    this.pace = new LinkPace(network, nodeId, this);
  }

  /** @param frame one of `replication-frames` */
  send(frame: OutgoingFrame): void {
    const queueId = queueIdOf(headOf(frame));
    this.network.largeTraffic?.note(queueId, frame.length);
    let frames = this.waiting.get(queueId);
    if (frames === undefined) {
      if (frame.length < LARGE_BYTES) {
        this.network.send(this.nodeId, this.link, PeerChannel.bulk, frame);
        return;
      }
      frames = new RingQueue();
      this.waiting.set(queueId, frames);
    }
    frames.push(frame);
    this.waitingBytes += frame.length;
    this.pace.run();
  }

  /** Returns false if too much data is waiting. `sender` is then woken when there is room. */
  canSend(sender: ReplicaSender): boolean {
    if (!this.hasRoom(sender)) {
      this.awaitingRound.add(sender);
      return false;
    }
    if (this.network.queuedBytes(this.nodeId) <= PEER_QUEUE_HIGH_BYTES) return true;
    if (this.awaitingDrain.size === 0) this.network.whenDrained(this.nodeId, this.onDrained);
    this.awaitingDrain.add(sender);
    return false;
  }

  /** Drops everything, because the link is down. */
  end(): void {
    this.waiting.clear();
    this.waitingBytes = 0;
    this.awaitingDrain.clear();
    this.awaitingRound.clear();
  }

  sendNext(): number {
    for (const [queueId, frames] of this.waiting) {
      const frame = frames.shift()!;
      this.waiting.delete(queueId);
      if (frames.length > 0) this.waiting.set(queueId, frames);
      this.waitingBytes -= frame.length;
      this.network.send(this.nodeId, this.link, PeerChannel.bulk, frame);
      return frame.length;
    }
    return 0;
  }

  onRound(): void {
    for (const sender of this.awaitingRound) {
      if (!this.hasRoom(sender)) continue;
      this.awaitingRound.delete(sender);
      sender.wake();
    }
  }

  private hasRoom({ replica }: ReplicaSender): boolean {
    if (this.waitingBytes <= PEER_QUEUE_HIGH_BYTES) return true;
    return !this.waiting.has(replica.queueId) && this.waitingBytes <= PACED_BYTES_MAX;
  }

  private readonly onDrained = (): void => {
    const senders = [...this.awaitingDrain];
    this.awaitingDrain.clear();
    for (const sender of senders) sender.wake();
  };
}
