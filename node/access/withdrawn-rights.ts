/**
 * Checks the permissions of running consumers again after those of an internal user or a token have changed.
 * `read-guards.ts` does that for permissions on another server.
 */
import type { Change } from '../../cluster/metadata/definitions.ts';
import type { MetadataListener } from '../../cluster/metadata-client.ts';
import { Slices } from '../base/slices.ts';
import { type Rights, whenDecided } from './access.ts';
import type { ReadCheck } from './read-guards.ts';

/** Rounds that follow a change. The second one finds a subscription that was being created during the first. */
const ROUNDS_PER_CHANGE = 2;

export interface Readers {
  readChecks(isDue: (login: { readonly user: string; readonly rights: Rights }) => boolean): Iterable<ReadCheck>;
}

export class WithdrawnRights implements MetadataListener {
  private readonly readers: Readers;
  private readonly roundsLeftByUser = new Map<string, number>();
  private isRunning = false;

  constructor(readers: Readers) {
    this.readers = readers;
  }

  onChanges(changes: readonly Change[]): void {
    for (const { table, before, after } of changes) {
      // A new topic permission also restricts its user.
      const row = table === 'permissions' ? before : table === 'topicPermissions' ? after : null;
      if (row !== null) this.onRightsChanged(row.user);
    }
  }

  onRightsChanged(user: string): void {
    this.roundsLeftByUser.set(user, ROUNDS_PER_CHANGE);
  }

  /** Call it every second. */
  tick(): void {
    if (this.roundsLeftByUser.size === 0 || this.isRunning) return;
    const changed = new Set(this.roundsLeftByUser.keys());
    for (const [user, left] of this.roundsLeftByUser) {
      if (left > 1) this.roundsLeftByUser.set(user, left - 1);
      else this.roundsLeftByUser.delete(user);
    }
    void this.run(changed);
  }

  private async run(users: ReadonlySet<string>): Promise<void> {
    this.isRunning = true;
    const slices = new Slices();
    for (const check of this.readers.readChecks(({ user, rights }) => rights.guards === undefined && users.has(user))) {
      await whenDecided(check);
      await slices.pause();
    }
    this.isRunning = false;
  }
}
