/** Takes messages back from their holders: one at its settle (hot path), or all of them when the holder ends. */
import type { QueueCounters } from '../../meters/queue-counters.ts';
import type { Scheduler } from '../consumers/scheduler.ts';
import { type Holder, RETURNS_PER_TURN_MAX, type Unsettled } from '../consumers/unsettled.ts';
import type { Contents } from '../contents/contents.ts';
import { type Modification, type ReleaseCause, SettleOutcome, type SubscribeRequest } from '../queue.ts';
import type { ReleasedMessages } from '../requeue/released-messages.ts';
import type { Dispatcher } from './dispatcher.ts';

export interface SettlingQueue {
  readonly contents: Contents;
  readonly unsettled: Unsettled;
  readonly released: ReleasedMessages;
  readonly scheduler: Scheduler;
  readonly dispatcher: Dispatcher;
  readonly counters: QueueCounters;
  readonly isDirty: boolean;
  wake(): void;
}

export function settle(
  queue: SettlingQueue,
  held: Holder,
  epoch: number,
  position: number,
  outcome: SettleOutcome,
  change?: Modification,
): void {
  const item = queue.unsettled.take(held, epoch, position);
  if (item === null) return;
  if (!queue.isDirty) queue.wake();
  const consumer = held.consumer;
  if (consumer !== null) {
    if (outcome === SettleOutcome.accept) consumer.onAccepted(queue.contents.timeMs, item.deliveredAtMs);
    queue.dispatcher.shareWait?.resume(consumer);
    if (!consumer.isFree) queue.scheduler.update(consumer);
  } else if (held.sink !== null && held.items.size === 0) {
    queue.unsettled.close(held); // its subscription has ended
  }
  if (held.autoAckCount > 0) held.autoAckCount--;
  else if (outcome === SettleOutcome.accept) queue.counters.ack++;
  queue.contents.deduplication?.forgetAck(position);
  if (outcome !== SettleOutcome.accept) queue.counters.returned++;
  if (outcome === SettleOutcome.accept) {
    if (held.isMover) queue.contents.finishMoved(item);
    else queue.contents.finish(item);
  } else if (outcome === SettleOutcome.reject) {
    queue.contents.requeuer.reject(item, consumer?.request ?? null, change);
  } else {
    const cause = outcome === SettleOutcome.requeue ? 'requeued' : 'restored';
    const isLost = outcome === SettleOutcome.lost;
    // A lost delivery may now reach a consumer out of order (rule paused-subscription). An operator's get marks too.
    if (isLost ? queue.unsettled.isOvertaken(held, position) : held.sink === null) item.isRedelivered = true;
    if (isLost || outcome === SettleOutcome.unsent) queue.contents.lanes.requeue(item);
    else queue.contents.requeuer.giveBack(item, consumer?.request ?? null, cause, change);
    queue.contents.eviction.limitReturned();
  }
}

/** Ends a holder, and requeues its messages. @param by its subscription, if that has lasted until now */
export function release(queue: SettlingQueue, held: Holder, by: SubscribeRequest | null, cause: ReleaseCause): void {
  held.consumer = null;
  const counted = queue.dispatcher.countedReturnsOf(held, cause);
  queue.released.add(queue.unsettled.end(held), by, cause, counted);
  returnSome(queue, RETURNS_PER_TURN_MAX);
}

/** Requeues up to `countMax` messages of released holders at their original positions. */
export function returnSome(queue: SettlingQueue, countMax: number): void {
  const isAll = queue.released.step(countMax, (item, by, cause) => {
    queue.unsettled.exit(item);
    queue.counters.returned++;
    queue.contents.deduplication?.forgetAck(item.position);
    queue.contents.requeuer.giveBack(item, by, cause);
  });
  if (isAll) queue.contents.eviction.limitReturned();
  queue.wake();
}

/** Requeues all messages of a holder. This takes several turns if there are many. */
export function giveBackAll(queue: SettlingQueue, held: Holder): void {
  const counted = queue.dispatcher.countedReturnsOf(held, 'revoked');
  queue.released.add(queue.unsettled.takeAll(held), held.consumer?.request ?? null, 'revoked', counted);
  returnSome(queue, RETURNS_PER_TURN_MAX);
  if (held.consumer === null) return;
  queue.dispatcher.shareWait?.resume(held.consumer);
  queue.scheduler.update(held.consumer);
}
