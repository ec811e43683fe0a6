/**
 * Permission checks with RabbitMQ's error texts (behaviours 142, 143, 145). The `Rights` of the connection decide. The
 * `*Refusal` functions return the refusal instead of throwing it, because the data plane calls them.
 */

import { type ResourceKind, resourceText } from '../../../proto/base/text/resource-text.ts';
import type { PermissionKind } from '../../access/access.ts';
import { DEFAULT_EXCHANGE_ALIAS } from '../base/names.ts';
import { accessRefused, Refusal } from '../base/refusal.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { Identity } from '../front-end/session.ts';

type Caller = Pick<Identity, 'user' | 'vhost' | 'rights'>;

export function vhostRefusal({ user, vhost, rights }: Caller): Refusal | null {
  return rights.mayEnterVhost(vhost)
    ? null
    : accessRefused(rights, `access to vhost '${vhost}' refused for user '${user}'`);
}

/** Returns the refusal if the user lacks the permission, otherwise null. */
export function permissionRefusal(
  identity: Caller,
  permission: PermissionKind,
  kind: ResourceKind,
  name: string,
): Refusal | null {
  const asked = kind === 'exchange' && name === '' ? DEFAULT_EXCHANGE_ALIAS : name;
  if (identity.rights.isAllowed(identity.vhost, permission, kind, asked)) return null;
  const what = `${permission} access to ${resourceText(kind, asked, identity.vhost)} refused for user '${identity.user}'`;
  return accessRefused(identity.rights, what);
}

/**
 * Checks that the user has the permission.
 * @throws Refusal access-refused
 */
export function checkPermission(identity: Caller, permission: PermissionKind, kind: ResourceKind, name: string): void {
  const refusal = permissionRefusal(identity, permission, kind, name);
  if (refusal !== null) throw refusal;
}

/** Checks that the user may learn about an object, which any permission allows. @throws Refusal access-refused */
export function checkAnyPermission(identity: Caller, kind: ResourceKind, name: string): void {
  for (const permission of ['configure', 'read', 'write'] as const) {
    const refusal = permissionRefusal(identity, permission, kind, name);
    if (refusal === null) return;
    if (refusal.kind !== 'access-refused') throw refusal;
  }
  const what = `access to ${resourceText(kind, name, identity.vhost)} refused for user '${identity.user}'`;
  throw accessRefused(identity.rights, `${what}: it needs the configure, write or read permission`);
}

/** Returns the refusal if a topic permission forbids the routing key, otherwise null. */
export function topicRefusal(
  identity: Identity,
  permission: 'write' | 'read',
  exchange: Exchange,
  routingKey: string,
  topic: string | null = null,
): Refusal | null {
  if (!exchange.hasTopicPermissions) return null;
  return keyRefusal(identity, permission, exchange.definition.name, routingKey, topic);
}

/** Like `topicRefusal`, whatever the type of the exchange is. */
export function keyRefusal(
  identity: Identity,
  permission: 'write' | 'read',
  exchange: string,
  routingKey: string,
  topic: string | null = null,
): Refusal | null {
  const { user, vhost, rights } = identity;
  if (rights.isTopicAllowed(vhost, exchange, permission, routingKey, identity.clientId ?? null, topic)) return null;
  const what = `topic '${routingKey}' in ${resourceText('exchange', exchange, vhost)}`;
  return accessRefused(rights, `${permission} access to ${what} refused for user '${user}'`);
}

/** Adds a reason to the text of a denial. */
export function explained(refusal: Refusal | null, reason: string): Refusal | null {
  return refusal?.kind === 'access-refused' ? new Refusal(refusal.kind, refusal.message + reason) : refusal;
}
