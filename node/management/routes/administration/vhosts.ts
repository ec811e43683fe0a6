/** Routes for virtual hosts. Their message and traffic statistics are sums over the whole cluster. */
import type { VhostDefinition } from '../../../../cluster/metadata/definitions.ts';
import type { BrokerOperations } from '../../../admin/operations.ts';
import { vhostJson } from '../../../admin/records.ts';
import type { VhostChanges } from '../../../admin/vhost-operations.ts';
import type { JsonObject } from '../../json-input.ts';
import { objectList } from '../../list-query.ts';
import { type Answer, type ApiRequest, badRequest, json, NO_CONTENT, type Route } from '../../route.ts';
import { counterFields, historyOf } from '../../statistics-json.ts';
import { existing, putAnswer, sortedByName } from './answers.ts';
import { optionalFlag, optionalTags, optionalText } from './fields.ts';

/** RabbitMQ writes this for a virtual host without a default queue type, and clients send it back. */
const NO_QUEUE_TYPE = 'undefined';
const QUERY = { disable_stats: 'true omits the statistics.' };

export const vhostRoutes: readonly Route[] = [
  {
    method: 'GET',
    path: '/api/vhosts',
    tag: 'management',
    summary: 'Lists the virtual hosts that the user may see, with their statistics.',
    query: QUERY,
    isShared: true,
    handle: async ({ user, query }, operations) => {
      const vhosts = [...operations.records.rows('vhosts')].filter(({ name }) => user.maySee(name));
      return objectList(await withStatistics(vhosts, query, operations), sortedByName(query));
    },
  },
  {
    method: 'GET',
    path: '/api/vhosts/:vhost',
    tag: 'administrator',
    summary: 'Returns a virtual host with its statistics.',
    query: QUERY,
    handle: async ({ params: { vhost = '' }, query }, operations) => {
      const [row] = await withStatistics([existing(operations.records.get('vhosts', vhost))], query, operations);
      return json(existing(row));
    },
  },
  {
    method: 'PUT',
    path: '/api/vhosts/:vhost',
    tag: 'administrator',
    takesAnyVhost: true,
    summary: 'Creates a virtual host and gives the user all permissions in it, or changes the given fields.',
    body: {
      description: { type: 'string', text: 'Any text.' },
      tags: { type: 'string', text: 'Separated by commas, or a list.' },
      default_queue_type: { type: 'string', text: 'classic or quorum.' },
      tracing: { type: 'boolean', text: 'Copies every message to the exchange amq.rabbitmq.trace.' },
    },
    handle: putVhost,
  },
  {
    method: 'DELETE',
    path: '/api/vhosts/:vhost',
    tag: 'administrator',
    summary: 'Deletes a virtual host with all its objects and messages.',
    handle: async ({ params: { vhost = '' } }, { vhosts }) => {
      await vhosts.delete(vhost);
      return NO_CONTENT;
    },
  },
  {
    method: 'POST',
    path: '/api/vhosts/:vhost/start/:node',
    tag: 'administrator',
    summary: 'Succeeds if the node is running. A running node always serves every virtual host.',
    handle: ({ params: { node = '' } }, { cluster }) => {
      if (!cluster.runningNodes().includes(node)) throw badRequest(`Request to node ${node} failed with nodedown`);
      return NO_CONTENT;
    },
  },
];

async function putVhost(
  { params: { vhost: name = '' }, body, user }: ApiRequest,
  { records, users, vhosts }: BrokerOperations,
): Promise<Answer> {
  const changes = changesOf(body);
  const isNew = records.get('vhosts', name) === null;
  if (isNew) {
    await vhosts.add({ name, description: '', tags: [], defaultQueueType: null, ...changes });
    // Users of other authentication backends have no stored permissions.
    if (records.get('users', user.name) !== null) {
      await users.setPermissions(name, user.name, { configure: '.*', write: '.*', read: '.*' });
    }
  } else {
    await vhosts.update(name, changes);
  }
  return putAnswer(isNew);
}

function changesOf(body: JsonObject): VhostChanges {
  const description = optionalText(body, 'description');
  const tags = optionalTags(body);
  const type = optionalText(body, 'default_queue_type') ?? optionalText(body, 'defaultqueuetype');
  const isTracing = optionalFlag(body, 'tracing');
  return {
    ...(description === null ? {} : { description }),
    ...(tags === null ? {} : { tags }),
    ...(type === null ? {} : { defaultQueueType: type === NO_QUEUE_TYPE || type === '' ? null : type }),
    ...(isTracing === null ? {} : { isTracing }),
  };
}

async function withStatistics(
  vhosts: readonly VhostDefinition[],
  query: URLSearchParams,
  { cluster, records, statistics }: BrokerOperations,
): Promise<Iterable<JsonObject>> {
  const names = vhosts.map(({ name }) => name);
  const result =
    query.get('disable_stats') === 'true' ? null : await statistics.objects('vhosts', names, historyOf(query));
  const running = cluster.runningNodes().filter((name) => result?.silentNodes.includes(name) !== true);
  const clusterState = Object.fromEntries(
    [...records.rows('nodes')].map(({ name }) => [name, running.includes(name) ? 'running' : 'nodedown']),
  );
  // A generator, so that a long list is formatted in slices.
  return (function* () {
    for (const vhost of vhosts) {
      const { counters = {}, messageStats = null } = result?.byKey.get(vhost.name) ?? {};
      yield {
        ...vhostJson(vhost),
        default_queue_type: vhost.defaultQueueType ?? NO_QUEUE_TYPE,
        tracing: vhost.isTracing,
        cluster_state: clusterState,
        ...counterFields(counters),
        ...(messageStats === null ? {} : { message_stats: counterFields(messageStats) }),
      };
    }
  })();
}
