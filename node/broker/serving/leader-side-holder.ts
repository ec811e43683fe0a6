/** The leader's side of a RemoteHolder. Sends deliveries to the client's node, and records the unsettled ones. */

import { RunMap } from '../../../proto/base/collections/run-map.ts';
import { invariant, isChecking } from '../../../proto/base/invariant.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import type { HeldMessage } from '../../../proto/peer/queue-frames.ts';
import type { Claim } from '../base/claim.ts';
import { LARGE_BYTES, type Loans, REMOTE_GET, type Receiver } from '../base/loans.ts';
import type { Carrier, QueuePath } from '../calls/carrier.ts';
import { LinkCarrier } from '../calls/link-carrier.ts';
import { hasMovableWork } from '../calls/movable-work.ts';
import type { LiveQueue } from '../queue/live-queue.ts';
import type { ConsumerDescription } from '../queue/queue.ts';
import {
  type CancelReason,
  type ConsumerSink,
  type CreditQuestion,
  type HolderId,
  type Modification,
  type Queue,
  type QueueReply,
  type QueueReplySink,
  SettleOutcome,
  type SubscribeRequest,
} from '../queue/queue.ts';
import { DeliveryWindow } from './delivery-window.ts';

/** The client's node. */
export interface LeaderSideClients {
  readonly windows: Claim;
  readonly carrier: Carrier | null;
  /** Whether deliveries without acknowledgement are kept until the node settles them (rule kept-delivery). */
  readonly settlesOnArrival: boolean;
  context(): { readonly output: Loans } | null;
  reply(queueId: number, request: number, reply: QueueReply): void;
  unlinkedMsSince(monotonicMs: number): number;
  /** Pauses all consumers of the node whose path is full. */
  updateFlow(): void;
}

/** The request number for calls that need no answer. The other node never uses it, and so ignores the answer. */
const NOBODY_ASKS = 0;

export class LeaderSideHolder implements ConsumerSink, QueueReplySink {
  readonly remoteId: number;
  readonly localId: HolderId;
  readonly queue: LiveQueue;
  isSubscribed = false;
  /** Whether the subscription, or the last `get`, needs no acknowledgements. */
  isAutoAck = false;
  /** See `SubscribeFields`. */
  isKept = false;
  /** Stays after the end of the subscription. Null for basic.get. */
  private description: ConsumerDescription | null = null;
  /** Whether the client can accept more deliveries. */
  isFlowOpen = true;
  /** Whether the client's node has reported this holder on the current link. */
  isAttached = true;
  /** Delivered and not settled: position -> epoch. */
  readonly held = new RunMap();
  readonly window: DeliveryWindow;
  private readonly clients: LeaderSideClients;
  /** Null until the first large message. */
  private receiver: Receiver | null = null;
  /** Whether the queue has been told that it may deliver. */
  private isQueueOpen = true;
  /** The deliveries of the queue's subscription, and how many of them preceded the last repetition. */
  private deliveredCount = 0;
  private creditBase = 0;

  constructor(clients: LeaderSideClients, remoteId: number, localId: HolderId, queue: LiveQueue) {
    this.clients = clients;
    this.window = new DeliveryWindow(clients.windows);
    this.remoteId = remoteId;
    this.localId = localId;
    this.queue = queue;
  }

  get isMovable(): boolean {
    return this.description?.isTask === true || hasMovableWork(this.queue.definition);
  }

  get settlesOnArrival(): boolean {
    return this.isKept || this.clients.settlesOnArrival;
  }

  private get holdsDeliveries(): boolean {
    return !this.isAutoAck || this.settlesOnArrival;
  }

  updateFlow(): void {
    const { carrier } = this.clients;
    const queuedBytes = carrier instanceof LinkCarrier ? carrier.queuedBytes : 0;
    const isWanted = this.isAttached && this.isFlowOpen && this.window.isOpen(queuedBytes);
    const isOpen = isWanted && carrier?.pathOf(this.queue.id).isOpen === true;
    if (isOpen === this.isQueueOpen) return;
    this.isQueueOpen = isOpen;
    if (this.isSubscribed) this.queue.setFlow(this.localId, isOpen);
  }

  subscribe(request: SubscribeRequest, token: number): void {
    this.description = request.description;
    this.queue.subscribe(request, this, this, token);
  }

  /** Records that a subscription has begun. The queue treats a new subscription as open for deliveries. */
  began(): void {
    this.isSubscribed = true;
    this.deliveredCount = 0;
    this.creditBase = 0;
    this.isQueueOpen = true;
    this.updateFlow();
  }

  /** A consumer that was paused at its end never returns its checkpoints. */
  private ended(): void {
    this.isSubscribed = false;
    this.window.release();
  }

  /** Withdraws the credit of a repeated subscription. Deliveries may have been lost, so both nodes count from 0. */
  resetCredit(hasCredit: boolean): void {
    this.creditBase = this.deliveredCount;
    if (hasCredit) this.setCredit(0, null);
  }

  setCredit(limit: number, question: CreditQuestion | null): void {
    this.queue.setCredit(this.localId, this.creditBase + limit, question);
  }

  onCreditAnswer(_holder: HolderId, token: number, available: number): void {
    // Before the subscription is repeated, deliveries that preceded this answer may be missing.
    if (this.isAttached)
      this.clients.carrier?.pathOf(this.queue.id).answers.onCreditAnswer(this.remoteId, token, available);
  }

  /** Cancels a subscription that the client ended while there was no link. The holder keeps its messages. */
  endSubscription(): void {
    this.isFlowOpen = false;
    this.updateFlow();
    if (this.isSubscribed) this.queue.cancel(this.localId, this, NOBODY_ASKS);
  }

  onDelivery(
    _holder: HolderId,
    epoch: number,
    position: number,
    message: Message,
    isRedelivered: boolean,
    deliveryCount: number,
    failedCount = 0,
  ): void {
    this.deliveredCount++;
    if (this.holdsDeliveries) this.held.set(position, epoch);
    const { carrier } = this.clients;
    if (isChecking)
      invariant(carrier !== null || this.holdsDeliveries, 'an unsent delivery stays unsettled (rule kept-delivery)');
    if (carrier === null) return; // the message is requeued when the next link reports that the client lacks it
    if (isChecking)
      invariant(this.isAttached, 'a new link gets deliveries after its report (rule paused-subscription)');
    const path = carrier.pathOf(this.queue.id, message.bodyBytes);
    const item = placed(epoch, position, message, isRedelivered, deliveryCount, failedCount);
    path.answers.onDelivery(this.remoteId, item, message);
    if (this.window.add(message.memoryBytes)) this.sendCheckpoint(path, message);
    if (!path.isOpen) this.clients.updateFlow();
  }

  /** The copy of a large message on another node counts here, because only its queue can wait for room. */
  private isCopied(message: Message): boolean {
    return message.bodyBytes > LARGE_BYTES && this.clients.carrier instanceof LinkCarrier;
  }

  private keepCopy(message: Message): (() => void) | undefined {
    const connectionName = this.description?.connectionName ?? REMOTE_GET;
    this.receiver ??= { vhost: this.queue.definition.vhost, connectionName };
    return this.clients.context()?.output.keepCopy(this.receiver, message);
  }

  private sendCheckpoint(path: QueuePath, last: Message): void {
    const giveBack = this.isCopied(last) ? this.keepCopy(last) : undefined;
    path.answers.onCheckpoint(this.remoteId, this.window.checkpoint(giveBack));
    this.updateFlow();
  }

  onCheckpoint(checkpoint: number): void {
    this.window.release(checkpoint);
    this.updateFlow();
  }

  onCancelled(_holder: HolderId, reason: CancelReason): void {
    this.ended();
    this.clients.carrier?.pathOf(this.queue.id).answers.onCancelled(this.remoteId, reason);
  }

  unlinkedMsSince(monotonicMs: number): number {
    return this.clients.unlinkedMsSince(monotonicMs);
  }

  onAckTimeout(_holder: HolderId, timeoutMs: number): void {
    this.held.clear();
    this.clients.carrier?.pathOf(this.queue.id).answers.onAckTimeout(this.remoteId, timeoutMs);
  }

  /** Forwards a reply of the queue. The token is the number of the other node's request. */
  onQueueReply(_queue: Queue, request: number, reply: QueueReply): void {
    if (reply.type === 'subscribed') this.began();
    if (reply.type === 'cancelled') this.ended();
    if (reply.type === 'got' && this.holdsDeliveries) this.held.set(reply.position, reply.epoch);
    this.clients.reply(this.queue.id, request, reply);
    if (reply.type !== 'got' || !this.isCopied(reply.message) || !this.isAttached) return;
    this.window.add(reply.message.memoryBytes);
    this.sendCheckpoint(this.clients.carrier!.pathOf(this.queue.id), reply.message);
  }

  /** Settles `count` messages from `position` on. Returns false if it has skipped one that this holder does not have. */
  settle(epoch: number, position: number, outcome: SettleOutcome, count: number, change?: Modification): boolean {
    const { held, queue, localId } = this;
    let hadAll = true;
    for (const end = position + count; position < end; position++) {
      if (held.get(position) === epoch) {
        held.delete(position);
        queue.settle(localId, epoch, position, outcome, change);
      } else hadAll = false;
    }
    return hadAll;
  }

  /** Records the messages that the client received from the previous leader. */
  claimed(held: readonly HeldMessage[]): void {
    this.held.clear();
    for (const { epoch, position } of held) this.held.set(position, epoch);
  }

  /** Requeues the messages that the client does not have. @param isComplete it has seen none of them */
  keepOnly(held: readonly HeldMessage[], isComplete: boolean): void {
    this.giveBack(this.forgetOthers(held), isComplete ? SettleOutcome.lost : SettleOutcome.restore);
  }

  /** Called when the client's node releases the holder. That node has settled all deliveries that it passed on. */
  returnKept(): void {
    if (this.description !== null && this.isAutoAck) this.keepOnly([], true);
  }

  /** Forgets and returns the messages that are not in `held`. */
  forgetOthers(held: readonly HeldMessage[]): readonly HeldMessage[] {
    const known = new Map(held.map(({ epoch, position }) => [position, epoch]));
    const others: HeldMessage[] = [];
    for (const [position, epoch] of this.held) if (known.get(position) !== epoch) others.push({ epoch, position });
    for (const { position } of others) this.held.delete(position);
    return others;
  }

  giveBack(others: readonly HeldMessage[], outcome: SettleOutcome): void {
    for (const { epoch, position } of others) this.queue.settle(this.localId, epoch, position, outcome);
  }
}

/** Returns the entry that is sent to the client's node for a delivery. */
export function placed(
  epoch: number,
  position: number,
  message: Message,
  isRedelivered: boolean,
  deliveryCount: number,
  failedCount = 0,
): QueuedMessage {
  const item = new QueuedMessage(epoch, position, message, 0, message.isPersistent, message.bodyBytes, 0, 0);
  item.isRedelivered = isRedelivered;
  item.deliveryCount = deliveryCount;
  item.failedCount = failedCount;
  return item;
}
