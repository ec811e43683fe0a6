/**
 * Finds the connections whose consumers are stuck or slow. Only the leader of a queue knows the age of its deliveries, so
 * each node reports the consumers of the queues that it leads.
 */
import { Slices } from '../../base/slices.ts';
import type { Topology } from '../../broker/topology/topology.ts';
import { consumerConditionOf } from './queue-condition.ts';

/** The subject of the question to other nodes. */
export const SLOW_CONSUMERS = 'slow-consumers';
/** Connections in the report of one node, which must fit into a frame. */
const REPORTED_MAX = 10_000;

export interface SlowConsumer {
  readonly connection: string;
  readonly condition: 'stuck' | 'slow';
  readonly queue: string;
}

/** Returns one consumer for each connection. */
export async function slowConsumersOf({ queuesById }: Pick<Topology, 'queuesById'>): Promise<SlowConsumer[]> {
  const found = new Map<string, SlowConsumer>();
  for await (const batch of new Slices().batches([...queuesById.values()])) {
    for (const { queue, isGone } of batch) {
      const consumers = queue.isLed && !isGone ? queue.consumers() : [];
      const ready = consumers.length === 0 ? 0 : queue.status().ready;
      for (const consumer of consumers) {
        const condition = consumerConditionOf(consumer, ready);
        if (condition === null || found.size === REPORTED_MAX) continue;
        addWorst(found, { connection: consumer.description.connectionName, condition, queue: queue.definition.name });
      }
    }
  }
  return [...found.values()];
}

export function addWorst(byConnection: Map<string, SlowConsumer>, consumer: SlowConsumer): void {
  if (byConnection.get(consumer.connection)?.condition !== 'stuck') byConnection.set(consumer.connection, consumer);
}
