/**
 * The objects that the first start of an empty data directory creates: the default vhost, and the default user with its
 * permissions. As in RabbitMQ, later changes of these settings have no effect.
 */
import type { Founding } from '../../cluster/drivers/metadata-driver.ts';
import type { Command } from '../../cluster/metadata/commands.ts';
import { DEFAULT_HASHING_ALGORITHM, hashPassword } from '../access/password-hash.ts';
import { VhostDefaults } from '../admin/defaults/vhost-defaults.ts';
import type { NodeConfig } from '../config/config.ts';

/** Returns the initial metadata. It has no default user if the definitions file defines users (`hasOwnUsers`). */
export function foundingOf(
  config: NodeConfig,
  nodeName: string,
  random: (bytes: number) => Buffer,
  hasOwnUsers: boolean,
): Founding {
  const { defaultUser, defaultPass, defaultVhost, defaultUserTags, defaultPermissions } = config;
  const hashingAlgorithm = config.passwordHashing ?? DEFAULT_HASHING_ALGORITHM;
  const putVhost: Command = {
    type: 'put-vhost',
    mode: 'create',
    vhost: {
      name: defaultVhost,
      description: 'Default virtual host',
      tags: [],
      defaultQueueType: null,
      isTracing: false,
      maxConnections: -1,
      maxQueues: -1,
    },
  };
  const user = {
    name: defaultUser,
    passwordHash: hashPassword(defaultPass.expose(), random(4), hashingAlgorithm),
    hashingAlgorithm,
    tags: defaultUserTags,
    maxConnections: -1,
    maxChannels: -1,
  };
  const withUser: readonly Command[] = [
    { type: 'put-user', mode: 'create', user },
    putVhost,
    { type: 'put-permission', permission: { user: defaultUser, vhost: defaultVhost, ...defaultPermissions } },
  ];
  return {
    clusterId: random(16).toString('hex'),
    name: config.clusterName ?? nodeName,
    defaults: (hasOwnUsers ? [putVhost] : withUser).flatMap(new VhostDefaults(config).expander(null)),
  };
}
