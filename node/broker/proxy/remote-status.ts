/** The status that this node reports for a queue whose leader is on another node. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { resourceText } from '../../../proto/base/resource-text.ts';
import { Refusal } from '../base/refusal.ts';
import { QueueCounters } from '../meters/queue-counters.ts';

export const countedElsewhere: QueueCounters = Object.freeze(new QueueCounters());

/** Returns RabbitMQ's error for a queue whose node is down. */
export function downRefusal({ name, vhost }: QueueDefinition, leaderName: string): Refusal {
  const text = `home node '${leaderName}' of durable ${resourceText('queue', name, vhost)} is down or inaccessible`;
  return new Refusal('not-found', text);
}
