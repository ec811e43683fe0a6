/**
 * Accepts a signed JSON Web Token (RFC 7519) as the password. Name, tags and permissions of the user come from the token,
 * so permission checks never wait for a server. The user name that the client sends is ignored.
 *
 * Source: the documented behaviour of RabbitMQ's rabbit_auth_backend_oauth2.
 */
import type { KeyObject } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { decodeJwt, decodeProtectedHeader, errors, type JWTPayload, type JWTVerifyOptions, jwtVerify } from 'jose';
import { errorText } from '../../../proto/base/text/error-text.ts';
import type { AuthResult, PermissionKind, RefusedLogin, Rights } from '../../access/access.ts';
import type { Backend, BackendContext, Login } from '../../access/backends/backend.ts';
import { scopesOf, wordsOf } from './claims.ts';
import { DOWNLOAD_PAUSE_MS, KeysUnavailable } from './provider-keys.ts';
import { type ResourceServer, resourceServersOf } from './resource-servers.ts';
import { Scopes } from './scopes.ts';
import { type Oauth2Settings, oauth2Settings } from './settings.ts';
import { weaknessOf } from './static-keys.ts';

/** A new token is accepted even if the provider's clock is ahead by up to this much. Expiry has no tolerance. */
const CLOCK_TOLERANCE_SECONDS = 60;

interface Token {
  readonly type: 'verified';
  readonly user: string;
  readonly scopes: Scopes;
  readonly expiresAtMs: number;
}

/** @throws Error for missing or invalid settings */
export async function createOauth2(node: BackendContext): Promise<Backend> {
  const context = { ...node, config: node.config.read(oauth2Settings) };
  const signingKeys = new Map<string, KeyObject>();
  return new Oauth2Backend(context, await resourceServersOf(context, signingKeys), signingKeys);
}

export class Oauth2Backend implements Backend {
  readonly context: BackendContext<Oauth2Settings>;
  private readonly servers: readonly ResourceServer[];
  private readonly signingKeys: Map<string, KeyObject>;

  constructor(
    context: BackendContext<Oauth2Settings>,
    servers: readonly ResourceServer[],
    signingKeys: Map<string, KeyObject>,
  ) {
    this.context = context;
    this.servers = servers;
    this.signingKeys = signingKeys;
  }

  /** Adds or replaces a static key. */
  addSigningKey(id: string, key: KeyObject): void {
    this.signingKeys.set(id, key);
    this.context.answers.clear();
  }

  async authenticate({ password }: Login): Promise<AuthResult> {
    const token = await this.verify(password ?? '');
    if (token.type === 'refused') return token;
    return { type: 'accepted', user: token.user, tags: token.scopes.tags, rights: new TokenRights(this, token) };
  }

  /** As in RabbitMQ, a token gives tags only to a user that it authenticates. */
  async authorise(login: Login): Promise<AuthResult> {
    const result = await this.authenticate(login);
    return result.type === 'refused' ? result : { ...result, tags: [] };
  }

  verify(text: string): Promise<Token | RefusedLogin> {
    // A refusal: jose reports invalid tokens with errors of many types.
    return this.read(text).catch((error: unknown) => ({
      type: 'refused',
      reason: `invalid token: ${errorText(error)}`,
      isExpired: error instanceof errors.JWTExpired,
      isUnanswered: error instanceof KeysUnavailable,
    }));
  }

  private async read(text: string): Promise<Token> {
    const { clock } = this.context;
    const server = this.serverFor(wordsOf(decodeJwt(text).aud));
    const claims = await verifiedClaims(text, server, {
      currentDate: new Date(clock.wallMs()),
      clockTolerance: CLOCK_TOLERANCE_SECONDS,
      requiredClaims: server.requiresExpiry ? ['exp'] : [],
      ...(server.algorithms.length === 0 ? {} : { algorithms: [...server.algorithms] }),
    });
    await server.checkIssuer(claims.iss);
    // Keep the expiry finite even if the token has none, so that the connection is watched: a renewal may bring a token
    // that expires.
    const expiresAtMs = Math.min((claims.exp ?? Number.POSITIVE_INFINITY) * 1000, Number.MAX_SAFE_INTEGER);
    if (expiresAtMs <= clock.wallMs()) {
      throw new errors.JWTExpired(`it expired at ${new Date(expiresAtMs).toISOString()}`, claims);
    }
    const names = server.usernameClaims.map((claim) => claims[claim]);
    const user = names.find((name): name is string => typeof name === 'string' && name !== '') ?? 'unknown';
    return { type: 'verified', user, scopes: new Scopes(scopesOf(claims, server), claims), expiresAtMs };
  }

  private serverFor(audiences: readonly string[]): ResourceServer {
    const named = this.servers.filter(({ id }) => audiences.includes(id));
    const found = named.length > 0 ? named : this.servers.filter(({ verifiesAudience }) => !verifiesAudience);
    if (found.length === 1) return found[0]!;
    throw new Error(`expected exactly one of these in the claim "aud": ${this.servers.map(({ id }) => id).join(', ')}`);
  }
}

/** Tries each key that has the token's key id. @throws Error, for several keys that of the last one */
async function verifiedClaims(text: string, server: ResourceServer, options: JWTVerifyOptions): Promise<JWTPayload> {
  const { kid } = decodeProtectedHeader(text);
  let refusal: unknown;
  for (const key of await server.keysFor(kid)) {
    try {
      const weakness = weaknessOf(key);
      if (weakness !== null)
        throw new Error(`the signing key ${JSON.stringify(kid ?? 'default')} is refused: ${weakness}`);
      return (await jwtVerify(text, key, options)).payload;
    } catch (error) {
      // Claims are checked after the signature, so this was the right key.
      if (error instanceof errors.JWTExpired || error instanceof errors.JWTClaimValidationFailed) throw error;
      refusal = error;
    }
  }
  throw refusal;
}

/** The rights of one connection. They change when it renews its token. */
class TokenRights implements Rights {
  readonly isExternal = true;
  private readonly backend: Oauth2Backend;
  private token: Token;
  /** Repeats a renewal whose key could not be downloaded. The old token is in force meanwhile. */
  private retry: NodeJS.Timeout | undefined;
  private renewalCount = 0;

  constructor(backend: Oauth2Backend, token: Token) {
    this.backend = backend;
    this.token = token;
  }

  get expiresAtMs(): number {
    return this.token.expiresAtMs;
  }

  private get isValid(): boolean {
    return this.backend.context.clock.wallMs() < this.token.expiresAtMs;
  }

  mayEnterVhost(vhost: string): boolean {
    return this.isValid && this.token.scopes.hasVhost(vhost);
  }

  isAllowed(vhost: string, kind: PermissionKind, _resource: 'exchange' | 'queue', name: string): boolean {
    return this.isValid && this.token.scopes.allows(vhost, kind, name, null);
  }

  isTopicAllowed(...[vhost, exchange, kind, routingKey, , topic]: Parameters<Rights['isTopicAllowed']>): boolean {
    return this.isValid && this.token.scopes.allows(vhost, kind, exchange, routingKey, topic);
  }

  namesTopics(vhost: string, exchange: string): boolean {
    return this.token.scopes.namesTopics(vhost, exchange);
  }

  async renew(secret: string): Promise<string | null> {
    clearTimeout(this.retry);
    const count = ++this.renewalCount;
    const next = await this.backend.verify(secret);
    if (count !== this.renewalCount) return null; // a later token decides
    if (next.type === 'refused') {
      if (next.isUnanswered !== true || !this.isValid) return next.reason;
      this.retry = setTimeout(() => void this.renew(secret), DOWNLOAD_PAUSE_MS).unref();
      return null;
    }
    const { user, scopes } = this.token;
    if (next.user !== user) return `the new token is for user '${next.user}', expected '${user}'`;
    // A connection keeps the tags of its login, so a new token must have all of them.
    const lostTag = scopes.tags.find((tag) => !next.scopes.tags.includes(tag));
    if (lostTag !== undefined) return `the new token lacks the tag '${lostTag}'`;
    this.token = next;
    // Report only a change of the scopes, because the report empties the route caches of all publishers. Most renewals
    // change only the expiry.
    if (!isDeepStrictEqual(next.scopes, scopes)) this.backend.context.onRightsChanged(user);
    return null;
  }
}
