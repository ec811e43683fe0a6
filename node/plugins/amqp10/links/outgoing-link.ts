/**
 * A link on which the client receives. It turns the client's flow frames into credit, and answers drain and echo after the
 * messages that precede them. A subclass provides the messages.
 *
 * Source: AMQP 1.0, 2.6.7 to 2.6.10.
 */
import { type Flow, remaining } from '../../../../proto/amqp10/delivery-frames.ts';
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import type { OutgoingLinkStatus } from '../../../broker/front-end/front-end.ts';
import type { Amqp10Session } from '../session/session.ts';
import { type Attach, Link } from './link.ts';

export class Delivery {
  readonly link: OutgoingLink;
  /** A message of the broker, or encoded sections. */
  readonly content: Message | Buffer;
  epoch = 0;
  position = 0;
  isRedelivered = false;
  deliveryCount = 0;
  failedCount = 0;
  countsOnlyFailures = false;
  /** Assigned with the first transfer, so that delivery ids have no gaps. */
  tag = 0;
  sentBytes = 0;

  constructor(link: OutgoingLink, content: Message | Buffer) {
    this.link = link;
    this.content = content;
  }
}

export abstract class OutgoingLink extends Link {
  abstract readonly credit: number;
  /** True if messages are sent settled. */
  abstract readonly isSettled: boolean;
  /** Null for a link that operators do not see. */
  abstract readonly queueName: string | null;
  /** The client's limit; 0 for none. */
  readonly messageBytesMax: number;
  /** Deliveries that the session has not written yet. */
  private waitingCount = 0;
  private isFlowDue = false;
  private noCreditSinceMs: number | null = this.client.context.node.broker.clock.wallMs();

  constructor(session: Amqp10Session, attach: Attach) {
    super(session, attach);
    this.messageBytesMax = Number(attach.maxMessageSize);
    session.sending.links.add(this);
  }

  /** Called when `isOpen` may have changed. */
  abstract updateFlow(): void;
  /** Replaces the credit. Drain and echo must be answered by `onCreditState`. */
  protected abstract setCredit(credit: number, isDrain: boolean, isEcho: boolean): void;

  get isOpen(): boolean {
    return this.session.sending.isOpen && !this.isStopped;
  }

  onTransfer(): void {
    throw new Amqp10Error('illegal-state', 'got a transfer on a link on which the client is the receiver');
  }

  onFlow({ credit, deliveryCount, isDrain, isEcho }: Flow): void {
    this.isDrain = isDrain;
    this.setCredit(credit < 0 ? this.credit : remaining(credit, this.deliveryCount, deliveryCount), isDrain, isEcho);
    this.count(0);
  }

  /** @param drained the credit that found no message */
  onCreditState(available: number, drained: number): void {
    this.available = available;
    this.count(drained);
    if (this.waitingCount > 0) this.isFlowDue = true;
    else if (!this.isEnded) this.session.sendFlow(this);
  }

  /** Sends a message whose credit is already subtracted. Hot path. */
  send(delivery: Delivery): void {
    this.count(1);
    this.waitingCount++;
    this.session.sending.send(delivery);
  }

  /** Returns whether the client takes a message of this size. Otherwise, the link ends when the queue's call has returned. */
  admit(bytes: number): boolean {
    if (this.messageBytesMax === 0 || bytes <= this.messageBytesMax) return true;
    this.isStopped = true;
    this.updateFlow();
    const text = `the next message has ${bytes} bytes, but the receiver's max-message-size is ${this.messageBytesMax}`;
    queueMicrotask(() => this.fail(new Amqp10Error('link:message-size-exceeded', text)));
    return false;
  }

  /** Called before the first transfer of a message. */
  nextTag(_delivery: Delivery): number {
    return this.session.unsettled.tags.skip();
  }

  /** Called after the last transfer of a message. Hot path. */
  onSent(_delivery: Delivery): void {
    if (--this.waitingCount > 0 || !this.isFlowDue) return;
    this.isFlowDue = false;
    this.session.sendFlow(this);
  }

  status(): OutgoingLinkStatus | null {
    if (this.queueName === null || this.address === null) return null;
    return {
      handle: this.handle,
      link_name: this.name,
      source_address: this.address,
      queue_name: this.queueName,
      send_settled: this.isSettled,
      max_message_size: this.messageBytesMax || 'unlimited',
      delivery_count: this.deliveryCount,
      credit: this.credit,
      no_credit_since: this.noCreditSinceMs,
    };
  }

  protected close(): void {
    this.session.sending.links.delete(this);
    this.session.sending.updateFlow();
  }

  private count(usedCredit: number): void {
    this.deliveryCount = (this.deliveryCount + usedCredit) >>> 0;
    if (this.credit > 0 || usedCredit > 0) this.noCreditSinceMs = null;
    if (this.credit === 0) this.noCreditSinceMs ??= this.client.context.node.broker.clock.wallMs();
  }
}
