/**
 * The place of a queue in the line for the account (shares.ts), and the consumers that the account has stopped. The queue
 * keeps its place until none of its parts is refused, and its consumers go on in the order in which they were stopped.
 */
import type { RoomWaiter } from '../../base/shares.ts';
import type { QueueConsumer, Scheduler } from '../consumers/scheduler.ts';
import type { QueueContext } from '../context.ts';
import type { StoppedConsumers } from '../queue.ts';
import type { QueueShare } from '../queue-share.ts';

interface WaitingQueue {
  readonly scheduler: Scheduler;
  readonly contents: { readonly share: QueueShare };
  wake(): void;
}

export class ShareWait implements RoomWaiter {
  readonly stopped = new Set<QueueConsumer>();
  /** The entries of the smallest other part that was refused in the last turn, or Infinity. */
  private refusedCount = Number.POSITIVE_INFINITY;
  private readonly queue: WaitingQueue;
  private readonly context: Pick<QueueContext, 'shares' | 'turn'>;
  private readonly mayHoldMore: (consumer: QueueConsumer) => boolean;

  constructor(queue: WaitingQueue, context: ShareWait['context'], mayHoldMore: ShareWait['mayHoldMore']) {
    this.queue = queue;
    this.context = context;
    this.mayHoldMore = mayHoldMore;
  }

  /** For operators. Null if no consumer is stopped. */
  get status(): StoppedConsumers | null {
    const [consumer] = this.stopped;
    if (consumer === undefined) return null;
    const { consumerTag: tag, description } = consumer.request;
    const first = { tag, connection: description.connectionName, unsettled: consumer.unsettledCount };
    return { consumerCount: this.stopped.size, first };
  }

  stop(consumer: QueueConsumer): void {
    consumer.unsettledMax = consumer.unsettledCount;
    this.queue.scheduler.update(consumer);
    this.stopped.add(consumer);
    this.context.shares.wait(this, this.context.turn);
  }

  /** Lets a consumer ask again, as after it has settled a message. */
  resume(consumer: QueueConsumer): void {
    if (!this.stopped.delete(consumer)) return;
    consumer.unsettledMax = consumer.prefetchMax;
    this.queue.scheduler.update(consumer);
    this.queue.wake();
  }

  endTurn(): void {
    const { share } = this.queue.contents;
    this.refusedCount = share.refusedCount;
    share.refusedCount = Number.POSITIVE_INFINITY;
    // A queue that becomes nearly empty has room again without freeing any in the account.
    for (const consumer of this.stopped) {
      if (!this.mayHoldMore(consumer)) break;
      this.resume(consumer);
    }
    if (this.stopped.size === 0 && this.refusedCount === Number.POSITIVE_INFINITY) this.leave();
    else this.context.shares.wait(this, this.context.turn);
  }

  onFreed(): void {
    for (const consumer of this.stopped) if (this.mayHoldMore(consumer)) this.resume(consumer);
    const { refusedCount, queue } = this;
    if (refusedCount !== Number.POSITIVE_INFINITY && queue.contents.share.hasRoomFor(refusedCount)) queue.wake();
  }

  leave(): void {
    this.context.shares.leave(this);
  }
}
