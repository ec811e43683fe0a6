/**
 * Lets the large messages of a queue wait until their vhost has room for more output (loans.ts). The queue remembers the
 * message that was refused, so that it need not keep or read its content meanwhile.
 *
 * A queue has one place in the line of its vhost. It asks for an idle client if it has one, and otherwise for the
 * consumer whose turn it is.
 */
import type { Message } from '../../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import { Debt, isAhead, type Terms } from '../../base/loan-rules.ts';
import type { Borrower, Loans, LoanWait } from '../../base/loans.ts';
import { type QueueConsumer, type Scheduler, SETTLED } from '../consumers/scheduler.ts';

/** The number of recalls, one per second, after which a queue gives up room that it has not used. */
const RECALLS_MAX = 10;

export class LargeDeliveries implements Borrower<never> {
  /** The message that was refused last. Null after a delivery. */
  next: QueuedMessage | null = null;
  state: 'none' | 'waiting' | 'lent' = 'none';
  private readonly debt = new Debt();
  private readonly forIdle: Terms = { debt: this.debt, client: 'idle' };
  private readonly forHolding: Terms = { debt: this.debt, client: 'holding' };
  private readonly forAutoAck: Terms = { debt: this.debt, client: 'auto-ack' };
  /** The terms of the place in the line, or of the message that was admitted last. */
  terms = this.forIdle;
  private recallCount = 0;
  private readonly queue: {
    readonly definition: { readonly vhost: string };
    readonly scheduler: Scheduler;
    wake(): void;
  };
  private readonly loans: Loans;

  constructor(queue: LargeDeliveries['queue'], loans: Loans) {
    this.queue = queue;
    this.loans = loans;
  }

  /** After false, the queue is woken when there is room. @param consumer null for basic.get */
  admits(item: QueuedMessage, consumer: QueueConsumer | null): boolean {
    const { loans } = this;
    const { vhost } = this.queue.definition;
    // Another node gets a copy for each consumer, and a get may come from there.
    const isShared = consumer !== null && consumer.sink.settlesOnArrival !== true;
    if (isShared && item.message !== null && loans.isLent(item.message)) return true;
    const terms = this.termsFor(consumer);
    if (this.state === 'lent' && isAhead(terms) && !isAhead(this.terms)) this.forget(); // the idle client has gone
    if (this.state === 'lent') return true;
    const isChanged = terms !== this.terms;
    this.terms = terms;
    if (this.state === 'none') {
      const granted = loans.termsNow(vhost, terms, item.bodyBytes);
      if (granted !== null) {
        this.terms = granted;
        return true;
      }
      this.state = 'waiting';
      loans.borrow(this, vhost, this, item.bodyBytes, null);
    } else if (isChanged) loans.review(vhost);
    this.next = item;
    return false;
  }

  private termsFor(consumer: QueueConsumer | null): Terms {
    if (consumer === null || !mayBeBusy(consumer)) return this.forIdle;
    return consumer.request.isAutoAck ? this.forAutoAck : this.forHolding;
  }

  /** Returns the consumer for the refused message. @param first the one whose turn it is */
  takerFor(first: QueueConsumer, isAutoAckOnly: boolean): QueueConsumer {
    if (this.next === null || !mayBeBusy(first) || (this.state === 'lent' && isAhead(this.terms))) return first;
    return this.queue.scheduler.nextFree(isAutoAckOnly ? isIdleAutoAck : isIdle) ?? first;
  }

  /**
   * Returns whether a consumer should not count on a delivery, because it may wait until another client has ended a job.
   * A client that holds nothing waits, as it does for a read.
   */
  isLateFor(consumer: QueueConsumer): boolean {
    return this.state === 'waiting' && consumer.unsettledCount > 0;
  }

  /** Returns whether a consumer is about to get credit from a global prefetch. It has a second to use the room. */
  get awaitsCredit(): boolean {
    if (this.recallCount > 0) return false;
    for (const { watch } of this.queue.scheduler.all()) if (watch !== null) return true;
    return false;
  }

  /** Why the next message waits. Null if it does not. */
  get wait(): LoanWait | null {
    return this.loans.waitOf(this);
  }

  /** Counts a message until the result is called. Its receiver then keeps the loan. */
  lend(message: Message): () => void {
    const terms = this.loans.termsOf(this) ?? this.terms;
    const giveBack = this.loans.passOn(this.queue.definition.vhost, message, terms);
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

/**
 * Without acknowledgements, nothing tells when a consumer has finished a message. One that has settled its latest delivery
 * has only put the older ones aside, as Celery does for a countdown.
 */
function mayBeBusy({ request, unsettledCount, deliveredCount, latestPosition }: QueueConsumer): boolean {
  if (request.isAutoAck) return deliveredCount > 0 || request.wasActive === true;
  return unsettledCount > 0 && latestPosition !== SETTLED;
}

const isIdle = (consumer: QueueConsumer): boolean => !mayBeBusy(consumer);
const isIdleAutoAck = (consumer: QueueConsumer): boolean => consumer.request.isAutoAck && isIdle(consumer);
