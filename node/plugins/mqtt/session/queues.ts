/**
 * Declares, finds and deletes the queues of sessions. They are not exclusive, so that AMQP clients and operators can
 * bind and inspect them.
 */

import { type QueueDefinition, rowKey } from '../../../../cluster/metadata/definitions.ts';
import { durableQueueArguments } from '../../../../cluster/metadata/subscription-queue.ts';
import { fieldTable } from '../../../../proto/amqp091/plain-table.ts';
import { whenDecided } from '../../../access/access.ts';
import { queuesOfSession, type SessionId } from '../../../admin/mqtt-sessions.ts';
import { accessRefused, Refusal } from '../../../broker/base/refusal.ts';
import type { Queue } from '../../../broker/queue/queue.ts';
import { replyTo } from '../../../network/consuming/ask-queue.ts';
import type { MessageSource, SessionRequest } from '../interfaces/sessions.ts';
import { propose, type SessionsContext, waitAtMost } from './context.ts';

const COUNT_WAIT_MS = 5000;

export function idOf({ broker, clientId }: SessionRequest): SessionId {
  return { vhost: broker.identity.vhost, clientId };
}

/** Returns the existing queues of a client id, without those of shared subscriptions. */
export function queuesOf({ metadata }: SessionsContext, request: SessionRequest): QueueDefinition[] {
  return queuesOfSession(metadata.view, idOf(request));
}

/**
 * Protects the messages that remain in another user's queue after its last subscription. Their topics are unknown, so
 * only a user who may read all topics can have them. @throws Refusal
 */
export async function checkLeftMessages(context: SessionsContext, request: SessionRequest): Promise<void> {
  const { metadata, exchange } = context;
  const { broker, clientId } = request;
  const { user, vhost, rights } = broker.identity;
  const mayReadAll = (): boolean =>
    rights.isAllowed(vhost, 'read', 'exchange', exchange) &&
    rights.isTopicAllowed(vhost, exchange, 'read', '#', clientId, '#');
  for (const { name, user: author } of queuesOf(context, request)) {
    if (author === user || [...metadata.view.bindingsTo(vhost, 'queue', name)].length > 0) continue;
    if ((await whenDecided(mayReadAll)) || (await isEmpty(request, name))) continue;
    throw accessRefused(rights, `queue '${name}' has messages of another user, and '${user}' may not read all topics`);
  }
}

/** @throws Refusal unavailable if the queue does not answer */
async function isEmpty({ broker }: SessionRequest, name: string): Promise<boolean> {
  const queue = await broker.findQueue(name);
  if (queue === null) return true;
  let count: number | undefined;
  const asking = replyTo((sink) => queue.counts(sink, 0)).then((reply) => {
    if (reply.type === 'counts') count = reply.counts.ready + reply.counts.unsettled;
  });
  await waitAtMost(COUNT_WAIT_MS, asking);
  if (count === undefined) throw new Refusal('unavailable', `the messages of queue '${name}' cannot be counted`);
  return count === 0;
}

/** Returns a queue, and declares it if necessary. An existing queue keeps its type and arguments. @throws Refusal */
export async function openQueue(
  { metadata, durableQueueType }: SessionsContext,
  { broker, expirySeconds }: SessionRequest,
  name: string,
  kind: MessageSource['kind'],
): Promise<Queue> {
  if (metadata.view.get('queues', rowKey(broker.identity.vhost, name)) !== null) {
    return whenDecided(() => broker.queueForReading(name));
  }
  const isShared = kind === 'shared';
  const isDurable = isShared || expirySeconds > 0;
  // The members of a shared subscription must not depend on the node of the first one.
  const durableType = isShared && metadata.view.size('nodes') > 1 ? 'quorum' : durableQueueType;
  const table = fieldTable(isDurable ? durableQueueArguments(durableType, isShared) : { 'x-queue-type': 'classic' });
  return broker.declareQueue({
    name,
    isPassive: false,
    isDurable,
    isExclusive: false,
    isAutoDelete: !isDurable,
    arguments: table,
  });
}

/** Deletes queues, even if their node is down. @throws Refusal */
export async function deleteQueues(context: SessionsContext, queues: readonly QueueDefinition[]): Promise<void> {
  await Promise.all(queues.map(({ vhost, name, id }) => propose(context, { type: 'delete-queue', vhost, name, id })));
}

/** Ignores a refusal during a cleanup that is repeated elsewhere. Rethrows any other error, because that is a bug. */
export function ignoreRefusal(error: unknown): void {
  if (!(error instanceof Refusal)) throw error;
}
