/** Declares the settings of the HTTP backend. The names are those of RabbitMQ 3.13. */
import { backendApplication, tlsKeyOf } from '../../config/classic/classic-auth.ts';
import { ignoredBackendKeys } from '../../config/known-keys.ts';
import type { PluginSettings } from '../../config/plugin-settings.ts';
import { scalar, type ValuesOf } from '../../config/setting.ts';
import { tlsClientSetting } from '../../config/settings/tls-client.ts';
import { integer, oneOf, type ValueType } from '../../config/values.ts';

const httpUrl: ValueType<string> = {
  expected: 'an http:// or https:// URL',
  parse: (text) => (/^https?:$/.test(URL.parse(text)?.protocol ?? '') ? text : null),
};

export const httpAuthSettings = {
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
    doc: 'Time limit for an answer of the HTTP backend. After that, the server counts as silent.',
  }),
  authHttpConnectionTimeoutMs: scalar({
    key: 'auth_http.connection_timeout',
    type: integer(1, 600_000),
    default: 15_000,
    unit: 'milliseconds',
    doc: 'Time limit for a connection to the HTTP backend.',
  }),
  authHttpTls: tlsClientSetting('auth_http.ssl_options', 'the HTTP backend'),
};

export type HttpAuthSettings = ValuesOf<typeof httpAuthSettings>;

export const settings: PluginSettings = {
  title: 'Authentication by an HTTP server',
  declared: [httpAuthSettings],
  classic: { rabbitmq_auth_backend_http: backendApplication('auth_http', tlsKeyOf) },
  ignored: [ignoredBackendKeys('auth_http')],
  rabbitmqKeys: `
auth_http.: connection_timeout http_method request_timeout resource_path ssl_options topic_path user_path vhost_path
auth_http.ssl_options.: cacertfile cert certfile client_renegotiation crl_check depth dh dhfile fail_if_no_peer_cert
auth_http.ssl_options.: honor_cipher_order honor_ecc_order hostname_verification keyfile log_alert password
auth_http.ssl_options.: psk_identity reuse_sessions secure_renegotiate sni verify
auth_http.ssl_options.cacerts.: *
auth_http.ssl_options.key.: DSAPrivateKey PrivateKeyInfo RSAPrivateKey
auth_http.ssl_options.versions.: *
`,
};
