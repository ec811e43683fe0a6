/**
 * Writes the queue requests and answers for one link, and sends them at the end of the turn. There are two lanes:
 *
 *   main lane  ---------------------------+--> network
 *   large lane --> in rounds (LinkPace) --/
 *
 * A large message moves its queue to the large lane, until all records of that queue have left the lane. The main lane
 * overtakes the large lane, but never the reverse. So the records of one queue stay in order.
 *
 * Above the network's high-water mark, frames wait here and `isOpen` is false. Publishers and consumers are then paused,
 * which bounds the backlog. A full large lane pauses only its own queues.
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
import { type Flushable, type TurnQueue, TurnStage } from '../../../proto/base/turn-queue.ts';
import { FrameKind } from '../../../proto/peer/frame-kinds.ts';
import type { QueueAnswerHandler, QueueRequestHandler } from '../../../proto/peer/queue-frames.ts';
import { LaneBacklog } from './lane-backlog.ts';
import type { OutcomeHandler, QueueLane, QueueSession } from './queue-session.ts';

export interface SessionFeatures {
  /** Returns whether a message for several queues may be sent once. */
  readonly mayShare: () => boolean;
  /** Returns whether the other node reads the frames of the large lane. */
  readonly hasLargeLane: () => boolean;
}

/** A queue in the large lane. */
class LargeQueue implements QueueLane {
  /** The `takenCount` of the lane at which the queue's records have left it. Infinite until they are flushed. */
  leavesAt = 0;
  private readonly session: PeerSession;

  constructor(session: PeerSession) {
    this.session = session;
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
    return this.session.isLargeLaneOpen;
  }

  private write(): LaneBacklog {
    this.leavesAt = Number.POSITIVE_INFINITY;
    return this.session.writeLarge();
  }
}

/** As a `QueueLane`, the session is its main lane. */
export class PeerSession implements QueueSession, QueueLane, PacedFrames, Flushable {
  readonly turnStage = TurnStage.confirms;
  isDirty = false;
  readonly nodeId: string;
  readonly link: number;
  private readonly network: PeerNetwork;
  private readonly turn: TurnQueue;
  private readonly onOpen: () => void;
  private readonly features: SessionFeatures;
  private readonly main: LaneBacklog;
  private readonly large: LaneBacklog;
  private readonly largeQueues = new Map<number, LargeQueue>();
  private readonly pace: LinkPace;
  private isAwaitingDrain = false;
  /** Whether a sender was refused because of the network, or because of the large lane. */
  private wasFull = false;
  private wasLargeFull = false;
  private isEnded = false;

  /** @param onOpen called when there may be room again, if a caller has seen `isOpen` of a lane false */
  constructor(
    network: PeerNetwork,
    turn: TurnQueue,
    nodeId: string,
    link: number,
    onOpen: () => void,
    features: SessionFeatures,
  ) {
    this.network = network;
    this.turn = turn;
    this.nodeId = nodeId;
    this.link = link;
    this.onOpen = onOpen;
    this.features = features;
    this.main = new LaneBacklog(FrameKind.queueRequest, FrameKind.queueAnswer, features.mayShare);
    this.large = new LaneBacklog(FrameKind.largeQueueRequest, FrameKind.largeQueueAnswer, features.mayShare);
    this.pace = new LinkPace(network, nodeId, this);
  }

  laneOf(queueId: number, bodyBytes = 0): QueueLane {
    const known = this.largeQueues.size === 0 ? undefined : this.largeQueues.get(queueId);
    if (known !== undefined) return known;
    if (bodyBytes < LARGE_BYTES || !this.features.hasLargeLane()) return this;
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

  get isLargeLaneOpen(): boolean {
    return this.hasRoom(PEER_QUEUE_HIGH_BYTES);
  }

  /** Returns the large lane, which is flushed at the end of this turn. */
  writeLarge(): LaneBacklog {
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
    this.main.flush(); // the queue may have earlier records there
    this.main.onFrame(frame);
    this.pump();
    return frame.length;
  }

  /** Returns queues to the main lane, and resumes the senders that the large lane has paused. */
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
    if (this.main.bytes + this.network.queuedBytes(this.nodeId) < PEER_QUEUE_HIGH_BYTES) return true;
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
