/**
 * Opens the access control of a node: the backends of its configuration, and the cache for their answers. While access
 * control is open, connections are closed when their login expires.
 */
import { type KeyObject, randomBytes } from 'node:crypto';
import type { MetadataClient } from '../../cluster/metadata-client.ts';
import { StartError } from '../base/start-error.ts';
import type { Basics } from '../config/basics.ts';
import type { Access, AuthResult } from './access.ts';
import { AnswerCache } from './answer-cache.ts';
import type { InternalPermissions } from './internal-permissions.ts';
import { LoginAttempts } from './login-attempts.ts';
import { LoginLimit } from './login-limit.ts';
import { NodeAccess } from './node-access.ts';

const EXPIRY_CHECK_MS = 1000;

/** The calls that access control makes to the broker. */
export interface GuardedBroker {
  readonly topology: { expireRoutes(): void };
  readonly connections: { closeExpired(wallMs: number): void };
}

export interface OpenAccess {
  readonly attempts: LoginAttempts;
  /** Adds or replaces a key that verifies OAuth 2 tokens. */
  addSigningKey(id: string, key: KeyObject): void;
  /** Returns the access control for the listeners of a protocol. It counts logins and slows down wrong passwords. */
  forProtocol(protocol: string): Access;
  /** Drops all cached answers of other servers, and calls the listeners of `onRevoked`. */
  revoke(user: string): void;
  onRevoked(listener: (user: string) => void): void;
  stop(): void;
}

/** @throws StartError for settings of a backend that are missing or contradict each other */
export async function openAccess(
  { config, clock, log }: Basics,
  metadata: MetadataClient,
  permissions: InternalPermissions,
  broker: GuardedBroker,
): Promise<OpenAccess> {
  const onRightsChanged = (): void => broker.topology.expireRoutes();
  const answers = new AnswerCache(clock, config.values.authCacheTtlMs, onRightsChanged);
  const { view } = metadata;
  const onNote = (note: string): void => log.warn(note);
  const stopping = new AbortController();
  const context = {
    signingKeys: new Map<string, KeyObject>(),
    stopped: stopping.signal,
    config,
    view,
    permissions,
    answers,
    clock,
    onNote,
    onRightsChanged,
  };
  let access: NodeAccess;
  try {
    access = await NodeAccess.create(context);
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    throw new StartError(error.message, error); // a fault: an invalid setting or file
  }
  metadata.subscribe({
    onChanges: (changes) => {
      if (changes.some(({ table }) => table === 'users' || table === 'vhosts')) answers.clear();
    },
  });
  const timer = setInterval(() => broker.connections.closeExpired(clock.wallMs()), EXPIRY_CHECK_MS).unref();
  const attempts = new LoginAttempts(config.values.trackAuthAttemptSource);
  const limit = new LoginLimit(clock, randomBytes(16).toString('base64'), delay);
  const revokedListeners: ((user: string) => void)[] = [];
  return {
    attempts,
    addSigningKey: (id, key) => {
      context.signingKeys.set(id, key);
      answers.clear();
    },
    forProtocol: (protocol) => guarded(access, protocol, limit, attempts),
    revoke: (user) => {
      answers.clear();
      for (const listener of revokedListeners) listener(user);
    },
    onRevoked: (listener) => void revokedListeners.push(listener),
    stop: () => {
      clearInterval(timer);
      answers.stop();
      stopping.abort();
    },
  };
}

function guarded(access: Access, protocol: string, limit: LoginLimit, attempts: LoginAttempts): Access {
  const counted = (user: string, address: string, result: AuthResult): AuthResult => {
    if (result.type === 'accepted') attempts.count(protocol, address, result.user, 'succeeded');
    else attempts.count(protocol, address, user, 'failed');
    return result;
  };
  return {
    authenticate: async (user, password, address, target) => {
      const check = (): Promise<AuthResult> => access.authenticate(user, password, address, target);
      return counted(user, address, await limit.attempt(user, password, address, check));
    },
    authenticateProven: async (user, address, target) =>
      counted(user, address, await access.authenticateProven(user, address, target)),
  };
}

function delay(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
