/**
 * Remembers the logins of another backend for a limited time, so that clients that reconnect do not ask its server again.
 *
 * A login is remembered with a salted hash of its password. Tokens are not remembered: they are verified
 * without a server, and each connection renews its own.
 */
import { createHash, randomBytes } from 'node:crypto';
import type { AuthResult } from '../access.ts';
import { dropOldest } from '../drop-oldest.ts';
import type { Backend, BackendContext, Login } from './backend.ts';
import { askInOrder, createBackends, type Entry } from './chain.ts';

/** Maximum number of remembered logins. The oldest are dropped first. */
const LOGINS_MAX = 10_000;

interface Remembered {
  readonly result: AuthResult;
  readonly untilMs: number;
}

/** @throws Error if no backend is configured, or if the configured backend is the cache itself */
export async function createCache(context: BackendContext): Promise<CacheBackend> {
  const { authCachedBackend: cached } = context.config.values;
  if (cached === null) throw new Error('auth_backends has cache: expected auth_cache.cached_backend, such as http');
  if (cached.authn === 'cache' || cached.authz === 'cache') {
    throw new Error('auth_cache.cached_backend = cache: expected another backend, such as http');
  }
  return new CacheBackend(context, (await createBackends([cached], context))[0]!);
}

export class CacheBackend implements Backend {
  private readonly context: BackendContext;
  private readonly cached: Entry;
  private readonly salt = randomBytes(16);
  private readonly remembered = new Map<string, Remembered>();

  constructor(context: BackendContext, cached: Entry) {
    this.context = context;
    this.cached = cached;
    context.answers.onCleared(() => this.remembered.clear());
  }

  authenticate(login: Login): Promise<AuthResult> {
    return this.remember(this.keyOf(login, ['authn']), () => askInOrder([this.cached], login, this.context.clock));
  }

  authorise(login: Login, tags: readonly string[]): Promise<AuthResult> {
    const backend = this.cached.authorisation ?? this.cached.authentication;
    return this.remember(this.keyOf(login, ['authz', ...tags]), () => backend.authorise(login, tags));
  }

  private async remember(key: string, ask: () => Promise<AuthResult>): Promise<AuthResult> {
    const { clock, config } = this.context;
    const known = this.remembered.get(key);
    if (known !== undefined && known.untilMs > clock.monotonicMs()) return known.result;
    this.remembered.delete(key);
    const { clears } = this.context.answers;
    const result = await ask();
    const isKept =
      result.type === 'accepted'
        ? result.rights.expiresAtMs === Number.POSITIVE_INFINITY
        : config.values.authCacheRefusals && result.isUnanswered !== true;
    if (!isKept || clears !== this.context.answers.clears) return result;
    this.remembered.set(key, { result, untilMs: clock.monotonicMs() + config.values.authCacheTtlMs });
    dropOldest(this.remembered, LOGINS_MAX);
    return result;
  }

  private keyOf({ user, password, peerAddress, vhost, clientId }: Login, question: readonly string[]): string {
    const text = JSON.stringify([user, password, peerAddress, vhost, clientId, question]);
    return createHash('sha256').update(this.salt).update(text).digest('base64');
  }
}
