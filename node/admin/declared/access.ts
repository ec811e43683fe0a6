/** Operations on users and their permissions. The texts are those of rabbitmqctl. */
import { type CoreOperation, change, previewable, question, TEXT, VHOST } from './declaration.ts';

export const accessOperations: readonly CoreOperation[] = [
  question({
    name: 'list_user_dependents',
    group: 'Users',
    summary: 'Lists the shovels and upstreams that need a user',
    tag: 'administrator',
    fields: { username: TEXT },
    run: async ({ username }, { objects }) =>
      (await import('../explain/dependents.ts')).dependentsOfUser(objects.declared, username),
  }),
  previewable({
    name: 'delete_user',
    group: 'Users',
    summary: 'Deletes a user and its permissions, and closes its connections',
    fields: { name: TEXT },
    usage: '<username>',
    banner: ({ name }) => `Deleting user "${name}" ...`,
    method: 'DeleteUser',
    previewBy: 'operation',
    run: async ({ name }, { users, objects }) => {
      // Before the deletion, the name of an internal user is still compared exactly.
      const warnings = await (await import('../mqtt-sessions.ts')).remainingSessions(objects.declared, name);
      await users.delete(name);
      return { warnings };
    },
  }),
  change({
    name: 'clear_password',
    group: 'Users',
    summary: 'Removes the password of a user, who then cannot log in with one',
    fields: { name: TEXT },
    usage: '<username>',
    banner: ({ name }) => `Clearing password for user "${name}" ...`,
    method: 'ClearPassword',
    run: ({ name }, { users }) => users.clearPassword(name),
  }),
  previewable({
    name: 'set_user_limits',
    group: 'Users',
    summary: 'Sets user limits; those that are not named stay',
    fields: { name: TEXT, limits: TEXT },
    usage: '<username> <definition>',
    banner: ({ name, limits }) => `Setting user limits to "${limits}" for user "${name}" ...`,
    method: 'SetUserLimits',
    run: ({ name, limits }, { users }) => users.setLimits(name, limits),
  }),
  previewable({
    name: 'clear_user_limits',
    group: 'Users',
    summary: 'Clears user connection/channel limits',
    fields: { name: TEXT, limit: TEXT },
    usage: '<username> <limit_type> | all',
    banner: ({ name, limit }) =>
      `Clearing ${limit === 'all' ? 'all limits' : `"${limit}" limit`} for user "${name}" ...`,
    method: 'ClearUserLimits',
    run: ({ name, limit }, { users }) => users.clearLimits(name, limit),
  }),
  previewable({
    name: 'set_permissions',
    group: 'Access Control',
    summary: 'Sets user permissions for a vhost',
    fields: { vhost: VHOST, user: TEXT, configure: TEXT, write: TEXT, read: TEXT },
    usage: '[--vhost <vhost>] <username> <conf> <write> <read>',
    banner: ({ vhost, user }) => `Setting permissions for user "${user}" in vhost "${vhost}" ...`,
    method: 'SetPermissions',
    run: ({ vhost, user, ...patterns }, { users }) => users.setPermissions(vhost, user, patterns),
  }),
  previewable({
    name: 'clear_permissions',
    group: 'Access Control',
    summary: 'Revokes user permissions for a vhost',
    fields: { vhost: VHOST, user: TEXT },
    usage: '[--vhost <vhost>] <username>',
    banner: ({ vhost, user }) => `Clearing permissions for user "${user}" in vhost "${vhost}" ...`,
    method: 'ClearPermissions',
    run: ({ vhost, user }, { users }) => users.clearPermissions(vhost, user),
  }),
  previewable({
    name: 'set_topic_permissions',
    group: 'Access Control',
    summary: 'Sets user topic permissions for an exchange',
    fields: { vhost: VHOST, user: TEXT, exchange: TEXT, write: TEXT, read: TEXT },
    usage: '[--vhost <vhost>] <username> <exchange> <write> <read>',
    banner: ({ vhost, user, exchange }) =>
      `Setting topic permissions on "${exchange}" for user "${user}" in vhost "${vhost}" ...`,
    method: 'SetTopicPermissions',
    previewBy: 'operation',
    run: async (permission, { users, objects }) => {
      await users.setTopicPermissions(permission);
      const { suspensionWarnings } = await import('../previews/suspensions.ts');
      return { warnings: await suspensionWarnings({ users: [permission.user], vhost: permission.vhost }, objects) };
    },
  }),
  previewable({
    name: 'clear_topic_permissions',
    group: 'Access Control',
    summary: 'Clears user topic permissions for a vhost or exchange',
    fields: { vhost: VHOST, user: TEXT, exchange: { type: 'string' } },
    usage: '[--vhost <vhost>] <username> [<exchange>]',
    lastArgument: 'exchange',
    banner: ({ vhost, user, exchange }) =>
      `Clearing topic permissions${exchange === null ? '' : ` on "${exchange}"`} for user "${user}" in vhost "${vhost}" ...`,
    method: 'ClearTopicPermissions',
    previewBy: 'operation',
    run: ({ vhost, user, exchange }, { users }) => users.clearTopicPermissions(vhost, user, exchange),
  }),
  change({
    name: 'clear_auth_backend_cache',
    group: 'Access Control',
    summary: 'Makes the node forget the logins and permissions that other servers have granted',
    banner: (_input, nodeName) => `Clearing the cache of authentication backends on node ${nodeName} ...`,
    run: (_input, { logins }) => logins.clearCache(),
  }),
  question({
    name: 'list_trust_store_certificates',
    group: 'Access Control',
    summary: 'Lists the client certificates in the trust store of the node',
    tag: 'administrator',
    banner: (_input, nodeName) => `Listing trust store certificates on node ${nodeName} ...`,
    run: async (_input, { maintenance }) => (await maintenance()).trustStore().list(),
  }),
  change({
    name: 'refresh_trust_store',
    group: 'Access Control',
    summary: 'Reads the directory of the trust store again',
    banner: (_input, nodeName) => `Refreshing trust store certificates on node ${nodeName} ...`,
    run: async (_input, { maintenance }) => (await maintenance()).trustStore().refresh(),
  }),
  change({
    name: 'reset_node_auth_attempt_metrics',
    group: 'Access Control',
    summary: 'Resets the counters of login attempts on the node',
    banner: (_input, nodeName) => `Reset auth attempt metrics on node ${nodeName} ...`,
    method: 'ResetLoginAttempts',
    run: (_input, { logins, node }) => logins.resetAttempts(node.name),
  }),
];
