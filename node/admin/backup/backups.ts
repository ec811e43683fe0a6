/** The backups and restores of a node. This module is loaded at their first use. */
import type { DefinitionOperations } from '../definitions/definition-operations.ts';
import type { ClusterSurvey } from '../objects/cluster-survey.ts';
import { Backup } from './backup.ts';
import { Leaders } from './leaders.ts';
import { Restore, type RestoreOptions } from './restore.ts';

export class Backups extends Leaders {
  /** Yields the bytes of a file, and notes for the operator. @param vhost null for the whole cluster. @throws AdminRefusal */
  backup(vhost: string | null, survey: ClusterSurvey): AsyncIterable<Buffer | string> {
    return new Backup(this, vhost).parts(survey);
  }

  /** @throws AdminRefusal */
  restore(
    parts: AsyncIterable<Buffer>,
    definitions: DefinitionOperations,
    isCancelled: () => boolean,
    options: RestoreOptions,
  ) {
    return new Restore(this, definitions, isCancelled, options).run(parts);
  }
}
