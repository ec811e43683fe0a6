/**
 * Routes for connections and channels. Users see and close their own connections. The tag `monitoring` sees all of
 * them, and `administrator` may close all of them.
 */

import { connectionOf } from '../../../../admin/connection-operations.ts';
import { type Fields, sumOf } from '../../../../admin/objects/cluster-survey.ts';
import { queuesEndingWith } from '../../../../admin/objects/ended-clients.ts';
import { nameOfConnection, providedNames } from '../../../../admin/objects/provided-names.ts';
import type { BrokerOperations } from '../../../../admin/operations.ts';
import { Slices } from '../../../../base/slices.ts';
import {
  listAnswer,
  objectAnswer,
  objectList,
  valueAt,
  wantedOf,
  withoutPaging,
  withSilentNodes,
} from '../../../../http/list-query.ts';
import {
  type Answer,
  type ApiRequest,
  type ApiUser,
  headerText,
  NO_CONTENT,
  notAuthorised,
  type Route,
  type UserTag,
} from '../../../../http/route.ts';
import { historyParameters } from '../../../../http/statistics-json.ts';
import {
  type Client,
  type ClientKind,
  channelObjects,
  connectionObjects,
  consumerObjects,
  findClients,
  sessionObjects,
  subscriptionFields,
  withoutNulls,
} from '../../objects/client-objects.ts';
import { ObjectReader } from '../../objects/object-reader.ts';
import { route } from '../../route.ts';

const DEFAULT_REASON = 'Closed via management plugin';
const CLOSED_AT_ONCE = 20;
/** As in RabbitMQ, the header only selects clients. It may name any virtual host. */
const FILTER_BY_HEADER = { takesVhostHeader: true, takesAnyVhost: true } as const;

const KINDS = {
  connections: { objectsOf: connectionObjects, query: historyParameters('data_rates') },
  channels: { objectsOf: channelObjects, query: historyParameters('msg_rates') },
};

export const clientRoutes: readonly Route[] = [
  clientList('connections', '/api/connections', 'Lists the connections that the user may see.'),
  clientList('connections', '/api/vhosts/:vhost/connections', 'Lists the connections of a virtual host.'),
  route('GET', '/api/connections/:connection', 'management', {
    summary: 'Returns a connection.',
    query: KINDS.connections.query,
    handle: async ({ params: { connection = '' }, query, user }, operations) => {
      const reader = new ObjectReader(query, operations);
      const client = await ownClient(reader, 'connections', connection, user, 'monitoring');
      const [object = {}] = await connectionObjects(reader, [client], wantedOf(query));
      const subscriptions = 'protocol_details' in object ? await subscriptionFields(reader, client) : {};
      return objectAnswer(withoutNulls({ ...object, ...subscriptions }), query, reader.silentNodes());
    },
  }),
  route('DELETE', '/api/connections/:connection', 'management', {
    summary: 'Closes a connection. The client gets the text of the header X-Reason.',
    handle: async (request, operations) => {
      const { connection = '' } = request.params;
      const reader = new ObjectReader(request.query, operations);
      await close(
        [await ownClient(reader, 'connections', connection, request.user, 'administrator')],
        request,
        operations,
      );
    },
  }),
  route('GET', '/api/connections/username/:username', 'management', {
    ...FILTER_BY_HEADER,
    summary: 'Lists name, virtual host and node of the connections of a user.',
    handle: async (request, operations) => {
      const reader = new ObjectReader(request.query, operations);
      return objectList(await connectionsOfUser(reader, request, 'monitoring'), request.query, reader.silentNodes());
    },
  }),
  route('DELETE', '/api/connections/username/:username', 'management', {
    summary: 'Closes all connections of a user. The clients get the text of the header X-Reason.',
    handle: async (request, operations) => {
      const reader = new ObjectReader(request.query, operations);
      await close(await connectionsOfUser(reader, request, 'administrator'), request, operations);
      return withSilentNodes(NO_CONTENT, reader.silentNodes());
    },
  }),
  route('GET', '/api/connections/:connection/consumers', 'management', {
    summary: 'Lists the consumers of a connection.',
    isShared: true,
    isFresh: true,
    handle: async (request, operations) => {
      const { reader, client, queues } = await connectionWithQueues(request, operations);
      const consumers = await consumerObjects(reader, queues, client.name);
      return objectList(consumers, withoutPaging(request.query), reader.silentNodes());
    },
  }),
  route('GET', '/api/connections/:connection/close-preview', 'management', {
    summary: 'Returns the numbers of messages and queues that closing a connection would affect.',
    handle: async (request, operations) => {
      const { reader, client, queues } = await connectionWithQueues(request, operations);
      const { survey } = reader;
      const isOwn = ({ connection }: Fields): boolean => connection === client.name;
      const { deleted, count } = await queuesEndingWith(survey, queues, new Set([client.pid]), isOwn);
      const channels = await survey.clients('channels', ['messages_unacknowledged'], [client.name]);
      const preview = {
        messages_unacknowledged: sumOf(channels, 'messages_unacknowledged'),
        queues_deleted: deleted.length,
        messages_lost: count,
      };
      return objectAnswer(preview, request.query, reader.silentNodes());
    },
  }),
  route('GET', '/api/connections/:connection/sessions', 'management', {
    summary: 'Lists the sessions of an AMQP 1.0 connection, with their links.',
    handle: async ({ params: { connection = '' }, query, user }, operations) => {
      const reader = new ObjectReader(query, operations);
      const client = await ownClient(reader, 'connections', connection, user, 'monitoring');
      return objectList(await sessionObjects(reader, client), withoutPaging(query), reader.silentNodes());
    },
  }),
  clientList('channels', '/api/channels', 'Lists the channels that the user may see.'),
  clientList('channels', '/api/vhosts/:vhost/channels', 'Lists the channels of a virtual host.'),
  clientList('channels', '/api/connections/:connection/channels', 'Lists the channels of a connection.'),
  route('GET', '/api/channels/:channel', 'management', {
    summary: 'Returns a channel with its consumers.',
    query: KINDS.channels.query,
    handle: showChannel,
  }),
];

function clientList(kind: ClientKind, path: string, summary: string): Route {
  const handle: Route['handle'] = async ({ params: { vhost, connection: given }, query, user }, operations) => {
    const reader = new ObjectReader(query, operations);
    const connection =
      given === undefined ? null : (await ownClient(reader, 'connections', given, user, 'monitoring')).name;
    const seesAll = user.has('monitoring');
    const isListed = (client: Client): boolean =>
      (seesAll || client.user === user.name) && (vhost === undefined || client.vhost === vhost);
    const aliases = query.has('name') ? await providedNames(reader.survey, null) : null;
    return listAnswer<Client>(
      {
        rows: (await findClients(reader, kind, connection)).filter(isListed),
        silentNodes: reader.silentNodes,
        nameOf: ({ name }) => name,
        aliasOf: ({ name }) => aliases?.get(kind === 'channels' ? connectionOf(name) : name) ?? null,
        valueOf: valueAt,
        complete: (clients, wanted) => KINDS[kind].objectsOf(reader, clients, wanted),
      },
      query,
    );
  };
  const filter = path.includes(':vhost') ? {} : FILTER_BY_HEADER;
  return route('GET', path, 'management', {
    ...filter,
    summary,
    query: KINDS[kind].query,
    isShared: true,
    isFresh: true,
    handle,
  });
}

async function showChannel(
  { params: { channel = '' }, query, user }: ApiRequest,
  operations: BrokerOperations,
): Promise<Answer> {
  const reader = new ObjectReader(query, operations);
  const client = await ownClient(reader, 'channels', channel, user, 'monitoring');
  const [object = {}] = await channelObjects(reader, [client], wantedOf(query));
  const queues = object['consumer_count'] === 0 ? [] : [...operations.objects.declared.queuesOf(client.vhost)];
  const details = { consumer_details: await consumerObjects(reader, queues, channel), publishes: [], deliveries: [] };
  return objectAnswer({ ...object, ...details }, query, reader.silentNodes());
}

/** Finds the connection of a request, and the queues of its virtual host. @throws ApiError 401, 404 */
async function connectionWithQueues(
  { params: { connection = '' }, query, user }: ApiRequest,
  operations: BrokerOperations,
) {
  const reader = new ObjectReader(query, operations);
  const client = await ownClient(reader, 'connections', connection, user, 'monitoring');
  return { reader, client, queues: [...operations.objects.declared.queuesOf(client.vhost)] };
}

/** Finds a connection or channel. The user must be its owner or have the tag. @throws ApiError 401, 404 */
export async function ownClient(
  reader: ObjectReader,
  kind: ClientKind,
  name: string,
  user: ApiUser,
  tag: UserTag,
): Promise<Client> {
  const candidates = await findClients(reader, kind, kind === 'channels' ? connectionOf(name) : name);
  const found = candidates.find((client) => client.name === name);
  if (found !== undefined) {
    checkOwner(user, found.user, tag);
    return found;
  }
  const isAllowed = (owner: string): boolean => owner === user.name || user.has(tag);
  const listed = kind === 'connections' ? await nameOfConnection(reader.survey, name, isAllowed) : null;
  if (listed === null) throw reader.notFound();
  return ownClient(reader, kind, listed, user, tag);
}

async function connectionsOfUser(
  reader: ObjectReader,
  { params: { username = '', vhost }, user }: ApiRequest,
  tag: UserTag,
): Promise<readonly Client[]> {
  checkOwner(user, username, tag);
  const clients = await findClients(reader, 'connections', null);
  return clients.filter((client) => client.user === username && (vhost === undefined || client.vhost === vhost));
}

function checkOwner(user: ApiUser, owner: string, tag: UserTag): void {
  if (user.name !== owner && !user.has(tag)) throw notAuthorised('User not authorised to access object');
}

/** Closes as many connections as it can, and then throws the first failure. */
async function close(
  clients: readonly Client[],
  { headers }: ApiRequest,
  { connections }: BrokerOperations,
): Promise<void> {
  const reason = headerText(headers['x-reason'] ?? DEFAULT_REASON);
  const failures: unknown[] = [];
  for await (const batch of new Slices().batches(clients, CLOSED_AT_ONCE)) {
    await Promise.all(batch.map(({ pid }) => connections.close(pid, reason).catch((error) => failures.push(error))));
  }
  if (failures.length > 0) throw failures[0];
}
