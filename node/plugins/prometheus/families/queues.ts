/** The metrics of a queue. Source of the `rabbitmq_` names: RabbitMQ 3.13.7. */
import type { ReplicasStatus } from '../../../../cluster/replicas/replicas-status.ts';
import { standstillMs } from '../../../admin/objects/queue-condition.ts';
import { DROP_NAMES, DROPS } from '../../../broker/meters/drops.ts';
import {
  messageBytesOf,
  messageCountOf,
  type QueueStatus,
  startableOf,
  type WorkStatus,
} from '../../../broker/queue/queue.ts';
import { type ObjectMetric, objectCounter, objectGauge } from '../object-metric.ts';
import type { QueueRow } from '../rows.ts';
import type { Totals } from '../totals.ts';

type QueueMetric = ObjectMetric<QueueRow>;
type Aggregate = QueueMetric['aggregate'];

function ofStatus(
  name: string,
  help: string,
  value: (status: QueueStatus) => number | null,
  aggregate?: Aggregate,
): QueueMetric {
  return objectGauge(`rabbitmq_queue_${name}`, help, ({ status }) => value(status), aggregate);
}

function ofCounter(name: string, help: string, key: keyof Totals['queues']['classic']): QueueMetric {
  const total = ({ queues }: Totals): number => Object.values(queues).reduce((sum, counters) => sum + counters[key], 0);
  return objectCounter(name, help, ({ queue }) => queue.counters[key], total);
}

function ofReplicas(
  name: string,
  help: string,
  value: (status: ReplicasStatus) => number | null,
  aggregate?: Aggregate,
): QueueMetric {
  return objectGauge(
    `warren_queue_${name}`,
    help,
    ({ replicas }) => (replicas === null ? null : value(replicas)),
    aggregate,
  );
}

/** A queue without retries, groups or limits on its deliveries has no such series. */
function ofWork(
  name: string,
  help: string,
  value: (work: WorkStatus, status: QueueStatus) => number | boolean,
): QueueMetric {
  return objectGauge(`warren_queue_${name}`, help, ({ status }) =>
    status.work ? Number(value(status.work, status)) : null,
  );
}

const isLimited = ({ heldBy, blockedByRate = 0, blockedByPause = 0 }: WorkStatus): boolean =>
  heldBy === 'rate' || heldBy === 'max-unacked' || blockedByRate + blockedByPause > 0;
const standstillSeconds = ({ queue, status, oldestSeconds, isStore, messageTimeMs }: QueueRow): number | null =>
  oldestSeconds === null ? null : standstillMs(queue, status, oldestSeconds * 1000, isStore, messageTimeMs) / 1000;
const smallWaitSeconds = ({ status: { work } }: QueueRow): number | null =>
  typeof work?.smallGroupWaitMs === 'number' ? work.smallGroupWaitMs / 1000 : null;
const readyInMemory = ({ inMemory, ready }: QueueStatus): number => Math.min(inMemory, ready);
const unsettledInMemory = (status: QueueStatus): number =>
  Math.min(status.inMemory - readyInMemory(status), status.unsettled);
const pagedOut = (status: QueueStatus): number => Math.max(0, messageCountOf(status) - status.inMemory);
const headSeconds = ({ headTimestamp }: QueueStatus): number | null =>
  headTimestamp === null ? null : Number(headTimestamp);
const capacity = ({ consumerCapacity }: QueueStatus): number => consumerCapacity;

export const queueCoarseMetrics: readonly QueueMetric[] = [
  ofStatus('messages_ready', 'Messages that wait for delivery', ({ ready }) => ready),
  ofStatus('messages_unacked', 'Delivered messages that wait for an acknowledgement', ({ unsettled }) => unsettled),
  ofStatus('messages', 'Ready, unacknowledged and delayed messages', messageCountOf),
  ofWork('messages_delayed', 'Messages that wait for their retry or delivery time', ({ delayed }) => delayed),
  ofWork('messages_blocked', 'Ready messages that wait for a slot of their group', ({ blocked }) => blocked),
  ofWork('messages_startable', 'Ready messages that a further consumer could start now', (_, status) =>
    startableOf(status),
  ),
  objectGauge(
    'warren_queue_oldest_message_age_seconds',
    'Age of the oldest message',
    (row) => row.oldestSeconds,
    'max',
  ),
  objectGauge(
    'warren_queue_standstill_seconds',
    'Time for which a message has waited for clients',
    standstillSeconds,
    'max',
  ),
  objectGauge(
    'warren_queue_small_group_wait_seconds',
    'Longest recent wait of a job in a small group',
    smallWaitSeconds,
    'max',
  ),
  objectGauge('warren_queue_dead_letters_waiting', 'Dead letters that wait in their source queue', ({ status }) =>
    status.deadLettersWaitFor === undefined ? null : (status.deadLetters ?? 0) + (status.strandedLetters ?? 0),
  ),
  objectGauge(
    'warren_queue_dead_letters_wait_seconds',
    'Time for which a dead letter has waited in its source queue',
    ({ status: { deadLettersWaitedMs: ms } }) => (ms === undefined ? null : ms / 1000),
    'max',
  ),
  ofWork('paused', 'Paused queues', ({ heldBy }) => heldBy === 'paused'),
  ofWork('limited', 'Queues whose messages wait for a rate or for max-unacked', isLimited),
  ofWork('held_back', 'Queues at the limit of delayed messages or groups', ({ heldBy }) => heldBy === 'set-aside'),
];

export const queueConsumers = ofStatus('consumers', 'Consumers of the queue', ({ consumers }) => consumers);

export const queueMetrics: readonly QueueMetric[] = [
  queueConsumers,
  ofStatus('consumer_capacity', 'Share of time in which consumers could take more messages', capacity, 'none'),
  ofStatus('consumer_utilisation', 'Older name of the consumer capacity', capacity),
  ofStatus('process_memory_bytes', 'Memory that the queue uses for messages', ({ memoryBytes }) => memoryBytes),
  ofStatus('messages_bytes', 'Body size of ready, unacknowledged and delayed messages', messageBytesOf),
  ofStatus('messages_ready_bytes', 'Body size of ready messages', ({ readyBytes }) => readyBytes),
  ofStatus('messages_unacked_bytes', 'Body size of unacknowledged messages', ({ unsettledBytes }) => unsettledBytes),
  ofStatus('messages_ram', 'Messages whose content is in memory', ({ inMemory }) => inMemory),
  ofStatus('messages_ram_bytes', 'Size of the messages in memory, with overhead', ({ memoryBytes }) => memoryBytes),
  ofStatus('messages_ready_ram', 'Estimated number of ready messages in memory', readyInMemory),
  ofStatus('messages_unacked_ram', 'Estimated number of unacknowledged messages in memory', unsettledInMemory),
  ofStatus('messages_paged_out', 'Messages whose content is only on disk', pagedOut),
  ofStatus('messages_persistent', 'Messages that survive a restart', ({ persistent }) => persistent),
  ofStatus('messages_persistent_bytes', 'Body size of persistent messages', ({ persistentBytes }) => persistentBytes),
  ofStatus('head_message_timestamp', 'Timestamp property of the first ready message', headSeconds, 'none'),
  ofWork('message_groups', 'Message groups that occupy a slot', ({ groups }) => groups),
  objectGauge('rabbitmq_stream_segments', 'Segment files of streams', ({ status }) => status.stream?.segments ?? null),
  ofCounter('rabbitmq_queue_disk_reads_total', 'Messages that the queue read from disk', 'diskReads'),
  ofCounter('rabbitmq_queue_disk_writes_total', 'Messages that the queue passed to the store', 'diskWrites'),
  ofCounter('warren_queue_dead_letters_lost_total', 'Dead letters that reached no queue', 'deadLettersLost'),
  ...DROP_NAMES.map((name) =>
    ofCounter(`warren_queue_dropped_${name}_total`, `Messages dropped: ${DROPS[name].text}`, DROPS[name].counter),
  ),
];

/** Members of a group that wait for their turn are not behind. */
function consumerLag({ queue }: QueueRow): number | null {
  if (queue.definition.type !== 'stream') return null;
  return queue.consumers().reduce((most, { isActive, stream }) => Math.max(most, isActive ? (stream?.lag ?? 0) : 0), 0);
}

export const streamConsumerMetrics: readonly QueueMetric[] = [
  objectGauge(
    'rabbitmq_stream_consumer_max_offset_lag',
    'Messages that the slowest consumer of a stream has not read',
    consumerLag,
    'max',
  ),
];

/** RabbitMQ counts these for each pair of channel and queue. Warren counts them for each queue. */
export const deliveryMetrics: readonly QueueMetric[] = [
  ofCounter('rabbitmq_channel_get_ack_total', 'Messages fetched with manual acknowledgement', 'get'),
  ofCounter('rabbitmq_channel_get_total', 'Messages fetched with automatic acknowledgement', 'getNoAck'),
  ofCounter('rabbitmq_channel_get_empty_total', 'Fetches that found no message', 'getEmpty'),
  ofCounter('rabbitmq_channel_messages_delivered_ack_total', 'Deliveries with manual acknowledgement', 'deliver'),
  ofCounter('rabbitmq_channel_messages_delivered_total', 'Deliveries with automatic acknowledgement', 'deliverNoAck'),
  ofCounter('rabbitmq_channel_messages_redelivered_total', 'Deliveries marked as redelivered', 'redeliver'),
  ofCounter('rabbitmq_channel_messages_acked_total', 'Acknowledged deliveries', 'ack'),
];

export const queuePublished: QueueMetric = {
  ...ofCounter('rabbitmq_queue_messages_published_total', 'Messages offered to the queue', 'publish'),
  labels: ({ queue }) => ({ queue_vhost: queue.definition.vhost, queue: queue.definition.name }),
};

const inSyncCount = ({ replicas }: ReplicasStatus): number => replicas.filter(({ isInSync }) => isInSync).length;
const underReplicated = (status: ReplicasStatus): number => Number(inSyncCount(status) < status.replicas.length);

/**
 * Returns how far the slowest replica is behind the leader. Ignores replicas whose position the leader does not know.
 */
function lag({ replicas, leader }: ReplicasStatus): number | null {
  const leaderEnd = replicas.find(({ nodeId }) => nodeId === leader)?.end ?? null;
  return leaderEnd === null ? null : leaderEnd - Math.min(...replicas.map(({ end }) => end ?? leaderEnd));
}

export const replicaMetrics: readonly QueueMetric[] = [
  ofReplicas('replicas', 'Replicas of the queue, including the leader', ({ replicas }) => replicas.length),
  ofReplicas('in_sync_replicas', 'Replicas that have every confirmed message', inSyncCount),
  ofReplicas('min_in_sync_replicas', 'Replicas that a confirm needs', ({ minInSync }) => minInSync, 'none'),
  ofReplicas('under_replicated', 'Queues with a replica that is not in sync', underReplicated),
  ofReplicas('replication_lag_entries', 'Log entries that the slowest replica lacks', lag, 'max'),
  ofReplicas('leader_epoch', 'Increases when the queue gets a new leader', ({ epoch }) => epoch, 'none'),
];
