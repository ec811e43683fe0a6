/**
 * Declares queues, and looks them up for other operations. The order of the checks and the error texts are RabbitMQ's
 * (behaviours 63 to 72, 142 to 146). Only a new queue needs a command in the metadata log. `queue/settings/`
 * validates and compares the arguments.
 */

import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import { whyTooEarly } from '../../../../cluster/metadata/gated-values.ts';
import { hasComparedWorkArguments } from '../../../../cluster/metadata/work-keys.ts';
import { type FieldTable, findField } from '../../../../proto/amqp091/field-table.ts';
import { invariant } from '../../../../proto/base/invariant.ts';
import { checkNotReserved, notFound, resourceLocked, withoutLineEnds } from '../../base/names.ts';
import { preconditionFailed, Refusal } from '../../base/refusal.ts';
import type { DeclareQueue, Identity } from '../../front-end/session.ts';
import { checkAnyPermission, checkPermission } from '../../publishing/permissions.ts';
import type { LiveQueue } from '../../queue/live-queue.ts';
import type { Queue } from '../../queue/queue.ts';
import {
  checkQueueArguments,
  checkQueueEquivalent,
  checkQueueSimilar,
  checkWorkArguments,
  isClassicType,
  type QueueTypeName,
  queueTypeOf,
  RABBIT_TYPE_NAMES,
} from '../../queue/settings/arguments.ts';
import type { Vhost } from '../../topology/vhost.ts';
import { queueLimitProblem } from '../node-limits.ts';
import { checkQueuePermission } from '../queue-rights.ts';
import { propose, type SessionContext, vhostOf } from '../session-context.ts';
import { DoubtfulLock, fateOf } from './ended-queue.ts';
import { checkWayInto } from './ways-in.ts';

const GENERATED_PREFIX = 'amq.gen';
const PREFIX_ARGUMENT = 'x-name-prefix';
const PREFIX_BYTES_MAX = 64;
const GENERATED_BYTES = 16;
/**
 * Maximum attempts of one declaration. A declaration is retried when other clients declare or delete the queue
 * meanwhile.
 */
const ATTEMPTS_MAX = 10;
const KEEP_INTERVAL_MS = 100;

/**
 * Generates the name if the request has none. This is a separate step, because `declareQueue` is repeated after an
 * external backend has decided on the name.
 */
export function namedRequest(context: SessionContext, identity: Identity, request: DeclareQueue): DeclareQueue {
  if (request.isPassive || withoutLineEnds(request.name) !== '') return request;
  checkServerNamed(context, vhostOf(context, identity.vhost), request);
  const given = findField(request.arguments, PREFIX_ARGUMENT);
  const prefix = (given?.t === 'S' && withoutLineEnds(given.v)) || GENERATED_PREFIX;
  if (Buffer.byteLength(prefix) > PREFIX_BYTES_MAX) {
    throw preconditionFailed(`invalid arg '${PREFIX_ARGUMENT}': expected at most ${PREFIX_BYTES_MAX} bytes`);
  }
  const name = `${prefix}-${context.random(GENERATED_BYTES).toString('base64url')}`;
  const table = request.arguments.filter(([key]) => key !== PREFIX_ARGUMENT);
  // Any other prefix must not lead to a reserved name.
  return { ...request, name, arguments: table, isGenerated: prefix === GENERATED_PREFIX };
}

/**
 * Creates a queue, or returns the existing one if it is equivalent.
 *
 * @param request from `namedRequest`
 * @param gone see `Session.declareQueue`
 * @throws Refusal
 */
export async function declareQueue(
  context: SessionContext,
  identity: Identity,
  request: DeclareQueue,
  gone: Queue | null,
): Promise<Queue> {
  const name = withoutLineEnds(request.name);
  if (request.isPassive) {
    checkAnyPermission(identity, 'queue', name);
    // A refusal closes the channel, so it needs current metadata.
    if (!isAccessible(context, identity, name)) await context.metadata.catchUp();
    await waitForFormerOwner(context, identity, name);
    return passiveQueue(context, identity, name);
  }
  // As in RabbitMQ, this also applies to an existing queue: a server-generated name cannot be declared again.
  if (request.isGenerated !== true) checkNotReserved('queue', name);
  checkQueuePermission(context, identity, 'configure', name);
  let deletedId = gone?.id ?? null;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const vhost = vhostOf(context, identity.vhost);
    const existing = vhost.queues.get(name)?.queue;
    if (existing !== undefined && existing.id !== deletedId) {
      const refusal = redeclareRefusal(context, existing, identity, vhost, request);
      if (refusal === null) {
        context.churn.queuesDeclared++;
        existing.touch(true);
        return existing;
      }
      const fate = await fateOf(context, existing);
      if (fate === 'unknown' && existing.definition.isExclusive) throw new DoubtfulLock(refusal);
      if (fate !== 'deleted') throw refusal;
      deletedId = existing.id;
      continue;
    }
    const definition = newDefinition(context, identity, vhost, name, request);
    checkNew(context, identity, vhost, definition, request);
    const { nodeId } = context;
    const placement = context.placement?.ofNew(definition, nodeId) ?? null;
    const command = { type: 'declare-queue', queue: definition, nodeId, placement } as const;
    const tooEarly = whyTooEarly(command, context.metadata.view);
    if (tooEarly !== null) throw preconditionFailed(tooEarly);
    const stopKeeping = keepFromExpiring(context, definition);
    const reply = await propose(context, command).finally(stopKeeping);
    if (reply.type === 'refused') throw preconditionFailed(reply.reason);
    invariant(reply.type !== 'in-use' && reply.type !== 'batch-refused', 'a declare is never in use or a batch');
    // Retry if another client declared the queue first, or has already deleted the new one.
    const made = context.topology.vhosts.get(identity.vhost)?.queues.get(name);
    if (made !== undefined && reply.type === 'created' && made.queue.id === reply.index) {
      context.churn.queuesDeclared++;
      // The answer may have waited for a silent node, which must not shorten x-expires.
      if (made.queue.settings.expiresMs !== null) made.queue.touch();
      return made.queue;
    }
    deletedId = null;
  }
  throw new Refusal('unavailable', `queue '${name}' was declared and deleted ${ATTEMPTS_MAX} times meanwhile`);
}

/**
 * Uses a new queue until the returned function is called. The answer to its declaration waits for slow nodes, and a short
 * x-expires would delete the queue meanwhile.
 */
function keepFromExpiring(
  { clock, deadlines, topology }: SessionContext,
  { vhost, name }: QueueDefinition,
): () => void {
  const advance = (nowMs: number): void => {
    const queue = topology.vhosts.get(vhost)?.queues.get(name)?.queue;
    if (queue !== undefined && queue.settings.expiresMs !== null) queue.touch();
    deadlines.set(keeper, nowMs + KEEP_INTERVAL_MS);
  };
  const keeper = { deadlineIndex: -1, deadlineAtMs: Number.POSITIVE_INFINITY, advance };
  deadlines.set(keeper, clock.monotonicMs() + KEEP_INTERVAL_MS);
  return () => deadlines.set(keeper, Number.POSITIVE_INFINITY);
}

/** Returns an existing queue and restarts its x-expires period. @throws Refusal not-found, resource-locked */
export function passiveQueue(context: SessionContext, identity: Identity, name: string): Queue {
  const queue = accessibleQueue(context, identity, name);
  queue.touch();
  return queue;
}

/** Returns a queue that the client may read. @throws Refusal access-refused, not-found, resource-locked */
export function queueForReading(context: SessionContext, identity: Identity, name: string): Queue {
  checkQueuePermission(context, identity, 'read', name);
  return accessibleQueue(context, identity, name);
}

/**
 * Returns a queue that the client may delete, or null if there is none. @throws Refusal access-refused, resource-locked
 */
export function queueForDeleting(context: SessionContext, identity: Identity, name: string): Queue | null {
  checkQueuePermission(context, identity, 'configure', name);
  const destination = context.topology.vhosts.get(identity.vhost)?.queues.get(name);
  if (destination === undefined) return null;
  checkOwner(destination.queue.definition, identity);
  return destination.queue;
}

/** Refuses the exclusive queue of another connection (behaviour 69). @throws Refusal resource-locked */
export function checkOwner(definition: QueueDefinition, identity: Identity): void {
  if (!definition.isExclusive || isOwner(definition, identity)) return;
  throw resourceLocked(definition.name, definition.vhost);
}

function isAccessible(context: SessionContext, identity: Identity, name: string): boolean {
  const definition = context.topology.vhosts.get(identity.vhost)?.queues.get(name)?.queue.definition;
  return definition !== undefined && (!definition.isExclusive || isOwner(definition, identity));
}

function accessibleQueue(context: SessionContext, identity: Identity, name: string): LiveQueue {
  const destination = context.topology.vhosts.get(identity.vhost)?.queues.get(name);
  if (destination === undefined) throw notFound('queue', name, identity.vhost);
  checkOwner(destination.queue.definition, identity);
  return destination.queue;
}

/** If the queue is exclusive and its connection has ended, waits for its deletion and throws not-found. */
async function waitForFormerOwner(context: SessionContext, identity: Identity, name: string): Promise<void> {
  const queue = context.topology.vhosts.get(identity.vhost)?.queues.get(name)?.queue;
  if (queue === undefined || !queue.definition.isExclusive || isOwner(queue.definition, identity)) return;
  if ((await fateOf(context, queue)) === 'deleted') throw notFound('queue', name, identity.vhost);
}

/** Returns the refusal if the existing queue is locked or differs from the request, otherwise null. */
function redeclareRefusal(
  context: SessionContext,
  { definition }: LiveQueue,
  identity: Identity,
  vhost: Vhost,
  request: DeclareQueue,
): Refusal | null {
  const isOurs = definition.isExclusive && isOwner(definition, identity);
  // A classic queue may have been declared before the default type was set. Its clients must still be able to declare
  // it, so the default is not applied.
  const table = definition.type === 'classic' ? request.arguments : argumentsOf(context, vhost, request);
  // As in RabbitMQ 4, a request without a type means classic. 3.13 needs that default in the vhost.
  const isRelaxed =
    definition.type === 'quorum' &&
    context.isRedeclarationRelaxed(definition.id) &&
    isClassicType(findField(table, 'x-queue-type'));
  if (definition.isExclusive ? !(isOurs && request.isExclusive) : request.isExclusive && !isRelaxed) {
    return resourceLocked(definition.name, definition.vhost);
  }
  try {
    if (isRelaxed) checkQueueSimilar(definition, table);
    else {
      const comparesWork = hasComparedWorkArguments(context.metadata.view, definition);
      checkQueueEquivalent(definition, propertiesOf(request), table, comparesWork);
    }
    return null;
  } catch (error) {
    if (error instanceof Refusal) return error;
    throw error;
  }
}

function isOwner(definition: QueueDefinition, identity: Identity): boolean {
  return definition.owner !== null && definition.owner.connectionId === identity.connectionId;
}

/** Returns the effective flags. As in RabbitMQ, an exclusive queue is never durable. */
function propertiesOf(request: DeclareQueue): Pick<QueueDefinition, 'isDurable' | 'isExclusive' | 'isAutoDelete'> {
  const { isDurable, isExclusive, isAutoDelete } = request;
  return { isDurable: isDurable && !isExclusive, isExclusive, isAutoDelete };
}

/** Returns the arguments. Adds the default queue type if the request names none and its flags allow it. */
function argumentsOf(context: SessionContext, vhost: Vhost, request: DeclareQueue): FieldTable {
  const type = vhost.definition.defaultQueueType ?? context.defaultQueueType;
  const isPlain = request.isDurable && !request.isExclusive && !request.isAutoDelete;
  if (type === 'classic' || !isPlain) return request.arguments;
  if (findField(request.arguments, 'x-queue-type') !== null) return request.arguments;
  return [...request.arguments, ['x-queue-type', { t: 'S', v: type }]];
}

/** Refuses a quorum queue or a stream with a server-generated name. @throws Refusal precondition-failed */
function checkServerNamed(context: SessionContext, vhost: Vhost, request: DeclareQueue): void {
  const asked = findField(argumentsOf(context, vhost, request), 'x-queue-type');
  if (asked === null || asked.t !== 'S' || (asked.v !== 'quorum' && asked.v !== 'stream')) return;
  throw preconditionFailed(`Cannot declare a server-named queue for type ${RABBIT_TYPE_NAMES[asked.v]}`);
}

function newDefinition(
  context: SessionContext,
  identity: Identity,
  vhost: Vhost,
  name: string,
  request: DeclareQueue,
): QueueDefinition {
  const { nodeId, incarnation } = context;
  const table = argumentsOf(context, vhost, request);
  const type: QueueTypeName = queueTypeOf(name, vhost.name, table, 'classic');
  const { isDurable, isExclusive, isAutoDelete } = propertiesOf(request);
  const isKept = isDurable && !isExclusive;
  const connectionId = isExclusive ? identity.connectionId : null;
  // No spread syntax: an object created by spreading takes three times the memory, and this one is long-lived.
  const definition: QueueDefinition = {
    isDurable,
    isExclusive,
    isAutoDelete,
    id: 0,
    vhost: vhost.name,
    name,
    type,
    arguments: table,
    user: identity.user,
    owner: isKept ? null : { nodeId, incarnation, connectionId },
    leader: nodeId,
    epoch: 0,
    replication: null,
  };
  return request.isReadBack === true && table !== request.arguments
    ? { ...definition, hasAddedType: true }
    : definition;
}

/** Runs the checks for a new queue: the limits of vhost and node, permissions for dead-lettering, and the arguments. */
function checkNew(
  context: SessionContext,
  identity: Identity,
  vhost: Vhost,
  definition: QueueDefinition,
  request: DeclareQueue,
): void {
  const { name, type } = definition;
  const max = vhost.definition.maxQueues;
  if (max >= 0 && context.metadata.view.queueCount(vhost.name) >= max) {
    throw preconditionFailed(
      `cannot declare queue '${name}': queue limit in vhost '${vhost.name}' (${max}) is reached`,
    );
  }
  const problem = queueLimitProblem(context.nodeLimits, context.metadata.view, definition);
  if (problem !== null) throw preconditionFailed(problem);
  const deadLetterExchange = findField(request.arguments, 'x-dead-letter-exchange');
  if (deadLetterExchange !== null && deadLetterExchange.t === 'S') {
    checkPermission(identity, 'read', 'queue', name);
    checkPermission(identity, 'write', 'exchange', deadLetterExchange.v);
    const key = findField(request.arguments, 'x-dead-letter-routing-key');
    const routingKey = key?.t === 'S' ? key.v : null;
    checkWayInto(context, identity, { kind: 'dead-letters', exchange: deadLetterExchange.v, routingKey });
  }
  checkQueueArguments(name, vhost.name, type, propertiesOf(request), definition.arguments);
  checkWorkArguments(name, vhost.name, definition.arguments);
}
