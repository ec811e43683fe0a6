/** Reads the settings of an OAuth 2 provider, for the backend and for the login of the web UI. */
import type { NodeConfig } from '../../../config/config.ts';
import { groupsOf } from '../../../config/setting-collections.ts';
import { defaultTlsClientOptions, withTlsOption } from '../../../config/settings/tls-client.ts';
import type { Provider } from './provider-keys.ts';

/** @param name an entry of `auth_oauth2.oauth_providers`, or null for the main provider */
export function providerOf(config: NodeConfig, name: string | null): Provider {
  if (name === null) return { issuer: config.oauthIssuer, jwksUrl: config.oauthJwksUrl, tls: config.oauthTls };
  const own = groupsOf(config.oauthProviders).get(name);
  if (own === undefined)
    throw new Error(`unknown provider '${name}': expected auth_oauth2.oauth_providers.${name}.issuer`);
  let tls = defaultTlsClientOptions;
  for (const [option, text] of groupsOf(own).get('https') ?? []) tls = withTlsOption(tls, option, text) ?? tls;
  return { issuer: own.get('issuer') ?? null, jwksUrl: own.get('jwks_uri') ?? null, tls };
}
