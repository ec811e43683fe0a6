/**
 * Declares the settings of the LDAP backend. Queries are kept as text; the backend parses them when the node starts.
 *
 * Source: the schema and the defaults of RabbitMQ's plugin rabbitmq_auth_backend_ldap.
 */
import { backendApplication, sourceOf, termText, tlsKeyOf } from '../../config/classic/classic-auth.ts';
import { ignoredBackendKeys } from '../../config/known-keys.ts';
import type { PluginSettings } from '../../config/plugin-settings.ts';
import { Secret } from '../../config/secret.ts';
import { family, type Setting, scalar, type ValuesOf } from '../../config/setting.ts';
import { textList } from '../../config/setting-collections.ts';
import { tlsClientSetting } from '../../config/settings/tls-client.ts';
import { boolean, filledText, integer, type ValueType } from '../../config/values.ts';

export interface LdapCredentials {
  readonly dn: string;
  readonly password: Secret;
}

/** The identity for searches: the user who logs in, or fixed credentials. */
export type LdapBind = 'as_user' | LdapCredentials;

const ANONYMOUS: LdapCredentials = { dn: '', password: new Secret('') };
/** The longest delay that a timer accepts. */
const TIMER_MS_MAX = 2 ** 31 - 1;

const duration: ValueType<number> = {
  expected: 'a positive integer, or infinity',
  parse: (text) => (text === 'infinity' ? TIMER_MS_MAX : integer(1, TIMER_MS_MAX).parse(text)),
};

/** Declares a text that is empty if it is not set or set to `none`. */
function textOrNone(key: string, doc: string): Setting<string> {
  const type = { expected: 'a string, or none', parse: (text: string) => (text === 'none' ? '' : text) };
  return scalar({ key, type, default: '', defaultText: 'none', doc });
}

function bind(prefix: string, doc: string): Setting<LdapBind> {
  return family<LdapBind>({
    key: `${prefix}.*`,
    prefix,
    suffixes: ['', 'user_dn', 'password'],
    empty: 'as_user',
    default: 'as_user',
    expected: 'as_user or anon; or the keys `.user_dn` and `.password`',
    doc,
    add: (known, suffix, text) => {
      const credentials = known === 'as_user' ? ANONYMOUS : known;
      if (suffix === 'user_dn') return { ...credentials, dn: text };
      if (suffix === 'password') return { ...credentials, password: new Secret(text) };
      if (text === 'anon') return ANONYMOUS;
      return text === 'as_user' ? text : null;
    },
  });
}

function query(name: string, question: string): Setting<string> {
  const doc = `[Query](../operating/ldap.md#queries) that decides whether a user may ${question}. In advanced.config: \`${name}_query\`.`;
  return scalar({ key: `auth_ldap.queries.${name}`, type: filledText, default: '{constant, true}', doc });
}

export const ldapSettings = {
  ldapServers: textList(
    'auth_ldap.servers',
    'Host names of the LDAP servers, which are tried in order: `auth_ldap.servers.1 = ldap.example.com`. See [ldap.md](../operating/ldap.md).',
  ),
  ldapPort: scalar({ key: 'auth_ldap.port', type: integer(1, 65_535), default: 389, doc: 'Port of the LDAP servers.' }),
  ldapUseTls: scalar({
    key: 'auth_ldap.use_ssl',
    type: boolean,
    default: false,
    doc: 'Whether connections begin with TLS (LDAPS, usually on port 636).',
  }),
  ldapUseStartTls: scalar({
    key: 'auth_ldap.use_starttls',
    type: boolean,
    default: false,
    doc: 'Whether connections switch to TLS with StartTLS before a password is sent.',
  }),
  ldapTls: tlsClientSetting('auth_ldap.ssl_options', 'the LDAP servers'),
  ldapTimeoutMs: scalar({
    key: 'auth_ldap.timeout',
    type: duration,
    default: 5000,
    unit: 'milliseconds',
    doc: 'Time limit for a connection to one server, and for each request. RabbitMQ has no limit by default.',
  }),
  ldapIdleTimeoutMs: scalar({
    key: 'auth_ldap.idle_timeout',
    type: duration,
    default: 300_000,
    unit: 'milliseconds',
    doc: 'Time after which an unused connection is closed.',
  }),
  ldapPoolSize: scalar({
    key: 'auth_ldap.connection_pool_size',
    type: integer(1, 65_535),
    default: 64,
    doc: 'Maximum number of connections to the LDAP servers.',
  }),
  ldapUserDnPattern: scalar({
    key: 'auth_ldap.user_dn_pattern',
    type: filledText,
    default: `\${username}`,
    doc: 'Pattern that makes the distinguished name (DN) from a user name. With `dn_lookup_attribute`, it makes the value to search for.',
  }),
  ldapUserBindPattern: textOrNone(
    'auth_ldap.user_bind_pattern',
    'Pattern for the name with which the password is checked, if it differs from `user_dn_pattern`.',
  ),
  ldapDnLookupAttribute: textOrNone(
    'auth_ldap.dn_lookup_attribute',
    'Attribute by which the entry of a user is searched, such as `uid` or `sAMAccountName`.',
  ),
  ldapDnLookupBase: textOrNone('auth_ldap.dn_lookup_base', 'DN below which users are searched.'),
  ldapDnLookupBind: bind(
    'auth_ldap.dn_lookup_bind',
    'Identity that searches for the user. With `as_user`, the search follows the password check; otherwise it comes first.',
  ),
  ldapGroupLookupBase: textOrNone(
    'auth_ldap.group_lookup_base',
    'DN below which nested groups are searched. If not set, `dn_lookup_base`.',
  ),
  ldapOtherBind: bind(
    'auth_ldap.other_bind',
    'Identity that runs the queries. Logins without a password need another value than `as_user`.',
  ),
  ldapVhostQuery: query('vhost_access', 'enter a vhost'),
  ldapResourceQuery: query('resource_access', 'use a queue or an exchange'),
  ldapTopicQuery: query('topic_access', 'use a routing key on a topic exchange'),
  ldapTagQueries: scalar({
    key: 'auth_ldap.queries.tags',
    type: filledText,
    default: '[]',
    doc: 'List of `{TAG, QUERY}` that decides the tags of a user. In advanced.config: `tag_queries`.',
  }),
};

export type LdapSettings = ValuesOf<typeof ldapSettings>;

const classicKeyOf = (key: string): string =>
  tlsKeyOf(key)
    .replace(/^auth_ldap\.pool_size$/, 'auth_ldap.connection_pool_size')
    .replace(/^auth_ldap\.((vhost|resource|topic)_access)_query$/, 'auth_ldap.queries.$1')
    .replace(/^auth_ldap\.tag_queries$/, 'auth_ldap.queries.tags');

const application = backendApplication('auth_ldap', classicKeyOf, (key, value) => {
  if (key.startsWith('auth_ldap.queries.')) return [[key, sourceOf(value)]];
  if (!key.endsWith('_bind') || !('items' in value)) return null;
  const [dn = '', password = ''] = value.items.map(termText);
  return [
    [`${key}.user_dn`, dn],
    [`${key}.password`, password],
  ];
});

export const settings: PluginSettings = {
  title: 'LDAP',
  declared: [ldapSettings],
  classic: { rabbitmq_auth_backend_ldap: application },
  ignored: [ignoredBackendKeys('auth_ldap')],
  rabbitmqKeys: `
auth_ldap.: connection_pool_size dn_lookup_attribute dn_lookup_base dn_lookup_bind group_lookup_base idle_timeout log
auth_ldap.: other_bind port servers ssl_options timeout use_ssl use_starttls user_bind_pattern user_dn_pattern
auth_ldap.dn_lookup_bind.: password user_dn
auth_ldap.other_bind.: password user_dn
auth_ldap.servers.: *
auth_ldap.ssl_options.: cacertfile cert certfile client_renegotiation crl_check depth dh dhfile fail_if_no_peer_cert
auth_ldap.ssl_options.: honor_cipher_order honor_ecc_order hostname_verification keyfile log_alert password
auth_ldap.ssl_options.: psk_identity reuse_sessions secure_renegotiate sni verify
auth_ldap.ssl_options.cacerts.: *
auth_ldap.ssl_options.key.: DSAPrivateKey PrivateKeyInfo RSAPrivateKey
auth_ldap.ssl_options.versions.: *
`,
};
