/**
 * Connects the queues to the links between nodes. Each other node has two roles. RemotePeer represents it as the leader
 * of queues that local clients use. LeaderSidePeer represents its clients, which use queues that this node leads.
 *
 * Each link has its own readers, so that data of an old link is never mixed with a new one. This object exists before
 * the broker. Until `bind`, requests are answered `moved`, and the other nodes repeat them.
 */
import type { PeerIdentity, PeerListener, PeerNetwork } from '../../../cluster/peer-network.ts';
import { queueText } from '../../../proto/base/text/resource-text.ts';
import type { TurnQueue } from '../../../proto/base/time/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { FrameKind } from '../../../proto/peer/frame-kinds.ts';
import { type OnRefused, QueueAnswerReader, QueueRequestReader } from '../../../proto/peer/queue-frame-reader.ts';
import { type QueueAnswerHandler, QueueQuestion, REPLY_QUEUE_ID } from '../../../proto/peer/queue-frames.ts';
import type { RefusedCall } from '../../../proto/peer/refused-call.ts';
import type { AlarmBoard } from '../alarms/alarm-board.ts';
import type { DeadlineItem } from '../base/deadlines.ts';
import { preconditionFailed, type Refusal } from '../base/refusal.ts';
import { type Carrier, NO_QUEUE } from '../calls/carrier.ts';
import { LinkCarrier } from '../calls/link-carrier.ts';
import { Loopback } from '../calls/loopback.ts';
import { decodeReply } from '../calls/questions.ts';
import type { DistantReplies } from '../front-end/reply-to.ts';
import type { QueueClient } from '../proxy/queue-client.ts';
import type { RemoteAsker, RemoteLeader } from '../proxy/remote-leader.ts';
import type { ClientNodes, RollCallState } from '../queue/context.ts';
import type { CancelReason, HolderId, PublishOutcome, QueueReply } from '../queue/queue.ts';
import type { LeaderSidePeerContext } from '../serving/client-node.ts';
import { LeaderSidePeer } from '../serving/leader-side-peer.ts';
import { RepliesOut } from './replies-out.ts';

/** Delay before a node that was not ready is asked again whether it leads a queue. */
const ASK_AGAIN_MS = 50;
/** Minimum time between two log lines about the malformed requests, or answers, of one link. */
const NOTE_EVERY_MS = 1000;

/** The services of the broker. */
export interface RemotePeersContext extends LeaderSidePeerContext {
  readonly nodeId: string;
  readonly incarnation: number;
  readonly alarms: AlarmBoard;
  /** Returns name@host of a member, or its id if the name is unknown. */
  nameOf(nodeId: string): string;
  /** Returns whether the metadata considers the node dead. */
  isDown(nodeId: string): boolean;
  /** Returns whether the node is down, but may only be paused or cut off. */
  isOnlySilent(nodeId: string): boolean;
  /** Writes a line to the log. */
  onNote(text: string): void;
}

/** A node that leads queues. */
class RemotePeer implements RemoteLeader, QueueAnswerHandler, DeadlineItem {
  deadlineIndex = -1;
  deadlineAtMs = Number.POSITIVE_INFINITY;
  readonly nodeId: string;
  carrier: Carrier | null = null;
  isServing = false;
  /** True if this node has seen the process end while the metadata could not record that. */
  isSeenEnded = false;
  readonly replies = new RepliesOut(this, () => this.context());
  private readonly context: () => RemotePeersContext | null;
  private readonly queues = new Map<number, QueueClient>();
  private readonly holders = new Map<HolderId, QueueClient>();
  private readonly askers = new Map<number, { readonly queue: QueueClient | null; readonly asker: RemoteAsker }>();
  /** The keys of `askers` by queue, because thousands of queues with a request each can move at once. */
  private readonly requests = new Map<QueueClient | null, Set<number>>();
  /** Queues whose `lead` request must be repeated. Null stands for the request of `askWhetherItServes`. */
  private readonly again = new Set<QueueClient | null>();
  private lastRequest = 0;

  constructor(context: () => RemotePeersContext | null, nodeId: string) {
    this.context = context;
    this.nodeId = nodeId;
  }

  get name(): string {
    return this.context()?.nameOf(this.nodeId) ?? this.nodeId;
  }

  get isDown(): boolean {
    return this.carrier === null && (this.isSeenEnded || this.context()?.isDown(this.nodeId) === true);
  }

  get hasEnded(): boolean {
    return this.isDown && (this.isSeenEnded || this.context()?.isOnlySilent(this.nodeId) === false);
  }

  attach(carrier: Carrier): void {
    this.carrier = carrier;
    this.isSeenEnded = false;
    this.replies.repeat(carrier);
    for (const queue of this.queues.values()) queue.onLink();
    this.askWhetherItServes(carrier);
  }

  /**
   * Asks whether the node accepts requests yet. No publish is sent before it does, because a starting node would answer
   * `moved`, and the publishes could lose their order.
   */
  private askWhetherItServes(carrier: Carrier): void {
    const onAnswer = ({ type }: QueueReply): void => {
      if (this.carrier !== carrier || this.isServing) return;
      if (type === 'leading') this.onServing(carrier);
      else this.askAgain(null);
    };
    carrier.pathOf(NO_QUEUE).requests.onLead(this.ask(null, onAnswer), 0, 0);
  }

  private onServing(carrier: Carrier): void {
    this.isServing = true;
    for (const queue of this.queues.values()) queue.onLink();
    carrier.pathOf(NO_QUEUE).requests.onQuestion(0, 0, QueueQuestion.resumed, 0);
  }

  detach(): void {
    this.carrier = null;
    this.isServing = false;
    this.replies.onLinkDown();
    const askers = [...this.askers.values()];
    this.askers.clear();
    this.requests.clear();
    for (const queue of this.queues.values()) queue.onLinkDown();
    for (const { asker } of askers) asker({ type: 'moved' });
  }

  onEnded(): void {
    for (const queue of [...this.queues.values()]) queue.onLeaderDown();
  }

  onOpen(): void {
    for (const queue of this.queues.values()) queue.gate.onRoom();
  }

  ask(queue: QueueClient | null, asker: RemoteAsker): number {
    const request = ++this.lastRequest;
    this.askers.set(request, { queue, asker });
    this.requests.set(queue, (this.requests.get(queue) ?? new Set<number>()).add(request));
    return request;
  }

  endAsks(queue: QueueClient): void {
    for (const request of this.requests.get(queue) ?? []) this.answer(request, { type: 'moved' });
  }

  askAgain(queue: QueueClient | null): void {
    const context = this.context();
    if (context === null) return;
    if (this.again.size === 0) context.deadlines.set(this, context.monotonicMs() + ASK_AGAIN_MS);
    this.again.add(queue);
  }

  advance(): void {
    const queues = [...this.again];
    this.again.clear();
    for (const queue of queues) {
      if (queue === null) {
        if (this.carrier !== null && !this.isServing) this.askWhetherItServes(this.carrier);
      } else if (this.queues.get(queue.id) === queue) queue.onLink();
    }
  }

  addHolder(holder: HolderId, queue: QueueClient): void {
    this.holders.set(holder, queue);
  }

  removeHolder(holder: HolderId): void {
    this.holders.delete(holder);
  }

  addQueue(queue: QueueClient): void {
    this.queues.set(queue.id, queue);
  }

  removeQueue(queue: QueueClient): void {
    this.queues.delete(queue.id);
  }

  // Answers

  onDelivery(holder: HolderId, item: QueuedMessage, message: Message): void {
    this.holders.get(holder)?.holders.onDelivery(holder, item, message);
  }

  onPublished(queueId: number, outcome: number, firstSequence: number, count: number): void {
    if (queueId === REPLY_QUEUE_ID) this.replies.onAnswer(outcome, firstSequence, count);
    // The outcome comes from a member of the cluster and is not checked.
    this.queues.get(queueId)?.gate.onPublished(outcome as PublishOutcome, firstSequence, count);
  }

  onReply(request: number, body: string, got: QueuedMessage | null): void {
    if (this.askers.has(request)) this.answer(request, decodeReply(body, got));
  }

  private answer(request: number, reply: QueueReply): void {
    const asked = this.askers.get(request);
    if (asked === undefined) return;
    const requests = this.requests.get(asked.queue)!;
    this.askers.delete(request);
    requests.delete(request);
    if (requests.size === 0) this.requests.delete(asked.queue);
    asked.asker(reply);
  }

  onFlow(queueId: number, isOpen: boolean): void {
    this.queues.get(queueId)?.gate.onLeaderFlow(isOpen);
  }

  onCancelled(holder: HolderId, reason: string): void {
    this.holders.get(holder)?.holders.onConsumerCancelled(holder, cancelReasonOf(reason));
  }

  onCreditAnswer(holder: HolderId, token: number, available: number): void {
    this.holders.get(holder)?.holders.byId.get(holder)?.sink?.onCreditAnswer?.(holder, token, available);
  }

  onCheckpoint(holder: HolderId, checkpoint: number): void {
    this.holders.get(holder)?.holders.onCheckpoint(holder, checkpoint);
  }

  onAckTimeout(holder: HolderId, timeoutMs: number): void {
    this.holders.get(holder)?.holders.onAckTimeout(holder, timeoutMs);
  }

  onSettled(queueId: number, through: number): void {
    this.queues.get(queueId)?.holders.onSettled(through);
  }

  onRollCall(queueId: number): void {
    this.queues.get(queueId)?.path?.requests.onQuestion(0, queueId, QueueQuestion.present, 0);
  }

  /** Returns the queue of a malformed answer, if it is still awaited. */
  queueOf({ request, holder }: RefusedCall): QueueClient | null {
    return this.askers.get(request)?.queue ?? this.holders.get(holder) ?? null;
  }

  /** Ends the request or the consumer that a malformed answer was for. */
  onRefused({ request, holder }: RefusedCall, refusal: Refusal): void {
    this.answer(request, { type: 'refused', refusal });
    this.holders.get(holder)?.holders.end(holder, 'unavailable');
  }
}

const KINDS = [
  FrameKind.queueRequest,
  FrameKind.queueAnswer,
  FrameKind.largeQueueRequest,
  FrameKind.largeQueueAnswer,
] as const;

interface Link {
  readonly carrier: LinkCarrier;
  readonly readers: Readonly<Record<(typeof KINDS)[number], QueueRequestReader | QueueAnswerReader>>;
}

export class RemotePeers implements PeerListener, ClientNodes {
  private readonly network: PeerNetwork;
  private readonly turn: TurnQueue;
  private context: RemotePeersContext | null = null;
  private readonly boundContext = (): RemotePeersContext | null => this.context;
  private readonly leaders = new Map<string, RemotePeer>();
  private readonly leaderSides = new Map<string, LeaderSidePeer>();
  private readonly links = new Map<number, Link>();
  /** Nodes that were removed from the cluster but still have a link. */
  private readonly removed = new Set<string>();

  /** Subscribes to the network. Create it before the first link is up. */
  constructor(network: PeerNetwork, turn: TurnQueue) {
    this.network = network;
    this.turn = turn;
    network.subscribe(this);
    for (const kind of KINDS) {
      const onFrame = (nodeId: string, link: number, frame: Uint8Array, rest?: Buffer): void => {
        const sinceMs = turn.steps.nowMs();
        this.links.get(link)?.readers[kind].read(keptFrame(frame), rest && keptFrame(rest));
        if (turn.steps.isLongest(sinceMs)) turn.steps.part = this.trafficText(nodeId);
      };
      network.handle(kind, { onFrame });
    }
  }

  /** Starts to serve. Local clients reach the replicated queues that this node leads through a Loopback. */
  bind(context: RemotePeersContext): void {
    this.context = context;
    const { nodeId, incarnation } = context;
    for (const known of this.leaders.values()) known.askAgain(null); // retries could not be scheduled before `bind`
    const leader = this.peer(nodeId);
    const leaderSide = new LeaderSidePeer(this.boundContext, nodeId, incarnation);
    this.leaderSides.set(nodeId, leaderSide);
    const carrier = new Loopback(this.turn, leaderSide, leader);
    leaderSide.attach(carrier);
    leader.attach(carrier);
  }

  /**
   * Returns the object that forwards direct replies to other nodes.
   * @param nodeId the id of this node
   */
  repliesOf(nodeId: string): DistantReplies {
    return { nodeId, senderTo: (to) => this.leaders.get(to)?.replies.sender ?? null };
  }

  readonly leader = (nodeId: string): RemoteLeader => this.peer(nodeId);

  onLinkUp(peer: PeerIdentity, number: number): void {
    const { network, turn } = this;
    const leader = this.peer(peer.nodeId);
    const leaderSide = this.leaderSideOf(peer);
    const onOpen = (): void => {
      leader.onOpen();
      leaderSide.updateFlow();
    };
    const carrier = new LinkCarrier(network, turn, peer.nodeId, number, onOpen);
    const [onRefusedRequest, onRefusedAnswer] = [this.refuser(leaderSide, 'request'), this.refuser(leader, 'answer')];
    const readers = {
      [FrameKind.queueRequest]: new QueueRequestReader(leaderSide, onRefusedRequest),
      [FrameKind.queueAnswer]: new QueueAnswerReader(leader, onRefusedAnswer),
      [FrameKind.largeQueueRequest]: new QueueRequestReader(leaderSide, onRefusedRequest),
      [FrameKind.largeQueueAnswer]: new QueueAnswerReader(leader, onRefusedAnswer),
    };
    this.links.set(number, { carrier, readers });
    leaderSide.attach(carrier);
    leader.attach(carrier);
  }

  /** Returns the handler for malformed calls. It logs the call, and fails its publish, consumer or question. */
  private refuser(side: LeaderSidePeer | RemotePeer, what: string): OnRefused {
    let quietUntilMs = Number.NEGATIVE_INFINITY;
    return (call, reason) => {
      const { context } = this;
      const queue = side.queueOf(call);
      const subject = queue === null ? 'a queue' : queueText(queue.definition);
      const text = `${subject}: node '${this.peer(side.nodeId).name}' has sent a malformed ${what} (${reason})`;
      if (context !== null && context.monotonicMs() >= quietUntilMs) {
        quietUntilMs = context.monotonicMs() + NOTE_EVERY_MS;
        context.onNote(`${text}, so its publish, consumer or question fails`);
      }
      side.onRefused(call, preconditionFailed(text));
    };
  }

  onLinkDown(nodeId: string, number: number): void {
    const link = this.links.get(number);
    if (link === undefined) return;
    this.links.delete(number);
    link.carrier.end();
    this.leaders.get(nodeId)?.detach();
    this.leaderSides.get(nodeId)?.detach();
    const isRemoved = this.removed.delete(nodeId);
    if (isRemoved || this.context?.isDown(nodeId) === true) this.onNodeDown(nodeId, isRemoved);
  }

  /**
   * Called when a node is considered dead, and again when it has ended. If it still has a link, its clients are served until the link breaks.
   * @param isRemoved the node has left the cluster
   */
  onNodeDown(nodeId: string, isRemoved: boolean): void {
    const leaderSide = this.leaderSides.get(nodeId);
    if (leaderSide !== undefined && leaderSide.carrier !== null) {
      if (isRemoved) this.removed.add(nodeId);
      return; // this node always has a carrier with itself
    }
    const isOnlySilent = this.context?.isOnlySilent(nodeId) === true;
    this.context?.leaderships.onNodeDown(nodeId, isOnlySilent);
    if (isOnlySilent) {
      leaderSide?.onSilent();
      return;
    }
    leaderSide?.end();
    if (isRemoved) this.leaderSides.delete(nodeId);
    this.leaders.get(nodeId)?.replies.clear();
    this.endWaits();
  }

  /** Called when a node has ended while there is no majority. Clients do not wait for it until it has a link again. */
  onSeenEnded(nodeId: string): void {
    const peer = this.peer(nodeId);
    if (peer.carrier !== null || peer.isSeenEnded) return;
    peer.isSeenEnded = true;
    this.endWaits();
  }

  /** A node that has ended may also have been the last in-sync replica of a queue whose leader has ended before. */
  private endWaits(): void {
    for (const leader of this.leaders.values()) if (leader.hasEnded) leader.onEnded();
  }

  /** Forgets the holders and publishers of a queue that was deleted or has another leader. */
  forgetQueue(queueId: number): void {
    for (const leaderSide of this.leaderSides.values()) leaderSide.forgetQueue(queueId);
  }

  rollCall(queueId: number, holder: HolderId, sinceMs: number, waiter: { wake(): void }): RollCallState {
    for (const leaderSide of this.leaderSides.values()) {
      const state = leaderSide.settles.rollCall(queueId, holder, sinceMs, waiter);
      if (state !== null) return state;
    }
    return 'present';
  }

  /** Forgets only the holders, and returns their local ids. */
  forgetHolders(queueId: number): HolderId[] {
    return [...this.leaderSides.values()].flatMap((leaderSide) => leaderSide.forgetHolders(queueId));
  }

  private trafficText(nodeId: string): string {
    const queue = this.context?.findQueue(this.leaderSides.get(nodeId)?.lastQueueId ?? NO_QUEUE) ?? null;
    const last = queue === null ? '' : `, whose last request was for ${queueText(queue.definition)}`;
    return `the traffic of node '${this.peer(nodeId).name}'${last}`;
  }

  private peer(nodeId: string): RemotePeer {
    let peer = this.leaders.get(nodeId);
    if (peer === undefined) {
      peer = new RemotePeer(this.boundContext, nodeId);
      this.leaders.set(nodeId, peer);
    }
    return peer;
  }

  private leaderSideOf({ nodeId, incarnation }: PeerIdentity): LeaderSidePeer {
    const known = this.leaderSides.get(nodeId);
    if (known !== undefined && known.incarnation === incarnation) return known;
    known?.end();
    const leaderSide = new LeaderSidePeer(this.boundContext, nodeId, incarnation);
    this.leaderSides.set(nodeId, leaderSide);
    return leaderSide;
  }
}

function cancelReasonOf(text: string): CancelReason {
  return text === 'queue-deleted' || text === 'failover' ? text : 'unavailable';
}

/** Messages point into their frame. A small frame is copied, so that it does not keep a block of the link in memory. */
function keptFrame(frame: Uint8Array): Buffer {
  const { buffer, byteOffset, length } = frame;
  return length * 5 >= buffer.byteLength ? Buffer.from(buffer, byteOffset, length) : Buffer.from(frame);
}
