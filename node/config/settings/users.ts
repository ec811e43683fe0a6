/**
 * Declares the settings of users: what the first start creates, who may connect from where, and how passwords
 * are stored.
 */
import { Secret } from '../secret.ts';
import { family, scalar } from '../setting.ts';
import { boolean, filledText, oneOf, secret } from '../values.ts';

export interface DefaultPermissions {
  readonly configure: string;
  readonly write: string;
  readonly read: string;
}

const noNames: readonly string[] = [];
const allPermissions: DefaultPermissions = { configure: '.*', write: '.*', read: '.*' };

export const userSettings = {
  defaultUser: scalar({
    key: 'default_user',
    type: filledText,
    default: 'guest',
    environment: 'RABBITMQ_DEFAULT_USER',
    doc: 'Name of the first user. It is created when a node starts with an empty data directory, unless the node joins an existing cluster or `load_definitions` has users. Later changes of this setting have no effect; the same is true for the other `default_` settings.',
  }),
  defaultPass: scalar({
    key: 'default_pass',
    type: { ...secret, expected: 'a string', parse: (text) => new Secret(text) },
    default: new Secret('guest'),
    defaultText: 'guest',
    environment: 'RABBITMQ_DEFAULT_PASS',
    doc: 'Password of the default user.',
  }),
  isDefaultUserRequired: scalar({
    key: 'warren.require_default_user',
    environment: 'WARREN_REQUIRE_DEFAULT_USER',
    type: boolean,
    default: false,
    doc: 'If `default_user` or `default_pass` is set, the node starts only with both. It creates that user even if `load_definitions` has users, and again if it starts in a cluster without an administrator outside `loopback_users`. The chart and the manifests for Kubernetes set it.',
  }),
  defaultVhost: scalar({
    key: 'default_vhost',
    type: filledText,
    default: '/',
    environment: 'RABBITMQ_DEFAULT_VHOST',
    doc: 'Name of the first vhost. It is created when a node starts with an empty data directory, unless the node joins an existing cluster.',
  }),
  defaultUserTags: family<readonly string[]>({
    key: 'default_user_tags.*',
    prefix: 'default_user_tags',
    suffixes: null,
    empty: noNames,
    default: ['administrator'],
    defaultText: 'administrator',
    expected: '`default_user_tags.TAG = true` or false',
    doc: 'Tags of the default user, one key per tag: `default_user_tags.monitoring = true`. Tags that are set here replace the default.',
    add: addFlag,
  }),
  defaultPermissions: family<DefaultPermissions>({
    key: 'default_permissions.*',
    prefix: 'default_permissions',
    suffixes: ['configure', 'write', 'read'],
    empty: allPermissions,
    default: allPermissions,
    defaultText: '.* for configure, write and read',
    expected: 'a regular expression',
    doc: 'Permissions of the default user in the default vhost. The keys are `default_permissions.configure`, `default_permissions.write` and `default_permissions.read`.',
    add: (permissions, suffix, pattern) => ({ ...permissions, [suffix]: pattern }),
  }),
  loopbackUsers: family<readonly string[]>({
    key: 'loopback_users.*',
    prefix: 'loopback_users',
    suffixes: null,
    empty: noNames,
    default: ['guest'],
    defaultText: 'guest',
    expected: '`loopback_users.NAME = true` or false, or `loopback_users = none`',
    doc: 'Users who may connect only from this machine, one key per user: `loopback_users.alice = true`. Users that are set here replace the default. `loopback_users = none` allows all users to connect from other machines.',
    add: (names, suffix, value) => {
      if (suffix === '') return value === 'none' ? noNames : null;
      return addFlag(names, suffix, value);
    },
  }),
  isGuestRemote: scalar({
    key: 'warren.remote_guest',
    environment: 'WARREN_REMOTE_GUEST',
    type: boolean,
    default: false,
    doc: 'Lets guest log in from private and link-local addresses too. The Docker image sets it. It has no effect if `loopback_users` is set.',
  }),
  checksIndirectTopics: scalar({
    key: 'topic_permissions.check_indirect',
    type: boolean,
    default: true,
    doc: 'Whether a new dead-letter exchange, alternate exchange or binding that leads into a topic exchange needs the [topic permission](../operating/security.md) to write. With false, a user can send any routing key on these ways. The check always applies to `mqtt.exchange`.',
  }),
  passwordHashing: scalar({
    key: 'password_hashing_module',
    type: oneOf(
      'rabbit_password_hashing_sha256',
      'rabbit_password_hashing_sha512',
      'rabbit_password_hashing_md5',
      'rabbit_password_hashing_pbkdf2_sha256',
    ),
    default: 'rabbit_password_hashing_sha256',
    doc: 'Algorithm that hashes new passwords. Imported password hashes keep their own algorithm.',
  }),
};

function addFlag(names: readonly string[], name: string, value: string): readonly string[] | null {
  const isSet = boolean.parse(value);
  if (isSet === null || name === '') return null;
  const others = names.filter((other) => other !== name);
  return isSet ? [...others, name] : others;
}
