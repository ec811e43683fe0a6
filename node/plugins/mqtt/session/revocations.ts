/**
 * Remembers which connections end because their login was revoked or their user deleted. Their wills have no delay, and
 * are checked against the permissions that the user had last.
 */
import type { Change } from '../../../../cluster/metadata/definitions.ts';
import { MetadataState } from '../../../../cluster/metadata/state.ts';
import type { Rights } from '../../../access/access.ts';
import { InternalPermissions } from '../../../access/internal-permissions.ts';
import { isLoginOf } from '../../../access/user-names.ts';
import type { Identity } from '../../../broker/front-end/session.ts';
import type { SessionsContext } from './context.ts';

/** Time for which the permissions of a deleted user are kept. Its connections close within seconds. */
const KEPT_MS = 60_000;

export class Revocations {
  private readonly context: Pick<SessionsContext, 'broker' | 'metadata'>;
  private readonly revoked = new WeakSet<Identity>();
  /** The changes that have removed the permissions of each deleted user. */
  private readonly removals = new Map<string, readonly Change[]>();

  constructor(context: Revocations['context']) {
    this.context = context;
  }

  /** Call it before closing the connections of the user. */
  onRevoked(user: string): void {
    for (const { identity } of this.context.broker.connections.all())
      if (isLoginOf(user, identity)) this.revoked.add(identity);
  }

  /** @param changes those of the command that has deleted the user */
  onDeleted(user: string, changes: readonly Change[]): void {
    const own = changes.filter(
      ({ table, before }) => (table === 'permissions' || table === 'topicPermissions') && before?.user === user,
    );
    this.removals.set(user, own);
    setTimeout(() => this.removals.get(user) === own && this.removals.delete(user), KEPT_MS).unref();
  }

  has(identity: Identity): boolean {
    return this.revoked.has(identity) || this.isDeleted(identity);
  }

  /** Returns null if the rights are unknown: a login server may refuse everything to a user who is being locked out. */
  lastRightsOf(identity: Identity): Rights | null {
    const { user, rights } = identity;
    if (!this.isDeleted(identity)) return rights.isExternal === true && this.revoked.has(identity) ? null : rights;
    const state = new MetadataState();
    for (const { table, before } of this.removals.get(user)!) state.put(table, before!);
    return new InternalPermissions(state, () => {}).rightsOf(user);
  }

  private isDeleted({ user, rights }: Identity): boolean {
    return (
      rights.isExternal !== true && this.removals.has(user) && this.context.metadata.view.get('users', user) === null
    );
  }
}
