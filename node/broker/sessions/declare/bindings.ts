/**
 * Binds and unbinds queues and exchanges: checks the request, then proposes a command to the metadata log. The order of
 * the checks and the error texts are RabbitMQ's (behaviours 54, 60, 66, 67, 69, 96, 142, 145).
 */

import { takeoverCommands } from '../../../../cluster/metadata/apply-binding.ts';
import type { BindingDefinition } from '../../../../cluster/metadata/definitions.ts';
import { hasFeature, needsFeature } from '../../../../cluster/metadata/features.ts';
import { bindingKey } from '../../../../cluster/metadata/keys.ts';
import { isSessionQueue } from '../../../../cluster/metadata/subscription-queue.ts';
import { boundBy, isBoundBy, isLoginOf } from '../../../access/user-names.ts';
import { checkNotDefaultExchange, notFound, withoutLineEnds } from '../../base/names.ts';
import { preconditionFailed, Refusal } from '../../base/refusal.ts';
import type { Binding } from '../../exchange/binding.ts';
import type { BindingRequest, Identity } from '../../front-end/session.ts';
import {
  checkPermission,
  checkWayInto,
  permissionRefusal,
  topicRefusal,
  vhostRefusal,
} from '../../publishing/permissions.ts';
import type { Vhost } from '../../topology/vhost.ts';
import { checkQueuePermission, sessionRefusal } from '../queue-rights.ts';
import { propose, type SessionContext, vhostOf } from '../session-context.ts';
import { checkOwner } from './declare-queue.ts';

/** Creates a binding, or takes over that of another user. If the user has it already, nothing is written to the log. @throws Refusal */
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
  if (existing !== undefined && (await takeOver(context, identity, existing))) return;
  if (queue === null) checkWayInto(identity, vhost.exchanges.get(binding.destination), null);
  const reply = await propose(context, { type: 'declare-binding', binding });
  if (reply.type === 'refused') throw preconditionFailed(reply.reason);
  // The source or destination was deleted meanwhile. The bind fails even if it has been declared again since.
  if (reply.type === 'not-found') {
    checkEnds(vhostOf(context, identity.vhost), binding);
    throw notFound(binding.destinationKind, binding.destination, binding.vhost);
  }
}

/** Returns false if the binding was deleted meanwhile. One that routes serves its new user also if the log is unavailable. */
async function takeOver(context: SessionContext, identity: Identity, existing: Binding): Promise<boolean> {
  const { view } = context.metadata;
  const isEnabled = hasFeature(view, 'binding_takeovers');
  if (isBoundBy(identity, existing.definition) || (!isEnabled && !existing.isSuspended)) return true;
  const commands = takeoverCommands(view, boundBy(identity, existing.definition));
  try {
    if ((await propose(context, { type: 'batch', commands })).type !== 'batch-refused') return true;
  } catch (error) {
    if (error instanceof Refusal && !existing.isSuspended) return true;
    throw error;
  }
  if (isEnabled) return false;
  throw preconditionFailed(`the takeover of this suspended binding ${needsFeature('binding_takeovers')}`);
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
  // Many devices can share the user of an MQTT session.
  if (isSessionQueue(binding.destination) || vhostRefusal(identity) !== null) return false;
  if (identity.rights.isExternal !== true) return isBoundBy(identity, binding);
  const { user, destinationKind, destination } = binding;
  return isLoginOf(user, identity) && permissionRefusal(identity, 'write', destinationKind, destination) === null;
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
