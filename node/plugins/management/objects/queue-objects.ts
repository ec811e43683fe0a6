/**
 * Queues as the HTTP API shows them: the definition, the columns that the leader reports, and the statistics.
 *
 * Source: responses of RabbitMQ 3.13.7.
 */
import { type QueueDefinition, rowKey } from '../../../../cluster/metadata/definitions.ts';
import { plainTable } from '../../../../proto/amqp091/plain-table.ts';
import type { JsonObject, JsonValue } from '../../../../proto/base/text/json.ts';
import type { Fields } from '../../../admin/objects/cluster-survey.ts';
import { isFigure } from '../../../admin/tables/served-figures.ts';
import { isWanted, type Wanted } from '../../../http/list-query.ts';
import { asJson, GARBAGE_COLLECTION, type ObjectReader, REDUCTIONS } from './object-reader.ts';

/** Lists omit keys whose value is null, except for `/api/queues/detailed`. */
export type QueueForm = 'brief' | 'detailed';

/** A key of the response. */
interface QueueKey {
  readonly name: string;
  /** The columns that `read` needs. */
  readonly columns: readonly string[];
  read(row: JsonObject, queue: QueueDefinition): JsonValue | undefined;
}

const defined = (name: string, read: (queue: QueueDefinition) => JsonValue): QueueKey => ({
  name,
  columns: [],
  read: (_row, queue) => read(queue),
});

/** A column that the detailed form shows even if it is null. */
const nullable = (name: string): QueueKey => ({ name, columns: [name], read: (row) => row[name] });

const converted = (name: string, column: string, convert: (cell: JsonValue) => JsonValue | undefined): QueueKey => ({
  name,
  columns: [column],
  read: ({ [column]: cell = null }) => (cell === null ? undefined : convert(cell)),
});

const reported = (name: string): QueueKey => converted(name, name, (cell) => cell);

const pagedOut = (name: string, total: string, inMemory: string): QueueKey => ({
  name,
  columns: [total, inMemory],
  read: (row) => (row[total] === null ? undefined : Math.max(0, Number(row[total]) - Number(row[inMemory]))),
});

const STATE_COLUMNS = ['state', 'sync_messages'];

const GENERAL_KEYS: readonly QueueKey[] = [
  defined('name', (queue) => queue.name),
  defined('vhost', (queue) => queue.vhost),
  defined('type', (queue) => queue.type),
  defined('durable', (queue) => queue.isDurable),
  defined('auto_delete', (queue) => queue.isAutoDelete),
  defined('exclusive', (queue) => queue.isExclusive),
  defined('arguments', (queue) => plainTable(queue.arguments)),
  {
    name: 'state',
    columns: STATE_COLUMNS,
    read: (row) => (row['sync_messages'] === null ? (row['state'] ?? undefined) : 'syncing'),
  },
  { ...reported('sync_messages'), columns: STATE_COLUMNS },
  converted('slave_nodes', 'slave_pids', nodesOfPids),
  converted('synchronised_slave_nodes', 'synchronised_slave_pids', nodesOfPids),
  ...['leader', 'members', 'online', 'problem'].map(reported),
  ...['first_offset', 'committed_offset', 'first_timestamp', 'segments', 'disk_bytes'].map(reported),
  ...['policy', 'operator_policy'].map(nullable),
];

const TOTAL_KEYS = [
  'messages',
  'messages_ready',
  'messages_unacknowledged',
  'messages_delayed',
  'messages_blocked',
  'messages_startable',
].map(reported);

const STATISTICS_KEYS: readonly QueueKey[] = [
  ...[
    'effective_policy_definition',
    'consumers',
    'consumer_capacity',
    'consumer_utilisation',
    'memory',
    'messages_persistent',
    'messages_ram',
    'messages_by_priority',
    'messages_ready_returned',
    'messages_ready_ram',
    'messages_unacknowledged_ram',
    'message_bytes',
    'message_bytes_persistent',
    'message_bytes_ram',
    'message_bytes_ready',
    'message_bytes_unacknowledged',
    'next_delayed_at',
    'last_delayed_at',
    'delayed_retry',
    'delivery_limit',
  ].map(reported),
  ...['exclusive_consumer_tag', 'single_active_consumer_tag', 'head_message_timestamp'].map(nullable),
  pagedOut('messages_paged_out', 'messages', 'messages_ram'),
  pagedOut('message_bytes_paged_out', 'message_bytes', 'message_bytes_ram'),
];

/** Keys that RabbitMQ does not have. A response has them only if the request names them. */
const ADDITIONAL_KEYS = [
  ...['condition', 'oldest_ready_ms', 'effective_settings', 'replicas', 'sync_stopped'],
  ...['paused', 'held_by', 'message_groups', 'message_bytes_delayed', 'messages_scheduled'],
  ...['drops', 'total_dead_letters_lost', 'messages_dlx'],
].map(reported);

export async function queueObjects(
  reader: ObjectReader,
  queues: readonly QueueDefinition[],
  wanted: Wanted,
  form: QueueForm,
): Promise<readonly JsonObject[]> {
  const { survey, hasStatistics, hasQueueTotals } = reader;
  const keys = [
    ...GENERAL_KEYS,
    defined('node', (queue) => survey.nodeOf(queue)),
    ...(hasStatistics || hasQueueTotals ? TOTAL_KEYS : []),
    ...(hasStatistics ? [...STATISTICS_KEYS, ...constants(REDUCTIONS)] : []),
    ...(hasStatistics && form === 'detailed' ? [reported('idle_since'), ...constants(GARBAGE_COLLECTION)] : []),
    ...(wanted.keys === null ? [] : ADDITIONAL_KEYS),
  ].filter(({ name }) => isWanted(wanted, name));
  const [rows, counters] = await Promise.all([
    survey.queues(queues, [...new Set(keys.flatMap(({ columns }) => columns))]),
    reader.counters('queues', queues, ({ vhost, name }) => rowKey(vhost, name), wanted),
  ]);
  const objects = queues.map((queue, i) => Object.assign(objectOf(keys, queue, rows[i]!, form), counters[i]));
  for (const [i, { vhost, name }] of reader.copiedVhosts.size === 0 ? [] : queues.entries()) {
    const copy = reader.copiedVhosts.get(vhost);
    const own = Object.entries(objects[i]!);
    if (copy === undefined || !own.some(([key]) => isFigure(key))) continue;
    const served = Object.entries((await reader.servedQueues(copy))?.get(name) ?? {});
    objects[i] = Object.fromEntries([
      ...own.filter(([key]) => !isFigure(key)),
      ...served.filter(([key]) => isFigure(key) && (hasStatistics || key in objects[i]!)),
    ]);
  }
  return objects;
}

function objectOf(keys: readonly QueueKey[], queue: QueueDefinition, row: Fields, form: QueueForm): JsonObject {
  const object: Record<string, JsonValue> = {};
  for (const { name, read } of keys) {
    const value = read(asJson(row), queue);
    if (value !== undefined && (value !== null || form === 'detailed')) object[name] = value;
  }
  return object;
}

function constants(object: JsonObject): readonly QueueKey[] {
  return Object.entries(object).map(([name, value]) => defined(name, () => value));
}

/** Returns the node names in a list of pids. A pid is `<NODE.QUEUE_ID>`. */
function nodesOfPids(pids: JsonValue): JsonValue {
  return Array.isArray(pids) ? pids.map((pid: string) => pid.slice(1, pid.lastIndexOf('.'))) : [];
}
