/**
 * Lets the large messages of a queue wait until their vhost has room for more output (loans.ts). The queue remembers the
 * message that was refused, so that it need not keep or read its content meanwhile.
 *
 * Only a client without unacknowledged deliveries gets a place in the line. The others may not read for a long time.
 */
import type { Message } from '../../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { Borrower, Loans } from '../../base/loans.ts';
import type { QueueConsumer } from '../consumers/scheduler.ts';

/** The number of recalls, one per second, after which a queue gives up room that it has not used. */
const RECALLS_MAX = 10;

export class LargeDeliveries implements Borrower<never> {
  /** The message that was refused last. Null after a delivery. */
  next: QueuedMessage | null = null;
  state: 'none' | 'waiting' | 'lent' = 'none';
  private recallCount = 0;
  private readonly queue: { readonly definition: { readonly vhost: string }; wake(): void };
  private readonly loans: Loans;

  constructor(queue: LargeDeliveries['queue'], loans: Loans) {
    this.queue = queue;
    this.loans = loans;
  }

  /** After false, the queue is woken when there is room, if the state is `waiting`. @param consumer null for basic.get */
  admits(item: QueuedMessage, consumer: QueueConsumer | null): boolean {
    const { loans } = this;
    const { vhost } = this.queue.definition;
    const isAhead = consumer !== null && consumer.unsettledCount > 0;
    // Another node gets a copy for each consumer, and a get may come from there.
    const isShared = consumer !== null && consumer.sink.settlesOnArrival !== true;
    if (isShared && item.message !== null && loans.isLent(item.message)) return true;
    if ((this.state === 'lent' && !isAhead) || loans.hasRoom(vhost, isAhead ? item.bodyBytes : 0)) return true;
    this.next = item;
    if (this.state === 'none' && !isAhead) {
      this.state = 'waiting';
      loans.borrow(this, vhost, this, item.bodyBytes, null);
    }
    return false;
  }

  /** The connections that keep the next message waiting. */
  get waitsFor(): string[] {
    return this.next === null ? [] : this.loans.slowReaders(this.queue.definition.vhost);
  }

  /** Counts a message until the result is called. Its receiver then keeps the loan. */
  lend(message: Message): () => void {
    const giveBack = this.loans.keep(this.queue.definition, message, 'queue');
    this.forget();
    return giveBack;
  }

  /** Leaves the line, or gives up the room. */
  forget(): void {
    this.next = null;
    this.state = 'none';
    this.recallCount = 0;
    this.loans.giveBack(this);
  }

  onLent(): void {
    this.state = 'lent';
    this.queue.wake();
  }

  onRecalled(): void {
    if (++this.recallCount >= RECALLS_MAX) this.forget();
    this.queue.wake();
  }
}
