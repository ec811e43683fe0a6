/** The rights of a user whose permissions are on another server. Each permission is requested separately and cached. */
import { rowKey } from '../../cluster/metadata/definitions.ts';
import { type PermissionKind, type Rights, whenDecided } from './access.ts';
import type { AnswerCache } from './answer-cache.ts';

/** Maximum number of concurrent requests of one caller, so that other callers still get a connection. */
const QUESTIONS_AT_ONCE = 16;

export interface TopicQuestion {
  readonly vhost: string;
  readonly exchange: string;
  readonly kind: 'write' | 'read';
  readonly routingKey: string;
  readonly clientId: string | null;
}

/** Asks the other server. These methods never reject: null means no answer, which denies the permission. */
export interface PermissionServer {
  mayEnterVhost(vhost: string): Promise<boolean | null>;
  isAllowed(vhost: string, kind: PermissionKind, resource: 'exchange' | 'queue', name: string): Promise<boolean | null>;
  isTopicAllowed(question: TopicQuestion): Promise<boolean | null>;
}

export class AskedRights implements Rights {
  readonly expiresAtMs = Number.POSITIVE_INFINITY;
  isUnanswered = false;
  private readonly answers: AnswerCache;
  private readonly who: string;
  private readonly server: PermissionServer;

  /** @param who the part of the cache key that identifies the login, such as backend, user and tags */
  constructor(answers: AnswerCache, who: readonly string[], server: PermissionServer) {
    this.answers = answers;
    this.who = rowKey(...who);
    this.server = server;
  }

  mayEnterVhost(vhost: string): boolean {
    return this.decide(rowKey(this.who, 'vhost', vhost), () => this.server.mayEnterVhost(vhost));
  }

  /** Returns the vhosts of a list that the user may enter. */
  async enterable(vhosts: readonly string[]): Promise<ReadonlySet<string>> {
    const allowed = new Set<string>();
    const remaining = vhosts.values();
    const askRemaining = async (): Promise<void> => {
      for (const vhost of remaining) if (await whenDecided(() => this.mayEnterVhost(vhost))) allowed.add(vhost);
    };
    await Promise.all(Array.from({ length: QUESTIONS_AT_ONCE }, askRemaining));
    return allowed;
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
    const key = rowKey(this.who, 'topic', vhost, exchange, kind, routingKey, clientId ?? '');
    const question = { vhost, exchange, kind, routingKey, clientId };
    return this.decide(key, () => this.server.isTopicAllowed(question));
  }

  /** Does nothing, because passwords are checked only at the login. */
  renew(): Promise<null> {
    return Promise.resolve(null);
  }

  private decide(key: string, ask: () => Promise<boolean | null>): boolean {
    const answer = this.answers.get(key, ask);
    this.isUnanswered = answer === null;
    return answer === true;
  }
}
