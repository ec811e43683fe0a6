/** Asks a queue a question, and repeats it while the queue's leader moves. It is meant for the control plane. */

import { delay, type Timers } from '../../base/timers.ts';
import type { Queue, QueueReply, QueueReplySink } from '../../broker/queue/queue.ts';
import { Refusal } from '../../broker/refusal.ts';
import type { Session } from '../../broker/session.ts';

/** Attempts for a queue that answers `moved`, and the pause between them. After about 5 s, it counts as unavailable. */
export const MOVED_RETRIES_MAX = 100;
export const MOVED_RETRY_MS = 50;

/** Asks once, and resolves with the reply. */
export function replyTo(ask: (sink: QueueReplySink) => void): Promise<QueueReply> {
  return new Promise((resolve) => ask({ onQueueReply: (_queue, _token, reply) => resolve(reply) }));
}

/** Returns the queue's reply, which is never `moved`. */
export async function askQueue(
  session: Session,
  timers: Timers,
  queue: Queue,
  ask: (queue: Queue, sink: QueueReplySink) => void,
): Promise<QueueReply> {
  for (let attempt = 0; attempt < MOVED_RETRIES_MAX; attempt++) {
    const current = session.findAgain(queue);
    if (current?.id !== queue.id) return { type: 'gone' };
    const reply = await replyTo((sink) => ask(current, sink));
    if (reply.type !== 'moved') return reply;
    await delay(timers, MOVED_RETRY_MS);
  }
  return { type: 'refused', refusal: new Refusal('unavailable', `queue '${queue.definition.name}' has no leader`) };
}
