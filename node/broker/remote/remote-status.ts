/** The status that this node reports for a queue whose leader is on another node. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { QueueCounters, type QueueStatus } from '../queue/queue.ts';
import { Refusal } from '../refusal.ts';

export const countedElsewhere: QueueCounters = Object.freeze(new QueueCounters());

/** Returns a status without counts, which only the leader knows. */
export function unknownStatus(isDown: boolean): QueueStatus {
  return {
    ready: 0,
    unsettled: 0,
    readyBytes: 0,
    unsettledBytes: 0,
    persistent: 0,
    persistentBytes: 0,
    inMemory: 0,
    memoryBytes: 0,
    consumers: 0,
    exclusiveConsumerTag: null,
    singleActiveConsumerTag: null,
    consumerCapacity: 0,
    headTimestamp: null,
    oldestReadyMs: null,
    state: isDown ? 'down' : 'running',
    idleSinceMs: null,
  };
}

/** Returns RabbitMQ's error for a queue whose node is down. */
export function downRefusal({ name, vhost }: QueueDefinition, leaderName: string): Refusal {
  const text = `home node '${leaderName}' of durable queue '${name}' in vhost '${vhost}' is down or inaccessible`;
  return new Refusal('not-found', text);
}
