/**
 * Declares the settings of the OAuth 2 backend, and those that tell a browser where to get a token.
 *
 * Source: the schema of RabbitMQ's plugin rabbitmq_auth_backend_oauth2. The keys for scope aliases are those of RabbitMQ 4.1.
 */
import { Secret } from '../../config/secret.ts';
import { family, type Setting, scalar } from '../../config/setting.ts';
import { textList, textMap } from '../../config/setting-collections.ts';
import { tlsClientSetting } from '../../config/settings/tls-client.ts';
import { boolean, oneOf, secret, text } from '../../config/values.ts';

export const DISCOVERY_PATH = '.well-known/openid-configuration';

function optionalText(key: string, doc: string): Setting<string | null> {
  return scalar({ key, type: text, default: null, doc });
}

export const oauth2Settings = {
  oauthResourceServerId: optionalText(
    'auth_oauth2.resource_server_id',
    'Name of this cluster in tokens: the expected audience, and the default prefix of scopes. See [oauth2.md](../operating/oauth2.md).',
  ),
  oauthResourceServerType: optionalText(
    'auth_oauth2.resource_server_type',
    'Type of the entries in the claim `authorization_details` that apply to this cluster.',
  ),
  oauthScopePrefix: optionalText(
    'auth_oauth2.scope_prefix',
    "Prefix of the scopes that apply to this cluster; `''` for no prefix. If not set, the resource server id and a dot.",
  ),
  oauthAdditionalScopesKey: optionalText(
    'auth_oauth2.additional_scopes_key',
    'Claims that contain scopes besides `scope`, separated by spaces. Dots select nested claims: `realm_access.roles`.',
  ),
  oauthScopeAliases: textMap(
    'auth_oauth2.scope_aliases',
    'Scopes that a role stands for: `scope_aliases.admin = rabbitmq.tag:administrator rabbitmq.read:*/*`. For a role with special characters, set `scope_aliases.1.alias` and `scope_aliases.1.scope`.',
  ),
  oauthUsernameClaims: textList(
    'auth_oauth2.preferred_username_claims',
    'Claims that are tried for the user name before `sub` and `client_id`: `preferred_username_claims.1 = email`.',
  ),
  oauthVerifyAudience: scalar({
    key: 'auth_oauth2.verify_aud',
    type: boolean,
    default: true,
    doc: 'Whether the claim `aud` must contain the resource server id.',
  }),
  oauthVerifyIssuer: scalar({
    key: 'auth_oauth2.verify_issuer',
    type: boolean,
    default: false,
    doc: 'Whether the claim `iss` must equal the configured issuer. Enable it if the provider signs the tokens of other tenants with the same keys. RabbitMQ 3.13 has no such check.',
  }),
  oauthRequireExpiry: scalar({
    key: 'auth_oauth2.require_exp',
    type: boolean,
    default: true,
    doc: 'Whether tokens must have the claim `exp`. RabbitMQ 3.13 accepts tokens that never expire.',
  }),
  oauthAlgorithms: textList(
    'auth_oauth2.algorithms',
    'Accepted signature algorithms: `algorithms.1 = RS256`. If not set, all that fit the key.',
  ),
  oauthSigningKeyFiles: textMap(
    'auth_oauth2.signing_keys',
    'Files with the keys that verify tokens, by key id: `signing_keys.id1 = /etc/warren/id1.pem`. A file contains a public key or a certificate in PEM format, or a JSON Web Key.',
  ),
  oauthInlineSigningKeys: family<readonly (readonly [id: string, key: Secret])[]>({
    key: 'auth_oauth2.inline_signing_keys.*',
    prefix: 'auth_oauth2.inline_signing_keys',
    suffixes: null,
    empty: [],
    default: [],
    defaultText: 'none',
    expected: 'a JSON Web Key or a key in PEM format',
    doc: 'Like `signing_keys`, with the key itself as the value. It corresponds to the keys in `key_config` of advanced.config.',
    add: (keys, id, key) => [...keys, [id, new Secret(key)]],
  }),
  oauthDefaultKey: optionalText('auth_oauth2.default_key', 'Id of the key for tokens that name none.'),
  oauthJwksUrl: scalar({
    key: 'auth_oauth2.jwks_url',
    aliases: ['auth_oauth2.jwks_uri'],
    type: text,
    default: null,
    doc: "The https URL of the provider's signing keys.",
  }),
  oauthIssuer: optionalText(
    'auth_oauth2.issuer',
    'The https URL of the provider. Without `jwks_url`, the URL of the keys is read from its OpenID configuration.',
  ),
  oauthDiscoveryPath: scalar({
    key: 'auth_oauth2.discovery_endpoint_path',
    type: text,
    default: DISCOVERY_PATH,
    doc: 'Path of the OpenID configuration below `issuer`, for finding the signing keys.',
  }),
  oauthDiscoveryParams: textMap(
    'auth_oauth2.discovery_endpoint_params',
    'Parameters for the URL of the OpenID configuration: `discovery_endpoint_params.appid = 1234`.',
  ),
  oauthTls: tlsClientSetting('auth_oauth2.https', 'the OAuth 2 provider'),
  oauthResourceServers: textMap(
    'auth_oauth2.resource_servers',
    'Further audiences: `resource_servers.NAME.id`, with optional `scope_prefix`, `additional_scopes_key`, `resource_server_type`, `preferred_username_claims.*`, `scope_aliases.*` and `oauth_provider_id`.',
  ),
  oauthProviders: textMap(
    'auth_oauth2.oauth_providers',
    'Further providers: `oauth_providers.NAME.issuer`, `jwks_uri`, `https.*`, `algorithms.*`, `signing_keys.*`, `default_key` and `discovery_endpoint_*`.',
  ),
  oauthDefaultProvider: optionalText(
    'auth_oauth2.default_oauth_provider',
    'Name of the entry in `oauth_providers` for audiences that name no provider.',
  ),
  isBasicAuthDisabled: scalar({
    key: 'management.disable_basic_auth',
    type: boolean,
    default: false,
    doc: 'Whether the HTTP API accepts only Bearer tokens, and no passwords.',
  }),
  oauthBrowserEnabled: scalar({
    key: 'management.oauth_enabled',
    type: boolean,
    default: false,
    doc: 'Whether the web UI offers a [login with OAuth 2](../operating/web-login.md#oauth-2). The API accepts tokens regardless of this setting.',
  }),
  oauthBrowserClientId: optionalText('management.oauth_client_id', 'Client id of the web UI at the provider.'),
  oauthBrowserClientSecret: scalar({
    key: 'management.oauth_client_secret',
    type: secret,
    default: null,
    doc: 'Client secret of the web UI, if the provider requires one. It is never sent to a browser.',
  }),
  oauthBrowserProviderUrl: optionalText(
    'management.oauth_provider_url',
    'URL of the provider at which users of the web UI log in. If not set, `auth_oauth2.issuer`.',
  ),
  oauthBrowserMetadataUrl: optionalText(
    'management.oauth_metadata_url',
    "URL of the provider's OpenID configuration. If not set, `.well-known/openid-configuration` below the provider's URL.",
  ),
  oauthBrowserScopes: optionalText(
    'management.oauth_scopes',
    'Scopes that the web UI requests. If not set, `openid profile`.',
  ),
  oauthBrowserLogonType: scalar({
    key: 'management.oauth_initiated_logon_type',
    type: oneOf('sp_initiated', 'idp_initiated'),
    default: 'sp_initiated',
    doc: 'Whether a login begins in the web UI (`sp_initiated`), or at a portal that sends a token to `/login`.',
  }),
  oauthBrowserHidesPassword: scalar({
    key: 'management.oauth_disable_basic_auth',
    type: boolean,
    default: true,
    doc: 'Whether the login page hides the password form if it offers OAuth 2.',
  }),
  oauthBrowserResources: textMap(
    'management.oauth_resource_servers',
    'Settings of the web UI for one audience: `NAME.id`, with optional `label`, `disabled`, `oauth_client_id`, `oauth_client_secret`, `oauth_scopes`, `oauth_provider_url`, `oauth_metadata_url` and `oauth_initiated_logon_type`.',
  ),
  oauthBrowserAuthorizationParams: textMap(
    'management.oauth_authorization_endpoint_params',
    "Additional parameters for the provider's login page. `audience` and `resource` default to the resource server id; `''` omits one.",
  ),
  oauthBrowserTokenParams: textMap(
    'management.oauth_token_endpoint_params',
    'Additional parameters of token requests.',
  ),
};
