/**
 * The uncommitted publishes and settles of a transactional channel, in order. Their number and size are limited.
 * The publishes also count towards the memory of their vhost.
 *
 * Source: AMQP 0-9-1 §1.9 (tx), behaviours 110 to 112.
 */

import { MethodId } from '../../../proto/amqp091/methods.generated.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { MemoryHolder } from '../../broker/front-end/client-memory.ts';
import type { Route } from '../../broker/front-end/session.ts';
import type { Modification, SettleOutcome } from '../../broker/queue/queue.ts';
import { UnsettledEntry } from '../../network/consuming/delivery-tags.ts';
import { TRANSACTION_BYTES_MAX, TRANSACTION_OPERATIONS_MAX } from '../../network/input/input-limits.ts';
import type { Holding } from '../delivery/holding.ts';
import { preconditionFailed } from '../method-errors.ts';

/** Size of the shared buffers into which messages are copied. One buffer per message would cause long GC pauses. */
const SLAB_BYTES_MIN = 4 * 1024;
const SLAB_BYTES_MAX = 64 * 1024;

const NO_BYTES = Buffer.alloc(0);

export interface TransactionPublish {
  readonly route: Route;
  readonly message: Message;
  readonly isMandatory: boolean;
}

export interface TransactionSettle {
  readonly entry: UnsettledEntry<Holding>;
  readonly outcome: SettleOutcome;
  readonly change: Modification | undefined;
}

export interface TransactionContent {
  readonly publishes: readonly TransactionPublish[];
  readonly settles: readonly TransactionSettle[];
}

export class Transaction {
  /** The space that its messages need on the disk of this node. */
  copyBytes = 0;
  private publishes: TransactionPublish[] = [];
  private settles: TransactionSettle[] = [];
  private readonly memory: MemoryHolder;
  /** The current buffer for copies. The next transaction continues to fill it. */
  private slab: Buffer = NO_BYTES;
  private slabAt = 0;

  constructor(memory: MemoryHolder) {
    this.memory = memory;
  }

  get publishCount(): number {
    return this.publishes.length;
  }

  get settleCount(): number {
    return this.settles.length;
  }

  /** @throws AmqpError 406 at the limit. */
  addPublish(route: Route, message: Message, isMandatory: boolean): void {
    this.checkLimits(MethodId.basicPublish, message.memoryBytes);
    this.copy(message);
    this.publishes.push({ route, message, isMandatory });
    this.memory.add('kept', message.memoryBytes); // may close the channel, so it comes last
  }

  /** @param entry is copied, so the caller may reuse it. @throws AmqpError 406 at the limit. */
  addSettle(entry: UnsettledEntry<Holding>, outcome: SettleOutcome, change?: Modification): void {
    this.checkLimits(MethodId.basicAck, 0);
    const copy = new UnsettledEntry<Holding>();
    copy.deliveryTag = entry.deliveryTag;
    copy.holding = entry.holding;
    copy.epoch = entry.epoch;
    copy.position = entry.position;
    this.settles.push({ entry: copy, outcome, change });
  }

  /** Returns all operations in order, and empties the transaction. */
  take(): TransactionContent {
    const { publishes, settles } = this;
    this.publishes = [];
    this.settles = [];
    this.copyBytes = 0;
    this.memory.add('kept', -this.memory.kept);
    return { publishes, settles };
  }

  /** Copies the message, so that it does not keep a large input chunk alive. */
  private copy(message: Message): void {
    const { spanBytes } = message;
    if (spanBytes > SLAB_BYTES_MAX / 8) {
      message.own();
      return;
    }
    if (this.slabAt + spanBytes > this.slab.length) {
      const bytes = Math.min(SLAB_BYTES_MAX, Math.max(SLAB_BYTES_MIN, this.slab.length * 2));
      this.slab = Buffer.allocUnsafeSlow(Math.max(bytes, spanBytes));
      this.slabAt = 0;
    }
    message.moveTo(this.slab, this.slabAt);
    this.slabAt += spanBytes;
  }

  private checkLimits(methodId: number, addedBytes: number): void {
    const bytes = this.memory.kept + addedBytes;
    const operations = this.publishes.length + this.settles.length + 1;
    if (operations <= TRANSACTION_OPERATIONS_MAX && bytes <= TRANSACTION_BYTES_MAX) return;
    const size = `${operations} operations and ${bytes} bytes`;
    const limit = `${TRANSACTION_OPERATIONS_MAX} and ${TRANSACTION_BYTES_MAX}`;
    throw preconditionFailed(`transaction of ${size} is larger than the maximum of ${limit}`, methodId);
  }
}
