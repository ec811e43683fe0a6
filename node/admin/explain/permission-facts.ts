/**
 * What an internal user may do with an object, from the permissions in the metadata.
 */
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { PermissionKind } from '../../access/access.ts';
import { InternalPermissions } from '../../access/internal-permissions.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { DEFAULT_EXCHANGE_ALIAS } from '../../broker/base/names.ts';
import type { PermissionState } from './queue/queue-state.ts';
import type { RouteState } from './route/explain-route.ts';

/** @throws AdminRefusal no-user */
export function permissionOf(view: MetadataView, user: string, vhost: string, name: string): PermissionState {
  if (view.get('users', user) === null) {
    throw new AdminRefusal('no-user', `User "${user}" does not exist`);
  }
  const row = view.get('permissions', rowKey(user, vhost));
  if (row === null) return { user, patterns: null, configure: false, write: false, read: false };
  const permissions = new InternalPermissions(view, () => {});
  const may = (kind: PermissionKind): boolean => permissions.isAllowed(user, vhost, kind, name);
  return { user, patterns: row, configure: may('configure'), write: may('write'), read: may('read') };
}

/** @throws AdminRefusal no-user */
export function publisherOf(
  view: MetadataView,
  user: string,
  { vhost, exchange }: { readonly vhost: string; readonly exchange: string },
  routingKeys: readonly string[],
  isTopic: boolean,
): NonNullable<RouteState['publisher']> {
  const { write } = permissionOf(view, user, vhost, exchange === '' ? DEFAULT_EXCHANGE_ALIAS : exchange);
  const permissions = new InternalPermissions(view, () => {});
  const isRefused = (key: string): boolean => !permissions.isTopicAllowed(user, vhost, exchange, 'write', key, null);
  const refusedKey = isTopic ? (routingKeys.find(isRefused) ?? null) : null;
  if (refusedKey === null) return { user, mayWrite: write, refusedKey };
  const keyOwner = permissions.ownerOf({ user, vhost, exchange, kind: 'write', routingKey: refusedKey, topic: null });
  return { user, mayWrite: write, refusedKey, keyOwner };
}
