/**
 * Connections, channels and consumers as the HTTP API shows them.
 *
 * Source: responses of RabbitMQ 3.13.7.
 */
import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import type { JsonObject } from '../../../../proto/base/text/json.ts';
import { connectionOf } from '../../../admin/connection-operations.ts';
import type { Fields } from '../../../admin/objects/cluster-survey.ts';
import { byVhostAndName } from '../../../admin/objects/order.ts';
import { PROVIDED_NAME_COLUMNS, providedNameOf } from '../../../admin/objects/provided-names.ts';
import type { SlowConsumer } from '../../../admin/objects/slow-consumers.ts';
import { channelColumns, connectionColumns, consumerColumns } from '../../../admin/tables/columns.ts';
import { sessionsOf } from '../../../admin/tables/listed-sessions.ts';
import { Slices } from '../../../base/slices.ts';
import type { Wanted } from '../../../http/list-query.ts';
import { badRequest } from '../../../http/route.ts';
import { asJson, GARBAGE_COLLECTION, type ObjectReader, REDUCTIONS } from './object-reader.ts';

export type ClientKind = 'connections' | 'channels';

/** Identifies a connection or a channel, and decides who may see it. */
export type Client = Readonly<Record<'pid' | 'name' | 'vhost' | 'user' | 'node', string>>;

const CONNECTION_COLUMNS = Object.keys(connectionColumns.columns).filter(
  (name) => name !== 'pid' && name !== 'subscriptions' && name !== 'sessions',
);
const CHANNEL_COLUMNS = Object.keys(channelColumns.columns).filter((name) => name !== 'pid' && name !== 'connection');
const CONSUMER_COLUMNS = Object.keys(consumerColumns.columns).filter(
  (name) => !['user', 'connection', 'stalled_ms', 'progress_ms'].includes(name),
);

/** Returns the connections or channels of the cluster, sorted. @param connection only this one, or its channels */
export async function findClients(
  { survey }: ObjectReader,
  kind: ClientKind,
  connection: string | null,
): Promise<readonly Client[]> {
  const rows = await survey.clients(kind, ['pid', 'name', 'vhost', 'user'], connection === null ? null : [connection]);
  const clients = rows as readonly Client[]; // these columns are strings
  const isSelected = ({ name }: Client): boolean => (kind === 'channels' ? connectionOf(name) : name) === connection;
  return new Slices().sorted(connection === null ? clients : clients.filter(isSelected), byVhostAndName);
}

export async function connectionObjects(
  reader: ObjectReader,
  clients: readonly Client[],
  wanted: Wanted,
): Promise<readonly JsonObject[]> {
  if (!reader.hasStatistics) return clients;
  const names = clients.map(({ name }) => name);
  const hasCondition = wanted.keys?.has('condition') === true || wanted.keys?.has('condition_queue') === true;
  const [rows, counters, slow] = await Promise.all([
    rowsByName(reader, 'connections', CONNECTION_COLUMNS, names),
    reader.counters('connections', clients, ({ name }) => name, wanted),
    hasCondition ? reader.survey.slowConsumers() : null,
  ]);
  return clients.map((client, i) => {
    const { protocol_details = null, container_id = null, ...object } = clientObject(client, rows);
    const user_provided_name = providedNameOf({ ...object, container_id });
    const optional = withoutNulls({ protocol_details, container_id, user_provided_name });
    const condition = slow === null ? {} : conditionFields(object['state'], slow.get(client.name));
    return { ...object, type: 'network', ...optional, ...condition, ...counters[i] };
  });
}

/** Returns keys that RabbitMQ does not have. `blocking` concerns all connections of a node, so it marks none. */
function conditionFields(state: unknown, consumer: SlowConsumer | undefined): JsonObject {
  if (state !== 'running' && state !== 'blocking') return { condition: String(state) };
  return consumer === undefined ? {} : { condition: consumer.condition, condition_queue: consumer.queue };
}

/** Returns the key `subscriptions`, which lists of connections do not have. */
export async function subscriptionFields(reader: ObjectReader, { name }: Client): Promise<JsonObject> {
  const rows = await rowsByName(reader, 'connections', ['name', 'subscriptions'], [name]);
  return { subscriptions: rows.get(name)?.['subscriptions'] ?? null };
}

/** @throws ApiError 400 for another protocol than AMQP 1.0, 404 if the connection has closed */
export async function sessionObjects(reader: ObjectReader, { name }: Client): Promise<readonly JsonObject[]> {
  const row = (await rowsByName(reader, 'connections', ['name', 'sessions'], [name])).get(name);
  if (row === undefined) throw reader.notFound();
  const sessions = sessionsOf(row['sessions']);
  if (sessions === null) throw badRequest('connection does not use AMQP 1.0');
  return sessions.map((session) => asJson({ ...session }));
}

export async function channelObjects(
  reader: ObjectReader,
  clients: readonly Client[],
  wanted: Wanted,
): Promise<readonly JsonObject[]> {
  const names = clients.map(({ name }) => connectionOf(name));
  const [rows, connections, counters] = await Promise.all([
    rowsByName(reader, 'channels', CHANNEL_COLUMNS, names),
    connectionDetails(reader, names),
    reader.counters('channels', clients, ({ name }) => name, wanted),
  ]);
  return clients.map((client, i) => ({
    ...clientObject(client, rows),
    connection_details: connections.get(names[i]!) ?? { name: names[i]! },
    pending_raft_commands: 0,
    ...counters[i],
  }));
}

/** @param client only the consumers of the channel or connection with this name */
export async function consumerObjects(
  reader: ObjectReader,
  queues: readonly QueueDefinition[],
  client: string | null = null,
): Promise<readonly JsonObject[]> {
  const rows = await reader.survey.consumers(queues, CONSUMER_COLUMNS);
  const objects: JsonObject[] = [];
  for await (const some of new Slices().batches(rows)) {
    const batch = some.filter((row) => client === null || belongsTo(row, client));
    if (batch.length === 0) continue;
    const channels = batch.map(channelOfConsumer);
    const names = channels.map((found) => found.connection_name);
    const connections = await connectionDetails(reader, names, ['user']);
    for (const [i, row] of batch.entries()) {
      const { queue_name: name = '', vhost = '', channel_pid: _, ...own } = withoutNulls(row);
      objects.push({
        ...own,
        queue: { name, vhost },
        channel_details: { ...connections.get(names[i]!), ...channels[i] },
      });
    }
  }
  return objects;
}

/** Returns `owner_pid_details` for an exclusive queue, and no keys for other queues. */
export async function ownerFields({ survey }: ObjectReader, { owner }: QueueDefinition): Promise<JsonObject> {
  const id = owner?.connectionId ?? null;
  if (id === null) return {};
  for (const { pid, ...details } of await survey.clients(
    'connections',
    ['pid', 'name', 'peer_host', 'peer_port'],
    [id],
  )) {
    if (pid === `<${id}>`) return { owner_pid_details: asJson(details) };
  }
  return {};
}

/** Returns the object of a client. Its state is `closed` if the client has closed since it was found. */
function clientObject(client: Client, rows: ReadonlyMap<string, JsonObject>): JsonObject {
  const row = rows.get(client.name) ?? { ...client, state: 'closed' };
  return { ...row, user_who_performed_action: client.user, ...REDUCTIONS, ...GARBAGE_COLLECTION };
}

/** Reads `channel_pid` (`<CONNECTION.NUMBER>`). */
function channelOfConsumer(consumer: Fields): { name: string; connection_name: string; number: number } {
  const [, connection = '', number = ''] = /^<(.*)\.(\d+)>$/.exec(String(consumer['channel_pid'])) ?? [];
  return { name: `${connection} (${number})`, connection_name: connection, number: Number(number) };
}

function belongsTo(consumer: Fields, client: string): boolean {
  const channel = channelOfConsumer(consumer);
  return channel.name === client || channel.connection_name === client;
}

export function withoutNulls(row: Readonly<Record<string, unknown>>): JsonObject {
  return asJson(Object.fromEntries(Object.entries(row).filter(([, cell]) => cell !== null)));
}

/** Returns what channels and consumers say about their connections. `user_provided_name` is an addition to RabbitMQ. */
async function connectionDetails(
  { survey }: ObjectReader,
  connections: readonly string[],
  moreColumns: readonly string[] = [],
): Promise<ReadonlyMap<string, JsonObject>> {
  const columns = ['name', 'peer_host', 'peer_port', ...moreColumns, ...PROVIDED_NAME_COLUMNS];
  const details = new Map<string, JsonObject>();
  for (const row of await survey.clients('connections', columns, connections)) {
    const { protocol: _, client_properties: __, container_id: ___, ...own } = row;
    details.set(String(row['name']), { ...asJson(own), ...withoutNulls({ user_provided_name: providedNameOf(row) }) });
  }
  return details;
}

async function rowsByName(
  { survey }: ObjectReader,
  kind: ClientKind,
  columns: readonly string[],
  connections: readonly string[],
): Promise<ReadonlyMap<string, JsonObject>> {
  const rows = await survey.clients(kind, columns, connections);
  return new Map(rows.map((row) => [String(row['name']), asJson(row)]));
}
