/**
 * One subscription of a channel. It receives deliveries from the queue and passes them to the channel, which assigns
 * their tags and writes them. It is also the holder of its unsettled deliveries.
 *
 * When the queue's leader moves, the consumer subscribes again. With x-cancel-on-ha-failover, it is cancelled instead.
 */
import type { Message } from '../../../proto/entry/message.ts';
import type {
  CancelReason,
  ConsumerSink,
  HolderId,
  Queue,
  QueueReply,
  QueueReplySink,
  SubscribeRequest,
} from '../../broker/queue/queue.ts';
import type { ReplyConsumer } from '../../broker/session.ts';
import { MOVED_RETRIES_MAX } from '../../network/consuming/ask-queue.ts';
import { DeliverTemplates } from './deliver-templates.ts';
import type { Holding } from './holding.ts';

/** What a consumer needs of its channel. */
export interface ConsumerOwner {
  readonly number: number;
  deliver(
    consumer: Consumer,
    epoch: number,
    position: number,
    message: Message,
    isRedelivered: boolean,
    deliveryCount: number,
    failedCount: number,
  ): void;
  /** Looks the queue up again after its leader has changed. Returns null if it was deleted. */
  findAgain(queue: Queue): Queue | null;
  /** Called when the broker cancels the consumer, so that the client is notified. */
  onConsumerCancelled(consumer: Consumer): void;
  onAckTimeout(consumer: Consumer, timeoutMs: number): void;
  onHoldingEmpty(holding: Holding): void;
  /** Calls `run` after a short while, unless the channel is closed by then. */
  later(run: () => void): void;
  isFlowOpenFor(consumer: Consumer): boolean;
}

export class Consumer implements ConsumerSink, QueueReplySink, Holding {
  readonly owner: ConsumerOwner;
  readonly request: SubscribeRequest;
  readonly consumerTag: string;
  readonly holder: HolderId;
  readonly isAutoAck: boolean;
  readonly isLimited: boolean;
  readonly templates: DeliverTemplates;
  /** True if first deliveries have the header x-delivery-count too. */
  readonly showsDeliveryCount: boolean;
  queue: Queue;
  unsettledCount = 0;
  isFlowOpen = true;
  state: 'subscribing' | 'active' | 'resubscribing' | 'ended' = 'subscribing';
  private resubscribeToken = 0;
  private movedCount = 0;

  constructor(owner: ConsumerOwner, queue: Queue, request: SubscribeRequest) {
    this.owner = owner;
    this.queue = queue;
    this.request = request;
    this.consumerTag = request.consumerTag;
    this.holder = request.holder;
    this.isAutoAck = request.isAutoAck;
    this.isLimited = !request.isAutoAck;
    this.showsDeliveryCount = queue.definition.type === 'quorum';
    this.templates = new DeliverTemplates(owner.number, request.consumerTag);
  }

  /** Subscribes to `queue`, also after a change of leader. The answer goes to `sink`. */
  subscribe(queue: Queue, sink: QueueReplySink, token: number): void {
    this.queue = queue;
    queue.subscribe(this.request, this, sink, token);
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
    this.owner.deliver(this, epoch, position, message, isRedelivered, deliveryCount, failedCount);
  }

  onCancelled(_holder: HolderId, reason: CancelReason): void {
    if (this.state === 'ended') return;
    if (reason === 'failover' && !this.request.isCancelledOnFailover) this.resubscribe();
    else this.endByBroker();
  }

  onAckTimeout(_holder: HolderId, timeoutMs: number): void {
    if (this.state !== 'ended') this.owner.onAckTimeout(this, timeoutMs);
  }

  onAllSettled(): void {
    this.owner.onHoldingEmpty(this);
  }

  setFlow(isOpen: boolean): void {
    if (this.isFlowOpen === isOpen) return;
    this.isFlowOpen = isOpen;
    if (this.state === 'active') this.queue.setFlow(this.holder, isOpen);
  }

  /** Called when the queue has accepted the subscription. Passes on a pause that was requested meanwhile. */
  activate(): void {
    this.state = 'active';
    this.movedCount = 0;
    this.isFlowOpen = this.owner.isFlowOpenFor(this);
    if (!this.isFlowOpen) this.queue.setFlow(this.holder, false);
  }

  endByBroker(): void {
    this.state = 'ended';
    this.owner.onConsumerCancelled(this);
  }

  private resubscribe(): void {
    this.state = 'resubscribing';
    const queue = this.owner.findAgain(this.queue);
    if (queue === null || ++this.movedCount > MOVED_RETRIES_MAX) this.endByBroker();
    else this.subscribe(queue, this, ++this.resubscribeToken);
  }

  /** Handles the answer to `resubscribe`. The answer to the first subscription goes to the channel. */
  onQueueReply(_queue: Queue, token: number, reply: QueueReply): void {
    if (this.state !== 'resubscribing' || token !== this.resubscribeToken) return;
    if (reply.type === 'subscribed') this.activate();
    else if (reply.type === 'moved') this.resubscribeLater();
    else this.endByBroker();
  }

  private resubscribeLater(): void {
    this.owner.later(() => {
      if (this.state === 'resubscribing') this.resubscribe();
    });
  }
}

/** A direct reply-to consumer: deliveries come from the broker's reply exchange, not from a queue (behaviours 124 to 127). */
export class ReplySubscription implements ConsumerSink {
  readonly consumerTag: string;
  readonly templates: DeliverTemplates;
  private readonly owner: ReplyOwner;
  private replyConsumer: ReplyConsumer | null = null;

  constructor(owner: ReplyOwner, consumerTag: string) {
    this.owner = owner;
    this.consumerTag = consumerTag;
    this.templates = new DeliverTemplates(owner.number, consumerTag);
  }

  attach(replyConsumer: ReplyConsumer): void {
    this.replyConsumer = replyConsumer;
  }

  get address(): string {
    return this.replyConsumer === null ? '' : this.replyConsumer.address;
  }

  onDelivery(_holder: HolderId, _epoch: number, _position: number, message: Message): void {
    this.owner.deliverReply(this, message);
  }

  onCancelled(): void {
    // A reply address is valid until its channel closes.
  }

  onAckTimeout(): void {
    // Replies are never unsettled.
  }

  setFlow(isOpen: boolean): void {
    this.replyConsumer?.setFlow(isOpen);
  }

  close(): void {
    this.replyConsumer?.close();
    this.replyConsumer = null;
  }
}

export interface ReplyOwner {
  readonly number: number;
  deliverReply(subscription: ReplySubscription, message: Message): void;
}
