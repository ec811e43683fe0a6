/**
 * The internal queue that contains the journal of a session: its name, requests to it, and its deletion.
 */
import { createHash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { InternalQueues } from '../../../broker/internal-queues.ts';
import type { QueueReply, QueueReplySink } from '../../../broker/queue/queue.ts';
import { Refusal } from '../../../broker/refusal.ts';

const RETRY_MS = 100;
/** About 30 s, which is enough to replace a leader or to end the consumer of a dead node. */
const ATTEMPTS_MAX = 300;

/** A client id can be longer than the name of a queue, so the name contains its hash. */
export function journalName(clientId: string): string {
  return `mqtt-journal-${createHash('sha256').update(clientId).digest('base64url')}`;
}

export function replyTo(request: (sink: QueueReplySink) => void): Promise<QueueReply> {
  return new Promise((resolve) => request({ onQueueReply: (_queue, _token, reply) => resolve(reply) }));
}

/** Repeats `attempt` until it returns true. @throws Refusal unavailable */
export async function keepTrying(clientId: string, attempt: () => Promise<boolean>): Promise<void> {
  for (let count = 0; count < ATTEMPTS_MAX; count++) {
    if (await attempt()) return;
    await delay(RETRY_MS, null, { ref: false });
  }
  throw new Refusal('unavailable', `the QoS 2 journal of client '${clientId}' has no leader or is still in use`);
}

/** Deletes the journal of a session that has ended, if it has one. @throws Refusal unavailable */
export async function discardJournal(queues: InternalQueues, vhost: string, clientId: string): Promise<void> {
  const name = journalName(clientId);
  const id = queues.find(vhost, name)?.id;
  if (id === undefined) return;
  await keepTrying(clientId, async () => {
    const queue = queues.find(vhost, name);
    if (queue?.id === id) await replyTo((sink) => queue.remove({ ifUnused: false, ifEmpty: false }, sink, 0));
    return queues.find(vhost, name)?.id !== id;
  });
}
