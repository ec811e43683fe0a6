/** The rights of a user whose permissions are on another server. Each permission is requested separately and cached. */
import { rowKey } from '../../cluster/metadata/definitions.ts';
import { type PermissionKind, type Rights, whenDecided } from './access.ts';
import type { AnswerCache, Question } from './answer-cache.ts';
import type { ReadGuards } from './read-guards.ts';
import { hasWildcardLevel } from './topic-variables.ts';

/** Maximum number of concurrent requests of one caller, so that other callers still get a connection. */
const QUESTIONS_AT_ONCE = 16;

/** How long an open connection waits for a silent server, if it needs a permission that it has not had before. */
export const PATIENCE_MS = 30_000;

export interface TopicQuestion {
  readonly vhost: string;
  readonly exchange: string;
  readonly kind: 'write' | 'read';
  readonly routingKey: string;
  readonly clientId: string | null;
}

/** Asks the other server. These methods never reject: null means no answer. */
export interface PermissionServer {
  readonly state: Question['server'];
  mayEnterVhost(vhost: string): Promise<boolean | null>;
  isAllowed(vhost: string, kind: PermissionKind, resource: 'exchange' | 'queue', name: string): Promise<boolean | null>;
  isTopicAllowed(question: TopicQuestion): Promise<boolean | null>;
}

export class AskedRights implements Rights {
  readonly expiresAtMs = Number.POSITIVE_INFINITY;
  readonly isExternal = true;
  readonly guards: ReadGuards;
  isUnanswered = false;
  private readonly answers: AnswerCache;
  private readonly who: string;
  /** The names of the login that have a wildcard level. */
  private readonly wildcards: readonly string[];
  private readonly server: PermissionServer;
  private readonly loginAtMs: number;

  /** @param who the part of the cache key that identifies the login, such as backend, user and tags */
  constructor(answers: AnswerCache, who: readonly string[], server: PermissionServer) {
    this.answers = answers;
    this.guards = answers.guards;
    this.who = rowKey(...who);
    this.wildcards = who.filter(hasWildcardLevel);
    this.server = server;
    this.loginAtMs = answers.clock.monotonicMs();
  }

  /** The question is not repeated, because it is part of a login, which the client repeats. */
  mayEnterVhost(vhost: string): boolean {
    return this.decide(rowKey(this.who, 'vhost', vhost), () => this.server.mayEnterVhost(vhost), 0);
  }

  /** Returns the vhosts of a list that the user may enter, or null if the server does not answer for one of them. */
  async enterable(vhosts: readonly string[]): Promise<ReadonlySet<string> | null> {
    const allowed = new Set<string>();
    const remaining = vhosts.values();
    let isComplete = true;
    const check = (vhost: string): void => {
      if (this.mayEnterVhost(vhost)) allowed.add(vhost);
      isComplete &&= !this.isUnanswered;
    };
    const askRemaining = async (): Promise<void> => {
      for (const vhost of remaining) if (isComplete) await whenDecided(() => check(vhost));
    };
    await Promise.all(Array.from({ length: QUESTIONS_AT_ONCE }, askRemaining));
    return isComplete ? allowed : null;
  }

  isAllowed(vhost: string, kind: PermissionKind, resource: 'exchange' | 'queue', name: string): boolean {
    const key = rowKey(this.who, vhost, kind, resource, name);
    return this.decide(key, () => this.server.isAllowed(vhost, kind, resource, name));
  }

  isTopicAllowed(
    vhost: string,
    exchange: string,
    kind: 'write' | 'read',
    routingKey: string,
    clientId: string | null,
  ): boolean {
    // The server's rule is unknown. It may compare the key with the user name or the client id.
    const isWildcard = (value: string): boolean => routingKey.includes(value) && hasWildcardLevel(value);
    if (kind === 'read' && [...this.wildcards, vhost, clientId ?? ''].some(isWildcard)) {
      this.isUnanswered = false;
      return false;
    }
    const key = rowKey(this.who, 'topic', vhost, exchange, kind, routingKey, clientId ?? '');
    const question = { vhost, exchange, kind, routingKey, clientId };
    return this.decide(key, () => this.server.isTopicAllowed(question));
  }

  /** Does nothing, because passwords are checked only at the login. */
  renew(): Promise<null> {
    return Promise.resolve(null);
  }

  private decide(text: string, ask: Question['ask'], patienceMs = PATIENCE_MS): boolean {
    const answer = this.answers.get({ text, loginAtMs: this.loginAtMs, server: this.server.state, patienceMs, ask });
    this.isUnanswered = answer === null;
    return answer === true;
  }
}
