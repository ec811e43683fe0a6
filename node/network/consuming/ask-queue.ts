/** Questions to a queue as promises. They are meant for the control plane. */

import type { TimerHandle, Timers } from '../../base/timers.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import type { Queue, QueueReply, QueueReplySink } from '../../broker/queue/queue.ts';
import { LeaderAsker, type QueueLookUp } from './leader-asker.ts';

/** Asks once, and resolves with the reply. */
export function replyTo(ask: (sink: QueueReplySink) => void): Promise<QueueReply> {
  return new Promise((resolve) => ask({ onQueueReply: (_queue, _token, reply) => resolve(reply) }));
}

/**
 * Asks a queue, also while its leader moves. The reply is never `moved`. At a limit, it is `refused`.
 * @param ask must pass the token 0
 * @param limits `timeoutMs` is for all attempts together. `retriesMax` replaces the limit of `LeaderAsker`
 */
export function askQueue(
  lookUp: QueueLookUp,
  timers: Timers,
  queue: Queue,
  ask: (queue: Queue, sink: QueueReplySink) => void,
  {
    timeoutMs,
    retriesMax,
    fallback = null,
  }: { readonly timeoutMs?: number; readonly retriesMax?: number; readonly fallback?: QueueReply | null } = {},
): Promise<QueueReply> {
  return new Promise((resolve) => {
    let timer: TimerHandle | null = null;
    const asker = new LeaderAsker(lookUp, timers, (reply) => {
      timer?.cancel();
      resolve(reply);
    });
    if (retriesMax !== undefined) asker.retriesMax = retriesMax;
    if (timeoutMs !== undefined) {
      timer = timers.after(timeoutMs, () => {
        asker.stop();
        const text = `the leader of queue '${queue.definition.name}' did not answer within ${timeoutMs} ms`;
        resolve({ type: 'refused', refusal: new Refusal('unavailable', text) });
      });
    }
    asker.findAndAsk({ queue, ask, fallback });
  });
}
