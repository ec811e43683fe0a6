/**
 * Declares and deletes exchanges: checks the request, then proposes a command to the metadata log. The order of the
 * checks and the error texts are RabbitMQ's (behaviours 46 to 58).
 */

import type { CommandReply } from '../../../../cluster/metadata/commands.ts';
import type { ExchangeDefinition } from '../../../../cluster/metadata/definitions.ts';
import { type FieldTable, type FieldValue, fieldTypeName, findField } from '../../../../proto/amqp091/field-table.ts';
import { invariant } from '../../../../proto/base/invariant.ts';
import { resourceText } from '../../../../proto/base/text/resource-text.ts';
import { differenceText, isEquivalent, valueText } from '../../base/field-values.ts';
import { checkNotDefaultExchange, checkNotReserved, notFound, withoutLineEnds } from '../../base/names.ts';
import { preconditionFailed, Refusal } from '../../base/refusal.ts';
import type { DeclareExchange, Identity } from '../../front-end/session.ts';
import { checkAnyPermission, checkPermission } from '../../publishing/permissions.ts';
import { exchangeLimitProblem } from '../node-limits.ts';
import { propose, type SessionContext, vhostOf } from '../session-context.ts';
import { checkWayInto } from './ways-in.ts';

const ALTERNATE = 'alternate-exchange';

/** Creates an exchange, or checks that the existing one is equivalent. @throws Refusal */
export async function declareExchange(
  context: SessionContext,
  identity: Identity,
  request: DeclareExchange,
): Promise<void> {
  const name = withoutLineEnds(request.name);
  if (request.isPassive) {
    checkNotDefaultExchange(name);
    // Every vhost has the built-in exchanges, and clients test their connection with them.
    if (!name.startsWith('amq.')) checkAnyPermission(identity, 'exchange', name);
    if (context.topology.vhosts.get(identity.vhost)?.exchanges.has(name) !== true) await context.metadata.catchUp();
    existingExchange(context, identity, name);
    return;
  }
  const type = context.topology.exchangeTypes.get(request.type);
  if (type === null) {
    const kind = identity.protocol === undefined ? 'precondition-failed' : 'command-invalid';
    throw new Refusal(kind, `unknown exchange type '${request.type}'`);
  }
  checkNotDefaultExchange(name);
  checkPermission(identity, 'configure', 'exchange', name);
  const vhost = vhostOf(context, identity.vhost);
  const existing = vhost.exchanges.get(name)?.definition ?? null;
  // An existing exchange needs no log entry, unless it is auto-delete. The deletion of such an exchange may be pending,
  // and the log entry then puts this declaration after the deletion.
  if (existing !== null && !existing.isAutoDelete) {
    checkExchangeEquivalent(existing, request);
    return;
  }
  if (existing === null) {
    checkNotReserved('exchange', name);
    checkAlternate(context, identity, name, request.arguments);
  }
  const definition: ExchangeDefinition = {
    vhost: identity.vhost,
    name,
    type: request.type,
    isDurable: request.isDurable,
    isAutoDelete: request.isAutoDelete,
    isInternal: request.isInternal,
    arguments: request.arguments,
    user: identity.user,
  };
  if (existing === null) {
    const problem = exchangeLimitProblem(context.nodeLimits, context.metadata.view, definition);
    if (problem !== null) throw preconditionFailed(problem);
    type.checkExchange?.(definition);
  }
  const reply = await proposeOrFind(context, definition, existing);
  if (reply.type === 'created' || reply.type === 'ok') return;
  if (reply.type === 'refused') throw preconditionFailed(reply.reason);
  if (reply.type === 'not-found') throw new Refusal('not-found', `vhost ${identity.vhost} not found`);
  // The exchange exists, for example because another client declared it first.
  invariant(reply.type === 'exists' && 'isInternal' in reply.existing, 'a declare is answered by what was declared');
  checkExchangeEquivalent(reply.existing, request);
}

/** Proposes the declaration. If the metadata log is unavailable, falls back to the existing exchange. */
async function proposeOrFind(
  context: SessionContext,
  exchange: ExchangeDefinition,
  existing: ExchangeDefinition | null,
): Promise<CommandReply> {
  try {
    return await propose(context, { type: 'declare-exchange', exchange });
  } catch (error) {
    if (existing === null || !(error instanceof Refusal) || error.kind !== 'unavailable') throw error;
    return { type: 'exists', existing };
  }
}

/** Deletes an exchange if it exists. @throws Refusal */
export async function deleteExchange(
  context: SessionContext,
  identity: Identity,
  requestedName: string,
  ifUnused: boolean,
): Promise<void> {
  const name = withoutLineEnds(requestedName);
  checkNotDefaultExchange(name);
  const what = resourceText('exchange', name, identity.vhost);
  if (name.startsWith('amq.')) throw new Refusal('access-refused', `deletion of system ${what} not allowed`);
  checkPermission(identity, 'configure', 'exchange', name);
  const exchange = vhostOf(context, identity.vhost).exchanges.get(name);
  if (exchange === undefined) return;
  if (ifUnused && exchange.bindingsFrom.size > 0) throw preconditionFailed(`${what} in use`);
  const reply = await propose(context, { type: 'delete-exchange', vhost: identity.vhost, name, ifUnused });
  if (reply.type === 'in-use') throw preconditionFailed(`${what} in use`);
  if (reply.type === 'refused') throw new Refusal('access-refused', reply.reason);
}

/**
 * Returns the exchange with this name.
 * @throws Refusal not-found
 */
export function existingExchange(context: SessionContext, identity: Identity, name: string): ExchangeDefinition {
  const exchange = context.topology.vhosts.get(identity.vhost)?.exchanges.get(name);
  if (exchange === undefined) throw notFound('exchange', name, identity.vhost);
  return exchange.definition;
}

/**
 * Checks that a declaration matches the existing exchange (behaviours 49 and 50).
 * @throws Refusal precondition-failed, which names the first difference
 */
export function checkExchangeEquivalent(existing: ExchangeDefinition, request: DeclareExchange): void {
  const where = resourceText('exchange', existing.name, existing.vhost);
  const differs = (argument: string, received: string, current: string): Refusal =>
    preconditionFailed(`inequivalent arg '${argument}' for ${where}: received ${received} but current is ${current}`);
  const properties: readonly (readonly [string, string | boolean, string | boolean])[] = [
    ['type', request.type, existing.type],
    ['durable', request.isDurable, existing.isDurable],
    ['auto_delete', request.isAutoDelete, existing.isAutoDelete],
    ['internal', request.isInternal, existing.isInternal],
  ];
  for (const [argument, received, current] of properties) {
    if (received !== current) throw differs(argument, `'${received}'`, `'${current}'`);
  }
  const received = findField(request.arguments, ALTERNATE);
  const current = findField(existing.arguments, ALTERNATE);
  if (received === null && current === null) return;
  if (received === null || current === null) throw differs(ALTERNATE, withType(received), withType(current));
  if (isEquivalent(received, current)) return;
  throw preconditionFailed(`inequivalent arg '${ALTERNATE}' for ${where}: ${differenceText(received, current)}`);
}

function withType(value: FieldValue | null): string {
  return value === null ? 'none' : `the value '${valueText(value)}' of type '${fieldTypeName(value)}'`;
}

/** Checks the type of the `alternate-exchange` argument and the permissions (behaviours 52, 143). @throws Refusal */
function checkAlternate(context: SessionContext, identity: Identity, name: string, table: FieldTable): void {
  const alternate = alternateOf(name, identity.vhost, table);
  if (alternate === null) return;
  checkPermission(identity, 'read', 'exchange', name);
  checkPermission(identity, 'write', 'exchange', alternate);
  checkWayInto(context, identity, { kind: 'alternate', exchange: alternate, routingKey: null });
}

/** Returns the `alternate-exchange` argument, or null. @throws Refusal if it is not a string */
export function alternateOf(name: string, vhost: string, table: FieldTable): string | null {
  const alternate = findField(table, ALTERNATE);
  if (alternate === null) return null;
  if (alternate.t === 'S') return alternate.v;
  const where = resourceText('exchange', name, vhost);
  throw preconditionFailed(`invalid type '${fieldTypeName(alternate)}' for arg '${ALTERNATE}' in ${where}`);
}
