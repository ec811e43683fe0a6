/**
 * Binds and unbinds queues and exchanges: checks the request, then proposes a command to the metadata log. The order of
 * the checks and the error texts are RabbitMQ's (behaviours 54, 60, 66, 67, 69, 96, 142, 145).
 */

import type { Command } from '../../../../cluster/metadata/commands.ts';
import type { BindingDefinition } from '../../../../cluster/metadata/definitions.ts';
import { bindingKey } from '../../../../cluster/metadata/keys.ts';
import { isSessionQueue } from '../../../../cluster/metadata/subscription-queue.ts';
import { boundBy, isBoundBy, isLoginOf } from '../../../access/user-names.ts';
import { checkNotDefaultExchange, notFound, withoutLineEnds } from '../../base/names.ts';
import { preconditionFailed, Refusal } from '../../base/refusal.ts';
import type { BindingRequest, Identity } from '../../front-end/session.ts';
import { checkPermission, topicRefusal } from '../../publishing/permissions.ts';
import { literalKeyOf } from '../../topology/literal-binding.ts';
import type { Vhost } from '../../topology/vhost.ts';
import { checkQueuePermission, sessionRefusal } from '../queue-rights.ts';
import { propose, type SessionContext, vhostOf } from '../session-context.ts';
import { checkOwner } from './declare-queue.ts';
import { checkWayInto } from './ways-in.ts';

/** Creates a binding. If it exists, nothing is written, unless the user takes it over on a topic exchange. @throws Refusal */
export async function bind(context: SessionContext, identity: Identity, request: BindingRequest): Promise<void> {
  const binding = definitionOf(identity, request);
  checkRights(context, identity, binding);
  const vhost = vhostOf(context, identity.vhost);
  checkEnds(vhost, binding);
  const source = vhost.exchanges.get(binding.source)!;
  const queue = binding.destinationKind === 'queue' ? vhost.queues.get(binding.destination)!.queue : null;
  source.type.checkBinding?.(binding, source.definition, queue?.definition.type ?? 'exchange');
  checkExclusive(vhost, identity, binding);
  const existing = vhost.bindings.get(bindingKey(binding));
  if (existing === undefined) return write(context, identity, binding, { type: 'declare-binding', binding });
  if (!source.hasTopicPermissions || isBoundBy(identity, existing.definition)) return;
  await write(context, identity, binding, takeoverOf(binding, source.definition.isAutoDelete)).catch((error) => {
    // A binding that routes serves this user as it is.
    if (existing.isSuspended || !(error instanceof Refusal)) throw error;
  });
}

async function write(context: SessionContext, identity: Identity, binding: BindingDefinition, command: Command) {
  const vhost = vhostOf(context, identity.vhost);
  if (binding.destinationKind === 'exchange') {
    const sourceType = vhost.exchanges.get(binding.source)!.definition.type;
    // The router checks CC and BCC against the user of a binding. It cannot ask a token or a login server, and must not
    // begin to refuse the messages of a binding that routes.
    const needsAllKeys = binding.isExternal === true || vhost.bindings.get(bindingKey(binding))?.isSuspended === false;
    const routingKey = needsAllKeys ? null : literalKeyOf(sourceType, binding.routingKey);
    checkWayInto(context, identity, { kind: 'binding', exchange: binding.destination, routingKey });
  }
  const answer = await propose(context, command);
  const reply = answer.type === 'batch-refused' ? answer.reply : answer;
  if (reply.type === 'refused') throw preconditionFailed(reply.reason);
  // The source or destination was deleted meanwhile. The bind fails even if it has been declared again since.
  if (reply.type === 'not-found') {
    checkEnds(vhostOf(context, identity.vhost), binding);
    throw notFound(binding.destinationKind, binding.destination, binding.vhost);
  }
}

/** Replaces a binding in one command, so that no message falls into a gap. A stand-in keeps an auto-delete exchange. */
function takeoverOf(binding: BindingDefinition, isAutoDelete: boolean): Command {
  const standIn: BindingDefinition = { ...binding, arguments: [...binding.arguments, ['x-takeover', { t: 'V' }]] };
  const steps: Command[] = [
    { type: 'declare-binding', binding: standIn },
    { type: 'delete-binding', binding },
    { type: 'declare-binding', binding },
    { type: 'delete-binding', binding: standIn },
  ];
  return { type: 'batch', commands: isAutoDelete ? steps : steps.slice(1, -1) };
}

/** Removes a binding if it exists. @throws Refusal */
export async function unbind(context: SessionContext, identity: Identity, request: BindingRequest): Promise<void> {
  const binding = definitionOf(identity, request);
  const existing = context.metadata.view.get('bindings', bindingKey(binding));
  if (existing === null || !mayRemoveOwn(identity, existing)) checkRights(context, identity, binding);
  const vhost = vhostOf(context, identity.vhost);
  if (existing === null) return;
  checkExclusive(vhost, identity, binding);
  const reply = await propose(context, { type: 'delete-binding', binding });
  if (reply.type === 'refused') throw preconditionFailed(reply.reason);
}

function definitionOf(identity: Identity, request: BindingRequest): BindingDefinition {
  return boundBy(identity, {
    vhost: identity.vhost,
    source: withoutLineEnds(request.source),
    destinationKind: request.destinationKind,
    destination: withoutLineEnds(request.destination),
    routingKey: request.routingKey,
    arguments: request.arguments,
  });
}

/** A user needs no right to remove its own binding. A token must write to the destination, because a name can have many. */
function mayRemoveOwn(identity: Identity, binding: BindingDefinition): boolean {
  const { vhost, user, destinationKind, destination } = binding;
  // Many devices can share the user of an MQTT session.
  if (isSessionQueue(destination) || !identity.rights.mayEnterVhost(vhost)) return false;
  if (identity.rights.isExternal !== true) return isBoundBy(identity, binding);
  return isLoginOf(user, identity) && identity.rights.isAllowed(vhost, 'write', destinationKind, destination);
}

function checkRights(context: SessionContext, identity: Identity, binding: BindingDefinition): void {
  const { destination } = binding;
  if (binding.destinationKind === 'queue') {
    checkQueuePermission(context, identity, 'write', destination);
    // Such a binding is a subscription, and the subscriptions of a session decide who may resume it.
    const refusal =
      binding.source === context.sessionExchange ? sessionRefusal(context, identity, 'read', destination) : null;
    if (refusal !== null) throw refusal;
  } else {
    checkPermission(identity, 'write', 'exchange', destination);
    checkNotDefaultExchange(destination);
  }
  checkNotDefaultExchange(binding.source);
  checkPermission(identity, 'read', 'exchange', binding.source);
  const source = vhostOf(context, identity.vhost).exchanges.get(binding.source);
  const refusal = source === undefined ? null : topicRefusal(identity, 'read', source, binding.routingKey);
  if (refusal !== null) throw refusal;
}

/** Checks that the source and the destination exist, in this order, as RabbitMQ does. */
function checkEnds(vhost: Vhost, binding: BindingDefinition): void {
  if (!vhost.exchanges.has(binding.source)) throw notFound('exchange', binding.source, vhost.name);
  const destinations = binding.destinationKind === 'queue' ? vhost.queues : vhost.exchanges;
  if (!destinations.has(binding.destination)) {
    throw notFound(binding.destinationKind, binding.destination, vhost.name);
  }
}

function checkExclusive(vhost: Vhost, identity: Identity, binding: BindingDefinition): void {
  const destination = binding.destinationKind === 'queue' ? vhost.queues.get(binding.destination) : undefined;
  if (destination !== undefined) checkOwner(destination.queue.definition, identity);
}
