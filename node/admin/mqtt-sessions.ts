/** What operations outside the MQTT plugin need to know about sessions. It follows from the metadata alone. */
import { type MqttSessionRecord, type QueueDefinition, rowKey } from '../../cluster/metadata/definitions.ts';
import { SESSION_QUEUE_KINDS, sessionQueueName } from '../../cluster/metadata/mqtt/apply-session.ts';
import { memberOf, sessionOfQueue, subscriberOf } from '../../cluster/metadata/subscription-queue.ts';
import type { MetadataView } from '../../cluster/metadata-client.ts';
import { isStoredNameOf } from '../access/user-names.ts';
import { Slices } from '../base/slices.ts';
import { count, names, shellWord } from '../base/words.ts';

/** A session is stale if it has been offline for this long, and still collects messages. */
export const STALE_AFTER_MS = 7 * 86_400_000;

export interface SessionId {
  readonly vhost: string;
  readonly clientId: string;
}

/** Returns the existing queues of a session, without those of shared subscriptions. */
export function queuesOfSession(view: MetadataView, { vhost, clientId }: SessionId): QueueDefinition[] {
  return SESSION_QUEUE_KINDS.flatMap(
    (kind) => view.get('queues', rowKey(vhost, sessionQueueName(clientId, kind))) ?? [],
  );
}

/** Returns the user who has last held the subscriptions or queues of a session, or null if it has none. */
export function userOfSession(view: MetadataView, record: MqttSessionRecord): string | null {
  const { vhost, clientId, sharedQueues } = record;
  const queues = queuesOfSession(view, record);
  for (const { name } of queues) {
    for (const binding of view.bindingsTo(vhost, 'queue', name))
      if (subscriberOf(binding) !== null) return binding.user;
  }
  for (const name of sharedQueues) {
    for (const binding of view.bindingsTo(vhost, 'queue', name))
      if (memberOf(binding) === clientId) return binding.user;
  }
  return queues[0]?.user ?? null;
}

/** Returns for how long the client of a queue has been offline, or null unless the queue belongs to a stale session. */
export function staleForMs(view: MetadataView, { vhost, name }: QueueDefinition, nowMs: number): number | null {
  const session = sessionOfQueue(name);
  const record = session && view.get('mqttSessions', rowKey(vhost, session.clientId));
  const offlineMs = nowMs - (record?.disconnectedAtMs ?? nowMs);
  const isStale = offlineMs >= STALE_AFTER_MS && Iterator.from(view.bindingsTo(vhost, 'queue', name)).some(() => true);
  return isStale ? offlineMs : null;
}

/** Returns sentences about the sessions that outlast the login of a user, with the commands that delete them. */
export async function remainingSessions(view: MetadataView, name: string): Promise<string[]> {
  const isOwn = new Map<string, boolean>();
  const groups = new Map<string, { vhost: string; user: string; clientIds: string[] }>();
  for await (const batch of new Slices().batches([...view.rows('mqttSessions')])) {
    for (const record of batch) {
      const { vhost, clientId, expirySeconds } = record;
      const user = expirySeconds === 0 ? null : userOfSession(view, record);
      if (user === null || !isOwn.getOrInsertComputed(user, () => isStoredNameOf(view, name, user))) continue;
      groups.getOrInsert(rowKey(vhost, user), { vhost, user, clientIds: [] }).clientIds.push(clientId);
    }
  }
  return Array.from(groups.values(), ({ vhost, user, clientIds }) => {
    const command = `warrenctl delete_mqtt_sessions -p ${shellWord(vhost)} --user ${shellWord(user)}`;
    const sessions = `${count(clientIds.length, 'MQTT session')} in vhost '${vhost}'`;
    return `The user leaves ${sessions}, with subscriptions and messages: ${names(clientIds.sort())}. To delete: ${command}`;
  });
}
