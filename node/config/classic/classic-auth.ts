/**
 * Translates the settings of authentication in a classic configuration file (advanced.config) into keys of rabbitmq.conf.
 *
 * Most settings only need a prefix: nested lists of `{key, value}` become dotted keys, and other lists get numbers. The
 * values are checked later, by the declarations of the settings.
 */
import type { ErlangTerm } from './erlang-terms.ts';

export type KeyAndText = readonly [key: string, text: string];

const prefixByApplication: ReadonlyMap<string, string> = new Map([
  ['rabbitmq_auth_backend_ldap', 'auth_ldap'],
  ['rabbitmq_auth_backend_oauth2', 'auth_oauth2'],
  ['rabbitmq_auth_backend_http', 'auth_http'],
  ['rabbitmq_auth_backend_cache', 'auth_cache'],
]);

const renamedKeys: ReadonlyMap<string, string> = new Map([
  ['auth_ldap.pool_size', 'auth_ldap.connection_pool_size'],
  ['auth_ldap.vhost_access_query', 'auth_ldap.queries.vhost_access'],
  ['auth_ldap.resource_access_query', 'auth_ldap.queries.resource_access'],
  ['auth_ldap.topic_access_query', 'auth_ldap.queries.topic_access'],
  ['auth_ldap.tag_queries', 'auth_ldap.queries.tags'],
  ['auth_ldap.ssl_options.server_name_indication', 'auth_ldap.ssl_options.sni'],
  ['auth_http.ssl_options.server_name_indication', 'auth_http.ssl_options.sni'],
  ['auth_ldap.ssl_hostname_verification', 'auth_ldap.ssl_options.hostname_verification'],
  ['auth_http.ssl_hostname_verification', 'auth_http.ssl_options.hostname_verification'],
]);

/** The renamed keys of OAuth 2, most of which also exist for each resource server. */
function oauthKeyOf(key: string): string {
  return key
    .replace(/^(auth_oauth2(?:\.resource_servers\.[^.]+)?)\.extra_scopes_source$/, '$1.additional_scopes_key')
    .replace(/^(auth_oauth2(?:\.resource_servers\.[^.]+)?)\.key_config$/, '$1')
    .replace(
      /^auth_oauth2\.(cacertfile|verify|\w+_verification|depth|crl_check|fail_if_no_peer_cert)$/,
      'auth_oauth2.https.$1',
    );
}

export function isAuthApplication(application: string): boolean {
  return prefixByApplication.has(application);
}

/** Translates one `{key, value}` from the section of an authentication backend. */
export function authEntries(application: string, setting: ErlangTerm): readonly KeyAndText[] {
  return entriesOf(prefixByApplication.get(application) ?? '', { type: 'list', items: [setting], line: setting.line });
}

/** Translates `auth_backends`: a list of modules, or of `{Authentication, Authorisation}`. */
export function backendListEntries(list: ErlangTerm): readonly KeyAndText[] {
  return itemsOf(list).flatMap((backend, index) => backendEntries(`auth_backends.${index + 1}`, backend));
}

function entriesOf(classicKey: string, value: ErlangTerm): readonly KeyAndText[] {
  const key = renamedKeys.get(classicKey) ?? oauthKeyOf(classicKey);
  if (key.startsWith('auth_ldap.queries.')) return [[key, sourceOf(value)]];
  if (key === 'auth_cache.cached_backend') return backendEntries(key, value);
  if (key === 'auth_oauth2.resource_servers') return itemsOf(value).flatMap((server) => serverEntries(key, server));
  if (key.includes('.scope_aliases.')) {
    const scopes = itemsOf(value).map((scope) => textOf(scope).replaceAll(' ', '%20'));
    return [[key, scopes.join(' ')]];
  }
  if (key.includes('.signing_keys.')) return [signingKeyEntry(key, value)];
  if (key.endsWith('_bind') && 'items' in value) {
    const [dn = '', password = ''] = value.items.map(textOf);
    return [
      [`${key}.user_dn`, dn],
      [`${key}.password`, password],
    ];
  }
  if (value.type !== 'list') return [[key, textOf(value)]];
  return value.items.flatMap((item, index) => {
    const [name, inner] = pairOf(item) ?? [index + 1, item];
    return entriesOf(`${key}.${name}`, inner);
  });
}

/** Translates `Id => Settings`. An id may contain dots, but the name in a key may not. */
function serverEntries(prefix: string, server: ErlangTerm): readonly KeyAndText[] {
  const [id, settings] = pairOf(server) ?? [textOf(server), null];
  const key = `${prefix}.${id.replaceAll('.', '%2E')}`;
  return [[`${key}.id`, id], ...(settings === null ? [] : entriesOf(key, settings))];
}

function backendEntries(key: string, backend: ErlangTerm): readonly KeyAndText[] {
  const pair = pairOf(backend);
  if (pair === null) return [[key, textOf(backend)]];
  return [
    [`${key}.authn`, pair[0]],
    [`${key}.authz`, itemsOf(pair[1]).map(textOf).join(', ')],
  ];
}

/** Translates a signing key: `{pem_file, Path}`, `{pem, Text}`, `{json, Text}` or `{map, #{...}}`. */
function signingKeyEntry(key: string, value: ErlangTerm): KeyAndText {
  const [form, content] = pairOf(value) ?? ['pem', value];
  if (form === 'pem_file') return [key, textOf(content)];
  const inlineKey = key.replace('signing_keys', 'inline_signing_keys');
  if (form !== 'map') return [inlineKey, textOf(content)];
  return [inlineKey, JSON.stringify(Object.fromEntries(itemsOf(content).map((field) => itemsOf(field).map(textOf))))];
}

function pairOf(term: ErlangTerm): readonly [name: string, value: ErlangTerm] | null {
  const [name, value, more] = term.type === 'tuple' ? term.items : [];
  return name === undefined || value === undefined || more !== undefined ? null : [textOf(name), value];
}

function itemsOf(term: ErlangTerm): readonly ErlangTerm[] {
  return 'items' in term ? term.items : [term];
}

function textOf(term: ErlangTerm): string {
  if (term.type === 'atom') return term.name;
  return 'items' in term ? sourceOf(term) : String(term.value);
}

/** Writes a term in Erlang syntax. */
export function sourceOf(term: ErlangTerm): string {
  if (term.type === 'list') return `[${term.items.map(sourceOf).join(', ')}]`;
  if (term.type === 'tuple') return `{${term.items.map(sourceOf).join(', ')}}`;
  if (term.type === 'number') return String(term.value);
  if (term.type !== 'atom') return `"${term.value.replace(/["\\]/g, '\\$&')}"`;
  return /^[a-z]\w*$/.test(term.name) ? term.name : `'${term.name.replace(/['\\]/g, '\\$&')}'`;
}
