/**
 * The columns of all lists, with rabbitmqctl's names. Each is a function that reads a definition or a live object.
 *
 * Source: rabbitmqctl(8), 3.13.
 */

import type {
  BindingDefinition,
  ExchangeDefinition,
  PermissionDefinition,
  PolicyDefinition,
  QueueDefinition,
  TopicPermissionDefinition,
  UserDefinition,
  VhostDefinition,
} from '../../../cluster/metadata/definitions.ts';
import type { FeatureStatus } from '../../../cluster/metadata/features.ts';
import type { EffectivePolicy } from '../../../cluster/metadata/policy-match.ts';
import { plainTable } from '../../../proto/amqp091/plain-table.ts';
import type { ExchangeTypes } from '../../broker/exchange/registry.ts';
import type { ChannelStatus, ConnectionStatus } from '../../broker/front-end/front-end.ts';
import { DROP_NAMES, DROPS } from '../../broker/meters/drops.ts';
import type { QueueCounters } from '../../broker/meters/queue-counters.ts';
import { countsByPriority, returnedCount } from '../../broker/queue/inspection/backlog-figures.ts';
import { type QueueParts, unknownStatus } from '../../broker/queue/inspection/queue-status.ts';
import {
  type ConsumerStatus,
  messageBytesOf,
  messageCountOf,
  type Queue,
  type QueueStatus,
  startableOf,
  type WorkStatus,
} from '../../broker/queue/queue.ts';
import type { QueueSettings } from '../../broker/queue/settings/arguments.ts';
import type { StreamStatus } from '../../broker/queue/stream-types.ts';
import { ledQueueOf } from '../../broker/stored/internal-queues.ts';
import { exchangeProblem, queueProblem } from '../../broker/topology/definition-problems.ts';
import { hiddenMembers } from '../hidden-values.ts';
import { acknowledged, conditionOf } from '../objects/queue-condition.ts';
import type { QueueRow } from '../objects/queue-row.ts';
import { sourcedSettings } from '../objects/queue-settings.ts';
import { isMirrored, type ReplicaRow, replicaState, syncedCount, unservedState } from '../objects/replica-rows.ts';
import type { Cell } from '../table.ts';
import { namedUserLimits, namedVhostLimits } from '../vhosts/limits.ts';
import { listedSessions } from './listed-sessions.ts';

export interface ColumnSet<T> {
  readonly usual: readonly string[];
  readonly columns: Readonly<Record<string, (row: T) => Cell>>;
}

export interface ExchangeRow {
  readonly definition: ExchangeDefinition;
  /** The exchange types of this node. */
  readonly types: ExchangeTypes;
  /** Computed when it is read. */
  readonly policies: EffectivePolicy;
}

const count = (read: (status: QueueStatus) => number) => (row: QueueRow) =>
  row.status === null ? null : read(row.status);

const ofQuorumQueue = (read: (queue: QueueParts) => Cell) => (row: QueueRow) => {
  const queue = row.definition.type === 'quorum' ? ledQueueOf(row.queue) : null;
  return queue === null ? null : read(queue);
};

/** Returns a column with a number of messages. Without a serving leader, all messages of this node's replica count as ready. */
const length = (read: (status: QueueStatus) => number) => (row: QueueRow) => {
  if (row.status !== null && row.queue?.isLed !== false) return read(row.status);
  const ready = row.replicas?.localCount;
  return ready === undefined ? null : read({ ...unknownStatus(true), ready });
};

const ofStream = (read: (stream: StreamStatus) => number | null) => (row: QueueRow) =>
  row.status?.stream === undefined ? null : read(row.status.stream);

const ofSettings = (read: (settings: QueueSettings) => Cell) => (row: QueueRow) =>
  row.queue === null || row.definition.type === 'stream' ? null : read(row.queue.settings);

/** Has the format of RabbitMQ 4.3. */
function retryText({ retry }: QueueSettings): string {
  return retry === null ? 'disabled' : `${retry.type} (min: ${retry.minMs}ms, max: ${retry.maxMs}ms)`;
}

const GROUP_KEY_LENGTH_MAX = 100;

/** A publisher chooses the key of a group, so it can have any length, and characters that control a terminal. */
function withPrintableKey(work: WorkStatus | undefined): WorkStatus | null {
  if (!work?.hotGroup?.key) return work ?? null;
  const { key } = work.hotGroup;
  const short = key.length > GROUP_KEY_LENGTH_MAX ? `${key.slice(0, GROUP_KEY_LENGTH_MAX)}…` : key;
  return { ...work, hotGroup: { ...work.hotGroup, key: short.replace(/\p{C}/gu, '\ufffd') } };
}

/** Returns a column for a counter. Counting starts when the current leader takes over. */
const total = (read: (counters: QueueCounters) => number) => (row: QueueRow) =>
  row.queue === null ? null : read(row.queue.counters);

/** Lists mirrors on running nodes. Null for a queue that is not mirrored. */
const mirrorPids =
  (isMeant: (mirror: ReplicaRow) => boolean) =>
  ({ definition, policies, replicas }: QueueRow): Cell => {
    if (!isMirrored(definition, policies.definition, replicas)) return null;
    const mirrors = replicas?.rows.filter(({ isLeader, isRunning }) => !isLeader && isRunning) ?? [];
    return mirrors.filter(isMeant).map(({ nodeName }) => pidOf(nodeName, definition));
  };
const slavePids = mirrorPids(() => true);
const synchronisedSlavePids = mirrorPids(({ isInSync }) => isInSync);

/** Lists members of a quorum queue or stream. Without a roster, the leader is the only member. */
const members =
  (isMeant: (member: ReplicaRow) => boolean) =>
  ({ definition, replicas, nodeName, status }: QueueRow): Cell => {
    if (definition.type === 'classic') return null;
    const alone = {
      nodeName,
      isLeader: true,
      isInSync: true,
      isMarked: false,
      isRunning: status !== null,
      synced: 1,
      lag: 0,
    };
    return (replicas?.rows ?? [alone]).filter(isMeant).map((member) => member.nodeName);
  };

/** @param monotonicMs 0 if the queue is active, or if the time is unknown */
function idleSince(monotonicMs: number): string | null {
  return monotonicMs === 0 ? null : new Date(performance.timeOrigin + monotonicMs).toISOString().replace('Z', '+00:00');
}

function replicaCell({ nodeName, isLeader, isRunning, isInSync, synced, lag }: ReplicaRow): Cell {
  return { node: nodeName, leader: isLeader, running: isRunning, in_sync: isInSync, progress: synced, lag };
}

function pidOf(nodeName: string, { id }: QueueDefinition): string {
  return `<${nodeName}.${id}>`;
}

function syncMessagesOf({ status, replicas, definition }: QueueRow): number | null {
  if (status === null || status.state === 'down' || replicas === null) return null;
  return syncedCount(replicas, definition, messageCountOf(status));
}

/** Returns the column `state`. An idle queue is shown as running, as in rabbitmqctl. */
function stateOf({ status, replicas, definition }: QueueRow): string {
  if (status === null || status.state === 'down') return unservedState(definition, replicas);
  const ofReplicas = replicas === null ? null : replicaState(replicas, definition, messageCountOf(status));
  return ofReplicas ?? (status.state === 'idle' ? 'running' : status.state);
}

export const queueColumns: ColumnSet<QueueRow> = {
  usual: ['name', 'messages'],
  columns: {
    name: (row) => row.definition.name,
    durable: (row) => row.definition.isDurable,
    auto_delete: (row) => row.definition.isAutoDelete,
    arguments: (row) => plainTable(row.definition.arguments),
    policy: (row) => row.policies.policy?.name ?? null,
    operator_policy: (row) => row.policies.operatorPolicy?.name ?? null,
    effective_policy_definition: (row) => hiddenMembers(row.policies.definition),
    pid: (row) => (row.nodeName === '' ? null : pidOf(row.nodeName, row.definition)),
    owner_pid: (row) => row.definition.owner?.connectionId ?? null,
    exclusive: (row) => row.definition.isExclusive,
    exclusive_consumer_pid: () => null,
    exclusive_consumer_tag: (row) => row.status?.exclusiveConsumerTag ?? null,
    single_active_consumer_tag: (row) => row.status?.singleActiveConsumerTag ?? null,
    messages_ready: length((status) => status.ready),
    messages_unacknowledged: length((status) => status.unsettled),
    messages: length(messageCountOf),
    messages_delayed: count(({ work }) => work?.delayed ?? 0),
    messages_scheduled: count(({ work }) => work?.scheduled ?? 0),
    messages_dlx: count(({ deadLetters = 0, strandedLetters = 0 }) => deadLetters + strandedLetters),
    messages_dlx_stranded: count(({ strandedLetters = 0 }) => strandedLetters),
    messages_blocked: count(({ work }) => work?.blocked ?? 0),
    messages_startable: count(startableOf),
    messages_ready_returned: ofQuorumQueue(returnedCount),
    messages_by_priority: ofQuorumQueue(countsByPriority),
    messages_ready_ram: count((status) => Math.min(status.inMemory, status.ready)),
    messages_unacknowledged_ram: count((status) =>
      Math.max(0, Math.min(status.inMemory - status.ready, status.unsettled)),
    ),
    messages_ram: count((status) => status.inMemory),
    messages_persistent: count((status) => status.persistent),
    message_bytes: count(messageBytesOf),
    message_bytes_delayed: count(({ work }) => work?.delayedBytes ?? 0),
    message_bytes_ready: count((status) => status.readyBytes),
    message_bytes_unacknowledged: count((status) => status.unsettledBytes),
    message_bytes_ram: count((status) => status.memoryBytes),
    message_bytes_persistent: count((status) => status.persistentBytes),
    head_message_timestamp: (row) => row.status?.headTimestamp ?? null,
    disk_reads: (row) => row.queue?.counters.diskReads ?? null,
    disk_writes: (row) => row.queue?.counters.diskWrites ?? null,
    consumers: count((status) => status.consumers),
    consumer_utilisation: count((status) => status.consumerCapacity),
    consumer_capacity: count((status) => status.consumerCapacity),
    memory: count((status) => status.memoryBytes),
    slave_pids: slavePids,
    synchronised_slave_pids: synchronisedSlavePids,
    mirror_pids: slavePids,
    synchronised_mirror_pids: synchronisedSlavePids,
    state: stateOf,
    idle_since: ({ status }) => idleSince(status?.idleSinceMs ?? 0),
    type: (row) => row.definition.type,
    leader: (row) => (row.definition.type === 'classic' ? null : row.nodeName),
    members: members(() => true),
    online: members(({ isRunning }) => isRunning),
    first_offset: ofStream(({ firstOffset }) => firstOffset),
    committed_offset: ofStream(({ nextOffset }) => nextOffset - 1),
    first_timestamp: ofStream(({ firstTimeMs }) => firstTimeMs),
    segments: ofStream(({ segments }) => segments),
    disk_bytes: ofStream(({ diskBytes }) => diskBytes),
    problem: ({ definition }) => queueProblem(definition),
    condition: conditionOf,
    oldest_ready_ms: (row) => row.status?.oldestReadyMs ?? null,
    taken: ({ queue }) => ledQueueOf(queue)?.taken() ?? null,
    requeue_loop: (row) => row.status?.requeueLoop ?? null,
    dead_letters_wait_for: (row) => row.status?.deadLettersWaitFor ?? null,
    dead_letters_waited_ms: (row) => row.status?.deadLettersWaitedMs ?? null,
    large_message_waits_for: ({ queue }) => ledQueueOf(queue)?.dispatcher.large?.wait ?? null,
    next_delayed_at: (row) => row.status?.work?.nextDelayedAtMs ?? null,
    last_delayed_at: (row) => row.status?.work?.lastDelayedAtMs ?? null,
    delayed_retry: ofSettings(retryText),
    delivery_limit: ofSettings(({ deliveryLimit }) => deliveryLimit ?? 'unlimited'),
    message_groups: count(({ work }) => work?.groups ?? 0),
    paused: (row) => row.definition.isPaused === true,
    held_by: (row) => row.status?.work?.heldBy ?? null,
    work: (row) => withPrintableKey(row.status?.work),
    effective_settings: (row) => sourcedSettings(row.definition, row.policies, row.view),
    replicas: (row) => row.replicas?.rows.map(replicaCell) ?? null,
    sync_messages: syncMessagesOf,
    sync_stopped: (row) => row.replicas?.isSyncStopped ?? null,
    total_published: total((counters) => counters.publish),
    next_position: ({ queue }) => ledQueueOf(queue)?.inspector.readyEnd ?? null,
    total_returned: total((counters) => counters.returned),
    total_acknowledged: total(acknowledged),
    total_expired: total((counters) => counters.expired),
    total_dropped: total((counters) => counters.dropped),
    total_dead_lettered: total((counters) => counters.deadLettered),
    total_dead_letters_lost: total((counters) => counters.deadLettersLost),
    total_recovered: total((counters) => counters.recovered),
    drops: ({ queue }) => queue && Object.fromEntries(DROP_NAMES.map((it) => [it, queue.counters[DROPS[it].counter]])),
  },
};

export const exchangeColumns: ColumnSet<ExchangeRow> = {
  usual: ['name', 'type'],
  columns: {
    name: ({ definition }) => definition.name,
    type: ({ definition }) => definition.type,
    durable: ({ definition }) => definition.isDurable,
    auto_delete: ({ definition }) => definition.isAutoDelete,
    internal: ({ definition }) => definition.isInternal,
    arguments: ({ definition }) => hiddenMembers(plainTable(definition.arguments)),
    policy: (row) => row.policies.policy?.name ?? null,
    user_who_performed_action: ({ definition }) => definition.user,
    problem: ({ definition, types }) => exchangeProblem(definition, types),
  },
};

const policyNames = ['vhost', 'name', 'pattern', 'apply-to', 'definition', 'priority'] as const;

export const policyColumns: ColumnSet<PolicyDefinition> = {
  usual: policyNames,
  columns: {
    vhost: (row) => row.vhost,
    name: (row) => row.name,
    pattern: (row) => row.pattern,
    'apply-to': (row) => row.applyTo,
    definition: (row) => JSON.stringify(hiddenMembers(row.definition)),
    priority: (row) => row.priority,
  },
};

const bindingNames = [
  'source_name',
  'source_kind',
  'destination_name',
  'destination_kind',
  'routing_key',
  'arguments',
] as const;

export type BindingRow = BindingDefinition & { readonly isSuspended?: boolean };

export const bindingColumns: ColumnSet<BindingRow> = {
  usual: bindingNames,
  columns: {
    source_name: (row) => row.source,
    source_kind: () => 'exchange',
    destination_name: (row) => row.destination,
    destination_kind: (row) => row.destinationKind,
    routing_key: (row) => row.routingKey,
    arguments: (row) => plainTable(row.arguments),
    vhost: (row) => row.vhost,
    user: (row) => row.user,
    suspended: (row) => row.isSuspended === true,
  },
};

/** Maximum number of subscriptions in one row. The list of bindings shows all subscriptions. */
const SUBSCRIPTIONS_LISTED_MAX = 200;

export const connectionColumns: ColumnSet<ConnectionStatus> = {
  usual: ['user', 'peer_host', 'peer_port', 'state'],
  columns: {
    pid: (row) => `<${row.id}>`,
    name: (row) => row.name,
    host: (row) => row.host,
    port: (row) => row.port,
    peer_host: (row) => row.peerHost,
    peer_port: (row) => row.peerPort,
    ssl: (row) => row.isTls,
    ssl_protocol: (row) => row.tls()?.protocol ?? null,
    ssl_key_exchange: (row) => row.tls()?.keyExchange ?? null,
    ssl_cipher: (row) => row.tls()?.cipher ?? null,
    ssl_hash: (row) => row.tls()?.hash ?? null,
    peer_cert_subject: (row) => row.tls()?.peerCertificate?.subject ?? null,
    peer_cert_issuer: (row) => row.tls()?.peerCertificate?.issuer ?? null,
    peer_cert_validity: (row) => row.tls()?.peerCertificate?.validity ?? null,
    state: (row) => row.state,
    channels: (row) => row.channels,
    protocol: (row) => row.protocol,
    auth_mechanism: (row) => row.authMechanism,
    user: (row) => row.user,
    vhost: (row) => row.vhost,
    timeout: (row) => row.heartbeatSeconds,
    frame_max: (row) => row.frameMax,
    channel_max: (row) => row.channelMax,
    client_properties: (row) => row.clientProperties,
    connected_at: (row) => row.connectedAtMs,
    recv_oct: (row) => row.counters.receivedBytes,
    recv_cnt: (row) => row.counters.receivedFrames,
    send_oct: (row) => row.counters.sentBytes,
    send_cnt: (row) => row.counters.sentFrames,
    send_pend: (row) => row.sendPendingBytes,
    held_by: (row) => row.heldBy?.what ?? null,
    held_since: (row) => row.heldBy?.sinceMs ?? null,
    protocol_details: (row) => row.details?.() ?? null,
    subscriptions: (row) => row.subscriptions?.(SUBSCRIPTIONS_LISTED_MAX) ?? null,
    container_id: (row) => (row.sessions ? String(row.details?.()['container_id']) : null),
    sessions: (row) => (row.sessions ? listedSessions(row.sessions()) : null),
  },
};

export const channelColumns: ColumnSet<ChannelStatus> = {
  usual: ['pid', 'user', 'consumer_count', 'messages_unacknowledged'],
  columns: {
    pid: (row) => `<${row.connectionName}.${row.number}>`,
    connection: (row) => `<${row.connectionName}>`,
    name: (row) => `${row.connectionName} (${row.number})`,
    number: (row) => row.number,
    user: (row) => row.user,
    vhost: (row) => row.vhost,
    transactional: (row) => row.isTransactional,
    confirm: (row) => row.isConfirm,
    consumer_count: (row) => row.consumers,
    messages_unacknowledged: (row) => row.unsettled,
    messages_uncommitted: (row) => row.uncommitted,
    acks_uncommitted: (row) => row.acksUncommitted,
    messages_unconfirmed: (row) => row.unconfirmed,
    prefetch_count: (row) => row.prefetch,
    global_prefetch_count: (row) => row.globalPrefetch,
    state: (row) => row.state,
  },
};

export interface ConsumerRow {
  readonly queue: Queue;
  readonly consumer: ConsumerStatus;
}

export const consumerColumns: ColumnSet<ConsumerRow> = {
  usual: ['queue_name', 'channel_pid', 'consumer_tag', 'ack_required', 'prefetch_count', 'active', 'arguments'],
  columns: {
    queue_name: (row) => row.queue.definition.name,
    channel_pid: (row) => `<${row.consumer.description.connectionName}.${row.consumer.description.channelNumber}>`,
    consumer_tag: (row) => row.consumer.consumerTag,
    ack_required: (row) => !row.consumer.isAutoAck,
    prefetch_count: (row) => row.consumer.prefetch,
    active: (row) => row.consumer.isActive,
    activity_status: (row) => (row.consumer.isActive ? 'up' : 'waiting'),
    exclusive: (row) => row.consumer.isExclusive,
    priority: (row) => row.consumer.priority,
    user: (row) => row.consumer.description.user,
    connection: (row) => row.consumer.description.connectionName,
    messages_unacknowledged: (row) => row.consumer.unsettled,
    oldest_unacknowledged_ms: (row) => row.consumer.oldestUnsettledMs,
    consumer_timeout: (row) => row.consumer.ackTimeoutMs,
    accepts_messages: (row) => row.consumer.isOpen,
    credit: (row) => row.consumer.credit,
    progress_ms: (row) => row.consumer.progressMs ?? null,
    stalled_ms: (row) => row.consumer.stalledMs ?? null,
    no_credit_ms: (row) => row.consumer.noCreditMs,
    offset: (row) => row.consumer.stream?.offset ?? null,
    offset_lag: (row) => row.consumer.stream?.lag ?? null,
    arguments: (row) => ({ ...row.consumer.description.arguments }),
  },
};

export const userColumns: ColumnSet<UserDefinition> = {
  usual: ['user', 'tags'],
  columns: { user: (row) => row.name, tags: (row) => row.tags },
};

export const vhostColumns: ColumnSet<VhostDefinition> = {
  usual: ['name'],
  columns: {
    name: (row) => row.name,
    description: (row) => row.description,
    tags: (row) => row.tags,
    default_queue_type: (row) => row.defaultQueueType ?? 'undefined',
    protected_from_deletion: (row) => row.isProtected === true,
    tracing: (row) => row.isTracing,
    cluster_state: () => 'running',
  },
};

export const permissionColumns: ColumnSet<PermissionDefinition> = {
  usual: ['user', 'configure', 'write', 'read'],
  columns: {
    user: (row) => row.user,
    configure: (row) => row.configure,
    write: (row) => row.write,
    read: (row) => row.read,
    vhost: (row) => row.vhost,
  },
};

export const userPermissionColumns: ColumnSet<PermissionDefinition> = {
  ...permissionColumns,
  usual: ['vhost', 'configure', 'write', 'read'],
};

export const topicPermissionColumns: ColumnSet<TopicPermissionDefinition> = {
  usual: ['user', 'exchange', 'write', 'read'],
  columns: {
    user: (row) => row.user,
    exchange: (row) => row.exchange,
    write: (row) => row.write,
    read: (row) => row.read,
    vhost: (row) => row.vhost,
  },
};

export const userTopicPermissionColumns: ColumnSet<TopicPermissionDefinition> = {
  ...topicPermissionColumns,
  usual: ['vhost', 'exchange', 'write', 'read'],
};

/** Limits are a JSON string, as in rabbitmqctl. */
export const vhostLimitColumns: ColumnSet<VhostDefinition> = {
  usual: ['vhost', 'limits'],
  columns: { vhost: (row) => row.name, limits: (row) => JSON.stringify(namedVhostLimits(row)) },
};

export const userLimitColumns: ColumnSet<UserDefinition> = {
  usual: ['user', 'limits'],
  columns: { user: (row) => row.name, limits: (row) => JSON.stringify(namedUserLimits(row)) },
};

/** The columns `stability` and `provided_by` have RabbitMQ's values for its own flags. */
export const featureFlagColumns: ColumnSet<FeatureStatus> = {
  usual: ['name', 'state'],
  columns: {
    name: (row) => row.name,
    state: (row) => (row.isEnabled ? 'enabled' : 'disabled'),
    stability: () => 'stable',
    provided_by: () => 'rabbit',
    desc: (row) => row.description,
    doc_url: () => '',
  },
};
