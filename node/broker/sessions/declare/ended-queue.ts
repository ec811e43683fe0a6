/**
 * Finds out whether a queue that conflicts with a declaration is being deleted. This happens when an auto-delete queue
 * has lost its last consumer, a queue has expired, or an exclusive queue has lost its connection. This file asks the
 * queue's leader, which delays its answer until such a deletion is complete.
 */
import { dueMs } from '../../../../proto/base/clock.ts';
import type { DeadlineItem } from '../../base/deadlines.ts';
import type { Queue, QueueReply, QueueReplySink } from '../../queue/queue.ts';
import type { SessionContext } from '../session-context.ts';

/** Maximum wait. The cluster needs a few seconds to detect a dead node and delete its exclusive queues. */
const WAIT_MS_MAX = 5000;
const PAUSE_MS = 50;

/** Returns true once `queue` is deleted. Returns false, usually at once, if it is not being deleted. */
export async function isBeingDeleted(context: SessionContext, queue: Queue): Promise<boolean> {
  const sinceMs = context.clock.monotonicMs();
  const untilMs = (): number => dueMs(context.clock, sinceMs, WAIT_MS_MAX);
  while (context.topology.queuesById.has(queue.id)) {
    const answer = await ask(context, queue, untilMs());
    if (answer === 'gone') return true;
    // Retry if the node of an exclusive queue does not answer. That node may be dead, which also ends the connection
    // that owns the queue.
    const isUnknown =
      answer === 'late' || ((answer === 'moved' || answer === 'refused') && queue.definition.isExclusive);
    if (!isUnknown || context.clock.monotonicMs() >= untilMs()) return false;
    await ask(context, null, context.clock.monotonicMs() + PAUSE_MS);
  }
  return true;
}

/**
 * Asks `queue` for its counts and returns the type of the reply, or 'late'. If `queue` is null, only waits until
 * `untilMs`.
 */
function ask(context: SessionContext, queue: Queue | null, untilMs: number): Promise<QueueReply['type'] | 'late'> {
  return new Promise((resolve) => {
    const question: DeadlineItem & QueueReplySink = {
      deadlineIndex: -1,
      deadlineAtMs: Number.POSITIVE_INFINITY,
      advance: () => resolve('late'),
      onQueueReply: (_queue, _token, { type }) => {
        context.deadlines.set(question, Number.POSITIVE_INFINITY);
        resolve(type);
      },
    };
    context.deadlines.set(question, untilMs);
    queue?.counts(question, 0);
  });
}
