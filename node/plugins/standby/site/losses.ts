/** Counts the messages that a change of roles would lose. A queue that cannot be counted may have some. */
import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../../cluster/metadata/internal-queue.ts';
import { isSaved } from '../../../admin/backup/header.ts';
import { Slices } from '../../../base/slices.ts';
import { count, queueNames } from '../../../base/words.ts';
import type { ServedNode } from '../../../plugin-host/built-in.ts';

export const ACCEPT = 'To go on without them, add --accept-loss';

/**
 * Names the messages that are transient, stranded dead letters, or in a queue that is not kept. Resolves with null if
 * there are none.
 * @param isKept true for a queue whose persistent messages are safe
 */
export async function lossesOf(node: ServedNode, isKept: (queue: QueueDefinition) => boolean): Promise<string | null> {
  const survey = node.operations.objects.survey();
  // An exclusive queue ends with its connection in any case, and a QoS 2 journal has no messages of clients.
  const queues = [...node.metadata.view.rows('queues')].filter(
    (queue) =>
      !queue.isExclusive && (isSaved(queue) || !isInternalQueue(queue)) && (queue.type !== 'stream' || !isKept(queue)),
  );
  const [holding, uncounted]: [QueueDefinition[], QueueDefinition[]] = [[], []];
  let total = 0;
  for await (const batch of new Slices().batches(queues)) {
    const rows = await survey.queues(batch, ['messages', 'messages_persistent', 'messages_dlx_stranded']);
    for (const [i, { messages, messages_persistent: persistent, messages_dlx_stranded: stranded }] of rows.entries()) {
      const queue = batch[i]!;
      // Only classic queues have transient messages.
      const kept = isKept(queue) ? (queue.type === 'classic' ? persistent : messages) : 0;
      if (typeof messages !== 'number' || typeof kept !== 'number') {
        uncounted.push(queue);
        continue;
      }
      const lost = Math.max(0, messages - kept) + Number(stranded ?? 0);
      if (lost > 0) holding.push(queue);
      total += lost;
    }
  }
  const texts = [
    ...(total > 0 ? [`${count(total, 'message')} of ${queueNames(holding)}`] : []),
    ...(uncounted.length > 0 ? [`an unknown number of messages of ${queueNames(uncounted)}`] : []),
  ];
  return texts.length === 0 ? null : texts.join(', and ');
}
