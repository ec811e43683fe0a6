/**
 * Binds and unbinds queues and exchanges: checks the request, then proposes a command to the metadata log. The order of
 * the checks and the error texts are RabbitMQ's (behaviours 54, 60, 66, 67, 69, 96, 142, 145).
 */

import type { BindingDefinition } from '../../../../cluster/metadata/definitions.ts';
import { bindingKey } from '../../../../cluster/metadata/keys.ts';
import { checkNotDefaultExchange, notFound, withoutLineEnds } from '../../base/names.ts';
import { preconditionFailed } from '../../base/refusal.ts';
import type { BindingRequest, Identity } from '../../front-end/session.ts';
import { checkPermission, checkWayInto, topicRefusal } from '../../publishing/permissions.ts';
import type { Vhost } from '../../topology/vhost.ts';
import { checkQueuePermission, checkWayOnward, sessionRefusal } from '../queue-rights.ts';
import { propose, type SessionContext, vhostOf } from '../session-context.ts';
import { checkOwner } from './declare-queue.ts';

/** Creates a binding. If it exists, nothing is written to the log. @throws Refusal */
export async function bind(context: SessionContext, identity: Identity, request: BindingRequest): Promise<void> {
  const binding = definitionOf(identity, request);
  checkRights(context, identity, binding);
  const vhost = vhostOf(context, identity.vhost);
  checkEnds(vhost, binding);
  const source = vhost.exchanges.get(binding.source)!;
  const queue = binding.destinationKind === 'queue' ? vhost.queues.get(binding.destination)!.queue : null;
  source.type.checkBinding?.(binding, source.definition, queue?.definition.type ?? 'exchange');
  checkExclusive(vhost, identity, binding);
  if (vhost.bindings.has(bindingKey(binding))) return;
  if (queue === null) checkWayInto(identity, vhost.exchanges.get(binding.destination), null);
  checkWayOnward(context, identity, 'exchange', binding.source, binding.routingKey);
  const reply = await propose(context, { type: 'declare-binding', binding });
  if (reply.type === 'refused') throw preconditionFailed(reply.reason);
  // The source or destination was deleted meanwhile. The bind fails even if it has been declared again since.
  if (reply.type === 'not-found') {
    checkEnds(vhostOf(context, identity.vhost), binding);
    throw notFound(binding.destinationKind, binding.destination, binding.vhost);
  }
}

/** Removes a binding if it exists. @throws Refusal */
export async function unbind(context: SessionContext, identity: Identity, request: BindingRequest): Promise<void> {
  const binding = definitionOf(identity, request);
  checkRights(context, identity, binding);
  const vhost = vhostOf(context, identity.vhost);
  if (context.metadata.view.get('bindings', bindingKey(binding)) === null) return;
  checkExclusive(vhost, identity, binding);
  const reply = await propose(context, { type: 'delete-binding', binding });
  if (reply.type === 'refused') throw preconditionFailed(reply.reason);
}

function definitionOf(identity: Identity, request: BindingRequest): BindingDefinition {
  return {
    vhost: identity.vhost,
    source: withoutLineEnds(request.source),
    destinationKind: request.destinationKind,
    destination: withoutLineEnds(request.destination),
    routingKey: request.routingKey,
    arguments: request.arguments,
    user: identity.user,
  };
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
