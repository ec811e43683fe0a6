/**
 * The clients' side of a queue that has replicas or that another node leads. Every call goes to the leader, even if
 * that is this node, and the result comes back through the caller's sink. LeaderRoute finds the leader, PublishGate has the
 * publishes, and RemoteHolders the consumers.
 *
 * Publishes and settles are kept until the leader has answered them. After a new link or a change of leader, this class
 * sends them again in order. It also reports which messages its clients hold. Clients only see a pause. Other requests
 * that were in flight are answered `moved`, and their callers repeat them.
 *
 * If the leader is down and no replica can take over, clients wait as long as one of these nodes is only silent. After
 * that, requests get an error that names the node, and publishes are refused if their client can handle that. Consumers
 * go on waiting. In both states, new consumers are accepted, and the queue can be deleted.
 *
 * Source: docs/internals/replication.md, the client's node; replication rules last-sequence, publisher-id,
 * repeat-in-order, kept-settles, one-leader, paused-subscription, leader-witnesses and silent-node.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { NO_LEADER } from '../../../cluster/metadata/election.ts';
import { isSubscriptionQueue } from '../../../cluster/metadata/subscription-queue.ts';
import { PEER_FRAME_BYTES_MAX } from '../../../cluster/peer-network.ts';
import { PROPERTIES_BYTES_MAX } from '../../../proto/amqp091/properties.ts';
import { entryBytes } from '../../../proto/entry/entry-codec.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { OPERATION_BYTES_MAX } from '../../../proto/entry/operation.ts';
import { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { QueueQuestion } from '../../../proto/peer/queue-frames.ts';
import type { TiedLog } from '../../../storage/messages/message-store.ts';
import type { Carrier, QueuePath } from '../calls/carrier.ts';
import { hasMovableWork } from '../calls/movable-work.ts';
import { TOUCH_DECLARED } from '../calls/questions.ts';
import { QueueCounters } from '../meters/queue-counters.ts';
import type { QueueOwner } from '../queue/context.ts';
import { unknownStatus } from '../queue/inspection/queue-status.ts';
import type { LedQueue, LiveQueue } from '../queue/live-queue.ts';
import {
  type ConsumerSink,
  type ConsumerStatus,
  type CreditQuestion,
  type HolderId,
  type Modification,
  PublishOutcome,
  type PublishSink,
  type QueueReplySink,
  type QueueStatus,
  type ReleaseCause,
  type RemoveConditions,
  type RoomRequest,
  type SettleOutcome,
  type SubscribeRequest,
} from '../queue/queue.ts';
import { type EffectivePolicy, effectiveSettings, type QueueSettings } from '../queue/settings/arguments.ts';
import { FormerRefusals } from '../queue/settings/can-refuse.ts';
import type { StreamQuestion } from '../stream/questions.ts';
import { type AskingQueue, LeaderRoute } from './leader-route.ts';
import { type GateContext, type GateOwner, PublishGate } from './publish-gate.ts';
import { cancel, get, subscribe } from './remote-consuming.ts';
import { RemoteHolders } from './remote-holders.ts';
import type { LeaderOf, RemoteAsker, RemoteLeader } from './remote-leader.ts';
import { ask, askRemoval, askStream, requestOf } from './remote-questions.ts';

/** Maximum size of a published entry. An operation leaves room for the counts of a message, and a frame for other calls. */
const REPLICATED_BYTES_MAX = OPERATION_BYTES_MAX - 64;
const REMOTE_BYTES_MAX = PEER_FRAME_BYTES_MAX - 128 * 1024;

const countedElsewhere: QueueCounters = Object.freeze(new QueueCounters());

export class QueueClient implements LiveQueue, GateOwner, AskingQueue {
  readonly id: number;
  definition: QueueDefinition;
  settings: QueueSettings;
  /** The local queue, while this node leads it. Only for queues with replicas. */
  led: LedQueue | null = null;
  private readonly owner: QueueOwner;
  readonly hasMovableWork: boolean;
  readonly route: LeaderRoute;
  /** True while new publishes are kept from the local leader, because it may have been replaced. */
  private isProbing = false;
  readonly gate: PublishGate;
  readonly holders: RemoteHolders;
  readonly refusals = new FormerRefusals();
  isDeleted = false;

  constructor(
    definition: QueueDefinition,
    policy: EffectivePolicy,
    leaderOf: LeaderOf,
    owner: QueueOwner,
    context: GateContext,
  ) {
    this.id = definition.id;
    this.definition = definition;
    this.hasMovableWork = hasMovableWork(definition);
    this.settings = effectiveSettings(definition, policy);
    this.owner = owner;
    this.route = new LeaderRoute(this, leaderOf);
    this.gate = new PublishGate(this, definition.vhost, context);
    this.holders = new RemoteHolders(this);
  }

  /** The queue's counters. They stay 0 if another node leads the queue, because the leader keeps the counters. */
  get counters(): QueueCounters {
    return this.led?.counters ?? countedElsewhere;
  }

  get isLed(): boolean {
    return this.led !== null;
  }

  /** The number of ready messages. This count and the next two are 0 if another node leads the queue. */
  get readyCount(): number {
    return this.led?.readyCount ?? 0;
  }

  get delayedCount(): number {
    return this.led?.delayedCount ?? 0;
  }

  get unsettledCount(): number {
    return this.led?.unsettledCount ?? 0;
  }

  get consumerCount(): number {
    return this.led?.consumerCount ?? 0;
  }

  get leader(): RemoteLeader {
    return this.route.leader;
  }

  get path(): QueuePath | null {
    return this.route.pathFor(0);
  }

  get localLog(): TiedLog | null {
    const isGiven = this.path?.hasRefused?.(this.id) === false && !this.gate.hasLines;
    return isGiven ? (this.led?.localLog ?? null) : null;
  }

  get isUnreachable(): boolean {
    return this.leader.carrier === null && this.definition.leader !== NO_LEADER;
  }

  get hasLeaderEnded(): boolean {
    return this.leader.hasEnded;
  }

  get waitsForNodes(): boolean {
    if (!this.route.isConfirmed) return !this.isUnavailable;
    const mayDeliver = this.led?.mayDeliver;
    return mayDeliver === undefined ? this.route.lacksMember : !mayDeliver;
  }

  get isUnavailable(): boolean {
    return this.route.isUnavailable;
  }

  // Topology

  start(): void {
    this.leader.addQueue(this);
    this.onLink();
  }

  onDefinition(definition: QueueDefinition, policy: EffectivePolicy): void {
    const isMoved = definition.epoch !== this.definition.epoch || definition.leader !== this.definition.leader;
    this.refusals.onChange(this.settings, isMoved, this.gate.publishes.nextSequence);
    this.definition = definition;
    this.settings = effectiveSettings(definition, policy);
    this.led?.onDefinition(definition, policy);
    if (isMoved && definition.replication !== null) this.move();
  }

  /**
   * Switches to a new leader or epoch, and sends the unanswered publishes, the holders and the settles to that leader.
   */
  private move(): void {
    const former = this.leader;
    former.removeQueue(this);
    for (const id of this.holders.byId.keys()) former.removeHolder(id);
    this.route.move();
    this.gate.isLeaderFull = false;
    this.isProbing = false;
    this.interruptPublishes();
    for (const id of this.holders.byId.keys()) this.leader.addHolder(id, this);
    this.leader.addQueue(this);
    former.endAsks(this);
    this.holders.cancelOnFailover();
    if (this.leader.carrier !== null) this.onLink();
    else this.onLeaderDown();
  }

  touch(isDeclared = false): void {
    this.path?.requests.onQuestion(0, this.id, QueueQuestion.touch, isDeclared ? TOUCH_DECLARED : 0);
  }

  onDeleted(): void {
    if (this.isDeleted) return;
    // A local leader that has not asked for the deletion was cut off.
    if (this.isUnreachable || this.led?.isDeleting?.() === false) this.interruptPublishes();
    this.led?.onDeleted();
    this.isDeleted = true;
    this.leader.removeQueue(this);
    this.gate.onDeleted();
    this.holders.endAll('queue-deleted');
    this.route.runParked();
  }

  // Publishing

  publish(message: Message, sink: PublishSink, token: number): PublishOutcome {
    if (this.isDeleted) return this.gate.outcomeOfDeleted(sink);
    if (this.isTooLarge(message)) return PublishOutcome.rejected;
    if (this.led?.mayDeliver === false) this.probe(this.led);
    return this.gate.publish(message, sink, token);
  }

  publishPath(bodyBytes: number): QueuePath | null {
    return this.isProbing ? null : this.route.pathFor(bodyBytes);
  }

  get mayBeLone(): boolean {
    return this.definition.type === 'classic' && this.route.lacksMember;
  }

  get unansweredBytes(): number {
    return this.gate.publishes.bytes;
  }

  get stall(): PublishGate['stall'] {
    return this.gate.stall;
  }

  get lacksNode(): boolean {
    return this.isUnreachable || this.route.lacksLeader || this.route.lacksMember;
  }

  /** Unlike a body, the properties and routing keys cannot be split. They are too large only with a raised `frame_max`. */
  private isTooLarge(message: Message): boolean {
    if (message.headBytes <= PROPERTIES_BYTES_MAX && message.extraRoutingKeys.length === 0) return false;
    const bytes = entryBytes(new QueuedMessage(0, 0, message, 0, false, message.bodyBytes, 0, 0), message);
    return bytes > (this.definition.replication === null ? REMOTE_BYTES_MAX : REPLICATED_BYTES_MAX);
  }

  onSinkClosed(): void {
    this.gate.onSinkClosed();
  }

  /**
   * Keeps publishes from a local leader without witnesses until it has committed something. Its successor would have to
   * mark them as redelivered (rule repeat-in-order). Sessions and internal queues rely on the order of publishes and
   * settles.
   */
  private probe(led: LedQueue): void {
    if (this.publishPath(0) === null || this.gate.hasLines || this.hasMovableWork) return;
    this.isProbing = true;
    this.interruptPublishes();
    led.probe?.({ onBarrier: () => this.sendWaitingPublishes() });
  }

  /** Ends a probe. The answer to a request must include the publishes that preceded it. */
  private sendWaitingPublishes(): void {
    if (this.path === null) return;
    this.isProbing = false;
    this.gate.passAll();
  }

  /** The end of a subscription queue is no failure of its publishers, so their messages still count as routed. */
  private interruptPublishes(): void {
    if (!isSubscriptionQueue(this.definition)) this.gate.onInterrupted();
  }

  hurry(): void {
    if (this.definition.replication !== null) this.path?.requests.onQuestion(0, this.id, QueueQuestion.hurry, 0);
  }

  get leaderName(): string | null {
    return this.definition.leader === NO_LEADER ? null : this.leader.name;
  }

  // Consuming

  subscribe(request: SubscribeRequest, consumer: ConsumerSink, sink: QueueReplySink, token: number): void {
    subscribe(this, request, consumer, sink, token);
  }

  cancel(holder: HolderId, sink: QueueReplySink, token: number): void {
    cancel(this, holder, sink, token);
  }

  setFlow(holder: HolderId, isOpen: boolean): void {
    this.holders.setFlow(holder, isOpen);
  }

  setCredit(holder: HolderId, limit: number, question: CreditQuestion | null): void {
    this.path?.requests.onCredit(holder, limit, question);
  }

  get(holder: HolderId, isAutoAck: boolean, sink: QueueReplySink, token: number): void {
    get(this, holder, isAutoAck, sink, token);
  }

  settle(holder: HolderId, epoch: number, position: number, outcome: SettleOutcome, change?: Modification): void {
    this.holders.settle(holder, epoch, position, outcome, change);
  }

  announceAck(holder: HolderId, epoch: number, position: number): void {
    if (this.settings.isDeduplicated) this.holders.announceAck(holder, epoch, position);
  }

  release(holder: HolderId, cause?: ReleaseCause): void {
    this.route.dropParked(holder); // a request that waits must not subscribe the holder later
    this.holders.release(holder, cause);
  }

  // Questions

  counts(sink: QueueReplySink, token: number, isUse = false): void {
    if (this.pathToAsk(sink, token, null, () => this.counts(sink, token, isUse)) === null) return;
    // A touch has no answer, and is lost without a link. The counts are repeated until they arrive, so they take one along.
    if (isUse && this.settings.expiresMs !== null) this.touch();
    ask(this, QueueQuestion.counts, 0, sink, token);
  }

  purge(sink: QueueReplySink, token: number): void {
    ask(this, QueueQuestion.purge, 0, sink, token);
  }

  remove(conditions: RemoveConditions, sink: QueueReplySink, token: number): void {
    askRemoval(this, this.owner, conditions, sink, token);
  }

  barrier(sink: QueueReplySink, token: number): void {
    ask(this, QueueQuestion.barrier, 0, sink, token);
  }

  ask(holder: HolderId, question: StreamQuestion, sink: QueueReplySink, token: number): void {
    askStream(this, holder, question, sink, token);
  }

  reserve(request: RoomRequest, sink: QueueReplySink, token: number): void {
    this.path?.requests.onAsk(requestOf(this, sink, token), this.id, 0, JSON.stringify(request));
  }

  pathToAsk(sink: QueueReplySink, token: number, holder: HolderId | null, again: () => void): QueuePath | null {
    if (!this.route.admit(sink, token, holder, again)) return null;
    this.sendWaitingPublishes();
    return this.path;
  }

  request(asker: RemoteAsker): number {
    return this.leader.ask(this, asker);
  }

  status(): QueueStatus {
    return this.led?.status() ?? unknownStatus(this.route.isDown);
  }

  consumers(): readonly ConsumerStatus[] {
    return this.led?.consumers() ?? [];
  }

  // The link

  /** Called when a link to the leader is up, and when that node begins to serve. */
  onLink(): void {
    const { carrier } = this.leader;
    // Resume only once per link. A second resume would make the leader requeue the deliveries that are in flight.
    if (carrier === null || this.isDeleted || this.route.isConfirmed) return;
    if (this.definition.replication !== null) {
      this.route.askLeader(carrier, (isLeading) => (isLeading ? this.begin(carrier) : this.leader.askAgain(this)));
    } else if (this.leader.isServing) this.begin(carrier);
  }

  onLinkDown(): void {
    this.route.isConfirmed = false;
    this.interruptPublishes();
    this.route.runParked();
  }

  /**
   * Repeats what the leader may not know: first publishes, then holders, then settles. Even large messages stay in the
   * current path, so that the `resumed` of RemotePeer cannot overtake the holders. The waiting lines come last, because
   * a large message of theirs changes the path.
   */
  private begin(carrier: Carrier): void {
    this.route.isConfirmed = true;
    const path = carrier.pathOf(this.id);
    if (this.settings.isDeduplicated) this.holders.repeatAnnouncements();
    this.gate.resume(path, this.refusals.mayBeForgotten(this.settings, this.gate.publishes.firstSequence));
    this.holders.repeat(path.requests);
    // For queues without replicas, RemotePeer sends one `resumed` for all.
    if (this.definition.replication !== null) this.path?.requests.onQuestion(0, this.id, QueueQuestion.resumed, 0);
    this.gate.flush();
    this.route.runParked();
  }

  onLeaderDown(): void {
    if (!this.isUnavailable) return;
    this.gate.isLeaderFull = false;
    this.gate.flush();
    this.holders.onUnavailable();
  }
}
