/**
 * The rights that a queue needs besides its own permissions, because of the topics whose messages reach it.
 *
 * - A binding to a topic exchange, and any binding of a temporary queue, is a subscription of the user who has made it. That
 *   user reads the queue only while it could make the binding again. The bindings of other users need no right.
 * - For internal users, that holds wherever the messages of a topic go from there, also as dead letters. Tokens of one name
 *   can have different scopes, and a login server would have to be asked about every binding.
 * - An MQTT session can subscribe to any topic at any time, and its client takes each routing key for a topic. MQTT checks
 *   the single subscriptions. In other protocols, the queue of a session therefore stands for all topics. Administrators
 *   are exempt, because they can give themselves any right, and their tokens often name no topics.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import {
  FILTER_ARGUMENT,
  isSessionQueue,
  memberOf,
  sessionOfQueue,
} from '../../../cluster/metadata/subscription-queue.ts';
import { findField } from '../../../proto/amqp091/field-table.ts';
import { ANY_KEY, type PermissionKind } from '../../access/access.ts';
import { isLoginOf } from '../../access/user-names.ts';
import type { Refusal } from '../base/refusal.ts';
import type { Binding, Destination } from '../exchange/binding.ts';
import type { Identity, ReadTopic } from '../front-end/session.ts';
import { explained, permissionRefusal, topicRefusal } from '../publishing/permissions.ts';
import type { Queue } from '../queue/queue.ts';
import type { BindingsByUser } from '../topology/bindings-by-user.ts';
import { originAt } from '../topology/reach.ts';
import type { SessionContext } from './session-context.ts';

export interface RightsContext extends Pick<SessionContext, 'topology' | 'metadata' | 'sessionExchange'> {
  /** A preview keeps the verdicts on its rights here, so that they do not replace the real ones. */
  readonly previewed?: BindingsByUser | undefined;
}

/** Checks one permission, which may have to wait for a server. @throws Undecided */
export type Question = () => Refusal | null;

/** Returns the refusal if the user lacks a permission on a queue, otherwise null. @throws Undecided */
export function queueRefusal(
  context: RightsContext,
  identity: Identity,
  permission: PermissionKind,
  name: string,
): Refusal | null {
  const refusal = permissionRefusal(identity, permission, 'queue', name);
  return refusal ?? sessionRefusal(context, identity, permission === 'write' ? 'write' : 'read', name);
}

/** @throws Refusal access-refused, Undecided */
export function checkQueuePermission(...question: Parameters<typeof queueRefusal>): void {
  const refusal = queueRefusal(...question);
  if (refusal !== null) throw refusal;
}

/** Returns the refusal if the queue belongs to an MQTT session, and the user does not have all topics. @throws Undecided */
export function sessionRefusal(
  { topology, sessionExchange }: RightsContext,
  identity: Identity,
  permission: 'read' | 'write',
  name: string,
): Refusal | null {
  if (identity.clientId !== undefined || !isSessionQueue(name) || identity.tags.includes('administrator')) return null;
  const exchange = topology.vhosts.get(identity.vhost)?.exchanges.get(sessionExchange);
  if (exchange === undefined) return null;
  const refusal =
    (permission === 'read' ? permissionRefusal(identity, 'read', 'exchange', sessionExchange) : null) ??
    topicRefusal(identity, permission, exchange, ANY_KEY);
  return explained(refusal, `: queue '${name}' belongs to an MQTT session`);
}

/** Returns a question for each subscription of the user that leads to the queue, also through exchanges. */
export function* ownBindingQuestions(
  context: RightsContext,
  identity: Identity,
  queue: QueueDefinition,
): Generator<Question> {
  if (identity.clientId !== undefined) return; // MQTT checks its subscriptions, which have a client id and a filter
  const { view } = context.metadata;
  const exchanges = context.topology.vhosts.get(identity.vhost)?.exchanges;
  const isTemporary = queue.isExclusive || queue.isAutoDelete;
  const sources = new Set<string>();
  function* into(kind: 'queue' | 'exchange', name: string): Generator<Question> {
    for (const binding of [...view.bindingsTo(identity.vhost, kind, name)]) {
      if (!isLoginOf(binding.user, identity)) continue;
      sources.add(binding.source);
      if (!isTemporary && exchanges?.get(binding.source)?.type.hasTopicPermissions !== true) continue;
      yield () =>
        explained(bindingRefusal(context, identity, binding), `, whose binding leads to queue '${queue.name}'`);
    }
  }
  yield* into('queue', queue.name);
  for (const source of sources) yield* into('exchange', source);
  yield () => reachedRefusal(context, identity, 'queue', queue.name);
}

/**
 * Checks a new way out of a queue or an exchange. It could lead a withdrawn topic to a consumer that is already running.
 * @throws Refusal access-refused, Undecided
 */
export function checkWayOnward(...question: Parameters<typeof reachedRefusal>): void {
  const refusal = reachedRefusal(...question);
  if (refusal !== null) throw refusal;
}

/** Returns the refusal of a topic binding that the user could not make again, if its messages can get there. See `originAt`. */
function reachedRefusal(
  context: RightsContext,
  identity: Identity,
  kind: Destination['kind'],
  name: string,
  bindingKey?: string,
): Refusal | null {
  const { readingId } = identity.rights;
  if (readingId === undefined || identity.clientId !== undefined) return null;
  const isAllowed = (binding: Binding): boolean => subscriptionRefusal(context, identity, binding) === null;
  const vhost = context.topology.vhosts.get(identity.vhost);
  if (vhost === undefined) return null;
  const bindings = context.previewed ?? vhost.topicBindings;
  const reach = bindings.reachOfRefused(identity.user, readingId, isAllowed);
  const origin = reach && originAt(vhost, reach, kind, name, bindingKey);
  if (origin === null) return null;
  const { destinationKind, destination } = origin.definition;
  const way = `, whose binding to ${destinationKind} '${destination}' leads on to ${kind} '${name}'`;
  return explained(subscriptionRefusal(context, identity, origin), way);
}

/** Judges the subscription of an MQTT session as MQTT does, with its client id and its filter. */
function subscriptionRefusal(context: RightsContext, identity: Identity, { definition }: Binding): Refusal | null {
  const { source, routingKey, destinationKind, destination } = definition;
  const isOfSession = source === context.sessionExchange && destinationKind === 'queue' && isSessionQueue(destination);
  const clientId = isOfSession ? (sessionOfQueue(destination)?.clientId ?? memberOf(definition)) : null;
  if (clientId === null) return bindingRefusal(context, identity, definition);
  const filter = findField(definition.arguments, FILTER_ARGUMENT);
  const topic = filter?.t === 'S' ? filter.v : null;
  return bindingRefusal(context, { ...identity, clientId }, { source, routingKey, topic });
}

export function bindingRefusal({ topology }: RightsContext, identity: Identity, read: ReadTopic): Refusal | null {
  const exchange = topology.vhosts.get(identity.vhost)?.exchanges.get(read.source);
  if (exchange === undefined) return null;
  return (
    permissionRefusal(identity, 'read', 'exchange', read.source) ??
    topicRefusal(identity, 'read', exchange, read.routingKey, read.topic)
  );
}

/** Returns a question for the first refusal. If it had to wait, it continues where it stopped. */
export function joined(questions: Iterator<Question>): Question {
  let current = questions.next();
  return () => {
    for (; current.done !== true; current = questions.next()) {
      const refusal = current.value();
      if (refusal !== null) return refusal;
    }
    return null;
  };
}

/** Checks the own bindings for one session. A queue can have thousands, so the result is kept for the next `basic.get`. */
export class OwnBindings {
  /** A check has no `ask` after it has passed. */
  private readonly byQueue = new WeakMap<Queue, { readonly generation: number; ask: Question | null }>();

  /** @throws Refusal, Undecided */
  check(context: RightsContext, identity: Identity, queue: Queue): void {
    const { generation } = context.topology;
    let check = this.byQueue.get(queue);
    if (check === undefined || (check.ask === null && check.generation !== generation)) {
      check = { generation, ask: joined(ownBindingQuestions(context, identity, queue.definition)) };
      this.byQueue.set(queue, check);
    }
    const refusal = check.ask?.() ?? null;
    check.ask = null;
    if (refusal === null) return;
    this.byQueue.delete(queue);
    throw refusal;
  }
}
