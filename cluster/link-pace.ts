/**
 * Passes large frames to the bulk channel of one link in small rounds, so that the frames of other queues do not wait
 * behind megabytes.
 *
 * A round begins when the previous one has nearly left. If other senders keep the link full, the size of a round is half
 * of the queued bytes. Large frames then get about a third of the link, and never starve.
 *
 * Source: docs/internals/cluster-links.md, "Sharing a link".
 */
import type { PeerNetwork } from './peer-network.ts';

/** Frames and bodies of this size are large. Full batches and parts of bodies have a little more. */
export const LARGE_BYTES = 240 * 1024;
/** If this much waits for its round, all senders on the link pause, not only those of large frames. */
export const PACED_BYTES_MAX = 256 * 1024 * 1024;
/** One large frame. Each further one would delay small messages. */
const ROUND_BYTES_MIN = LARGE_BYTES;
/** After this many rounds in which only queues with large frames have used the links of a node, rounds are larger. */
export const LONE_ROUNDS = 1024;
/** The frames in such a round. */
export const LONE_FRAMES = 4;
/** A queue counts as large until the node has seen at least this many further large frames. */
export const LARGE_FRAMES_KEPT = 1024;
/** A frame in which an id has replaced the piece counts with this share of its size, for the work of its receiver. */
const KNOWN_SHARE = 1 / 8;

/** Knows whether the links of this node carry only the traffic of queues with large frames. */
export class LargeTraffic {
  /** The rounds since another queue has used a link. */
  rounds = 0;
  private frameCount = 0;
  /** By queue id: the number of its last large frame. */
  private readonly lastFrames = new Map<number, number>();

  /** Call it for each frame or body that is sent, and for large ones that this node answers. Hot path. */
  note(queueId: number, bytes: number): void {
    if (bytes >= LARGE_BYTES) this.noteLarge(queueId);
    else if (this.rounds > 0 && !this.lastFrames.has(queueId)) this.rounds = 0;
  }

  private noteLarge(queueId: number): void {
    this.lastFrames.set(queueId, ++this.frameCount);
    if (this.frameCount % LARGE_FRAMES_KEPT !== 0) return;
    for (const [id, last] of this.lastFrames)
      if (last <= this.frameCount - LARGE_FRAMES_KEPT) this.lastFrames.delete(id);
  }
}

export interface PacedFrames {
  /** Sends one frame and returns its size, or 0 if there is none. */
  sendNext(): number;
  /** Called after a round that `run` had to postpone. */
  onRound(): void;
}

export class LinkPace {
  private readonly network: PeerNetwork;
  private readonly nodeId: string;
  private readonly frames: PacedFrames;
  /** The rest of the current round. While it is not positive, a call of `onSent` is pending. */
  private leftBytes = ROUND_BYTES_MIN;

  constructor(network: PeerNetwork, nodeId: string, frames: PacedFrames) {
    this.network = network;
    this.nodeId = nodeId;
    this.frames = frames;
  }

  /** Sends what the current round allows. The other frames follow without a further call. */
  run(): void {
    while (this.leftBytes > 0) {
      const before = this.network.queuedBytes(this.nodeId);
      const bytes = this.frames.sendNext();
      if (bytes === 0) return;
      const queued = this.network.queuedBytes(this.nodeId) - before;
      this.leftBytes -= queued > 0 && queued < KNOWN_SHARE * bytes ? KNOWN_SHARE * bytes : bytes;
      if (this.leftBytes <= 0) this.network.whenSent(this.nodeId, this.onSent);
    }
  }

  private readonly onSent = (): void => {
    const { largeTraffic } = this.network;
    const factor = largeTraffic !== undefined && ++largeTraffic.rounds > LONE_ROUNDS ? LONE_FRAMES : 1;
    this.leftBytes = Math.max(factor * ROUND_BYTES_MIN, this.network.queuedBytes(this.nodeId) / 2);
    this.run();
    this.frames.onRound();
  };
}
