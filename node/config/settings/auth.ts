/**
 * Declares the settings of authentication and authorisation: the list of backends, and the options of the HTTP and
 * cache backends. OAuth 2 and LDAP have files of their own.
 */

import { ldapSettings } from '../../plugins/ldap/settings.ts';
import { oauth2Settings } from '../../plugins/oauth2/settings.ts';
import { family, scalar } from '../setting.ts';
import { boolean, integer, oneOf, type ValueType } from '../values.ts';
import { tlsClientSetting } from './tls-client.ts';

const backendNames = ['internal', 'http', 'ldap', 'oauth2', 'cache'] as const;
export type BackendName = (typeof backendNames)[number];

/** One entry of `auth_backends`. */
export interface AuthBackend {
  /** The number in its key. */
  readonly place: number;
  readonly authn: BackendName;
  readonly authz: BackendName;
}

/** Accepts `http` and the name of RabbitMQ's module, `rabbit_auth_backend_http`. */
const backendName: ValueType<BackendName> = {
  expected: `one of ${backendNames.join(', ')}`,
  parse: (text) => {
    const name = text.replace(/^rabbit_auth_backend_/, '');
    return oneOf(...backendNames).parse(name === 'oauth' ? 'oauth2' : name);
  },
};

const internalOnly: readonly AuthBackend[] = [{ place: 1, authn: 'internal', authz: 'internal' }];
const noBackends: readonly AuthBackend[] = [];

/**
 * Adds an entry with the suffix `1`, `1.authn` or `1.authz`. If only one of `authn` and `authz` is set, it is used for
 * both.
 */
function addBackend(backends: readonly AuthBackend[], suffix: string, text: string): readonly AuthBackend[] | null {
  const match = /^(\d{1,4})(?:\.(authn|authz))?$/.exec(suffix);
  const name = backendName.parse(text);
  if (match === null || name === null) return null;
  const place = Number(match[1]);
  const half = match[2] ?? null;
  const known = backends.find((backend) => backend.place === place) ?? { place, authn: name, authz: name };
  const changed = half === null ? { place, authn: name, authz: name } : { ...known, [half]: name };
  return [...backends.filter((backend) => backend.place !== place), changed].sort((a, b) => a.place - b.place);
}

const httpUrl: ValueType<string> = {
  expected: 'an http:// or https:// URL',
  parse: (text) => (/^https?:$/.test(URL.parse(text)?.protocol ?? '') ? text : null),
};

export const authSettings = {
  authBackends: family<readonly AuthBackend[]>({
    key: 'auth_backends.*',
    prefix: 'auth_backends',
    suffixes: null,
    empty: noBackends,
    default: internalOnly,
    defaultText: 'internal',
    expected: `auth_backends.NUMBER, optionally followed by .authn or .authz, and ${backendName.expected}`,
    doc: 'Backends that check logins and permissions, asked in the order of their numbers until one accepts the login: `auth_backends.1 = http`. `auth_backends.1.authn` and `auth_backends.1.authz` use different backends for passwords and for permissions. See [authentication.md](../operating/authentication.md).',
    add: addBackend,
  }),
  trackAuthAttemptSource: scalar({
    key: 'track_auth_attempt_source',
    type: boolean,
    default: false,
    doc: 'Whether login attempts are also counted by address and user name, for at most 2,000 such pairs.',
  }),
  authCacheTtlMs: scalar({
    key: 'auth_cache.cache_ttl',
    type: integer(0, 86_400_000),
    default: 15_000,
    unit: 'milliseconds',
    doc: 'Longest time that the answers of other servers are used: permissions of all backends, at least one second, and logins with the backend `cache`.',
  }),
  authCacheRefusals: scalar({
    key: 'auth_cache.cache_refusals',
    type: boolean,
    default: false,
    doc: 'Whether the backend `cache` also remembers refused logins.',
  }),
  authCachedBackend: family<AuthBackend | null>({
    key: 'auth_cache.cached_backend.*',
    prefix: 'auth_cache.cached_backend',
    suffixes: ['', 'authn', 'authz'],
    empty: null,
    default: null,
    defaultText: 'none',
    expected: backendName.expected,
    doc: 'Backend whose logins the backend `cache` remembers: `auth_cache.cached_backend = http`. `.authn` and `.authz` use different ones for passwords and for permissions.',
    add: (backend, suffix, text) => {
      const name = addBackend(backend === null ? noBackends : [backend], suffix === '' ? '1' : `1.${suffix}`, text);
      return name?.[0] ?? null;
    },
  }),
  authHttpMethod: scalar({
    key: 'auth_http.http_method',
    type: oneOf('get', 'post'),
    default: 'get' as const,
    doc: 'Method of the requests to the HTTP backend. With `get`, passwords are part of the URL, which servers often log.',
  }),
  authHttpUserPath: scalar({
    key: 'auth_http.user_path',
    type: httpUrl,
    default: 'http://localhost:8000/auth/user',
    doc: 'URL that the HTTP backend asks whether a password is right.',
  }),
  authHttpVhostPath: scalar({
    key: 'auth_http.vhost_path',
    type: httpUrl,
    default: 'http://localhost:8000/auth/vhost',
    doc: 'URL that the HTTP backend asks whether a user may enter a vhost.',
  }),
  authHttpResourcePath: scalar({
    key: 'auth_http.resource_path',
    type: httpUrl,
    default: 'http://localhost:8000/auth/resource',
    doc: 'URL that the HTTP backend asks for permissions on queues and exchanges.',
  }),
  authHttpTopicPath: scalar({
    key: 'auth_http.topic_path',
    type: httpUrl,
    default: 'http://localhost:8000/auth/topic',
    doc: 'URL that the HTTP backend asks whether a routing key is allowed on a topic exchange.',
  }),
  authHttpRequestTimeoutMs: scalar({
    key: 'auth_http.request_timeout',
    type: integer(1, 600_000),
    default: 15_000,
    unit: 'milliseconds',
    doc: 'Time limit for an answer of the HTTP backend. After that, the request counts as refused.',
  }),
  authHttpConnectionTimeoutMs: scalar({
    key: 'auth_http.connection_timeout',
    type: integer(1, 600_000),
    default: 15_000,
    unit: 'milliseconds',
    doc: 'Time limit for a connection to the HTTP backend.',
  }),
  authHttpTls: tlsClientSetting('auth_http.ssl_options', 'the HTTP backend'),
  ...ldapSettings,
  ...oauth2Settings,
};
