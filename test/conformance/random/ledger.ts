/**
 * Tracks the messages of the random client and checks the broker's guarantees: no confirmed message is lost, no message
 * is delivered twice without the redelivered flag, and first deliveries keep the order of their publisher.
 *
 * There is one `Copy` per message and queue. It is `unsure` only if the client cannot know its state, for example after
 * a missing confirm, or an ack sent just before the connection was cut.
 */
import assert from 'node:assert/strict';

/**
 * - unconfirmed: published, without an answer yet
 * - there: ready in the queue
 * - held: delivered and not settled
 * - done: settled
 * - unsure: may or may not be in the queue
 * - gone: deleted with its queue, or transient and lost in a restart
 */
export type CopyState = 'unconfirmed' | 'there' | 'held' | 'done' | 'unsure' | 'gone';

export class Copy {
  readonly queue: QueueLedger;
  readonly body: string;
  readonly publisher: string;
  readonly sequence: number;
  /** True if it survives a restart in a durable queue. */
  readonly isPersistent: boolean;
  state: CopyState;
  wasSeen = false;
  /**
   * True if the message may have gone to a consumer that was closing. Its first observed delivery may then have the
   * redelivered flag.
   */
  mayBeMarked = false;

  constructor(queue: QueueLedger, publisher: string, sequence: number, isPersistent: boolean, state: CopyState) {
    this.queue = queue;
    this.isPersistent = isPersistent;
    this.body = bodyOf(publisher, sequence);
    this.publisher = publisher;
    this.sequence = sequence;
    this.state = state;
  }
}

export type QueueKind = 'durable' | 'transient' | 'quorum' | 'letters';

/** One queue from its declaration to its deletion. A new queue with the same name is a new object. */
export class QueueLedger {
  readonly name: string;
  readonly kind: QueueKind;
  readonly copies = new Map<string, Copy>();
  /** Number of messages purged since the last check. */
  private purgedCount = 0;

  private readonly findLetters: () => QueueLedger | null;

  constructor(name: string, kind: QueueKind, findLetters: () => QueueLedger | null) {
    this.name = name;
    this.kind = kind;
    this.findLetters = findLetters;
  }

  /** The current target of rejected messages. */
  get deadLetters(): QueueLedger | null {
    return this.findLetters();
  }

  add(publisher: string, sequence: number, isPersistent: boolean, state: CopyState): Copy {
    const copy = new Copy(this, publisher, sequence, isPersistent || this.kind === 'quorum', state);
    this.copies.set(copy.body, copy);
    return copy;
  }

  /** Adds a copy of the same message to this queue. */
  addLike(copy: Copy, state: CopyState): void {
    this.add(copy.publisher, copy.sequence, copy.isPersistent, state);
  }

  /** Lower bound of the number of ready messages. */
  get readyMin(): number {
    return Math.max(0, this.inState('there').length - this.purgedCount);
  }

  inState(...states: readonly CopyState[]): Copy[] {
    return [...this.copies.values()].filter((copy) => states.includes(copy.state));
  }

  /** Records the end of a consumer. Deliveries in transit are redelivered, or lost if it used auto-ack. */
  onConsumerEnded(isAutoAck: boolean): void {
    for (const copy of this.inState('there', 'unconfirmed', 'unsure')) {
      copy.mayBeMarked = true;
      if (isAutoAck) copy.state = 'unsure';
    }
  }

  onPurged(count: number): void {
    this.purgedCount += count;
  }

  /** Records the deletion. Messages in transit may end up in `successor`, the next queue with this name. */
  end(successor: QueueLedger): void {
    const onTheWay: CopyState[] =
      this.kind === 'letters' ? ['unconfirmed', 'unsure', 'there'] : ['unconfirmed', 'unsure'];
    for (const copy of this.copies.values()) {
      if (!copy.wasSeen && onTheWay.includes(copy.state)) successor.addLike(copy, 'unsure');
      copy.state = 'gone';
    }
    // A rejection in transit finds no queue, so its dead letter may never arrive.
    for (const copy of this.deadLetters?.inState('there') ?? []) if (!copy.wasSeen) copy.state = 'unsure';
  }

  /** Records a clean restart of the broker. */
  onRestart(): void {
    for (const copy of this.copies.values()) {
      const dead = this.deadLetters?.copies.get(copy.body);
      // The rejection may not have been processed, so the message can be in either queue.
      if (copy.state === 'done' && dead?.state === 'there' && !dead.wasSeen) {
        copy.state = 'unsure';
        dead.state = 'unsure';
      }
      if (!copy.isPersistent) copy.state = 'gone';
      else if (copy.state === 'there' && this.purgedCount > 0) copy.state = 'unsure';
    }
    this.purgedCount = 0;
  }

  /**
   * Checks the result of draining a queue that has no consumers or unsettled deliveries. `taken` is in delivery order.
   */
  checkDrained(taken: readonly Copy[]): void {
    const bodies = taken.map((copy) => copy.body);
    if (this.kind === 'durable' || this.kind === 'transient') this.checkOrder(taken); // requeues keep the order
    assert.equal(new Set(bodies).size, bodies.length, `${this.name}: a message is there twice`);
    const missing = this.inState('there');
    const unsure = this.inState('unsure', 'unconfirmed');
    const lost = missing.map((copy) => copy.body).join(' ');
    const { purgedCount } = this;
    assert.ok(missing.length <= purgedCount, `${this.name}: lost, with ${purgedCount} purged: ${lost}`);
    const purgeable = missing.length + unsure.length;
    assert.ok(purgedCount <= purgeable, `${this.name}: ${purgedCount} purged of ${purgeable} that could be there`);
    for (const copy of missing) copy.state = 'done';
    this.purgedCount = 0;
  }

  private checkOrder(taken: readonly Copy[]): void {
    const order = new OrderCheck();
    for (const copy of taken) order.follow(copy);
  }
}

/** Checks that messages arrive in the order of their publisher. */
export class OrderCheck {
  private readonly lastByLane = new Map<string, number>();

  follow(copy: Copy): void {
    const lane = `${copy.queue.name} ${copy.publisher}`;
    const last = this.lastByLane.get(lane) ?? 0;
    assert.ok(copy.sequence > last, `${copy.queue.name}: ${copy.body} came after number ${last} of its publisher`);
    this.lastByLane.set(lane, copy.sequence);
  }
}

/** Checks that a delivery is allowed. Returns its copy, unchanged. */
export function checkDelivery(queue: QueueLedger, body: string, isRedelivered: boolean): Copy {
  const copy = queue.copies.get(body);
  const what = `${queue.name}: ${body}`;
  assert.ok(copy !== undefined, `${what} was delivered, and nobody published it there`);
  assert.ok(copy.state !== 'gone', `${what} was delivered after its queue had been deleted`);
  assert.ok(copy.state !== 'done', `${what} was delivered after it had been settled`);
  assert.ok(copy.state !== 'held', `${what} was delivered while somebody held it`);
  if (copy.wasSeen) assert.ok(isRedelivered, `${what} was delivered again without the redelivered flag`);
  else if (isRedelivered) assert.ok(copy.mayBeMarked, `${what} is marked redelivered, and nobody can have had it`);
  return copy;
}

export function bodyOf(publisher: string, sequence: number): string {
  return `${publisher}.${sequence}`;
}
