/**
 * The leader's side of QueueClient: performs the requests of one node's clients on the queues that this node leads. For
 * replicated queues, the clients may also be on this node. This class follows the link, finds the queues and serves the
 * consumers. It passes publishes, settles and questions to its parts.
 *
 * The object outlives a link, but not the other node's process. Without a link, deliveries pause and holders keep
 * their messages for a grace period. On the next link, the node reports which messages its clients have, and the other
 * messages are requeued. While a replicated queue is opening (Leadership), all requests except publishes and
 * subscriptions wait.
 *
 * Source: docs/internals/replication.md, the client's node; replication rules one-leader and paused-subscription.
 */

import { invariant } from '../../../proto/base/invariant.ts';
import type { Message } from '../../../proto/entry/message.ts';
import {
  type CreditQuestion,
  type HeldMessage,
  QueueQuestion,
  type QueueRequestHandler,
  type SubscribeFields,
} from '../../../proto/peer/queue-frames.ts';
import type { RefusedCall } from '../../../proto/peer/refused-call.ts';
import { Claim } from '../base/claim.ts';
import type { Refusal } from '../base/refusal.ts';
import type { Carrier } from '../calls/carrier.ts';
import { Loopback } from '../calls/loopback.ts';
import { encodeReply } from '../calls/questions.ts';
import type { Leadership } from '../leadership/leadership.ts';
import type { LiveQueue } from '../queue/live-queue.ts';
import type { HolderId, Modification, QueueReply, ReleaseCause } from '../queue/queue.ts';
import type { ClientNode, LeaderSidePeerContext } from './client-node.ts';
import { placed } from './leader-side-holder.ts';
import { type HoldingNode, LeaderSideHolders } from './leader-side-holders.ts';
import type { PublishingNode } from './leader-side-publisher.ts';
import { LeaderSidePublishers } from './leader-side-publishers.ts';
import { LeaderSideSettles } from './leader-side-settles.ts';
import { LinkGaps } from './link-gaps.ts';
import { LinkQuestions } from './link-questions.ts';
import { questionOf, subscribeRequestOf } from './request-fields.ts';

export class LeaderSidePeer implements QueueRequestHandler, ClientNode, HoldingNode, PublishingNode {
  readonly nodeId: string;
  readonly incarnation: number;
  carrier: Carrier | null = null;
  /** For the log of long steps. */
  lastQueueId = 0;
  readonly context: () => LeaderSidePeerContext | null;
  private readonly holders: LeaderSideHolders = new LeaderSideHolders(this);
  readonly settles = new LeaderSideSettles(this, this.holders);
  private readonly publishers = new LeaderSidePublishers(this);
  private readonly gaps = new LinkGaps(this, () => this.holders.dropAll());
  private questions = new LinkQuestions(this);
  private knownPublisherId = 0;
  private knownWindows: Claim | null = null;

  constructor(context: () => LeaderSidePeerContext | null, nodeId: string, incarnation: number) {
    this.context = context;
    this.nodeId = nodeId;
    this.incarnation = incarnation;
  }

  get windows(): Claim {
    this.knownWindows ??= new Claim(this.context()!.transit); // a holder needs a broker that serves
    return this.knownWindows;
  }

  get holderCount(): number {
    return this.holders.size;
  }

  get publisherId(): number {
    this.knownPublisherId ||= this.context()!.publisherIdOf(this.nodeId, this.incarnation);
    return this.knownPublisherId;
  }

  /** Hot path. Calls within this node cannot be lost. */
  get settlesOnArrival(): boolean {
    return !(this.carrier instanceof Loopback);
  }

  /** Starts to use a new link. The node then reports its holders again, see `QueueQuestion.resumed`. */
  attach(carrier: Carrier): void {
    this.replaceLink(carrier);
    this.gaps.end();
    for (const holder of this.holders.all()) holder.isAttached = false;
  }

  detach(): void {
    this.replaceLink(null);
    this.context()?.leaderships.forgetAsker(this);
    for (const holder of this.holders.all()) {
      holder.isAttached = false;
      holder.updateFlow();
    }
    this.gaps.begin();
  }

  /** Requeues all messages of the node's clients, because the node has died or restarted. */
  end(): void {
    this.replaceLink(null);
    this.context()?.leaderships.forgetAsker(this);
    this.gaps.end();
    this.holders.dropAll();
    this.publishers.byQueue.clear();
  }

  private replaceLink(carrier: Carrier | null): void {
    this.questions.hasLostLink = true;
    this.questions = new LinkQuestions(this);
    this.carrier = carrier;
    this.settles.onLinkEnd();
    for (const { window } of this.holders.all()) window.release(); // checkpoints are lost with a link
  }

  unlinkedMsSince(sinceMs: number): number {
    return this.gaps.msSince(sinceMs);
  }

  /** Called when the node is down but may return. Only holders whose work moves to another node are released. */
  onSilent(): void {
    for (const holder of [...this.holders.all()]) if (holder.isMovable) this.holders.drop(holder);
    this.publishers.onSilent();
  }

  /** Pauses or resumes all consumers, according to the room on the link. */
  updateFlow(): void {
    for (const holder of this.holders.all()) holder.updateFlow();
  }

  /** Called when the queue is deleted or gets another leader. */
  forgetQueue(queueId: number): void {
    this.publishers.byQueue.delete(queueId);
    this.settles.forgetQueue(queueId);
    this.forgetHolders(queueId);
  }

  /** Returns their local ids. */
  forgetHolders(queueId: number): HolderId[] {
    return this.holders.forget(queueId);
  }

  reply(queueId: number, request: number, reply: QueueReply): void {
    const message = 'message' in reply ? reply.message : null;
    if (message === null) {
      this.carrier?.pathOf(queueId).answers.onReply(request, encodeReply(reply), null);
      return;
    }
    const item =
      reply.type === 'got'
        ? placed(reply.epoch, reply.position, message, reply.isRedelivered, reply.deliveryCount, reply.failedCount)
        : placed(0, 0, message, false, 0);
    this.carrier?.pathOf(queueId, message.bodyBytes).answers.onReply(request, encodeReply(reply), item);
  }

  // Requests

  onPublish(queueId: number, sequence: number, isRepeated: boolean, message: Message, isRedelivered: boolean): void {
    message.isRepeated = isRedelivered; // rule repeat-in-order may have set the flag for another queue
    this.publishers.publish(queueId, sequence, isRepeated, message);
  }

  onSubscribe(fields: SubscribeFields): void {
    const queue = this.find(fields.queueId);
    if (typeof queue === 'string') {
      this.reply(fields.queueId, fields.request, { type: queue });
      return;
    }
    const holder = this.holders.open(fields.holder, queue);
    holder.isAttached = true;
    holder.isFlowOpen = fields.isFlowOpen;
    holder.isAutoAck = fields.isAutoAck;
    holder.isKept = fields.isKept === true;
    holder.window.release(); // the node has forgotten its checkpoint
    this.holders.compareHeld(holder, fields.held, fields.isComplete);
    if (holder.isSubscribed) {
      holder.resetCredit(fields.hasCredit);
      holder.updateFlow();
      this.reply(fields.queueId, fields.request, { type: 'subscribed' });
      return;
    }
    holder.subscribe(subscribeRequestOf(fields, holder.localId), fields.request);
  }

  onAttach(queueId: number, holderId: number, held: readonly HeldMessage[], isComplete = false): void {
    const queue = this.find(queueId);
    let holder = this.holders.get(holderId);
    if (holder === undefined && typeof queue !== 'string' && this.leading(queueId)?.isOpen === false) {
      holder = this.holders.open(holderId, queue);
    }
    if (holder === undefined || holder.queue !== queue) return; // the holder has no deliveries left
    holder.isAttached = true;
    holder.endSubscription(); // the client has no subscription, or its node would have sent `subscribe`
    this.holders.compareHeld(holder, held, isComplete);
  }

  onCancel(request: number, queueId: number, holderId: number): void {
    if (this.mustWait(queueId, () => this.onCancel(request, queueId, holderId))) return;
    const queue = this.find(queueId);
    const holder = this.holders.get(holderId);
    if (typeof queue === 'string' || holder === undefined) this.reply(queueId, request, { type: 'cancelled' });
    else queue.cancel(holder.localId, holder, request);
  }

  onFlow(_queueId: number, holderId: number, isOpen: boolean): void {
    const holder = this.holders.get(holderId);
    if (holder === undefined) return;
    holder.isFlowOpen = isOpen;
    holder.updateFlow();
  }

  onCredit(holderId: number, limit: number, question: CreditQuestion | null): void {
    this.holders.get(holderId)?.setCredit(limit, question);
  }

  onCheckpoint(holderId: number, checkpoint: number): void {
    this.holders.get(holderId)?.onCheckpoint(checkpoint);
  }

  onGet(request: number, queueId: number, holderId: number, isAutoAck: boolean): void {
    if (this.mustWait(queueId, () => this.onGet(request, queueId, holderId, isAutoAck))) return;
    const queue = this.find(queueId);
    if (typeof queue === 'string') {
      this.reply(queueId, request, { type: queue });
      return;
    }
    const holder = this.holders.open(holderId, queue);
    holder.isAutoAck = isAutoAck;
    queue.get(holder.localId, isAutoAck, holder, request);
  }

  onSettle(
    queueId: number,
    number: number,
    holderId: number,
    epoch: number,
    position: number,
    outcome: number,
    count: number,
    change?: Modification,
  ): void {
    this.settles.settle(queueId, number, holderId, epoch, position, outcome, count, change);
  }

  onAnnounce(queueId: number, epoch: number, position: number, count: number): void {
    this.settles.announce(queueId, epoch, position, count);
  }

  onRelease(queueId: number, holderId: number, cause: ReleaseCause = 'abandoned'): void {
    const holder = this.holders.get(holderId);
    const wasIdle = holder?.isSubscribed !== true;
    const again = (): void => {
      // A consumer that a conversion has cancelled subscribes again with its id, and that request does not wait.
      if (!wasIdle || this.holders.get(holderId)?.isSubscribed !== true) this.onRelease(queueId, holderId, cause);
    };
    if (this.mustWait(queueId, again)) {
      // An earlier request may cause deliveries when the queue opens. Those without acknowledgement would be lost.
      if (!wasIdle) this.onFlow(queueId, holderId, false);
      return;
    }
    const isFinished = cause === 'closed' && wasIdle && holder?.held.size === 0;
    holder?.returnKept();
    if (holder !== undefined) this.holders.drop(holder, cause);
    // A client that has closed its channel expects its acks to be safe. A finished holder's channel is still open.
    if (!isFinished) this.leading(queueId)?.output.hurry();
  }

  onQuestion(request: number, queueId: number, question: QueueQuestion, flags: number): void {
    if (question === QueueQuestion.resumed) this.onResumed(queueId);
    else if (question === QueueQuestion.present) this.settles.onPresent(queueId);
    else if (question === QueueQuestion.hurry) this.leading(queueId)?.output.hurry();
    else this.questions.put(request, queueId, question, flags);
  }

  onAsk(request: number, queueId: number, holderId: number, text: string): void {
    // A reader that is unknown here gets an id that no reader has.
    const holder = holderId === 0 ? 0 : (this.holders.get(holderId)?.localId ?? -1);
    this.questions.ask(request, queueId, holder, questionOf(text));
  }

  /**
   * Releases the holders that the other node has not reported on the new link.
   * @param queueId 0 for all queues without replicas
   */
  private onResumed(queueId: number): void {
    const hasNoRoster = (id: number): boolean => this.leading(id) === null;
    if (queueId !== 0) {
      this.holders.resume(this.holders.ofQueue(queueId));
      this.publishers.byQueue.get(queueId)?.onResumed();
      this.leading(queueId)?.onResumed(this.nodeId);
      return;
    }
    this.holders.resume([...this.holders.all()].filter((holder) => hasNoRoster(holder.queue.id)));
    for (const [id, publisher] of this.publishers.byQueue) if (hasNoRoster(id)) publisher.onResumed();
  }

  /**
   * Answers whether this node leads the queue.
   * @param queueId 0 asks whether this node accepts requests; that answer applies to all queues without replicas
   */
  onLead(request: number, queueId: number, epoch: number): void {
    const context = this.context();
    if (context === null) this.reply(queueId, request, { type: 'moved' });
    else if (queueId === 0) this.reply(queueId, request, { type: 'leading' });
    else context.leaderships.ask(this, request, queueId, epoch);
  }

  /** Returns the queue of a malformed request, if this node knows it. */
  queueOf({ queueId, holder }: RefusedCall): LiveQueue | null {
    return this.holders.get(holder)?.queue ?? this.context()?.findQueue(queueId) ?? null;
  }

  /** Ends what a malformed request was about. Its publishes get a nack, and its holder gives up all messages. */
  onRefused({ queueId, request, holder: holderId, sequence, count }: RefusedCall, refusal: Refusal): void {
    for (let i = 0; i < count; i++) this.publishers.reject(queueId, sequence + i);
    const holder = this.holders.get(holderId);
    if (holder !== undefined) this.holders.drop(holder);
    if (request !== 0) this.reply(queueId, request, { type: 'refused', refusal });
    else holder?.onCancelled(holder.localId, 'unavailable');
  }

  // For the parts

  find(queueId: number): LiveQueue | 'gone' | 'moved' {
    const context = this.context();
    this.lastQueueId = queueId;
    if (context === null) return 'moved'; // this node is still starting; the other node asks again
    const leadership = context.leaderships.find(queueId);
    if (leadership !== null) return leadership.clientNodes.has(this) ? leadership.queue : 'moved';
    const queue = context.findQueue(queueId);
    if (queue === null) return 'gone';
    return queue.isLed ? queue : 'moved';
  }

  leading(queueId: number): Leadership | null {
    this.lastQueueId = queueId;
    const leadership = this.context()?.leaderships.find(queueId);
    return leadership?.clientNodes.has(this) === true ? leadership : null;
  }

  mustWait(queueId: number, again: () => void): boolean {
    const leadership = this.leading(queueId);
    if (leadership === null || leadership.isOpen) return false;
    const { carrier } = this;
    leadership.whenOpen(() => {
      if (this.carrier === carrier) again(); // on a new link, the other node repeats the request
    });
    return true;
  }

  nextHolderId(): HolderId {
    const context = this.context();
    invariant(context !== null, 'a queue was found');
    return context.nextHolderId();
  }
}
