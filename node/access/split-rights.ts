/**
 * The rights of a client whose token proves only its name. The token determines when the rights expire, and another
 * backend provides the permissions.
 */
import type { Clock } from '../../proto/base/time/clock.ts';
import type { Rights } from './access.ts';

export class SplitRights implements Rights {
  readonly permissions: Rights;
  private readonly token: Rights;
  private readonly clock: Clock;

  constructor({ token, permissions }: { readonly token: Rights; readonly permissions: Rights }, clock: Clock) {
    this.token = token;
    this.permissions = permissions;
    this.clock = clock;
  }

  get expiresAtMs(): number {
    return this.token.expiresAtMs;
  }

  get guards(): Rights['guards'] {
    return this.permissions.guards;
  }

  get isExternal(): Rights['isExternal'] {
    return this.permissions.isExternal;
  }

  get isUnanswered(): boolean {
    return this.permissions.isUnanswered === true;
  }

  private get isValid(): boolean {
    return this.clock.wallMs() < this.expiresAtMs;
  }

  renew(secret: string): Promise<string | null> {
    return this.token.renew(secret);
  }

  mayEnterVhost(vhost: string): boolean {
    return this.isValid && this.permissions.mayEnterVhost(vhost);
  }

  isAllowed(...question: Parameters<Rights['isAllowed']>): boolean {
    return this.isValid && this.permissions.isAllowed(...question);
  }

  namesTopics(vhost: string, exchange: string): boolean {
    return this.permissions.namesTopics?.(vhost, exchange) ?? true;
  }

  isTopicAllowed(...question: Parameters<Rights['isTopicAllowed']>): boolean {
    return this.isValid && this.permissions.isTopicAllowed(...question);
  }
}
