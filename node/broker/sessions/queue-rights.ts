/**
 * The rights that a queue needs besides its own permissions, because of the topics whose messages reach it.
 *
 * - Each binding of a temporary queue is a subscription of the user who has made it. That user reads the queue only while
 *   it could make the binding again. The bindings of other users need no right.
 * - A lasting queue needs no right to its bindings, because a topic permission suspends them (`topology/suspensions.ts`).
 *   A token or a login server cannot do that. Its user is refused instead, if it may read the exchange but not the topic.
 * - An MQTT session can subscribe to any topic at any time, and its client takes each routing key for a topic. MQTT checks
 *   the single subscriptions. In other protocols, the queue of a session therefore stands for all topics. Administrators
 *   are exempt, because they can give themselves any right, and their tokens often name no topics.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { hasFeature } from '../../../cluster/metadata/features.ts';
import { isSessionQueue } from '../../../cluster/metadata/subscription-queue.ts';
import { ANY_KEY, type PermissionKind } from '../../access/access.ts';
import { isLoginOf } from '../../access/user-names.ts';
import type { Refusal } from '../base/refusal.ts';
import type { Identity, ReadTopic } from '../front-end/session.ts';
import { explained, permissionRefusal, topicRefusal } from '../publishing/permissions.ts';
import type { Queue } from '../queue/queue.ts';
import type { SessionContext } from './session-context.ts';

export type RightsContext = Pick<SessionContext, 'topology' | 'metadata' | 'sessionExchange'>;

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

/** Returns a question for each binding of the queue that the user has made, and needs a right for. */
export function* ownBindingQuestions(
  context: RightsContext,
  identity: Identity,
  queue: QueueDefinition,
): Generator<Question> {
  if (identity.clientId !== undefined) return; // MQTT checks its subscriptions, which have a client id and a filter
  const { view } = context.metadata;
  const isTemporary = queue.isExclusive || queue.isAutoDelete;
  // Until the feature is enabled, a node of the previous release may still route through a suspended binding.
  if (!isTemporary && identity.rights.isExternal !== true && hasFeature(view, 'suspended_bindings')) return;
  const refusalOf = isTemporary ? bindingRefusal : withheldTopicRefusal;
  for (const binding of [...view.bindingsTo(identity.vhost, 'queue', queue.name)]) {
    if (!isLoginOf(binding.user, identity)) continue;
    yield () => explained(refusalOf(context, identity, binding), `, whose binding leads to queue '${queue.name}'`);
  }
}

/** Returns the refusal if the user could not make a binding. @throws Undecided */
export function bindingRefusal(
  { topology }: Pick<RightsContext, 'topology'>,
  identity: Identity,
  read: ReadTopic,
): Refusal | null {
  const exchange = topology.vhosts.get(identity.vhost)?.exchanges.get(read.source);
  if (exchange === undefined) return null;
  return (
    permissionRefusal(identity, 'read', 'exchange', read.source) ??
    topicRefusal(identity, 'read', exchange, read.routingKey, read.topic)
  );
}

/** Returns the refusal if the user may read the exchange of a binding, but not its topic. @throws Undecided */
function withheldTopicRefusal({ topology }: RightsContext, identity: Identity, read: ReadTopic): Refusal | null {
  const exchange = topology.vhosts.get(identity.vhost)?.exchanges.get(read.source);
  if (exchange?.hasTopicPermissions !== true) return null;
  if (identity.rights.namesTopics?.(identity.vhost, read.source) === false) return null;
  const refusal = permissionRefusal(identity, 'read', 'exchange', read.source);
  if (refusal !== null) return refusal.kind === 'access-refused' ? null : refusal;
  return topicRefusal(identity, 'read', exchange, read.routingKey);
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
