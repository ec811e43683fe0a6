/** Finds the quorum queues without a working leader, for the health checks of the HTTP API and warrenctl. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { Slices } from '../../base/slices.ts';
import type { Fields } from '../objects/cluster-survey.ts';
import type { ObjectOperations } from '../objects/object-operations.ts';

/** Returns whether a row is that of a quorum queue whose leader does not answer, or lacks a majority. */
export function isLeaderless({ type, state }: Fields): boolean {
  return type === 'quorum' && (state === 'down' || state === 'minority');
}

export async function leaderlessQueues(
  objects: ObjectOperations,
  isMeant: (queue: QueueDefinition) => boolean,
): Promise<readonly QueueDefinition[]> {
  const survey = objects.survey();
  const leaderless: QueueDefinition[] = [];
  for await (const all of new Slices().batches(await objects.sortedQueues())) {
    const batch = all.filter(isMeant);
    const rows = await survey.queues(batch, ['type', 'state']);
    leaderless.push(...batch.filter((_queue, i) => isLeaderless(rows[i]!)));
  }
  return leaderless;
}
