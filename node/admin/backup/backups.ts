/** The backups and restores of a node. This module is loaded at their first use. */
import type { DefinitionOperations } from '../definitions/definition-operations.ts';
import { Backup } from './backup.ts';
import { Leaders } from './leaders.ts';
import { Restore } from './restore.ts';

export class Backups extends Leaders {
  /** Yields the bytes of a file. @param vhost null for the whole cluster. @throws AdminRefusal */
  backup(vhost: string | null): AsyncIterable<Buffer> {
    return new Backup(this, vhost).bytes();
  }

  /** Resolves with notes for the operator. @throws AdminRefusal */
  restore(
    parts: AsyncIterable<Buffer>,
    definitions: DefinitionOperations,
    isCancelled: () => boolean,
    withAccess: boolean,
  ) {
    return new Restore(this, definitions, isCancelled, withAccess).run(parts);
  }
}
