/**
 * The consumers and basic.get channels of this node in one QueueClient, with the
 * messages that they hold and the settles that the leader has not confirmed.
 *
 * This state outlives a link and a leader: `repeat` sends the whole state again (replication rules kept-settles,
 * one-leader and paused-subscription). Deliveries without acknowledgement from another node are settled when they
 * arrive (rule kept-delivery).
 */
import { LazyMap } from '../../../proto/base/collections/lazy-map.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import {
  CLAIMS_MAX,
  type HeldMessage,
  type QueueRequestHandler,
  TEXT_BYTES_MAX,
} from '../../../proto/peer/queue-frames.ts';
import {
  type CancelReason,
  FAILURE,
  type HolderId,
  type Modification,
  type QueueReply,
  type ReleaseCause,
  SettleOutcome,
  type SubscribeRequest,
} from '../queue/queue.ts';
import { isRejectRetried, isReturnDelayed } from '../queue/requeue/retry-rules.ts';
import type { QueueClient } from './queue-client.ts';
import { RemoteHolder } from './remote-holder.ts';
import type { RemoteAsker } from './remote-leader.ts';
import { RemoteSettles } from './remote-settles.ts';

/** Above this number of unanswered settles, consumers without acknowledgements use up their windows and wait. */
export const UNANSWERED_SETTLES_MAX = 100_000;

/**
 * Leaves the message as it is. A requeue needs a change to be repeated, and so to keep its delay (rule kept-settles).
 */
const EMPTY_CHANGE: Modification = { isFailed: false, annotations: null };

export class RemoteHolders {
  private readonly queue: QueueClient;
  /** Only `open` and `drop` change it. */
  readonly byId = new LazyMap<HolderId, RemoteHolder>();
  private readonly settles: RemoteSettles;
  /** The epochs of the messages whose acknowledgements the last `repeat` has sent, by position. */
  private accepted: Map<number, number> | null = null;
  /** True while the node prepares to close its clients. */
  private isPaused = false;
  /** The queue's epoch at the last `repeat`, and the number of messages that the running one may still name. */
  private repeatedEpoch = -1;
  private listRoom = Number.POSITIVE_INFINITY;
  /** True while a new settle must not be sent, because it would overtake those that `repeat` is about to send. */
  private isBeforeRepeat = false;

  constructor(queue: QueueClient) {
    this.queue = queue;
    this.settles = new RemoteSettles(queue.id);
  }

  get isIdle(): boolean {
    return this.byId.size === 0 && this.settles.count === 0;
  }

  get hasUnsettled(): boolean {
    return Iterator.from(this.byId.values()).some(({ held }) => held.size > 0);
  }

  /** Pauses or resumes all consumers, whatever their own flow is. */
  setPaused(isPaused: boolean): void {
    this.isPaused = isPaused;
    for (const [id, { isFlowOpen }] of [...this.byId]) this.sendFlow(id, isFlowOpen);
  }

  private sendFlow(id: HolderId, isOpen: boolean): void {
    this.queue.path?.requests.onFlow(this.queue.id, id, isOpen && !this.isPaused);
  }

  sendSubscribe(id: HolderId, holder: RemoteHolder, asker: RemoteAsker): void {
    const { path } = this.queue;
    const { request } = holder;
    if (path === null || request === null) {
      asker({ type: 'moved' });
      return;
    }
    holder.checkpoint = 0; // the leader begins a new window
    holder.settlesOnArrival = request.isAutoAck && path.publishHere === undefined;
    path.requests.onSubscribe({
      ...request,
      request: this.queue.request(asker),
      queueId: this.queue.id,
      isFlowOpen: holder.isFlowOpen && !this.isPaused,
      hasCredit: request.hasCredit === true,
      description: describe(request),
      held: this.list(id),
      isComplete: !holder.mayHaveRequeued,
      wasActive: holder.wasActive,
      isKept: holder.sink?.settlesOnArrival === true,
    });
  }

  /** Returns the messages that the leader must assign to a holder, including those whose settles it may have missed. */
  private list(id: HolderId): HeldMessage[] {
    const held = this.byId.get(id)?.list(this.listRoom) ?? [];
    this.settles.list(id, held, this.listRoom);
    this.listRoom -= held.length;
    return held;
  }

  setFlow(holder: HolderId, isOpen: boolean): void {
    const known = this.byId.get(holder);
    if (known === undefined || known.isFlowOpen === isOpen) return;
    known.isFlowOpen = isOpen;
    this.sendFlow(holder, isOpen);
    if (known.checkpoint !== 0) this.onCheckpoint(holder, known.checkpoint);
    this.releaseIfDone(holder);
  }

  /** A paused holder stays, because its release would end the loan of a message that its socket has not taken. */
  releaseIfDone(id: HolderId): void {
    const holder = this.byId.get(id);
    if (holder?.isIdle === true && holder.isFlowOpen) this.release(id);
  }

  /** Returns a checkpoint to the leader, as soon as the consumer can take more. */
  onCheckpoint(id: HolderId, checkpoint: number): void {
    const holder = this.byId.get(id);
    if (holder === undefined) return;
    const isOpen = holder.isFlowOpen && !(holder.settlesOnArrival && this.settles.count > UNANSWERED_SETTLES_MAX);
    holder.checkpoint = isOpen ? 0 : checkpoint;
    if (isOpen) this.queue.path?.requests.onCheckpoint(id, checkpoint);
  }

  /** Handles a delivery from the leader. */
  onDelivery(id: HolderId, item: QueuedMessage, message: Message): void {
    const holder = this.byId.get(id);
    if (holder === undefined || holder.request === null || holder.sink === null) return;
    const { request, sink } = holder;
    const { epoch, position, isRedelivered, deliveryCount, failedCount } = item;
    holder.wasActive = true;
    if (isRedelivered && this.absorb(id, holder, request, item)) return;
    if (holder.settlesOnArrival && sink.isEnded === true) {
      this.send(id, epoch, position, SettleOutcome.unsent);
      return;
    }
    if (!request.isAutoAck || sink.settlesOnArrival === true) holder.hold(epoch, position, deliveryCount);
    else if (holder.settlesOnArrival) this.send(id, epoch, position, SettleOutcome.accept);
    sink.onDelivery(id, epoch, position, message, isRedelivered, deliveryCount, failedCount);
  }

  /**
   * A leader that was elected while this node was silent delivers messages again that clients of this node have.
   * Returns true if the consumer holds the message or a client has acknowledged it, so that it is not passed on.
   */
  private absorb(id: HolderId, holder: RemoteHolder, request: SubscribeRequest, item: QueuedMessage): boolean {
    const { epoch, position } = item;
    const isHeld = holder.held.get(position) === epoch;
    if (!isHeld && this.accepted?.get(position) !== epoch) return false;
    // That leader may have refused a duplicate, so the job must run again (rule acknowledged-keys).
    if (this.queue.settings.isDeduplicated && (!isHeld || holder.announced.has(position))) return false;
    // The leader has used up credit for the delivery, so a consumer with credit must learn of it.
    if (request.hasCredit === true && holder.sink?.onAbsorbed === undefined) return false;
    if (this.queue.hasMovableWork || request.description.isTask === true) return false;
    if (isHeld) holder.hold(epoch, position, item.deliveryCount);
    else this.send(id, epoch, position, SettleOutcome.accept);
    holder.sink?.onAbsorbed?.(id);
    return true;
  }

  /** Handles the answer to a `get`, before the client sees it. */
  onGetAnswer(id: HolderId, isAutoAck: boolean, reply: QueueReply): void {
    const holder = this.byId.get(id);
    // If the answer was lost, `repeat` tells the leader that its message did not arrive.
    if (holder === undefined || reply.type !== 'got') return;
    const { epoch, position } = reply;
    if (!isAutoAck) holder.hold(epoch, position, reply.deliveryCount);
    else if (this.queue.path?.publishHere === undefined) this.send(id, epoch, position, SettleOutcome.accept);
  }

  private send(id: HolderId, epoch: number, position: number, outcome: SettleOutcome): void {
    this.settles.add(id, epoch, position, outcome, this.queue.path?.requests ?? null);
  }

  onConsumerCancelled(id: HolderId, reason: CancelReason): void {
    const holder = this.byId.get(id);
    const sink = holder?.sink;
    holder?.endSubscription();
    sink?.onCancelled(id, reason);
  }

  /** Returns all messages of a holder, and cancels its consumer. */
  end(id: HolderId, reason: CancelReason): void {
    const sink = this.byId.get(id)?.sink;
    if (reason === 'queue-deleted') this.drop(id);
    else this.release(id);
    sink?.onCancelled(id, reason);
  }

  /** Called when the leader has requeued all messages of this holder. */
  onAckTimeout(id: HolderId, timeoutMs: number): void {
    const holder = this.byId.get(id);
    holder?.clear();
    holder?.sink?.onAckTimeout(id, timeoutMs);
  }

  settle(holder: HolderId, epoch: number, position: number, outcome: SettleOutcome, change?: Modification): void {
    if (outcome === SettleOutcome.reject && isRejectRetried(this.queue.settings, change)) {
      this.settle(holder, epoch, position, SettleOutcome.requeue, FAILURE); // only this can be repeated (rule kept-settles)
      return;
    }
    if (outcome === SettleOutcome.requeue && isReturnDelayed(this.queue.settings.retry, false)) change ??= EMPTY_CHANGE;
    const known = this.byId.get(holder);
    if (known === undefined || known.held.get(position) !== epoch) return;
    const deliveryCount = known.forget(position);
    const requests = this.isBeforeRepeat ? null : (this.queue.path?.requests ?? null);
    this.settles.add(holder, epoch, position, outcome, requests, change, deliveryCount);
  }

  announceAck(id: HolderId, epoch: number, position: number): void {
    const holder = this.byId.get(id);
    if (holder?.held.get(position) !== epoch) return;
    holder.announced.add(position);
    this.queue.path?.requests.onAnnounce(this.queue.id, epoch, position, 1);
  }

  /** Frees the keys of all acknowledged messages. Call it before the publishes are repeated, which precede the settles. */
  repeatAnnouncements(): void {
    const announcer = this.queue.path?.requests;
    if (announcer === undefined) return;
    this.settles.announce(announcer);
    for (const { announced, held } of this.byId.values()) {
      for (const position of announced.values()) announcer.onAnnounce(this.queue.id, held.get(position)!, position, 1);
    }
  }

  onSettled(through: number): void {
    const wasFull = this.settles.count > UNANSWERED_SETTLES_MAX;
    this.settles.answer(through);
    if (wasFull) for (const [id, { checkpoint }] of this.byId) if (checkpoint !== 0) this.onCheckpoint(id, checkpoint);
  }

  open(id: HolderId): RemoteHolder {
    let holder = this.byId.get(id);
    if (holder === undefined) {
      holder = new RemoteHolder();
      this.byId.set(id, holder);
      this.queue.leader.addHolder(id, this.queue);
    }
    return holder;
  }

  drop(id: HolderId): boolean {
    this.queue.leader.removeHolder(id);
    return this.byId.delete(id);
  }

  release(id: HolderId, cause?: ReleaseCause): void {
    if (this.drop(id)) this.queue.path?.requests.onRelease(this.queue.id, id, cause);
  }

  endAll(reason: CancelReason): void {
    for (const id of [...this.byId.keys()]) this.end(id, reason);
    this.settles.answer(Number.POSITIVE_INFINITY);
  }

  /** Cancels the consumers that do not wait for the return of the queue's node (rule silent-node). */
  onUnavailable(): void {
    if (this.queue.hasMovableWork) this.endAll('unavailable');
    for (const [id, { request }] of [...this.byId]) {
      if (request?.isCancelledOnFailover === true || request?.description.isTask === true) this.end(id, 'unavailable');
    }
  }

  /** Cancels the consumers that subscribed with x-cancel-on-ha-failover. */
  cancelOnFailover(): void {
    for (const [id, { request }] of [...this.byId]) {
      if (request?.isCancelledOnFailover === true) this.onConsumerCancelled(id, 'failover');
    }
  }

  /** Tells the leader again which consumers exist, which messages they hold, and which ones they settled. */
  repeat(requests: QueueRequestHandler): void {
    const { epoch, replication } = this.queue.definition;
    // A new leader would ignore the rest of a long list, and has delivered nothing to this node yet.
    if (replication !== null && epoch !== this.repeatedEpoch) this.listRoom = CLAIMS_MAX;
    this.repeatedEpoch = epoch;
    this.isBeforeRepeat = true;
    for (const [id, { sink }] of this.byId) sink?.onResubscribing?.(id);
    this.isBeforeRepeat = false;
    this.accepted = this.settles.count === 0 ? null : this.settles.accepted();
    const requeuing = this.settles.forgetReturned((id, position) => this.byId.get(id)?.held.get(position));
    for (const [id, holder] of this.byId) {
      holder.checkpoint = 0; // it belongs to a former link or leader
      holder.mayHaveRequeued ||= requeuing.has(id);
      if (holder.request !== null) this.sendSubscribe(id, holder, this.resubscriber(id, holder));
      else requests.onAttach(this.queue.id, id, this.list(id), !holder.mayHaveRequeued);
    }
    // A new leader accepts a settle only from the message's holder, so a released one is attached for its settles.
    const released = [...this.settles.holders()].filter((id) => !this.byId.has(id));
    for (const id of released) requests.onAttach(this.queue.id, id, this.list(id));
    this.listRoom = Number.POSITIVE_INFINITY;
    this.settles.repeat(requests);
    for (const id of released) requests.onRelease(this.queue.id, id);
    for (const [id, { isIdle }] of this.byId) if (isIdle) this.release(id);
  }

  private resubscriber(id: HolderId, holder: RemoteHolder): RemoteAsker {
    return ({ type }) => {
      if (type === 'subscribed') {
        holder.mayHaveRequeued = false;
        holder.wasActive = false;
        this.byId.get(id)?.sink?.onResubscribed?.(id);
      } else if (type !== 'moved') this.onConsumerCancelled(id, type === 'gone' ? 'queue-deleted' : 'unavailable');
      // Without a link, or for a replicated queue, the subscription is repeated on the next link or to the next
      // leader. Otherwise the leader is not ready yet: the consumer is cancelled, and its channel subscribes again.
      else if (this.queue.leader.carrier !== null && this.queue.definition.replication === null) {
        this.onConsumerCancelled(id, 'failover');
      }
    };
  }
}

/** Encodes the description of a consumer. If its arguments are too large, it keeps only the one that the leader applies. */
function describe(request: SubscribeRequest): string {
  const description = { isTask: false, ...request.description };
  const text = JSON.stringify(description);
  if (Buffer.byteLength(text) <= TEXT_BYTES_MAX) return text;
  const timeout = description.arguments['x-consumer-timeout'];
  return JSON.stringify({ ...description, arguments: { 'x-consumer-timeout': timeout } });
}
