/** Describes what happens to the queues and to the cluster when a node leaves with `decommission`. Pure. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { membersOf } from '../../../cluster/metadata/members.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { count, queueNames } from '../../base/words.ts';

/** The number of queues that a sentence names. An operator may want to empty each queue that is deleted. */
const NAMED_MAX = { kept: 10, deleted: 1000 };

type Fate = 'moving' | 'only-copy' | 'replaced' | 'reduced' | 'internal' | 'deleted';

/**
 * Returns a sentence for each kind of queue on the node, and one about a cluster that becomes too small.
 * @param isPinned returns whether a policy names the nodes of a queue, so that no other node replaces this one
 */
export function departureEffects(
  view: Pick<MetadataView, 'rows' | 'get'>,
  nodeId: string,
  isPinned: (queue: QueueDefinition) => boolean,
): readonly string[] {
  const staying = [...view.rows('nodes')].filter(
    (node) => node.nodeId !== nodeId && node.kind === 'disc' && node.drain?.isLeaving !== true,
  );
  const isLeaving = view.get('nodes', nodeId)?.drain?.isLeaving === true;
  const fateOf = (queue: QueueDefinition): Fate => {
    const members = membersOf(queue);
    if (queue.owner !== null) return 'deleted';
    if (isLeaving) return 'moving'; // its members include the replicas that are being added
    if (isInternalQueue(queue)) return 'internal';
    if (members.length === 1) return 'only-copy';
    return isPinned(queue) || staying.every((node) => members.includes(node.nodeId)) ? 'reduced' : 'replaced';
  };
  const own = [...view.rows('queues')].filter((queue) => membersOf(queue).includes(nodeId));
  const byFate = Map.groupBy(own, fateOf);
  const sentence = (fate: Fate, textOf: (names: string, queueCount: number) => string): readonly string[] => {
    const queues = byFate.get(fate);
    if (queues === undefined) return [];
    return [textOf(queueNames(queues, NAMED_MAX[fate === 'deleted' ? 'deleted' : 'kept']), queues.length)];
  };
  return [
    ...sentence('moving', (names) => `Continues to hand over ${names}.`),
    ...sentence('only-copy', (names) => `Moves the only copy of ${names} to another node.`),
    ...sentence('replaced', (names) => `Moves a replica of ${names} to another node.`),
    ...sentence('reduced', (names) => `Removes a replica of ${names}. No other node can replace it.`),
    ...sentence('internal', (_names, queueCount) => `Hands over ${count(queueCount, 'internal queue')}.`),
    ...sentence('deleted', (names) => `Deletes ${names}, because exclusive and transient queues end with their node.`),
    ...(staying.length === 1 || staying.length === 2
      ? [`Leaves ${count(staying.length, 'disc node')}. A cluster needs three to continue when one fails.`]
      : []),
  ];
}
