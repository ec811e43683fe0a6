/**
 * The rights that a queue needs besides its own permissions, because of the topics whose messages reach it.
 *
 * - A binding to a topic exchange, and any binding of a temporary queue, is a subscription of the user who has made it. That
 *   user reads a queue to which the binding leads only while it could make the binding again. The bindings of other users
 *   can be part of the way, but need no right.
 * - An MQTT session can subscribe to any topic at any time, and its client takes each routing key for a topic. MQTT checks
 *   the single subscriptions. In other protocols, the queue of a session therefore stands for all topics. Administrators
 *   are exempt, because they can give themselves any right, and their tokens often name no topics.
 */
import type { BindingDefinition, QueueDefinition } from '../../../cluster/metadata/definitions.ts';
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
import type { Exchange } from '../exchange/exchange.ts';
import type { Identity, ReadTopic } from '../front-end/session.ts';
import { explained, permissionRefusal, topicRefusal } from '../publishing/permissions.ts';
import type { Queue } from '../queue/queue.ts';
import { type Start, Walk, type Way } from '../topology/junctions.ts';
import type { SessionContext } from './session-context.ts';

export type RightsContext = Pick<SessionContext, 'topology' | 'sessionExchange'>;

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

/** Returns a question for each subscription of the user that leads to the queue in any way. */
export function ownBindingQuestions(
  context: RightsContext,
  identity: Identity,
  queue: QueueDefinition,
): Generator<Question> {
  return questionsAt(context, identity, { kind: 'queue', name: queue.name }, queue.isExclusive || queue.isAutoDelete);
}

/**
 * Checks a new binding, or a new queue or exchange that passes its messages on. It could lead a subscription to a consumer
 * that is already running. With a login server, such consumers are checked again anyway.
 * @throws Refusal access-refused
 */
export function checkWayOnward(context: RightsContext, identity: Identity, start: Start): void {
  if (identity.rights.guards !== undefined) return;
  for (const refusalOf of questionsAt(context, identity, start, false)) {
    const refusal = refusalOf();
    if (refusal !== null) throw refusal;
  }
}

function* questionsAt(
  context: RightsContext,
  identity: Identity,
  start: Start,
  isTemporary: boolean,
): Generator<Question> {
  if (identity.clientId !== undefined) return; // MQTT checks its subscriptions, which have a client id and a filter
  const vhost = context.topology.vhosts.get(identity.vhost);
  if (vhost === undefined) return;
  const place = start.kind === 'binding' ? `exchange '${start.definition.source}'` : `${start.kind} '${start.name}'`;
  const { user, rights } = identity;
  const walk = new Walk(vhost, start, user);
  const openSources = new Set<Exchange>();

  /** @param asksForAnyKey A user who may bind `#` can get all messages of the exchange, so one answer covers all its bindings. */
  function* questionsFor(ofOneSource: Iterable<Way>, asksForAnyKey: boolean): Generator<Question> {
    for (const { source, definition } of ofOneSource) {
      if (openSources.has(source) || !(isTemporary || source.type.hasTopicPermissions)) return;
      if (!isLoginOf(definition.user, identity)) continue;
      yield () => {
        if (asksForAnyKey) {
          const refusal = bindingRefusal(context, identity, { source: definition.source, routingKey: ANY_KEY });
          if (refusal === null) openSources.add(source);
          if (refusal?.kind !== 'access-refused') return refusal;
        }
        return explained(ownBindingRefusal(context, identity, definition), `, whose binding leads to ${place}`);
      };
    }
  }

  const nearCount = walk.found.size;
  for (const found of walk.found) yield* questionsFor('source' in found ? [found] : found, false);
  if (!walk.goesFurther) return;
  // The rest of the walk can be long. It is needless if the user could make all its bindings again.
  const refused: ReadonlySet<Way>[] = [];
  if (rights.readingId !== undefined) {
    const isAllowed = ({ definition }: Way): boolean => ownBindingRefusal(context, identity, definition) === null;
    const lists = isTemporary ? [vhost.topicBindings, vhost.otherBindings] : [vhost.topicBindings];
    yield () => {
      refused.push(...lists.map((list) => list.refused(user, rights.readingId, isAllowed)));
      return null;
    };
    if (refused.length > 0 && refused.every(({ size }) => size === 0)) return;
  }
  walk.finish();
  for (const found of walk.found.values().drop(nearCount)) {
    const groups =
      'source' in found ? [[found]] : refused.length === 0 ? [found] : refused.map((all) => found.intersection(all));
    for (const group of groups) yield* questionsFor(group, rights.guards !== undefined);
  }
}

/** Judges the subscription of an MQTT session as MQTT does, with its client id and its filter. */
function ownBindingRefusal(context: RightsContext, identity: Identity, binding: BindingDefinition): Refusal | null {
  const { source, routingKey, destinationKind, destination } = binding;
  const isOfSession = source === context.sessionExchange && destinationKind === 'queue' && isSessionQueue(destination);
  const clientId = isOfSession ? (sessionOfQueue(destination)?.clientId ?? memberOf(binding)) : null;
  if (clientId === null) return bindingRefusal(context, identity, binding);
  const filter = findField(binding.arguments, FILTER_ARGUMENT);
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

interface Progress {
  readonly generation: number;
  readonly questions: Iterator<Question>;
  current: IteratorResult<Question>;
}

/**
 * Checks the own bindings for one session. A queue can have thousands, so the result is kept for the next `basic.get`, and a
 * check that had to wait continues where it stopped.
 */
export class OwnBindings {
  private readonly byQueue = new WeakMap<Queue, Progress>();

  /** @throws Refusal, Undecided */
  check(context: RightsContext, identity: Identity, queue: Queue): void {
    const { generation } = context.topology;
    let progress = this.byQueue.get(queue);
    if (progress === undefined || (progress.current.done === true && progress.generation !== generation)) {
      const questions = ownBindingQuestions(context, identity, queue.definition);
      progress = { generation, questions, current: questions.next() };
      this.byQueue.set(queue, progress);
    }
    for (; progress.current.done !== true; progress.current = progress.questions.next()) {
      const refusal = progress.current.value();
      if (refusal === null) continue;
      this.byQueue.delete(queue);
      throw refusal;
    }
  }
}
