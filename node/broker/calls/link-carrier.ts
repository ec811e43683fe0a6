/**
 * Writes the queue requests and answers for one link, and sends them at the end of the turn. There are two paths:
 *
 *   main path  ---------------------------+--> network
 *   large path --> in rounds (LinkPace) --/
 *
 * A large message moves its queue to the large path, until all calls of that queue have left the path. The main path
 * overtakes the large path, but never the reverse. So the calls of one queue stay in order.
 *
 * Above the network's high-water mark, frames wait here and `isOpen` is false. Publishers and consumers are then paused,
 * which bounds the backlog. A full large path pauses only its own queues.
 *
 * Source: docs/internals/cluster-links.md, "Sharing a link".
 */
import { LARGE_BYTES, LinkPace, PACED_BYTES_MAX, type PacedFrames } from '../../../cluster/link-pace.ts';
import {
  PEER_QUEUE_HIGH_BYTES,
  PEER_QUEUE_LOW_BYTES,
  PeerChannel,
  type PeerNetwork,
} from '../../../cluster/peer-network.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../../proto/base/time/turn-queue.ts';
import { FrameKind } from '../../../proto/peer/frame-kinds.ts';
import type { QueueAnswerHandler, QueueRequestHandler } from '../../../proto/peer/queue-frames.ts';
import type { Carrier, OutcomeHandler, QueuePath } from './carrier.ts';
import { PathBacklog } from './path-backlog.ts';

/** A queue in the large path. */
class LargeQueue implements QueuePath {
  /** The `takenCount` of the path at which the queue's calls have left it. Infinite until they are flushed. */
  leavesAt = 0;
  private readonly carrier: LinkCarrier;

  constructor(carrier: LinkCarrier) {
    this.carrier = carrier;
  }

  get requests(): QueueRequestHandler {
    return this.write().requests;
  }

  get answers(): QueueAnswerHandler {
    return this.write().answers;
  }

  get outcomes(): OutcomeHandler {
    return this.write().answers;
  }

  get isOpen(): boolean {
    return this.carrier.isLargePathOpen;
  }

  private write(): PathBacklog {
    this.leavesAt = Number.POSITIVE_INFINITY;
    return this.carrier.writeLarge();
  }
}

/** As a `QueuePath`, the carrier is its main path. */
export class LinkCarrier implements Carrier, QueuePath, PacedFrames, Flushable {
  readonly turnStage = TurnStage.confirms;
  isDirty = false;
  readonly nodeId: string;
  readonly link: number;
  private readonly network: PeerNetwork;
  private readonly turn: TurnQueue;
  private readonly onOpen: () => void;
  private readonly main: PathBacklog;
  private readonly large: PathBacklog;
  private readonly largeQueues = new Map<number, LargeQueue>();
  private readonly pace: LinkPace;
  private isAwaitingDrain = false;
  /** Whether a sender was refused because of the network, or because of the large path. */
  private wasFull = false;
  private wasLargeFull = false;
  private isEnded = false;

  /** @param onOpen called when there may be room again, if a caller has seen `isOpen` of a path false */
  constructor(network: PeerNetwork, turn: TurnQueue, nodeId: string, link: number, onOpen: () => void) {
    this.network = network;
    this.turn = turn;
    this.nodeId = nodeId;
    this.link = link;
    this.onOpen = onOpen;
    this.main = new PathBacklog(FrameKind.queueRequest, FrameKind.queueAnswer);
    this.large = new PathBacklog(FrameKind.largeQueueRequest, FrameKind.largeQueueAnswer);
    this.pace = new LinkPace(network, nodeId, this);
  }

  pathOf(queueId: number, bodyBytes = 0): QueuePath {
    this.network.largeTraffic?.note(queueId, bodyBytes);
    const known = this.largeQueues.size === 0 ? undefined : this.largeQueues.get(queueId);
    if (known !== undefined) return known;
    if (bodyBytes < LARGE_BYTES) return this;
    const queue = new LargeQueue(this);
    this.largeQueues.set(queueId, queue);
    return queue;
  }

  get requests(): QueueRequestHandler {
    this.turn.markDirty(this);
    return this.main.requests;
  }

  get answers(): QueueAnswerHandler {
    this.turn.markDirty(this);
    return this.main.answers;
  }

  get outcomes(): OutcomeHandler {
    this.turn.markDirty(this);
    return this.main.answers;
  }

  get isOpen(): boolean {
    return this.hasRoom(PACED_BYTES_MAX);
  }

  get isLargePathOpen(): boolean {
    return this.hasRoom(PEER_QUEUE_HIGH_BYTES);
  }

  /** The bytes that a new call on the main path has to wait for, apart from those in transit. */
  get queuedBytes(): number {
    return this.main.bytes + this.network.queuedBytes(this.nodeId);
  }

  /** Returns the large path, which is flushed at the end of this turn. */
  writeLarge(): PathBacklog {
    this.turn.markDirty(this);
    return this.large;
  }

  /** Called when the link is down. Nothing is sent afterwards. */
  end(): void {
    this.isEnded = true;
    this.main.clear();
    this.large.clear();
    this.largeQueues.clear();
  }

  flush(): void {
    if (this.isEnded) return;
    this.main.flush();
    this.pump();
    if (this.largeQueues.size === 0) return;
    this.large.flush();
    for (const queue of this.largeQueues.values()) queue.leavesAt = Math.min(queue.leavesAt, this.large.addedCount);
    this.pace.run();
    this.onRound();
  }

  sendNext(): number {
    const frame = this.isEnded ? null : this.large.take();
    if (frame === null) return 0;
    this.main.flush(); // the queue may have earlier calls there
    this.main.onFrame(frame);
    this.pump();
    return frame.length;
  }

  /** Returns queues to the main path, and resumes the senders that the large path has paused. */
  onRound(): void {
    const { large, largeQueues } = this;
    const countBefore = largeQueues.size;
    for (const [queueId, { leavesAt }] of largeQueues) if (leavesAt <= large.takenCount) largeQueues.delete(queueId);
    const hasChanged = largeQueues.size < countBefore || large.bytes < PEER_QUEUE_LOW_BYTES;
    if (this.isEnded || !this.wasLargeFull || !hasChanged) return;
    this.wasLargeFull = false;
    this.onOpen();
  }

  private hasRoom(largeBytesMax: number): boolean {
    if (this.largeQueues.size > 0 && this.large.bytes >= largeBytesMax) {
      this.wasLargeFull = true;
      return false;
    }
    if (this.queuedBytes < PEER_QUEUE_HIGH_BYTES) return true;
    this.wasFull = true;
    this.awaitDrain();
    return false;
  }

  private pump(): void {
    while (!this.isEnded && this.network.queuedBytes(this.nodeId) < PEER_QUEUE_HIGH_BYTES) {
      const frame = this.main.take();
      if (frame === null) break;
      if (!this.network.send(this.nodeId, this.link, PeerChannel.bulk, frame)) return; // the link is closing
    }
    if (this.main.hasFrames) this.awaitDrain();
  }

  private awaitDrain(): void {
    if (this.isAwaitingDrain || this.isEnded) return;
    this.isAwaitingDrain = true;
    this.network.whenDrained(this.nodeId, this.onDrained);
  }

  private readonly onDrained = (): void => {
    this.isAwaitingDrain = false;
    if (this.isEnded) return;
    this.pump();
    if (!this.wasFull || this.isAwaitingDrain) return; // the backlog has filled the link again
    this.wasFull = false;
    if (this.isOpen) this.onOpen();
  };
}
