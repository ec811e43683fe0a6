/**
 * The requests whose answer depends on all earlier messages of a queue: counts, purges, deletions and barriers. Such a
 * request is repeated when the commit, the deletion or the search for dead letters that it waits for has ended.
 */
import type { Waiters } from './consumers/waiters.ts';
import { isPurged, isWaiting } from './contents/lists.ts';
import type { QueueContext } from './context.ts';
import { returnSome, type SettlingQueue } from './delivery/settler.ts';
import type { Lifetime } from './lifecycle/lifetime.ts';
import type { LiveQueue } from './live-queue.ts';
import type { HolderId, LossCheck, QueueReplySink, RemoveConditions } from './queue.ts';

type AskedQueue = LiveQueue &
  SettlingQueue & {
    readonly context: QueueContext;
    readonly lifetime: Lifetime;
    readonly waiters: Waiters;
    readonly state: 'opening' | 'serving' | 'retired';
    readonly isDeleted: boolean;
    hasLetterQuestions: boolean;
  };

/**
 * True if a request must wait: during a deletion, and while earlier publishes are uncommitted, because the answer
 * must include them. It does not wait for slow commits, because this node may be cut off from the replicas.
 */
export function mustWait(queue: AskedQueue): boolean {
  return queue.lifetime.isEnding || (queue.contents.intake.isCommitting && !queue.waiters.isAnswering);
}

/** True if a request that has not waited yet follows messages that need their commit, however slow that is. */
export function followsUncommitted(queue: AskedQueue): boolean {
  return !queue.contents.intake.isAllReady && !queue.waiters.isAnswering;
}

/**
 * Repeats a request when the commit or the deletion has ended. Always returns true, so that a caller can write
 * `mustWait && askAgain(...)`, which creates the closure only if the request must wait.
 */
export function askAgain(
  queue: AskedQueue,
  sink: QueueReplySink,
  token: number,
  ask: () => void,
  holder: HolderId | null = null,
): true {
  const nowMs = queue.context.clock.monotonicMs();
  if (queue.lifetime.isEnding) queue.waiters.addAtEnd(sink, { ask, holder }, nowMs);
  else queue.waiters.addQuestion(queue.contents.log, sink, token, { ask, holder }, nowMs);
  return true;
}

function awaitsLetters(queue: AskedQueue): boolean {
  return queue.contents.eviction.isFindingLetters && !queue.waiters.isAnswering;
}

/** Like `askAgain`, for a request whose count must leave out the recovered dead letters. */
function askAfterLetters(queue: AskedQueue, sink: QueueReplySink, ask: () => void): true {
  queue.waiters.addAtEnd(sink, { ask, holder: null }, queue.context.clock.monotonicMs());
  queue.hasLetterQuestions = true;
  queue.contents.lanes.allowFirstRead();
  queue.wake();
  return true;
}

export function counts(queue: AskedQueue, sink: QueueReplySink, token: number): void {
  if (isGone(queue, sink, token)) return;
  if (awaitsLetters(queue) && askAfterLetters(queue, sink, () => counts(queue, sink, token))) return;
  if (mustWait(queue) && askAgain(queue, sink, token, () => counts(queue, sink, token))) return;
  queue.dispatcher.dispatchAndExpire();
  const deadLetters = queue.contents.pendingDeadLetters.waitingCount;
  const found = {
    ready: queue.readyCount,
    unsettled: queue.unsettledCount,
    consumers: queue.consumerCount,
    ...(deadLetters > 0 && { deadLetters }),
  };
  sink.onQueueReply(queue, token, { type: 'counts', counts: found });
}

export function purge(queue: AskedQueue, sink: QueueReplySink, token: number, check?: LossCheck): void {
  if (isGone(queue, sink, token)) return;
  const isEarly = mustWait(queue) || followsUncommitted(queue); // the answer needs a commit in any case
  if (isEarly && askAgain(queue, sink, token, () => purge(queue, sink, token, check))) return;
  if (queue.released.isRequeuing) returnSome(queue, Number.POSITIVE_INFINITY);
  queue.dispatcher.dispatchAndExpire();
  const unseenCount = queue.contents.pendingDeadLetters.stranded.count;
  const refusal = check?.(queue.contents.total(isPurged)) ?? null;
  if (refusal === null) answerPurge(queue, queue.contents.purge() - unseenCount, sink, token);
  else sink.onQueueReply(queue, token, { type: 'refused', refusal });
}

/**
 * Answers after the commit of the last settle, also if nothing was removed: an earlier purge may still be on its way,
 * or another node may lead the queue. A deletion that overtakes the commit makes the purge just as final.
 */
function answerPurge(queue: AskedQueue, count: number, sink: QueueReplySink, token: number): void {
  if (queue.contents.isPurging && askAgain(queue, sink, token, () => answerPurge(queue, count, sink, token))) return;
  const onQueueReply: QueueReplySink['onQueueReply'] = (_queue, _token, reply) => {
    const isFinal = reply.type === 'stored' || reply.type === 'gone';
    sink.onQueueReply(queue, token, isFinal ? { type: 'purged', count } : reply);
  };
  barrier(queue, { onQueueReply }, token);
}

export function remove(queue: AskedQueue, conditions: RemoveConditions, sink: QueueReplySink, token: number): void {
  if (isGone(queue, sink, token)) return;
  if (awaitsLetters(queue) && askAfterLetters(queue, sink, () => remove(queue, conditions, sink, token))) return;
  if (mustWait(queue) && askAgain(queue, sink, token, () => remove(queue, conditions, sink, token))) return;
  if (queue.released.isRequeuing) returnSome(queue, Number.POSITIVE_INFINITY);
  queue.dispatcher.dispatchAndExpire();
  queue.lifetime.remove(conditions, sink, token, () => queue.contents.total(isWaiting));
}

export function barrier(queue: AskedQueue, sink: QueueReplySink, token: number): void {
  if (isGone(queue, sink, token)) return;
  const { isDurable, replication } = queue.definition;
  if (isDurable || replication !== null) queue.waiters.addBarrier(queue.contents.log, sink, token);
  else sink.onQueueReply(queue, token, { type: 'stored' });
}

export function isGone(queue: AskedQueue, sink: QueueReplySink, token: number): boolean {
  if (queue.state === 'retired') sink.onQueueReply(queue, token, { type: 'moved' });
  else if (queue.isDeleted) sink.onQueueReply(queue, token, { type: 'gone' });
  return queue.state === 'retired' || queue.isDeleted;
}
