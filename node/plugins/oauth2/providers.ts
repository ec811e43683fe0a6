/** Reads the settings of an OAuth 2 provider, for the backend and for the login of the web UI. */

import { below } from '../../config/setting-collections.ts';
import { defaultTlsClientOptions, withTlsOption } from '../../config/settings/tls-client.ts';
import type { Provider } from './provider-keys.ts';
import { DISCOVERY_PATH, type Oauth2Settings } from './settings.ts';

/** @param name an entry of `auth_oauth2.oauth_providers`, or null for the main provider */
export function providerOf(config: Oauth2Settings, name: string | null): Provider {
  if (name === null) {
    const { oauthIssuer: issuer, oauthJwksUrl: jwksUrl, oauthTls: tls } = config;
    return {
      issuer,
      jwksUrl,
      discoveryPath: config.oauthDiscoveryPath,
      discoveryParameters: config.oauthDiscoveryParams,
      tls,
    };
  }
  const prefix = `auth_oauth2.oauth_providers.${name}`;
  const own = below(config.oauthProviders, name);
  if (own.size === 0) throw new Error(`unknown provider '${name}': expected ${prefix}.issuer`);
  let tls = { ...defaultTlsClientOptions, prefix: `${prefix}.https` };
  for (const [option, text] of below(own, 'https')) tls = withTlsOption(tls, option, text) ?? tls;
  return {
    issuer: own.get('issuer') ?? null,
    jwksUrl: own.get('jwks_uri') ?? null,
    discoveryPath: own.get('discovery_endpoint_path') ?? DISCOVERY_PATH,
    discoveryParameters: below(own, 'discovery_endpoint_params'),
    tls,
  };
}
