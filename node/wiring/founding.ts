/**
 * The objects that the first start of an empty data directory creates: the default vhost, and the default user with its
 * permissions. As in RabbitMQ, later changes of these settings have no effect.
 */

import type { Command } from '../../cluster/metadata/commands.ts';
import type { MetadataClient } from '../../cluster/metadata-client.ts';
import type { Founding } from '../../cluster/raft-driver/metadata-driver.ts';
import { DEFAULT_HASHING_ALGORITHM, hashPassword } from '../access/password-hash.ts';
import { VhostDefaults } from '../admin/defaults/vhost-defaults.ts';
import type { NodeConfig, ResolvedConfig } from '../config/config.ts';

type Random = (bytes: number) => Buffer;

/**
 * Returns the initial metadata. If the definitions file defines users (`hasOwnUsers`), it has the default user only if
 * that is required.
 */
export function foundingOf(config: ResolvedConfig, nodeName: string, random: Random, hasOwnUsers: boolean): Founding {
  const { values } = config;
  const putVhost: Command = {
    type: 'put-vhost',
    mode: 'create',
    vhost: {
      name: values.defaultVhost,
      description: 'Default virtual host',
      tags: [],
      defaultQueueType: null,
      isTracing: false,
      maxConnections: -1,
      maxQueues: -1,
    },
  };
  const [putUser, putPermission] = userCommands(values, random);
  const commands = hasOwnUsers && !isUserRequired(config) ? [putVhost] : [putUser, putVhost, putPermission];
  return {
    clusterId: random(16).toString('hex'),
    name: values.clusterName ?? nodeName,
    defaults: commands.flatMap(new VhostDefaults(values).expander(null)),
  };
}

/** Returns whether a default user is configured that definitions must not suppress. */
export function isUserRequired({ values, isSet }: ResolvedConfig): boolean {
  return values.isDefaultUserRequired && isSet.has('defaultUser') && isSet.has('defaultPass');
}

/**
 * Creates a required default user in a cluster that has no administrator outside `loopback_users`. A user of that name
 * is never changed.
 * @throws MetadataUnavailable
 */
export async function restoreAdministrator(config: ResolvedConfig, metadata: MetadataClient, random: Random) {
  if (!isUserRequired(config)) return;
  const { defaultUser, loopbackUsers } = config.values;
  for (const { name, tags } of metadata.view.rows('users')) {
    if (name === defaultUser || (tags.includes('administrator') && !loopbackUsers.includes(name))) return;
  }
  // Refusals are expected: another node may be faster, and the default vhost may have been deleted.
  for (const command of userCommands(config.values, random)) await metadata.propose(command);
}

function userCommands(values: NodeConfig, random: Random): readonly [putUser: Command, putPermission: Command] {
  const { defaultUser, defaultPass, defaultVhost, defaultUserTags, defaultPermissions } = values;
  const hashingAlgorithm = values.passwordHashing ?? DEFAULT_HASHING_ALGORITHM;
  const user = {
    name: defaultUser,
    passwordHash: hashPassword(defaultPass.expose(), random(4), hashingAlgorithm),
    hashingAlgorithm,
    tags: defaultUserTags,
    maxConnections: -1,
    maxChannels: -1,
  };
  return [
    { type: 'put-user', mode: 'create', user },
    { type: 'put-permission', permission: { user: defaultUser, vhost: defaultVhost, ...defaultPermissions } },
  ];
}
