/**
 * Checks logins with the backends of `auth_backends`, in order, until one accepts. A backend may authenticate and
 * another one authorise: then both must accept.
 *
 * The restriction to loopback addresses applies to users of all backends.
 */
import type { Clock } from '../../proto/base/clock.ts';
import type { AuthBackend, BackendName } from '../config/settings/auth.ts';
import type { Access, AuthResult } from './access.ts';
import type { Backend, BackendContext, Login } from './backends/backend.ts';
import { backendsByName } from './backends/registry.ts';
import { isLoopbackAddress } from './loopback.ts';
import { SplitRights } from './split-rights.ts';
import { isLoginOf } from './user-names.ts';

interface Entry {
  readonly name: string;
  readonly authentication: Backend;
  /** The backend that authorises. Null if the authenticating backend also authorises. */
  readonly authorisation: Backend | null;
}

export class NodeAccess implements Access {
  private readonly entries: readonly Entry[];
  private readonly loopbackUsers: readonly string[];
  private readonly clock: Clock;

  private constructor(entries: readonly Entry[], loopbackUsers: readonly string[], clock: Clock) {
    this.entries = entries;
    this.loopbackUsers = loopbackUsers;
    this.clock = clock;
  }

  /** @throws Error for settings of a backend that are missing or contradict each other */
  static async create(context: BackendContext): Promise<NodeAccess> {
    const { authBackends, loopbackUsers } = context.config;
    return new NodeAccess(await createBackends(authBackends, context), loopbackUsers, context.clock);
  }

  authenticate(user: string, password: string, peerAddress: string): Promise<AuthResult> {
    return this.login({ user, password, peerAddress });
  }

  authenticateProven(user: string, peerAddress: string): Promise<AuthResult> {
    return this.login({ user, password: null, peerAddress });
  }

  private async login(login: Login): Promise<AuthResult> {
    const { peerAddress } = login;
    const result = await askInOrder(this.entries, login, this.clock);
    if (result.type === 'refused') return result;
    // Check this after the password, so that the timing reveals nothing. Use the backend's spelling of the name.
    if (this.loopbackUsers.some((name) => isLoginOf(name, result)) && !isLoopbackAddress(peerAddress)) {
      const reason = `user '${result.user}' can only connect via localhost, not from ${peerAddress}`;
      return { type: 'refused', reason };
    }
    return result;
  }
}

/** Creates each backend once, even if several entries name it. */
export async function createBackends(
  wanted: readonly AuthBackend[],
  context: BackendContext,
): Promise<readonly Entry[]> {
  const created = new Map<BackendName, Backend>();
  const backendOf = async (name: BackendName): Promise<Backend> => {
    const backend = created.get(name) ?? (await backendsByName[name](context));
    created.set(name, backend);
    return backend;
  };
  const entries: Entry[] = [];
  for (const { authn, authz } of wanted) {
    const authentication = await backendOf(authn);
    const isSame = authz === authn;
    entries.push({
      name: isSame ? authn : `${authn}, ${authz}`,
      authentication,
      authorisation: isSame ? null : await backendOf(authz),
    });
  }
  return entries;
}

/** Returns the result of the first entry that accepts, or a refusal with the reasons of all. */
export async function askInOrder(entries: readonly Entry[], login: Login, clock: Clock): Promise<AuthResult> {
  const reasons: string[] = [];
  let isExpired = false;
  for (const entry of entries) {
    const result = await askEntry(entry, login, clock);
    if (result.type === 'accepted') return result;
    isExpired ||= result.isExpired === true;
    reasons.push(entries.length === 1 ? result.reason : `${entry.name}: ${result.reason}`);
  }
  return { type: 'refused', reason: reasons.join('; '), ...(isExpired ? { isExpired } : {}) };
}

async function askEntry({ authentication, authorisation }: Entry, login: Login, clock: Clock): Promise<AuthResult> {
  const authenticated = await authentication.authenticate(login);
  if (authenticated.type === 'refused' || authorisation === null) return authenticated;
  const { user, tags } = authenticated;
  const authorised = await authorisation.authorise({ ...login, user });
  if (authorised.type === 'refused') return authorised;
  const isToken = authenticated.rights.expiresAtMs !== Number.POSITIVE_INFINITY;
  const rights = isToken
    ? new SplitRights({ token: authenticated.rights, permissions: authorised.rights }, clock)
    : authorised.rights;
  return { type: 'accepted', user, tags: [...new Set([...tags, ...authorised.tags])], rights };
}
