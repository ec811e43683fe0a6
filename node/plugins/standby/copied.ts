/** Selects the queues whose messages a standby copies. Both sites must come to the same result. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { compilePattern } from '../../../proto/base/patterns/pattern.ts';
import { isSaved } from '../../admin/backup/header.ts';

export type IsCopied = (queue: QueueDefinition) => boolean;

/** @param exclude the setting `standby.exclude` of the standby */
export function copiedQueues(exclude: string | null): IsCopied {
  const pattern = exclude === null ? null : compilePattern(exclude);
  if (pattern?.type !== 'pattern') return isSaved;
  // Every round asks for every queue.
  const results = new WeakMap<QueueDefinition, boolean>();
  const isCopied: IsCopied = (queue) =>
    isSaved(queue) && (isInternalQueue(queue) || pattern.test(queue.name) !== 'match');
  return (queue) => results.getOrInsertComputed(queue, isCopied);
}
