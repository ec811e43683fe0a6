/**
 * Applies commands about users and their permissions. Deleting a user deletes its permissions. Its queues and
 * exchanges stay, as in RabbitMQ. Its sessions of the web UI end when it is deleted or gets another password.
 */
import { endSessionsOf } from './apply-session.ts';
import { vhostText } from './apply-vhost.ts';
import type { Command, CommandReply } from './commands.ts';
import {
  type PermissionDefinition,
  rowKey,
  type TopicPermissionDefinition,
  type UserDefinition,
} from './definitions.ts';
import type { MetadataState } from './state.ts';

type PutUserMode = Extract<Command, { type: 'put-user' }>['mode'];
type UserChanges = Extract<Command, { type: 'change-user' }>['changes'];

export function putUser(state: MetadataState, user: UserDefinition, mode: PutUserMode, index: number): CommandReply {
  const existing = state.get('users', user.name);
  if (mode === 'create' && existing !== null) return { type: 'exists', existing };
  state.put('users', user);
  if (existing?.passwordHash !== user.passwordHash) endSessionsOf(state, user.name);
  return existing === null ? { type: 'created', index } : { type: 'ok' };
}

export function changeUser(state: MetadataState, name: string, changes: UserChanges): CommandReply {
  const user = state.get('users', name);
  if (user === null) return { type: 'not-found', what: userText(name) };
  state.put('users', { ...user, ...changes, name });
  if ((changes.passwordHash ?? user.passwordHash) !== user.passwordHash) endSessionsOf(state, name);
  return { type: 'ok' };
}

export function deleteUser(state: MetadataState, name: string): CommandReply {
  const user = state.get('users', name);
  if (user === null) return { type: 'not-found', what: userText(name) };
  for (const permission of state.permissionsByUser.list(name)) state.remove('permissions', permission);
  for (const permission of state.topicPermissionsByUser.list(name)) state.remove('topicPermissions', permission);
  endSessionsOf(state, name);
  state.remove('users', user);
  return { type: 'ok' };
}

export function putPermission(state: MetadataState, permission: PermissionDefinition, index: number): CommandReply {
  const missing = missingUserOrVhost(state, permission.user, permission.vhost);
  if (missing !== null) return missing;
  const isNew = state.get('permissions', rowKey(permission.user, permission.vhost)) === null;
  state.put('permissions', permission);
  return isNew ? { type: 'created', index } : { type: 'ok' };
}

export function deletePermission(state: MetadataState, user: string, vhost: string): CommandReply {
  const permission = state.get('permissions', rowKey(user, vhost));
  if (permission === null) {
    return { type: 'not-found', what: `permission of ${userText(user)} in ${vhostText(vhost)}` };
  }
  state.remove('permissions', permission);
  return { type: 'ok' };
}

export function putTopicPermission(
  state: MetadataState,
  permission: TopicPermissionDefinition,
  index: number,
): CommandReply {
  const missing = missingUserOrVhost(state, permission.user, permission.vhost);
  if (missing !== null) return missing;
  const key = rowKey(permission.user, permission.vhost, permission.exchange);
  const isNew = state.get('topicPermissions', key) === null;
  state.put('topicPermissions', permission);
  return isNew ? { type: 'created', index } : { type: 'ok' };
}

/** Deletes topic permissions of a user in a vhost. @param exchange null deletes all of them */
export function deleteTopicPermission(
  state: MetadataState,
  user: string,
  vhost: string,
  exchange: string | null,
): CommandReply {
  const found = state.topicPermissionsByUser
    .list(user)
    .filter((row) => row.vhost === vhost && (exchange === null || row.exchange === exchange));
  if (found.length === 0) {
    return { type: 'not-found', what: `topic permission of ${userText(user)} in ${vhostText(vhost)}` };
  }
  for (const permission of found) state.remove('topicPermissions', permission);
  return { type: 'ok' };
}

function missingUserOrVhost(state: MetadataState, user: string, vhost: string): CommandReply | null {
  if (state.get('users', user) === null) return { type: 'not-found', what: userText(user) };
  if (state.get('vhosts', vhost) === null) return { type: 'not-found', what: vhostText(vhost) };
  return null;
}

function userText(name: string): string {
  return `user '${name}'`;
}
