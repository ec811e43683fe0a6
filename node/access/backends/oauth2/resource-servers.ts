/**
 * Builds the resource servers from the settings. A resource server is one audience of tokens, with its rules for scopes
 * and the keys of its provider. Most clusters have one; `auth_oauth2.resource_servers` adds more.
 */
import type { KeyObject } from 'node:crypto';
import type { JWTVerifyGetKey } from 'jose';
import { groupsOf, type TextMap } from '../../../config/setting-collections.ts';
import type { BackendContext } from '../backend.ts';
import type { ScopeRules } from './claims.ts';
import { type Provider, ProviderKeys } from './provider-keys.ts';
import { providerOf } from './providers.ts';
import { readStaticKeys } from './static-keys.ts';

export interface ResourceServer extends ScopeRules {
  /** The value that the claim `iss` must have; null for any. */
  readonly issuer: string | null;
  readonly keyFor: JWTVerifyGetKey;
}

/** @throws Error for missing or invalid settings */
export async function resourceServersOf(context: BackendContext): Promise<readonly ResourceServer[]> {
  const { config } = context;
  const groups = new Map([...groupsOf(config.oauthResourceServers)].map(([name, own]) => [own.get('id') ?? name, own]));
  const mainId = config.oauthResourceServerId;
  if (mainId !== null && !groups.has(mainId)) groups.set(mainId, new Map());
  if (groups.size === 0) throw new Error('auth_backends has oauth2: expected auth_oauth2.resource_server_id');
  const staticKeys = context.signingKeys;
  for (const [id, key] of await readStaticKeys(config)) staticKeys.set(id, key);
  const scopesByAlias = aliasesOf(config.oauthScopeAliases);
  return [...groups].map(([id, own]) => {
    const providerName = own.get('oauth_provider_id') ?? config.oauthDefaultProvider;
    const provider = providerOf(config, providerName);
    if (config.oauthVerifyIssuer && provider.issuer === null) {
      throw new Error(`auth_oauth2.verify_issuer is set: expected an issuer for '${id}'`);
    }
    return {
      id,
      type: own.get('resource_server_type') ?? config.oauthResourceServerType,
      scopePrefix: own.get('scope_prefix') ?? config.oauthScopePrefix ?? `${id}.`,
      additionalScopesKey: own.get('additional_scopes_key') ?? config.oauthAdditionalScopesKey ?? '',
      scopesByAlias,
      issuer: config.oauthVerifyIssuer ? provider.issuer : null,
      keyFor: keyFinder(context, provider, providerName === null ? staticKeys : new Map()),
    };
  });
}

function keyFinder(
  context: BackendContext,
  provider: Provider,
  staticKeys: ReadonlyMap<string, KeyObject>,
): JWTVerifyGetKey {
  const published = provider.issuer === null && provider.jwksUrl === null ? null : new ProviderKeys(context, provider);
  if (published === null && staticKeys.size === 0) {
    throw new Error('auth_backends has oauth2: expected auth_oauth2.issuer, jwks_url or signing_keys');
  }
  return (header) => {
    const kid = header.kid ?? context.config.oauthDefaultKey;
    const key = staticKeys.get(kid ?? 'default') ?? published?.keyFor(kid === null ? header : { ...header, kid });
    if (key === undefined) throw new Error(`unknown key id, expected one of ${[...staticKeys.keys()].join(', ')}`);
    return key;
  };
}

/** Accepts `ALIAS = SCOPES`, and pairs of `N.alias` and `N.scope`. */
function aliasesOf(settings: TextMap): TextMap {
  const aliases = new Map(settings);
  for (const [name, fields] of groupsOf(settings)) {
    const [alias, scopes] = [fields.get('alias'), fields.get('scope')];
    if (alias === undefined || scopes === undefined) continue;
    aliases.delete(`${name}.alias`);
    aliases.delete(`${name}.scope`);
    aliases.set(alias, scopes);
  }
  return aliases;
}
