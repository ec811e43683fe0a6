/** Links whose messages come from this node without a queue, so that they count their credit themselves. Their messages are settled. */
import type { Message } from '../../../../proto/entry/message.ts';
import type { ConsumerSink, HolderId } from '../../../broker/queue/queue.ts';
import { Delivery, OutgoingLink } from './outgoing-link.ts';

export abstract class LocalLink extends OutgoingLink {
  readonly isSettled = true;
  credit = 0;

  protected get canSend(): boolean {
    return this.credit > 0 && this.isOpen;
  }

  protected setCredit(credit: number, isDrain: boolean, isEcho: boolean): void {
    this.credit = credit;
    this.updateFlow();
    if (!isDrain && !isEcho) return;
    const drained = isDrain ? this.credit : 0;
    this.credit -= drained;
    this.updateFlow();
    this.onCreditState(0, drained);
  }

  protected sendContent(content: Message | Buffer): void {
    this.credit--;
    this.send(new Delivery(this, content));
  }
}

/** Direct reply-to. Replies wait for credit. */
export class ReplyLink extends LocalLink implements ConsumerSink {
  private readonly consumer = this.client.broker.createReplyConsumer(
    this,
    this.client.context.node.broker.nextHolderId(),
  );
  readonly queueName = this.consumer.address;

  constructor(...link: ConstructorParameters<typeof LocalLink>) {
    super(...link);
    this.updateFlow();
  }

  updateFlow(): void {
    this.consumer.setFlow(this.canSend);
  }

  onDelivery(_holder: HolderId, _epoch: number, _position: number, message: Message): void {
    this.session.counters.deliverNoAck++;
    this.sendContent(message);
    if (this.credit === 0) this.updateFlow();
  }

  // Only queues make these calls.
  onCancelled(): void {}
  onAckTimeout(): void {}

  protected override close(): void {
    this.consumer.close();
    super.close();
  }
}
