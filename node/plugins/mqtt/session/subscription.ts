/**
 * Converts between subscriptions and the bindings that store them. The arguments of a binding contain the filter and
 * the options, so any node can restore the subscriptions of a session from the metadata.
 */
import { createHash } from 'node:crypto';
import { type BindingDefinition, rowKey } from '../../../../cluster/metadata/definitions.ts';
import { SESSION_QUEUE_KINDS, sessionQueueName } from '../../../../cluster/metadata/mqtt/apply-session.ts';
import {
  FILTER_ARGUMENT,
  IDENTIFIER_ARGUMENT,
  MEMBER_ARGUMENT,
  memberOf,
  NO_LOCAL_ARGUMENT,
  QOS_ARGUMENT,
  RETAIN_AS_PUBLISHED_ARGUMENT,
} from '../../../../cluster/metadata/subscription-queue.ts';
import { type FieldTable, findField } from '../../../../proto/amqp091/field-table.ts';
import { resourceText } from '../../../../proto/base/text/resource-text.ts';
import { filterProblem, splitSharedFilter } from '../../../../proto/mqtt/topics.ts';
import { boundBy } from '../../../access/user-names.ts';
import type { SessionId } from '../../../admin/mqtt-sessions.ts';
import { accessRefused, Refusal } from '../../../broker/base/refusal.ts';
import type { ReadTopic } from '../../../broker/front-end/session.ts';
import { checkPermission } from '../../../broker/publishing/permissions.ts';
import type { MessageSource, SessionRequest, SubscriptionRequest } from '../interfaces/sessions.ts';
import type { SessionsContext } from './context.ts';

const NAME_BYTES_MAX = 255;

export interface Subscription extends SubscriptionRequest {
  readonly kind: MessageSource['kind'];
  readonly binding: BindingDefinition;
}

/** @throws Refusal if the filter or the client id cannot be part of a binding */
export function newSubscription(
  { mapping, exchange }: SessionsContext,
  { broker, clientId }: SessionRequest,
  request: SubscriptionRequest,
): Subscription {
  const { shareName, filter } = splitSharedFilter(request.filter);
  const routingKey = mapping.routingKeyOf(filter);
  if (routingKey === null || Buffer.byteLength(shareName ?? '') > NAME_BYTES_MAX) {
    throw new Refusal('command-invalid', `a topic filter or share name may have at most ${NAME_BYTES_MAX} bytes`);
  }
  const ownKind = request.qos === 0 ? 'qos0' : 'qos1';
  const destination = shareName === null ? sessionQueueName(clientId, ownKind) : sharedQueueName(request.filter);
  if (!isQueueName(destination)) {
    const bytesMax = NAME_BYTES_MAX - sessionQueueName('', ownKind).length;
    throw new Refusal(
      'not-allowed',
      `the client id of a subscriber may have at most ${bytesMax} bytes and no line break`,
    );
  }
  const table: FieldTable[number][] = [
    [FILTER_ARGUMENT, { t: 'S', v: request.filter }],
    [QOS_ARGUMENT, { t: 'I', v: request.qos }],
  ];
  if (request.isNoLocal) table.push([NO_LOCAL_ARGUMENT, { t: 't', v: true }]);
  if (request.isRetainAsPublished) table.push([RETAIN_AS_PUBLISHED_ARGUMENT, { t: 't', v: true }]);
  if (request.identifier !== 0) table.push([IDENTIFIER_ARGUMENT, { t: 'I', v: request.identifier }]);
  if (shareName !== null) table.push([MEMBER_ARGUMENT, { t: 'S', v: clientId }]);
  const { identity } = broker;
  const ends = { vhost: identity.vhost, source: exchange, destinationKind: 'queue', destination } as const;
  return subscriptionOf(
    boundBy(identity, { ...ends, routingKey, arguments: table }),
    shareName === null ? ownKind : 'shared',
  );
}

/** Iterates over the stored subscriptions of a session. The caller may wait between two of them. */
export function* storedSubscriptions(
  { metadata, exchange }: Pick<SessionsContext, 'metadata' | 'exchange'>,
  { vhost, clientId }: SessionId,
): Generator<Subscription> {
  const bindingsTo = (queue: string): BindingDefinition[] =>
    [...metadata.view.bindingsTo(vhost, 'queue', queue)].filter(({ source }) => source === exchange);
  for (const kind of SESSION_QUEUE_KINDS) {
    for (const binding of bindingsTo(sessionQueueName(clientId, kind))) {
      const subscription = subscriptionOf(binding, kind);
      const isSubscribed = findField(binding.arguments, FILTER_ARGUMENT) !== null;
      if (isSubscribed || filterProblem(subscription.filter) === null) yield subscription;
    }
  }
  for (const queue of metadata.view.get('mqttSessions', rowKey(vhost, clientId))?.sharedQueues ?? []) {
    for (const binding of bindingsTo(queue))
      if (memberOf(binding) === clientId) yield subscriptionOf(binding, 'shared');
  }
}

/** Checks the permissions to bind the queue and to consume from it. @throws Refusal access-refused, Undecided */
export function checkSubscription(request: SessionRequest, subscription: Subscription): void {
  checkPermission(request.broker.identity, 'write', 'queue', subscription.binding.destination);
  checkReadable(request, subscription);
}

/** Checks the permissions to read the messages of a subscription. @throws Refusal access-refused, Undecided */
export function checkReadable({ broker, clientId }: SessionRequest, subscription: Subscription): void {
  const { identity } = broker;
  const { vhost, destination } = subscription.binding;
  const { source, routingKey, topic } = readTopicOf(subscription);
  checkPermission(identity, 'read', 'queue', destination);
  checkPermission(identity, 'read', 'exchange', source);
  if (identity.rights.isTopicAllowed(vhost, source, 'read', routingKey, clientId, topic)) return;
  const what = `topic '${routingKey}' in ${resourceText('exchange', source, vhost)}`;
  throw accessRefused(identity.rights, `read access to ${what} refused for user '${identity.user}'`);
}

/** The levels of a binding that has only its key are unknown. */
export function readTopicOf({ binding, filter }: Subscription): ReadTopic {
  const topic = findField(binding.arguments, FILTER_ARGUMENT) === null ? null : filter;
  return { source: binding.source, routingKey: binding.routingKey, topic };
}

/**
 * Returns the subscription of a binding. Missing or invalid arguments get defaults, because AMQP clients and imported
 * definitions also create bindings.
 */
function subscriptionOf(binding: BindingDefinition, kind: Subscription['kind']): Subscription {
  const argument = (name: string): unknown => {
    const field = findField(binding.arguments, name);
    return field !== null && 'v' in field ? field.v : null;
  };
  const [filter, qos, identifier] = [FILTER_ARGUMENT, QOS_ARGUMENT, IDENTIFIER_ARGUMENT].map(argument);
  return {
    filter: typeof filter === 'string' ? filter : filterOfKey(binding.routingKey),
    qos: kind === 'qos0' || qos === 0 ? 0 : qos === 2 ? 2 : 1,
    isNoLocal: argument(NO_LOCAL_ARGUMENT) === true,
    isRetainAsPublished: argument(RETAIN_AS_PUBLISHED_ARGUMENT) === true,
    identifier: typeof identifier === 'number' ? identifier & 0x0fff_ffff : 0,
    kind,
    binding,
  };
}

/** Returns the filter of a binding that has only its key, as in RabbitMQ. */
export function filterOfKey(routingKey: string): string {
  return routingKey.replaceAll('.', '/').replaceAll('*', '+');
}

/**
 * Returns the queue name of a shared subscription. The prefix lets the usual permissions and policies apply. The suffix
 * differs from that of a session's queue.
 */
function sharedQueueName(filter: string): string {
  const name = `mqtt-subscription-${filter}.shared`;
  return isQueueName(name) ? name : sharedQueueName(createHash('sha256').update(filter).digest('hex'));
}

function isQueueName(name: string): boolean {
  return Buffer.byteLength(name) <= NAME_BYTES_MAX && !/[\r\n]/.test(name);
}
