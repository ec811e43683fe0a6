/** Describes the queues that the removal of nodes deletes or can harm. Source: `removeNode` in cluster/metadata. Pure. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { queueText, resourceText } from '../../../proto/base/text/resource-text.ts';

/** The limit keeps the reply far below the size of a gRPC message. */
const LINES_MAX = 10_000;

/** Returns a sentence for each such queue, the deleted ones first. */
export function removalLosses(queues: Iterable<QueueDefinition>, isRemoved: (nodeId: string) => boolean): string[] {
  const deleted: string[] = [];
  const harmed: string[] = [];
  for (const queue of queues) {
    const { owner, leader, replication, exchange, vhost } = queue;
    const holders = replication?.replicas.map(({ nodeId }) => nodeId) ?? [owner?.nodeId ?? leader];
    const name = exchange === undefined ? queueText(queue) : `a queue of ${resourceText('exchange', exchange, vhost)}`;
    if (holders.every(isRemoved)) deleted.push(`Deletes ${name} with its messages.`);
    else if (replication?.inSync.every(isRemoved))
      harmed.push(`Continues ${name} with a replica that may lack messages.`);
  }
  const lines = [...deleted.sort(), ...harmed.sort()];
  if (lines.length <= LINES_MAX) return lines;
  return [...lines.slice(0, LINES_MAX), `This affects ${lines.length - LINES_MAX} further queues.`];
}
