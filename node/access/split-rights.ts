/** The rights of a client whose token proves only its name: the token expires, and another backend has the permissions. */
import type { Rights } from './access.ts';

export class SplitRights implements Rights {
  readonly permissions: Rights;
  private readonly token: Rights;

  constructor({ token, permissions }: { readonly token: Rights; readonly permissions: Rights }) {
    this.token = token;
    this.permissions = permissions;
  }

  get expiresAtMs(): number {
    return this.token.expiresAtMs;
  }

  renew(secret: string): Promise<string | null> {
    return this.token.renew(secret);
  }

  mayEnterVhost(vhost: string): boolean {
    return this.permissions.mayEnterVhost(vhost);
  }

  isAllowed(...question: Parameters<Rights['isAllowed']>): boolean {
    return this.permissions.isAllowed(...question);
  }

  isTopicAllowed(...question: Parameters<Rights['isTopicAllowed']>): boolean {
    return this.permissions.isTopicAllowed(...question);
  }
}
