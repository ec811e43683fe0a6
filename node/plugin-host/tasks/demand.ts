/** Asks the leader of a queue, which may be another node than the task's, whether its consumers wait for messages. */
import type { Broker } from '../../broker/broker.ts';
import { ledQueueOf } from '../../broker/stored/internal-queues.ts';
import type { TaskContext } from './context.ts';

export type DemandQuestion = { readonly queueId: number };

/** See `Task.hasDemand`. */
export async function askDemand({ broker, nodeId, questions }: TaskContext, vhost: string, name: string) {
  const queue = broker.topology.vhosts.get(vhost)?.queues.get(name)?.queue;
  if (queue === undefined) return false;
  const { leader } = queue.definition;
  const question = { about: 'task-demand', queueId: queue.id };
  if (questions === null || leader === nodeId) return ledDemand(broker, question).hasDemand;
  return questions.isLinked(leader) && (await questions.ask(leader, question))?.['hasDemand'] === true;
}

export function ledDemand({ topology }: Broker, { queueId }: DemandQuestion): { readonly hasDemand: boolean } {
  const queue = ledQueueOf(topology.queuesById.get(queueId)?.queue ?? null);
  if (queue === null || queue.definition.isPaused || queue.status().ready > 0) return { hasDemand: false };
  const hasDemand = queue
    .consumers()
    .some(
      ({ priority, isActive, isOpen, isAutoAck, prefetch, unsettled, credit }) =>
        priority >= 0 && isActive && isOpen && credit !== 0 && (isAutoAck || prefetch === 0 || unsettled < prefetch),
    );
  return { hasDemand };
}
