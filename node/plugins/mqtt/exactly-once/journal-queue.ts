/**
 * Requests to the internal queue that contains the journal of a session.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { journalName } from '../../../../cluster/metadata/mqtt/apply-session.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import type { InternalQueues } from '../../../broker/stored/internal-queues.ts';
import { replyTo } from '../../../network/consuming/ask-queue.ts';

const RETRY_MS = 100;
/** About 30 s, which is enough to replace a leader or to end the consumer of a dead node. */
const ATTEMPTS_MAX = 300;

/** Repeats `attempt` until it returns true. @throws Refusal unavailable */
export async function keepTrying(clientId: string, attempt: () => Promise<boolean>): Promise<void> {
  for (let count = 0; count < ATTEMPTS_MAX; count++) {
    if (await attempt()) return;
    await delay(RETRY_MS, null, { ref: false });
  }
  throw new Refusal('unavailable', `the QoS 2 journal of client '${clientId}' has no leader or is still in use`);
}

/**
 * Deletes a journal that a former connection has created after the end of its session. Other journals are deleted
 * together with the record of their session.
 * @throws Refusal unavailable
 */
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
