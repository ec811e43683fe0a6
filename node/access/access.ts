/**
 * The interfaces of access control. `Access` checks logins. An accepted login has `Rights`. Sessions check these rights
 * for each object that the client uses. The configuration selects the backends that answer.
 */
import type { ReadGuards } from './read-guards.ts';

export type AuthResult =
  | {
      readonly type: 'accepted';
      /** The user name as the backend spells it. It may differ from the name that the client gave. */
      readonly user: string;
      readonly tags: readonly string[];
      readonly rights: Rights;
      /** Names the entry of `auth_backends` that has accepted the login. The chain sets it, not a backend. */
      readonly backend?: string;
    }
  | RefusedLogin;

export interface RefusedLogin {
  readonly type: 'refused';
  /** For the log. Clients learn only that the login was refused. */
  readonly reason: string;
  /**
   * Set if the password was not checked because there were too many failed attempts. Clients may then be told the
   * reason.
   */
  readonly retryAfterMs?: number;
  /** True for a correctly signed token that has expired. Clients may be told that. */
  readonly isExpired?: boolean;
  /** True if a backend did not answer, so the same login may succeed later. */
  readonly isUnanswered?: boolean;
}

export type PermissionKind = 'configure' | 'write' | 'read';

/** As the key of a topic permission, it stands for all keys: in a binding, and for a way that any message can take. */
export const ANY_KEY = '#';

/** What a protocol knows at the login besides the credentials. Backends may base their answers on it. */
export interface LoginTarget {
  readonly vhost?: string;
  /** The client id, if the protocol has one. */
  readonly clientId?: string;
  /** True for a shovel or federation link of a user who is no administrator. Its address is not that of the user. */
  readonly isLink?: boolean;
  /** Returns whether the connection has ended. A login that still waits for its turn at a server is then dropped. */
  readonly hasLeft?: () => boolean;
}

/** What a client learns if its login or permission depends on a server that does not answer. */
export const UNANSWERED_TEXT = 'the login server does not answer: try again later';

/** Decides about a password that the backends have refused. The limit of attempts and `loopback_users` still apply. */
export type SecondOpinion = (refusal: RefusedLogin) => Promise<AuthResult>;

export interface Access {
  /**
   * Checks name and password, and that the user may connect from `peerAddress`. The password may be a token. Never
   * throws for a wrong login.
   */
  authenticate(
    user: string,
    password: string,
    peerAddress: string,
    target?: LoginTarget,
    otherwise?: SecondOpinion,
  ): Promise<AuthResult>;
  /** Checks the login of a client that has proven its name without a password, such as by certificate. */
  authenticateProven(user: string, peerAddress: string, target?: LoginTarget): Promise<AuthResult>;
}

/** The permissions of one login. The three checks throw `Undecided` if the answer has to wait, as for another server. */
export interface Rights {
  /** The kind of the task, if it has connected to its own node without a user. */
  readonly taskKind?: string;
  /** True if the user has any permission in the vhost. */
  mayEnterVhost(vhost: string): boolean;
  isAllowed(vhost: string, kind: PermissionKind, resource: 'exchange' | 'queue', name: string): boolean;
  /** True if nothing restricts the routing keys of this exchange, or the key is allowed. */
  isTopicAllowed(
    vhost: string,
    exchange: string,
    kind: 'write' | 'read',
    routingKey: string,
    /** The value of {client_id}. Null if the protocol has no client ids. */
    clientId: string | null,
    /** The topic with slashes from which the key is derived. Variables then match only its whole levels. */
    topic?: string | null,
  ): boolean;
  /** Present for a token. False if it has no scope with a routing key to read this exchange, and so withholds no topic. */
  namesTopics?(vhost: string, exchange: string): boolean;
  /** Present if another server decides. It does not announce a change, so the rights of consumers are asked for again. */
  readonly guards?: ReadGuards | undefined;
  /** True if a token or a login server decides. These rights are unknown while their client is away. */
  readonly isExternal?: boolean | undefined;
  /** True if the latest check has denied its permission only because a backend did not answer. */
  readonly isUnanswered?: boolean;
  /** The time at which all permissions expire, in Unix ms; Infinity for never. */
  readonly expiresAtMs: number;
  /**
   * Accepts a new password or token for the same user.
   * @returns null on success, otherwise the reason for the log
   */
  renew(secret: string): Promise<string | null>;
}

/**
 * Thrown if a backend has to be asked whether something is allowed, or needs another turn. Nothing has been done yet: ask
 * again when `decided` has resolved. Callers that can wait use `whenDecided`.
 */
export class Undecided extends Error {
  readonly decided: Promise<void>;

  constructor(decided: Promise<void>) {
    super('a backend has to decide whether this is allowed');
    this.name = 'Undecided';
    this.decided = decided;
  }
}

/** Calls `ask`, and calls it again after each `Undecided` has been decided. Returns the result of `ask`. */
export async function whenDecided<T>(ask: () => T | Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await ask();
    } catch (error) {
      if (!(error instanceof Undecided)) throw error;
      await error.decided;
    }
  }
}

/** The rights of a client that has not logged in. */
export const noRights: Rights = {
  mayEnterVhost: () => false,
  isAllowed: () => false,
  isTopicAllowed: () => false,
  expiresAtMs: Number.POSITIVE_INFINITY,
  renew: () => Promise.resolve('there was no login'),
};
