/**
 * Remembers the logins of another backend for a limited time, so that clients that reconnect do not ask its server again.
 *
 * A login is remembered with a salted hash of its password. Tokens are not remembered: they are verified
 * without a server, and each connection renews its own.
 */
import { createHash, randomBytes } from 'node:crypto';
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { AuthResult } from '../access.ts';
import { dropOldest } from '../drop-oldest.ts';
import type { Backend, BackendContext, Login } from './backend.ts';
import { askInOrder, createBackends } from './chain.ts';

/** Maximum number of remembered logins. The oldest are dropped first. */
const LOGINS_MAX = 10_000;

interface Remembered {
  readonly result: AuthResult;
  readonly untilMs: number;
}

/** @throws Error if no backend is configured, or if the configured backend is the cache itself */
export async function createCache(context: BackendContext): Promise<CacheBackend> {
  const { authCachedBackend: cached } = context.config;
  if (cached === null) throw new Error('auth_backends has cache: expected auth_cache.cached_backend, such as http');
  if (cached.authn === 'cache' || cached.authz === 'cache') {
    throw new Error('auth_cache.cached_backend = cache: expected another backend, such as http');
  }
  const entries = await createBackends([cached], context);
  return new CacheBackend(context, (login) => askInOrder(entries, login, context.clock));
}

export class CacheBackend implements Backend {
  private readonly context: BackendContext;
  private readonly ask: (login: Login) => Promise<AuthResult>;
  private readonly salt = randomBytes(16);
  private readonly remembered = new Map<string, Remembered>();

  constructor(context: BackendContext, ask: (login: Login) => Promise<AuthResult>) {
    this.context = context;
    this.ask = ask;
    context.answers.onCleared(() => this.remembered.clear());
  }

  async authenticate(login: Login): Promise<AuthResult> {
    const { clock, config } = this.context;
    const key = this.keyOf(login);
    const known = this.remembered.get(key);
    if (known !== undefined && known.untilMs > clock.monotonicMs()) return known.result;
    this.remembered.delete(key);
    const { clears } = this.context.answers;
    const result = await this.ask(login);
    const isKept =
      result.type === 'accepted' ? result.rights.expiresAtMs === Number.POSITIVE_INFINITY : config.authCacheRefusals;
    if (!isKept || clears !== this.context.answers.clears) return result;
    this.remembered.set(key, { result, untilMs: clock.monotonicMs() + config.authCacheTtlMs });
    dropOldest(this.remembered, LOGINS_MAX);
    return result;
  }

  authorise(login: Login): Promise<AuthResult> {
    return this.authenticate({ ...login, password: null });
  }

  private keyOf({ user, password, peerAddress }: Login): string {
    const text = rowKey(user, password === null ? 'proven' : 'password', password ?? '', peerAddress);
    return createHash('sha256').update(this.salt).update(text).digest('base64');
  }
}
