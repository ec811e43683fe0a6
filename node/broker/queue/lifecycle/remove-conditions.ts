/** The conditions of a deletion, for queues and streams. */

import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import { queueText } from '../../../../proto/base/text/resource-text.ts';
import { type Refusal, UnmetCondition } from '../../base/refusal.ts';
import type { QueueCounts, QueueStatus, RemoveConditions } from '../queue.ts';

/** Returns why a queue with these counts must not be deleted, or null. */
export function removalRefusal(
  queue: QueueDefinition,
  { ifEmpty, ifUnused, check }: RemoveConditions,
  {
    ready,
    unsettled,
    consumers,
    deadLetters = 0,
    strandedLetters = 0,
  }: QueueCounts & Pick<QueueStatus, 'strandedLetters'>,
): Refusal | null {
  if (ifEmpty && ready + deadLetters > 0) return new UnmetCondition(queueText(queue), 'not empty');
  if (ifUnused && consumers > 0) return new UnmetCondition(queueText(queue), 'in use');
  return check?.(ready + unsettled + strandedLetters) ?? null;
}

/** A deletion with a condition is valid only while the node that has checked it leads the queue. */
export function removalReason({ ifEmpty, ifUnused, check }: RemoveConditions): 'unused' | 'removed' {
  return ifEmpty || ifUnused || check !== undefined ? 'unused' : 'removed';
}
