/**
 * Recognises the queues of MQTT subscriptions by their names, which are those of RabbitMQ, and their bindings. Describes
 * their sessions for a backup.
 */
import { findField } from '../../proto/amqp091/field-table.ts';
import type { Command } from './commands.ts';
import {
  type BindingDefinition,
  type MqttSessionRecord,
  type Owner,
  type QueueDefinition,
  rowKey,
} from './definitions.ts';
import type { Tables } from './features.ts';
import { followsRule } from './replay-rules.ts';
import type { MetadataState } from './state.ts';

/** The argument of a binding that contains the topic filter. */
export const FILTER_ARGUMENT = 'x-mqtt-filter';
/** The argument of a binding that contains the QoS of the subscription. */
export const QOS_ARGUMENT = 'x-mqtt-qos';
/** The arguments of a binding with the options of MQTT 5. */
export const NO_LOCAL_ARGUMENT = 'x-mqtt-no-local';
export const RETAIN_AS_PUBLISHED_ARGUMENT = 'x-mqtt-retain-as-published';
export const IDENTIFIER_ARGUMENT = 'x-mqtt-subscription-id';
/** Each member of a shared subscription has its own binding to the queue. This argument contains its client id. */
export const MEMBER_ARGUMENT = 'x-mqtt-client-id';

export function isSubscriptionQueue(queue: { readonly name: string }): boolean {
  return queue.name.startsWith('mqtt-subscription-');
}

/** Returns whether an MQTT session uses this name, for a queue of its own or for a shared subscription. */
export function isSessionQueue(name: string): boolean {
  return isSubscriptionQueue({ name }) && /(qos[01]|\.shared)$/.test(name);
}

/** Returns the client id and the kind of a session's own queue, or null for any other name. */
export function sessionOfQueue(name: string): { readonly clientId: string; readonly isQos0: boolean } | null {
  const match = /^mqtt-subscription-(.*)qos([01])$/s.exec(name);
  return match === null ? null : { clientId: match[1]!, isQos0: match[2] === '0' };
}

/** Returns the arguments of a durable queue for subscriptions. */
export function durableQueueArguments(type: string, isShared: boolean): Record<string, string | boolean> {
  return {
    'x-queue-type': type,
    // After a takeover, the new connection gets no message until the unacknowledged ones are back in the queue.
    ...(!isShared && { 'x-single-active-consumer': true }),
    // Packet ids follow from positions, and only a committed message keeps its position in a failover.
    'x-committed-delivery': true,
  };
}

/** Returns true for the binding of a member of a shared subscription with QoS 0. */
export function isQos0Member(binding: BindingDefinition): boolean {
  const qos = findField(binding.arguments, QOS_ARGUMENT);
  return qos !== null && 'v' in qos && qos.v === 0 && memberOf(binding) !== null;
}

/** Returns the client id in the binding of a shared subscription, or null for any other binding. */
export function memberOf(binding: BindingDefinition): string | null {
  const member = findField(binding.arguments, MEMBER_ARGUMENT);
  return member?.t === 'S' ? member.v : null;
}

/** Returns the id of the client that gets the messages of a binding, or null if its queue belongs to no session. */
export function clientOf(binding: BindingDefinition): string | null {
  const name = binding.destination;
  if (binding.destinationKind !== 'queue' || !isSubscriptionQueue({ name })) return null;
  return sessionOfQueue(name)?.clientId ?? memberOf(binding);
}

/** Returns the id of the client whose SUBSCRIBE has created the binding, or null for any other binding. */
export function subscriberOf(binding: BindingDefinition): string | null {
  return findField(binding.arguments, FILTER_ARGUMENT) === null ? null : clientOf(binding);
}

/** Marks the session of a subscription whose binding is deleted with its source or destination. */
export function noteLostSubscription(state: MetadataState, binding: BindingDefinition): void {
  const clientId = subscriberOf(binding);
  const session = clientId === null ? null : state.get('mqttSessions', rowKey(binding.vhost, clientId));
  if (session === null || session.hasLostSubscriptions === true) return;
  state.put('mqttSessions', { ...session, hasLostSubscriptions: true });
}

/**
 * Returns the transient queues of the subscribers on a node, which are deleted when it is down. Otherwise they would
 * reject every publish to their topics until `end-life`. If the node is only isolated, it disconnects these subscribers
 * when it returns. This is a rule of old logs: today, publishers wait, and the queues last until the node has ended.
 */
export function cleanSessionQueues(state: MetadataState, nodeId: string): readonly QueueDefinition[] {
  if (!followsRule(state, 'subscriptionQueues') || followsRule(state, 'silentNodes')) return [];
  return [...state.queuesByOwner.list(nodeId)].filter(isSubscriptionQueue);
}

/** Returns whether the consumers of a protocol, named as in metrics, use only subscription queues. */
export function usesSubscriptionQueues(protocol: string): boolean {
  return protocol.startsWith('mqtt');
}

/** Begins the name of the internal queue with a session's unfinished QoS 2 exchanges. */
export const JOURNAL_PREFIX = 'mqtt-qos2-';

/** What a backup has of a session besides its queues. It is part of the file format. */
export type SavedSession = Pick<MqttSessionRecord, 'vhost' | 'clientId' | 'expirySeconds' | 'sharedQueues'>;

export function savedSessions(view: { rows(table: 'mqttSessions'): Iterable<MqttSessionRecord> }): SavedSession[] {
  return [...view.rows('mqttSessions')]
    .filter(({ expirySeconds }) => expirySeconds !== 0)
    .map(({ vhost, clientId, expirySeconds, sharedQueues }) => ({ vhost, clientId, expirySeconds, sharedQueues }));
}

/** Returns the commands that add the missing sessions, as if their clients had just disconnected. */
export function restoredSessions(
  tables: Tables,
  sessions: readonly SavedSession[],
  owner: Owner,
  nowMs: number,
): Command[] {
  return sessions
    .filter(({ vhost, clientId }) => tables.get('mqttSessions', rowKey(vhost, clientId)) === null)
    .map((saved) => ({
      type: 'put-mqtt-session',
      session: { ...saved, version: 0, owner, disconnectedAtMs: nowMs, will: null },
    }));
}
