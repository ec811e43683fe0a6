/** Finds the queues that are deleted when connections or consumers end, and counts their messages. */

import { type QueueDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { type ClusterSurvey, type Fields, sumOf } from './cluster-survey.ts';

/**
 * @param pids of the connections that end
 * @param isEnding gets a consumer with the columns `connection`, `channel_pid` and `user`
 */
export async function queuesEndingWith(
  survey: ClusterSurvey,
  queues: readonly QueueDefinition[],
  pids: ReadonlySet<unknown>,
  isEnding: (consumer: Fields) => boolean,
) {
  const autoDelete = queues.filter(({ isAutoDelete }) => isAutoDelete);
  const consumers = await survey.consumers(autoDelete, ['queue_name', 'connection', 'channel_pid', 'user']);
  const byQueue = Map.groupBy(consumers, (row) => rowKey(String(row['vhost']), String(row['queue_name'])));
  const deleted = queues.filter(
    ({ owner, vhost, name }) =>
      pids.has(`<${owner?.connectionId}>`) || byQueue.get(rowKey(vhost, name))?.every(isEnding),
  );
  const rows = await survey.queues(deleted, ['messages']);
  return { deleted, count: sumOf(rows, 'messages'), areEmpty: rows.every(({ messages }) => messages === 0) };
}
