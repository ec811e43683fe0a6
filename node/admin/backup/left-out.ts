/** Counts the messages that a backup does not save: transient ones, and those of queues that end with their node. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { Slices } from '../../base/slices.ts';
import { count, queueNames } from '../../base/words.ts';
import type { ClusterSurvey } from '../objects/cluster-survey.ts';
import { isSaved } from './header.ts';

/** Returns sentences for the operator, or none if nothing is left out. */
export async function leftOutNotes(all: readonly QueueDefinition[], survey: ClusterSurvey): Promise<string[]> {
  const [holding, uncounted]: [QueueDefinition[], QueueDefinition[]] = [[], []];
  let total = 0;
  const queues = all.filter((queue) => queue.type !== 'stream' && !isInternalQueue(queue));
  for await (const batch of new Slices().batches(queues)) {
    const rows = await survey.queues(batch, ['messages', 'messages_persistent']);
    for (const [i, { messages, messages_persistent: persistent }] of rows.entries()) {
      const queue = batch[i]!;
      const saved = isSaved(queue) ? persistent : 0;
      if (typeof messages !== 'number' || typeof saved !== 'number') uncounted.push(queue);
      else if (messages > saved) {
        holding.push(queue);
        total += messages - saved;
      }
    }
  }
  return [
    ...(total > 0 ? [`Left out ${count(total, 'transient message')} of ${queueNames(holding)}`] : []),
    ...(uncounted.length > 0 ? [`Left out an unknown number of transient messages of ${queueNames(uncounted)}`] : []),
  ];
}
